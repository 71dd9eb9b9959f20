"""Tests of what the ten daily pages say first. DAILY_PAGES=<directory> keeps their HTML, for the browser."""

import os
import re
from pathlib import Path

import pytest

from tests.audit.console import client_of
from tests.console.at_a import operator
from tests.console.daily_pages import PAGES, REASON
from tests.console.pages import in_sight, visible
from tests.peers.plans.scene import scene

pytestmark = pytest.mark.long

__all__ = ["operator", "scene"]
WHY, RULE = f"Reason given by b (not checked) {REASON}", "Rule Ten ETH a day"
ABC, TOTAL = "2 of a (this vertex), b, c", "15 ETH 15 ETH, but 20 ETH on the day of the reshare"
# For each page: the texts in sight, in their order, and those that are folded away or on another tab.
TEXTS = {
    "move_staying": (
        [
            "You stay",
            "Caution: Afterwards d could get payments signed without you. Approve only if d",
            WHY,
            f"Needed to sign {ABC} 2 of a (this vertex), b, d",
            "May c ask you to sign? yes no May d ask you to sign? no yes",
            TOTAL,
        ],
        [RULE, "Fingerprint of d", "the API user treasury"],
    ),
    "move_leaving": (
        ["You will no longer sign", WHY, f"{ABC} 2 of b, c, d", "yours are erased"],
        [RULE],
    ),
    "move_joining": (["You get a share", WHY, TOTAL, "Only b vouches", "for signatures b and c"], [RULE]),
    "deletion": (
        ["Note, as things stand now: 1 old share", "Company Vote", "can erase the old shares"],
        [ABC, "Id of d"],
    ),
    "payment": (["pay 2 ETH to", "can't be taken back", "your own records"], ["Key id"]),
    "kit": (["can take all funds", "safe3, owned by c", "Approve only if"], ["Fingerprint of b"]),
    "healthy_key": (
        [
            "No known problems",
            "a (this vertex) b c Any 2",
            "10 ETH 0.5 ETH 9.5 ETH",
            "No pending requests",
            "Public key",
        ],
        ["vtx1", RULE],
    ),
    "key_with_a_lost_holder": (["Danger: Recorded as lost: c.", "lost forever. Replace", "c lost"], []),
    "overview": (["c leaves and d joins", "without you", "Review"], []),
    "old_shares": (["c: 1 × old share", "too few to sign", "Record as lost"], []),
}
IN_CI = ("move_staying", "payment", "kit")  # the approvals that can give away funds


@pytest.mark.parametrize("name", [pytest.param(x, marks=pytest.mark.check if x in IN_CI else ()) for x in PAGES])
def test_page_leads_with_what_its_reader_needs(scene, operator, settings, name):
    url, (leading, folded) = PAGES[name](scene), TEXTS[name]
    settings.VERTEX_TWO_PERSON = True
    answer = client_of("approver").get(url)
    if folder := os.environ.get("DAILY_PAGES"):
        Path(folder, name).write_text(answer.text)
    assert re.search(".*".join(map(re.escape, leading)), in_sight(answer)), in_sight(answer)
    assert [text for text in folded if text in in_sight(answer) or text not in visible(answer)] == []
