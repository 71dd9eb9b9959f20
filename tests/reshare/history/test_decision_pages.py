"""What the deletion and bulk pages say without a click. DECISION_PAGES=<directory> keeps their HTML for the browser."""

import os
import re
from pathlib import Path

import pytest

from keys.accounts.sessions import REFRESH
from tests.console.pages import in_sight
from tests.reshare.history import scenes

pytestmark = pytest.mark.long
LAST = "Yours is the last confirmation. The old shares of a, b and c will be erased"
SILENT = "Waiting for d, silent since"
# The texts in sight, in their order, and those that must be folded away or absent.
TEXTS = {
    scenes.first_vote: (
        ["c leaves and d joins", "2 of a, b and c to confirm", "erased as soon as b or c confirms too", "Confirm"],
        ["Last proofs", "Public key", "Nothing has been erased"],
    ),
    scenes.last_vote: (["Waiting for a or b", "no veto: if b confirms", LAST], []),
    scenes.first_of_two_operators: (
        ["You would be the first, which has no effect", "second operator can erase the old shares of a, b and c"],
        ["Yours is the last"],
    ),
    scenes.deciding_vote: (["Waiting for a to confirm", "b rejected", "Rejecting aborts the reshare", LAST], []),
    scenes.danger: (["Danger: Fewer must agree", "Company Vote", "Confirm"], []),
    scenes.held: (
        [SILENT, "Nothing has been erased", "Call the operators of d", "d joins – – unknown", "; blocks"],
        ["Reject", "Waive", "supersede"],
    ),
    scenes.lost_new_share: (["new share at d is lost", "lost share missing; blocks", "will be held for now"], []),
    scenes.bulk: (["Waiting for a or b", LAST, "Payroll"], []),
    scenes.held_bulk: ([SILENT, "Nothing has been erased", "Payroll", "held"], ["Cancelling", "1 key:"]),
    scenes.file_to_carry: (["can't complete until a file", "Not told yet: unverified holder", "Download the file"], []),
}
IN_CI = (scenes.last_vote, scenes.danger)


@pytest.mark.parametrize(
    "scene",
    [pytest.param(scene, marks=pytest.mark.check if scene in IN_CI else (), id=scene.__name__) for scene in TEXTS],
)
def test_page_says_what_the_click_does_and_who_blocks(sites, scene):
    url, (leading, folded) = scene(sites), TEXTS[scene]
    sites.console("a", "approver")
    page = sites.console("a").get(url, headers={REFRESH: "1"})
    if folder := os.environ.get("DECISION_PAGES"):
        Path(folder, scene.__name__).write_text(page.text)
    text = in_sight(page).replace(" (this vertex)", "")
    assert re.search(".*".join(map(re.escape, leading)), text), text
    assert [each for each in folded if each in text] == []
