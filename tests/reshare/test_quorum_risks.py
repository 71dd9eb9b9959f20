"""One table of quorum changes runs through a room and through the one-call route, on vertices that are peers."""

import re
from dataclasses import dataclass
from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.db import transaction
from django.utils import timezone

from audit.models import Deletion
from audit.risks import Rank
from keys.names import party_digits
from node.notices.decisions import waiting_decisions
from peers.models import Peer
from peers.plans import requests
from peers.plans.facts import quorums_of
from peers.plans.quorums import planned_risks
from peers.plans.state import read
from reshare.models import BulkDeletionItem, Reshare
from reshare.orders import bulk_deletions
from reshare.quorum_risks import REFUSED, WORDS, RiskKind
from reshare.selectors import reshare_detail
from tests.console.pages import in_sight
from tests.life import keygen_request
from tests.reshare.ledger.sites import databases, sites
from tests.reshare.requests import departing_request, existing_request, joining_request, new_quorum, request_fields
from vertex.errors import ApiError

pytestmark = [pytest.mark.check, pytest.mark.django_db(transaction=True)]
__all__ = ["databases", "sites"]


@dataclass
class Change:
    """Each letter is a party at the vertex of that name. A capital is a further party there."""

    old: str
    old_threshold: int
    new: str
    new_threshold: int
    risks: str
    refusal: str = ""  # of the one-call route
    absent: str = ""
    strangers: str = ""
    suspended: str = ""


CHANGES = {
    "a replacement": Change("abc", 2, "abd", 2, ""),
    "a lower threshold": Change("abcd", 3, "abcd", 2, "lower_threshold"),
    "no spare holder": Change("abc", 2, "abc", 3, "no_spare"),
    "the joiners are a quorum": Change("ab", 2, "acd", 2, "joiners_sign"),
    "an absent leaver": Change("abc", 2, "abd", 2, "absent", absent="c"),
    "one company signs alone": Change("abc", 2, "abB", 2, "signs_alone", "listed twice"),
    "one company gets two shares": Change("abc", 2, "abBc", 3, "several_new_shares", "listed twice"),
    "one company has two old shares": Change("abB", 2, "abc", 2, "several_old_shares", "holds several shares"),
    "too few take part": Change("abcd", 2, "ab", 2, "too_few_take_part no_spare absent", "3 of this", "cd"),
    "an absent holder joins again": Change("abc", 2, "abC", 2, "absent_rejoins absent", "must take part", "c"),
    "a stranger joins": Change("abc", 2, "abd", 2, "stranger", "there is no peer", strangers="d"),
    "a suspended peer joins": Change("abc", 2, "abd", 2, "suspended", "is suspended", suspended="d"),
    "a suspended peer deals": Change("abc", 2, "abd", 2, "suspended", "is suspended", suspended="c"),
}


def prepare(sites, change):
    """Generate the old key, and return all parties by letter."""
    parties = {letter: sites.new_party(letter.lower()) for letter in sorted({*change.old, *change.new})}
    room = sites.vertex.room(len(change.old))
    for letter in change.old:
        sites.become(letter.lower())
        others = [parties[each].keygen_id for each in change.old if each != letter]
        quorum = {"num_parties": len(change.old), "threshold": change.old_threshold, "keygen_ids": others}
        keygen_request(**request_fields(sites.vertex, parties[letter], room), **quorum)
    sites.run()
    sites.become("a")
    sites._learn_parties()
    Peer.objects.filter(name__in=list(change.strangers)).delete()
    Peer.objects.filter(name__in=list(change.suspended)).update(suspended_at=timezone.now(), suspended_by="admin")
    return parties


def in_room(sites, change, parties):
    """Reshare in a room until the old holders can vote. Return the row of a's old party."""
    present = [letter for letter in parties if letter not in change.absent]
    room, quorum = sites.vertex.room(len(present)), new_quorum([parties[x] for x in change.new], change.new_threshold)
    for letter in present:
        sites.become(letter.lower())
        old_party = existing_request if letter in change.new else departing_request
        ask = old_party if letter in change.old else joining_request
        ask(**request_fields(sites.vertex, parties[letter], room), **quorum)
    sites.run()
    sites.become("a")
    return Reshare.objects.get(old_share=parties["a"].key_id)


def hide_own_parties(monkeypatch):
    """Let the vertices skip the refusal of a lone signer, as a modified one would."""
    monkeypatch.setattr("reshare.protocol.recipients.newly_signing_alone", lambda old, new: [])


def in_one_call(change, share):
    """Return the risks that the route's operators would be shown, or its refusal. Store nothing."""
    asked = {"parties": list(change.new.lower()), "new_threshold": change.new_threshold, "absent": list(change.absent)}
    try:
        with transaction.atomic():
            plan = requests.reshare_request(requests.Requester("admin"), share=share, **asked)
            risks = planned_risks(quorums_of(read(plan)))
            transaction.set_rollback(True)
            return [risk.kind for risk in risks]
    except ApiError as error:
        return error.message


def deletion_page(sites):
    deletion = Deletion.objects.filter(own=True).get()
    return in_sight(sites.visitor("a").get(f"/console/audit/deletion/{deletion.pk}/change/"))


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_both_paths_find_the_same_risks(sites, monkeypatch, change):
    monkeypatch.setattr(requests, "wake", Mock())
    parties, expected = prepare(sites, change), change.risks.split()
    outcome = in_one_call(change, parties["a"].share)
    assert change.refusal in outcome if change.refusal else outcome == expected
    assert bool(change.refusal) == bool(REFUSED.intersection(expected))

    if RiskKind.SIGNS_ALONE in expected:
        hide_own_parties(monkeypatch)
    row = in_room(sites, change, parties)
    risks = reshare_detail(row)["risks"]
    assert [risk["kind"] for risk in risks] == expected
    dangers = [risk["text"] for risk in risks if risk["rank"] == "danger"]
    assert all(risk["rank"] == "danger" for risk in risks if risk["kind"] in REFUSED)

    bulk = bulk_deletions.select(Deletion.objects.all())
    is_left_out = RiskKind.SIGNS_ALONE in expected
    assert BulkDeletionItem.objects.get().state == ("signs_alone" if is_left_out else "waiting")
    browser = sites.visitor("a")
    bulk_page = in_sight(browser.get(f"/console/audit/decision/about/bulk_deletion/{bulk.id}/"))
    reshare_page = in_sight(browser.get(f"/console/reshare/reshare/{row.id}/change/"))
    [notice] = waiting_decisions(timezone.now() + timedelta(minutes=1))
    for text in (deletion_page(sites), reshare_page, notice.text(), *([] if is_left_out else [bulk_page])):
        assert ("Danger" in text) == bool(dangers)
        for danger in dangers:
            assert letters(danger) in letters(text)


def letters(text):
    return re.sub(r" and |\W", "", text)


def test_table_has_every_refused_risk_and_each_is_a_danger():
    assert {kind for change in CHANGES.values() for kind in change.risks.split()} >= REFUSED
    assert set(WORDS) == set(RiskKind)
    assert {(WORDS[kind].rank, WORDS[kind].spares) for kind in REFUSED} == {(Rank.DANGER, "")}


def test_stranger_that_would_sign_alone_is_found_by_its_signature(sites, monkeypatch):
    hide_own_parties(monkeypatch)
    change = Change("abc", 2, "adD", 2, "", strangers="d")
    row = in_room(sites, change, prepare(sites, change))
    assert reshare_detail(row)["risks"][0]["kind"] == "signs_alone"


@pytest.mark.long
def test_holders_without_cards_have_distinct_labels_and_the_same_digits_everywhere(sites):
    change = Change("abc", 2, "abd", 2, "", strangers="bcd")
    parties = prepare(sites, change)
    in_room(sites, change, parties)
    digits = {letter: party_digits(party.keygen_id) for letter, party in parties.items()}
    page = deletion_page(sites)
    assert f"Unverified holder {digits['c'][:5]} leaves and unverified holder {digits['d'][:5]} joins" in page
    assert [letter for letter in "abcd" if digits[letter] not in page] == []
    assert re.fullmatch(r"(\d{5} ){5}\d{5}", digits["d"])

    browser = sites.visitor("d")
    assert digits["d"] in in_sight(browser.get(f"/console/reshare/reshare/{Reshare.objects.get().id}/change/"))


@pytest.mark.long
@pytest.mark.parametrize(("new", "gets_none"), [("Abc", False), ("bcd", True)])
def test_vertex_that_leaves_and_joins_again_is_not_told_that_it_gets_no_share(sites, new, gets_none):
    change = Change("abc", 2, new, 2, "")
    in_room(sites, change, prepare(sites, change))
    assert bool(re.search("get (none|no new share)", deletion_page(sites))) == gets_none
