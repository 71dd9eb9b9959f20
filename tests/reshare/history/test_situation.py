"""The table of phases and effects. The key is 2 of a, b and c, where c leaves and d joins. This party is a."""

import re
from dataclasses import fields, replace
from datetime import UTC, datetime, timedelta

import pytest

from keys.names import plain_names
from mpc.identity import encode_keygen_id
from reshare.ledger.absent_holders import Purpose
from reshare.possession.status import Loss, ShareHolder
from reshare.possession.unanswered import UnansweredChallenge
from reshare.rule.types import HolderStatus
from reshare.status.observation import (
    FileDelivery,
    NewShares,
    Observation,
    OldShares,
    OwnPart,
    Reach,
    Votes,
)
from reshare.status.phases import EFFECTS, PHASES, Action, Effect, Phase
from reshare.status.sentences import UNTOUCHED, plain_words
from reshare.status.situation import situation

NOW = datetime(2027, 1, 4, 18, 30, tzinfo=UTC)
IDS = {name: encode_keygen_id(name.encode() * 32) for name in "abcd"}
NAMES = {party: name for name, party in IDS.items()}
STATUSES = {
    "proved": {},
    "aged": {"status": HolderStatus.SILENT},
    "silent": {"status": HolderStatus.SILENT, "is_overdue": True, "asked_since": NOW - timedelta(minutes=6)},
    "waived": {"status": HolderStatus.SILENT, "is_overdue": True, "is_waived": True},
    "lost": {"status": HolderStatus.LOST, "loss": Loss.MISSING},
    "recorded": {"status": HolderStatus.LOST, "loss": Loss.RECORDED},
    "unpaired": {"status": HolderStatus.UNPAIRED, "needs_repair": True},
}


def ids(names):
    return [IDS[name] for name in names]


def seen(state="voting", *, b="proved", d="proved", **changes):
    def holder(name, status):
        proved = ShareHolder(
            name.encode() * 32, name == "a", HolderStatus.PROVED, False, *[None] * 4, *[False] * 2, None
        )
        return replace(proved, **STATUSES[status])

    facts = USUAL | {"holders": [holder("a", "proved"), holder("b", b), holder("d", d)], "state": state} | changes
    facts |= {name: ids(facts[name]) for name in LISTS}

    def filled(kind):
        return kind(**{each.name: facts.pop(each.name) for each in fields(kind)})

    parts = {"votes": Votes, "new_shares": NewShares, "old_shares": OldShares, "reach": Reach, "own": OwnPart}
    groups = {name: filled(kind) for name, kind in parts.items()}
    return Observation(**groups, **facts)


LISTS = {"old", "confirmed", "against", "erased", "unstored", "recorded_lost", "untold", "parked"}
FLAGS = {"has_failed", "is_short", "holds_abort", "is_outbid", "is_disputed", "awaits_agreement", "is_written_off"}
USUAL = {
    **dict.fromkeys((*LISTS, "awaited", "unanswered"), ()),
    **dict.fromkeys((*FLAGS, "is_cancelled", "has_waiting_confirmation", "has_waiting_rejection"), False),
    **dict.fromkeys(("delivery", "held", "brake", "deadline")),
    "me": IDS["a"],
    "old": "abc",
    "required": 2,
    "threshold": 2,
    "since": NOW - timedelta(days=1),
    "keeps_old_share": True,
    "can_ask": True,
    "accepted": list(Action),
}
CONFIRMED_HERE = {"has_waiting_confirmation": True, "held": "confirmation"}
TO_C = FileDelivery(Purpose.VOTE, ids("c"), is_blocking=True, has_peers=False)
ASKED_BY_C = {"unanswered": [UnansweredChallenge(IDS["c"], IDS["d"], NOW - timedelta(minutes=6))]}
# An example of each phase, whom it waits for, and a part of its headline.
PHASE_CASES = [
    (Phase.GATHERING, seen("waiting"), "", "to join the room since 3 Jan, 18:30 UTC"),
    (Phase.DEALING, seen("running", unstored="bd"), "bd", "Waiting for b and d to store"),
    (Phase.ABORTING, seen(unstored="abd", has_failed=True, against="a"), "bc", "Waiting for b or c to vote to abort."),
    (Phase.ABORTING, seen(unstored="abd", has_failed=True, against="a", required=1), "bc", "for b and c to vote"),
    (Phase.VOTING, seen(), "abc", "Waiting for 2 of a, b and c to confirm."),
    (Phase.VOTING, seen(confirmed="a"), "bc", "Waiting for b or c to confirm."),
    (Phase.VOTING, seen(against="a"), "bc", "Waiting for b and c to confirm."),
    (Phase.VOTING, seen(confirmed="a", against="b", d="waived"), "c", "Waiting for c to confirm."),
    (Phase.CHECKING, seen(d="aged", **CONFIRMED_HERE), "d", "has checked the new shares"),
    (Phase.HOLDER_SILENT, seen(d="silent", **CONFIRMED_HERE), "d", "Waiting for d, silent since 18:24 UTC."),
    (Phase.HOLDER_SILENT, seen(**ASKED_BY_C), "d", "Waiting for d, silent since 18:24 UTC."),
    (Phase.VOTING, seen(confirmed="c", **ASKED_BY_C), "ab", "Waiting for a or b to confirm."),
    (Phase.VOTING, seen(d="waived", **ASKED_BY_C), "abc", "to confirm."),
    (Phase.CANNOT_ASK, seen(d="silent", can_ask=False), "d", "can't ask d"),
    (Phase.AWAITING_FILE, seen(against="b", untold="c", delivery=TO_C), "c", "reaches c"),
    (Phase.AWAITING_FILE, seen(confirmed="a", delivery=TO_C._replace(recipients=ids("bc"))), "bc", "reaches b or c"),
    (Phase.PAIR_STATE_MISSING, seen(d="unpaired"), "d", "at d is intact"),
    (Phase.NEW_SHARE_LOST, seen(d="lost", b="silent"), "d", "at d is lost"),
    (Phase.TOO_FEW_NEW_SHARES, seen(b="lost", d="lost"), "bd", "too few are left"),
    (Phase.TOO_FEW_SHARES, seen(b="lost", d="lost", is_short=True), "bd", "neither the old nor the new"),
    (Phase.STOPPED, seen(brake="stopped", d="silent", **CONFIRMED_HERE), "a", "this stopped vertex"),
    (Phase.PAUSED, seen(brake="paused", **CONFIRMED_HERE), "a", "paused"),
    (Phase.OUTBID, seen(is_outbid=True, **CONFIRMED_HERE), "", "can no longer vote"),
    (Phase.CHECKING_OLD, seen(held="rejection"), "", "has checked the old shares"),
    (
        Phase.OLD_HOLDER_SILENT,
        seen(awaited=seen(b="silent").new_shares.holders[1:2]),
        "b",
        "once b has proved the old share",
    ),
    (Phase.REJECTION_HELD, seen(held="rejection", holds_abort=True), "", "doesn't vote to abort"),
    (Phase.DEADLOCKED, seen(against="a", recorded_lost="b"), "b", "can't complete without b"),
    (Phase.DISPUTED, seen("committed", is_disputed=True), "", "Receipts may be forged"),
    (Phase.DISPUTED, seen("complete", awaits_agreement=True), "", "Receipts may be forged"),
    (Phase.ERASING, seen("committed", erased="b", d="silent"), "ac", "Waiting for a and c to erase"),
    (Phase.ERASING, seen(confirmed="ab"), "abc", "Enough holders have confirmed."),
    (Phase.ERASURE_HELD, seen("committed", b="lost", d="silent"), "bd", "erasing waits for b and d"),
    (Phase.ERASURE_HELD, seen("committed", b="aged", d="aged", held="erasure"), "bd", "erasing waits for b and d"),
    (Phase.COMPLETE, seen("complete", erased="ab"), "c", "Waiting for c to erase"),
    (Phase.WRITTEN_OFF, seen("complete", is_written_off=True), "", "written off as lost"),
    (Phase.FINISHED, seen("clean"), "", "can sign"),
    (Phase.ABORTED, seen("aborted"), "", "was aborted"),
    (Phase.SUPERSEDED, seen("superseded"), "", "Another reshare"),
    (Phase.FAILED, seen("failed"), "", "failed"),
    (Phase.CANCELLED, seen("failed", is_cancelled=True), "", "was cancelled"),
]
# What confirming and rejecting do.
EFFECT_CASES = {
    "nobody has voted": (seen(), Effect.COUNTS, Effect.OPPOSES),
    "one has confirmed": (seen(confirmed="c"), Effect.ERASES_IF_PROVED, Effect.OPPOSES),
    "a proof has aged": (seen(confirmed="c", d="aged"), Effect.ERASES_IF_PROVED, Effect.OPPOSES),
    "a holder is waived": (seen(confirmed="c", d="waived"), Effect.ERASES_IF_PROVED, Effect.OPPOSES),
    "the deciding vote": (seen(confirmed="c", against="b"), Effect.ERASES_IF_PROVED, Effect.ABORTS),
    "all must confirm": (seen(required=3), Effect.COUNTS, Effect.ABORTS),
    "a holder is silent": (seen(confirmed="c", d="silent"), Effect.WAITS, Effect.OPPOSES),
    "proofs can't be asked for": (seen(confirmed="c", d="aged", can_ask=False), Effect.WAITS, Effect.OPPOSES),
    "this vertex is stopped": (seen(confirmed="c", brake="stopped"), Effect.WAITS, Effect.OPPOSES),
    "a needed holder is recorded as lost": (seen(recorded_lost="bc"), Effect.COUNTS, Effect.OPPOSES),
    "an alarm holds erasures, not votes": (
        seen(confirmed="c", is_disputed=True),
        Effect.ERASES_IF_PROVED,
        Effect.OPPOSES,
    ),
    "old shares are lost": (seen(holds_abort=True), Effect.COUNTS, Effect.REJECTION_WAITS),
    "it is committed": (seen("committed", confirmed="bc"), Effect.FOLLOWS, Effect.TOO_LATE),
    "it has voted against": (seen(against="a"), Effect.ORDERS_ERASURE, Effect.WITHDRAWS_ORDER),
    "it is outbid": (seen(is_outbid=True), None, Effect.OPPOSES),
    "it is aborted": (seen("aborted"), None, None),
    "the vertex would refuse": (seen(accepted=[]), None, None),
}


def words(observation):
    return plain_words(situation(observation), lambda parties, word: plain_names(parties, NAMES, word), NOW)


@pytest.mark.parametrize(("phase", "observation", "waits_for", "text"), PHASE_CASES, ids=[c[0] for c in PHASE_CASES])
def test_phase_names_whom_it_waits_for(phase, observation, waits_for, text):
    found = situation(observation)
    assert (found.phase, list(found.waits_for)) == (phase, ids(waits_for))
    assert text in words(observation).headline
    assert not re.search(r"[{}]|  | [.,]", " ".join(words(observation)[:2]).strip()), "a blank is empty"


def test_every_phase_and_effect_has_words_and_an_example():
    assert {case[0] for case in PHASE_CASES} == set(PHASES) == set(Phase)
    reached = {effect for case in EFFECT_CASES.values() for effect in situation(case[0]).actions.values()}
    assert reached == set(EFFECTS) == set(Effect)


@pytest.mark.parametrize(("observation", "confirming", "rejecting"), EFFECT_CASES.values(), ids=EFFECT_CASES)
def test_effect_of_each_vote(observation, confirming, rejecting):
    actions = situation(observation).actions
    assert (actions.get(Action.CONFIRM), actions.get(Action.REJECT)) == (confirming, rejecting)
    if confirming:
        assert "erase" in words(observation).effects[Action.CONFIRM], "no confirmation is called harmless"


def test_consequence_names_the_shares_that_will_be_erased():
    last = "Yours is the last confirmation. The old shares of a, b and c will be erased once the new ones are proved."
    assert words(seen(confirmed="c")).effects[Action.CONFIRM] == last
    assert "old shares of a and b will" in words(seen(confirmed="b", untold="c")).effects[Action.CONFIRM]
    assert "as soon as b or c confirms too" in words(seen()).effects[Action.CONFIRM]
    assert "as soon as b or c confirms too" in words(seen(recorded_lost="bc")).effects[Action.CONFIRM]
    assert "if b and c confirm, your old share" in words(seen(recorded_lost="c")).effects[Action.REJECT]
    assert "if b and c confirm, your old share" in words(seen()).effects[Action.REJECT]


def test_only_a_holder_that_keeps_its_share_reads_that_nothing_is_erased():
    assert UNTOUCHED in words(seen(d="silent")).advice
    assert UNTOUCHED not in words(seen(d="silent", keeps_old_share=False)).advice


def test_waiver_is_not_offered_if_the_reshare_cannot_complete():
    assert Action.WAIVE in situation(seen(d="silent")).actions
    assert Action.WAIVE not in situation(seen(d="silent", against="a", recorded_lost="b")).actions


@pytest.mark.parametrize(
    ("observed", "named"),
    [
        (seen(against="a", recorded_lost="b"), "b"),
        (seen(held="rejection", holds_abort=True, recorded_lost="b", required=1), "b"),
        (seen("committed", b="lost", d="recorded", is_short=True), "d"),
        (seen(d="lost"), None),
        (seen(recorded_lost="c"), None),
    ],
)
def test_page_says_how_to_take_back_a_recorded_loss_that_holds_the_reshare(observed, named):
    words = plain_words(situation(observed), lambda parties, word: " ".join(NAMES[party] for party in parties), NOW)
    assert re.findall(r"If (\w+) is not lost after all, choose “Record as found”", words.advice) == [*(named or "")]


def test_outbid_holder_does_not_wait_for_its_own_confirmation():
    assert IDS["a"] not in situation(seen(is_outbid=True, confirmed="b", against="c")).waits_for
