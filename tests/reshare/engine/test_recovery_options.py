"""Tests of hung attempts (docs/internals/lifecycle.md, step 7) and of the options that operators have for them.

Another attempt can supersede a hung attempt, or the hung attempt is proposed again under a higher ballot.
"""

from datetime import timedelta

import pytest
from django.utils import timezone
from prometheus_client import REGISTRY

from audit.models import Decision, Event
from keys.models import KeyShare
from keys.models import Receipt as ReceiptRow
from keys.receipts import receipts
from keys.receipts.receipts import Bundle
from reshare.engine.recovery_options import options_for, options_from_receipts
from reshare.models import Reshare
from reshare.rule.types import Attempt as Attempt_
from reshare.rule.types import Ballot, Kind, Mode, Receipt
from reshare.services.receive_receipts import receive
from tests.life import Vertex
from tests.mpc.simulator import identity
from tests.reshare.attempts import Attempt, check_invariants, old_quorum, old_states, public
from tests.reshare.requests import existing_request, new_quorum, old_party, request_fields
from vertex.errors import ApiError

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def key(vertex: Vertex) -> None:
    old_quorum()


def error_of_decision(attempt: Attempt, name: str, decision: str) -> str:
    before = Event.objects.count()
    with pytest.raises(ApiError) as error:
        attempt.decide(decision, name)
    assert Event.objects.count() == before
    return error.value.err_type


def hung_attempt(attempt: Attempt) -> Attempt:
    """Run the attempt until all parties have stored their new shares.

    Nobody votes, and no time limit makes them abort.
    """
    attempt.run_until_stored()
    Reshare.objects.update(vote_by=None, began_at=timezone.now() - timedelta(days=8))
    return attempt


def test_parties_deal_again_only_by_order() -> None:
    hung_attempt(Attempt("abd"))
    second = Attempt("abd", number=1)
    second.begin()
    second.settle()
    assert [second.receipt_kinds(name) for name in "abc"] == [[], [], []]


@pytest.mark.parametrize("voted", ["", "a", "ab"], ids=["nobody voted", "one confirmed", "committed"])
def test_hung_attempt_can_be_superseded_after_any_votes(voted: str) -> None:
    first = hung_attempt(Attempt("abd"))
    first.confirm(voted)
    first.advance("c")
    for name in voted:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("reshare.engine.step_runner.StepRunner._erase", lambda *_: pytest.fail("not committed here"))
            first.advance(name)
        # Delete this party's CONFIRMED receipt, so that no other party receives it.
        ReceiptRow.objects.filter(kind="CONFIRMED").delete()
        Reshare.objects.filter(id=first.row(name).id).update(orders={})
    first.decide("supersede", "abc")
    second = Attempt("abd", number=1).run_until_promised()
    assert all("PROMISED" in second.receipt_kinds(name) for name in "abc")
    second.end_protocol()
    second.advance()
    second.confirm_and_settle("ab")
    assert old_states() == ["erased"] * 3
    assert [second.new_state(name) for name in "abd"] == ["active"] * 3
    assert [first.new_state(name) for name in "ab"] == ["discarded"] * 2
    assert {first.row(name).state for name in "abd"} == {"superseded"}
    assert all(first.row(name).ended_at for name in "abd")
    check_invariants(first, second)


def test_second_hung_attempt_is_superseded_only_by_its_own_order() -> None:
    first = hung_attempt(Attempt("abd"))
    first.decide("supersede", "abc")
    second = Attempt("abd", number=1).run_until_promised()
    third = Attempt("abd", number=2)
    third.begin()
    third.settle()
    assert [third.receipt_kinds(name) for name in "abc"] == [[], [], []], "the second has not ended either"
    second.decide("supersede", "a")
    third.settle()
    assert third.receipt_kinds("a") == ["PROMISED"]
    assert third.receipt_kinds("b") == []


def test_party_that_promised_a_later_attempt_does_not_erase_for_an_earlier_one() -> None:
    first = hung_attempt(Attempt("abd"))
    first.decide("supersede", "ab")
    first.confirm("c")
    first.advance("c")
    second = Attempt("abd", number=1).run_until_promised()
    first.confirm_and_settle("ab")
    assert old_states() == ["retiring"] * 3
    assert "CONFIRMED" not in first.receipt_kinds("a")
    check_invariants(first, second)


def test_new_call_is_accepted_once_the_open_attempt_may_be_superseded(vertex: Vertex) -> None:
    first = hung_attempt(Attempt())

    parties = [old_party(name) for name in "abc"]

    def ask() -> Reshare:
        return existing_request(**request_fields(vertex, parties[0]), **new_quorum(parties))

    with pytest.raises(ApiError) as refused:
        ask()
    assert refused.value.err_type == "reshare_conflict"
    first.decide("supersede", "a")
    assert ask().state == "waiting"


def test_committed_attempt_can_be_carried_to_completion() -> None:
    # Parties a and b have confirmed, and a has erased its share. Parties b and c have signed PROMISED for a later
    # attempt, so they can't accept the first one.
    first = Attempt("abd").run_until_stored()
    first.decide("supersede", "bc")
    first.confirm("ab")
    first.advance("b")
    second = Attempt("abd", number=1)
    second.begin()
    second.advance("bc")
    first.advance("ad", times=3)
    assert old_states() == ["erased", "retiring", "retiring"], (
        "parties that promised the second attempt don't accept the first"
    )
    options = options_for(first.row("a"))
    assert options is not None
    assert (options.supersede.open, options.supersede.holding, options.supersede.needed) == (True, 2, 2)
    assert (options.carry.open, options.carry.k, options.carry.instead) == (True, None, None)

    first.decide("carry", "a")
    first.settle()
    promises = [r for r in first.snapshot("a").view.receipts if r.mode == "carrying"]
    assert {r.party for r in promises} >= {public("a"), public("b")}
    assert {r.k for r in promises} == {second.hello.k + 1}
    assert [first.new_state(name) for name in "abd"] == ["active"] * 3
    assert old_states() == ["erased"] * 3
    deleted = {(r.party, r.k) for r in first.snapshot("a").view.receipts if r.kind == "DELETED"}
    assert {(public(name), second.hello.k + 1) for name in "ab"} <= deleted
    assert (public("a"), first.hello.k) in deleted, "the receipt of its first deletion is unchanged"
    assert first.snapshot("a").view.facts.conflicted is False
    check_invariants(first, second)


def test_proposal_goes_above_a_promise_to_an_unknown_attempt() -> None:
    # Party a has proposed its attempt again. It must make another proposal only if party c has promised a higher
    # ballot.
    first = Attempt("abd").run_until_stored()
    first.confirm("ab")
    first.advance("b")
    first.advance("a")
    first.decide("carry", "a")
    first.advance("a")
    assert carried_ks(first, "a") == [2]
    first.advance("a")
    assert carried_ks(first, "a") == [2], "no higher promise was received"
    for rid, expected in ((bytes(32), [2]), (b"\xff" * 32, [2, 3])):
        hello = first.hello
        promise = receipts.issue(
            identity("c"), kind="PROMISED", subject=rid, gid=hello.gid, k=2, digest=b"", body={"mode": "dealing"}
        )
        receive(rid=first.rid, bundle=Bundle([promise], None), actor="admin")
        first.advance("a")
        assert carried_ks(first, "a") == expected


def carried_ks(attempt: Attempt, name: str) -> list[int]:
    promises = [each for each in attempt.snapshot(name).view.receipts if each.mode == Mode.CARRYING]
    return sorted(each.k for each in promises if each.party == public(name))


FIRST, SECOND = Ballot(1, b"1"), Ballot(2, b"2")
PARTIES = (b"a", b"b", b"c", b"d", b"e")


def promised(party: bytes, reported: Ballot | None, rid: bytes = b"1", k: int = 3) -> Receipt:
    return Receipt(Kind.PROMISED, party, rid, k, None, Mode.CARRYING, reported)


PROMISES = [
    # Each case has the number of required deletions, the PROMISED receipts, and the expected results: how many parties
    # have answered, whether the first attempt may continue, and which attempt must be proposed instead.
    (3, [], 0, True, None),
    (3, [promised(b"a", FIRST), promised(b"b", None)], 2, True, None),
    (3, [promised(b"a", FIRST), promised(b"b", SECOND)], 2, False, b"2"),
    (3, [promised(b"a", None), promised(b"b", None), promised(b"c", SECOND)], 3, False, b"2"),
    # If 4 deletions are required, the rule allows for one party that lies. So the second attempt counts only if two
    # parties report it.
    (4, [promised(b"a", FIRST), promised(b"b", FIRST), promised(b"c", SECOND)], 3, True, None),
    (4, [promised(b"a", FIRST), promised(b"b", SECOND), promised(b"c", SECOND)], 3, False, b"2"),
    # Only PROMISED receipts for the first attempt's highest proposal count.
    (3, [promised(b"b", SECOND), promised(b"a", FIRST, k=5)], 1, True, None),
    (3, [promised(b"b", SECOND, rid=b"2", k=9)], 0, True, None),
]


PROMISE_CASES = [
    "no promise",
    "first attempt reported",
    "second attempt reported",
    "second attempt reported by one of three",
    "one liar tolerated, one report",
    "one liar tolerated, two reports",
    "promise for an older proposal",
    "promise for another attempt",
]


@pytest.mark.parametrize(("d", "promises", "answered", "is_open", "instead"), PROMISES, ids=PROMISE_CASES)
def test_highest_accepted_attempt_is_the_one_to_carry(
    d: int, promises: list[Receipt], answered: int, is_open: bool, instead: bytes | None
) -> None:
    new = (b"a", b"b")
    attempts = tuple(
        Attempt_(ballot.rid, ballot.k, b"g", b"digest", PARTIES, 3, new, 2, d) for ballot in (FIRST, SECOND)
    )
    votes = [Receipt(Kind.CONFIRMED, party, b"1", 1, b"digest") for party in PARTIES[:d]]
    carry = options_from_receipts(attempts[0], attempts, [*votes, *promises], set()).carry
    assert (carry.promised, carry.open) == (answered, is_open)
    assert carry.instead == (instead.hex() if instead is not None else None)
    assert not options_from_receipts(attempts[0], attempts, promises, set()).carry.open, (
        "without its commit nothing is carried"
    )


REFUSED = [
    ("carry", "a", "deletion_not_ready"),
    ("carry", "d", "bad_request_params"),
    ("supersede", "d", "share_superseded"),
    ("agree", "a", "bad_request_params"),
    ("discard", "a", "bad_request_params"),
]


@pytest.mark.parametrize(("decision", "name", "error"), REFUSED)
def test_decision_that_is_not_possible_is_refused(decision: str, name: str, error: str) -> None:
    attempt = Attempt("abd").run_until_stored()
    assert error_of_decision(attempt, name, decision) == error
    assert not Decision.objects.exists()


def test_ended_attempt_has_no_recovery_options() -> None:
    attempt = Attempt().run_until_stored()
    attempt.confirm_and_settle("abc")
    assert options_for(attempt.row("a")) is None
    for decision in ("supersede", "carry"):
        assert error_of_decision(attempt, "a", decision) in ("bad_request_params", "deletion_not_ready")


def test_parked_share_can_be_discarded_by_order() -> None:
    attempt = Attempt().run_until_stored()
    attempt.confirm("c")
    attempt.settle()
    attempt.abort("ab")
    attempt.settle()
    assert attempt.new_state("a") == "parked"
    attempt.decide("discard", "a")
    attempt.settle()
    assert [attempt.new_state(name) for name in "abc"] == ["discarded", "parked", "parked"]
    assert KeyShare.objects.get(id=attempt.row("a").new_share_id).sealed_share is None


def alarms(attempt: Attempt, name: str = "a") -> list[str]:
    attempt.advance(name)
    return list(attempt.row(name).alarms)


def gauge(alarm: str) -> float:
    return float(REGISTRY.get_sample_value("vertex_alarms", {"alarm": alarm}) or 0)


def test_an_attempt_that_hangs_raises_an_alarm_and_its_end_clears_it() -> None:
    attempt = hung_attempt(Attempt())
    assert alarms(attempt) == []
    Reshare.objects.update(vote_by=600_000)
    row = attempt.row("a")
    # The alarm starts at the time limit for votes. It ends once the parties have aborted automatically.
    assert alarms(attempt) == ["hung"]
    assert gauge("hung") == 1
    event = Event.objects.filter(action="reshare.alarms").latest("seq")
    assert (event.subject, event.data["standing"], event.data["before"]) == (str(row.id), ["hung"], [])
    attempt.settle()
    assert attempt.row("a").state == "aborted"
    assert attempt.row("a").alarms == []
    assert gauge("hung") == 0


def test_overdue_deletions_raise_an_alarm() -> None:
    attempt = Attempt().run_until_stored()
    attempt.confirm("ab")
    attempt.advance("b")
    attempt.advance("a")
    late = timezone.now() - timedelta(hours=1)
    ReceiptRow.objects.filter(kind="DELETED").delete()
    Reshare.objects.filter(committed_at__isnull=False).update(committed_at=late)
    assert attempt.row("a").state == "committed"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("reshare.engine.step_runner.StepRunner._send", lambda *_: None)
        assert alarms(attempt) == ["deletions_overdue", "hung"]
    assert (gauge("hung"), gauge("deletions_overdue")) == (1, 1)
    attempt.advance("ab", times=3)
    assert attempt.row("a").state == "complete"
    assert alarms(attempt) == []
    Reshare.objects.update(completed_at=timezone.now() - timedelta(days=2))
    assert alarms(attempt) == ["deletions_overdue"]
    attempt.settle()
    assert (attempt.row("a").state, attempt.row("a").alarms) == ("clean", [])
