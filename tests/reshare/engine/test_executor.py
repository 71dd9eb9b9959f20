"""Tests of the executor: committed and aborted attempts, and crashes between any two steps."""

from collections.abc import Callable
from contextlib import nullcontext
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from audit.models import Deletion, Event
from keys.models import Erasure, KeyShare, ProtocolSession, Receipt
from keys.receipts import receipts
from keys.shares.erasure import share_key_exists
from keystore import keystore
from reshare.engine.executor import advance
from reshare.engine.lock import exclusively
from reshare.engine.step_runner import ErasureFailed, StepRunner
from reshare.evidence import acceptor_record
from reshare.models import Reshare
from reshare.rule.types import Acceptor
from tests.life import Killed, Vertex, in_parallel
from tests.reshare.attempts import OLD, Attempt, check_invariants, old_quorum, old_share, old_states, public
from vertex import locks

STEPS = ("_journal", "_database", "_seal", "_prove", "_erase", "_verify", "_drop", "_send")
ALL_KINDS = {"PROMISED", "STORED", "CONFIRMED", "DELETED", "COMPLETED"}


@pytest.fixture(autouse=True)
def key(vertex: Vertex) -> None:
    old_quorum()


def test_committed_attempt_replaces_the_old_shares() -> None:
    attempt = Attempt("abd").run_until_stored()
    assert [attempt.new_state(name) for name in "abd"] == ["quarantined"] * 3
    assert old_states() == ["retiring"] * 3
    attempt.confirm_and_settle("a")
    assert old_states() == ["retiring"] * 3, "one of two required confirmations must erase nothing"
    attempt.confirm_and_settle("b")
    assert old_states() == ["erased"] * 3, "the third party erases once the others have"
    assert [attempt.new_state(name) for name in "abd"] == ["active"] * 3
    assert [set(attempt.receipt_kinds(name)) for name in "ab"] == [ALL_KINDS, ALL_KINDS]
    assert attempt.receipt_kinds("c") == ["PROMISED", "DELETED", "CONFIRMED"], (
        "a party without its old share confirms automatically"
    )
    assert attempt.receipt_kinds("d") == ["STORED", "COMPLETED"]
    assert {str(row.state) for row in Reshare.objects.all()} == {"clean"}
    assert set(Deletion.objects.values_list("own", "state")) == {(True, "erased")}
    check_invariants(attempt)


def test_nothing_of_an_erased_share_is_left() -> None:
    attempt = Attempt("abd").run_until_stored()
    share = old_share("a")
    refs = {share.data_key, *share.pairs.values_list("data_key", flat=True)}
    assert len(refs) == 3
    attempt.confirm_and_settle("ab")
    share.refresh_from_db()
    assert (share.sealed_share, share.data_key) == (None, None)
    assert not any(share.pairs.values_list("sealed", flat=True))
    assert not refs & set(keystore().keys.list())
    assert share.erasure == dict.fromkeys(
        ("keys_destroyed", "ciphertext_does_not_open", "journal_copy_gone", "no_session_key_left"), True
    )
    [deleted] = [r for _, r in receipts.find(attempt.rid) if r.kind == "DELETED" and r.party == public("a")]
    assert deleted.body["checks"] == share.erasure
    assert deleted.k == attempt.hello.k
    assert deleted.digest == attempt.result("a").digest


def test_remaining_holder_joins_an_abort_and_the_new_shares_are_discarded() -> None:
    attempt = Attempt().run_until_stored()
    attempt.abort("ab")
    attempt.settle()
    assert old_states() == ["active"] * 3
    assert attempt.receipt_kinds("c")[-1] == "ABORTED", "automatically, once the attempt is aborted"
    assert [attempt.new_state(name) for name in "abc"] == ["discarded"] * 3
    assert {row.share_id for row in Erasure.objects.all()} == {attempt.row(name).new_share_id for name in "abc"}
    assert all(share_key_exists(old_share(name)) for name in OLD)
    check_invariants(attempt)


@pytest.mark.parametrize("jump", [timedelta(days=30), timedelta(days=-30)])
def test_worker_whose_clock_has_jumped_does_not_vote(jump: timedelta, monkeypatch: pytest.MonkeyPatch) -> None:
    wrong_time = timezone.now() + jump
    monkeypatch.setattr(timezone, "now", lambda: wrong_time)
    attempt = Attempt().run_until_stored()
    attempt.settle()
    assert [attempt.receipt_kinds(name) for name in "abc"] == [["PROMISED", "STORED"]] * 3
    assert {str(row.state) for row in Reshare.objects.all()} == {"voting"}
    assert not any(Reshare.objects.values_list("alarms", flat=True))


def test_party_that_aborted_erases_when_the_others_commit() -> None:
    attempt = Attempt().run_until_stored()
    attempt.abort("c")
    attempt.settle()
    assert attempt.receipt_kinds("c") == ["PROMISED", "STORED", "ABORTED"]
    attempt.confirm_and_settle("ab")
    assert old_states() == ["erased"] * 3
    assert attempt.new_state("c") == "active"
    assert Deletion.objects.get(party=public("c")).state == "erased"


def test_confirmation_after_an_abort_orders_erasure_but_is_no_second_vote() -> None:
    attempt = Attempt().run_until_stored()
    attempt.abort("c")
    attempt.settle()
    attempt.confirm("c")
    assert set(attempt.row("c").orders) == {"abort", "erase"}
    attempt.settle()
    assert old_states() == ["retiring"] * 3, "not committed"
    attempt.confirm_and_settle("a")
    assert old_states() == ["retiring"] * 3, "an order to erase is no vote"
    assert "CONFIRMED" not in attempt.receipt_kinds("c")


def test_party_that_aborts_after_the_commit_still_erases() -> None:
    attempt = Attempt().run_until_stored()
    attempt.abort("c")
    attempt.confirm("ab")
    for name in "ab":
        attempt.advance(name)
    assert old_states()[2] == "retiring"
    attempt.settle()
    assert old_states() == ["erased"] * 3
    check_invariants(attempt)


def test_deletion_is_not_attested_while_a_session_can_still_be_decrypted() -> None:
    attempt = Attempt().run_until_stored()
    share = old_share("a")
    session = ProtocolSession.objects.create(
        kind="reshare", share=share, relay="", room="", deadline=share.created_at, data_key=keystore().keys.make()
    )
    attempt.confirm_and_settle("ab")
    assert old_states()[0] == "erased"
    assert "DELETED" not in attempt.receipt_kinds("a")
    assert [attempt.new_state(name) for name in "abc"] == ["active"] * 3, "b and c are enough"
    keystore().keys.destroy(str(session.data_key))
    session.delete()
    attempt.settle()
    assert attempt.receipt_kinds("a").count("DELETED") == 1


def test_deletion_is_not_attested_if_the_keys_still_exist(monkeypatch: pytest.MonkeyPatch) -> None:
    attempt = Attempt().run_until_stored()
    attempt.confirm("ab")
    with monkeypatch.context() as patch:
        patch.setattr(keystore().keys, "destroy", lambda ref: None)
        with pytest.raises(ErasureFailed, match="keys_destroyed"):
            attempt.settle()
    assert "DELETED" not in attempt.receipt_kinds("a")
    assert "erased" not in old_states()
    attempt.settle()
    assert old_states() == ["erased"] * 3


def test_share_is_erased_even_if_stored_receipts_are_missing() -> None:
    # Receipts arrive in any order. So a party may learn of the commit and of a deletion before it has all STORED
    # receipts.
    attempt = Attempt().run_until_stored()
    attempt.confirm("ab")
    attempt.advance("ab")
    attempt.advance("ab")
    Receipt.objects.filter(kind="STORED").exclude(party=public("c")).delete()
    Deletion.objects.filter(party=public("c")).update(ready_at=None)
    attempt.advance("c")
    assert old_states()[2] == "erased"
    assert "DELETED" in attempt.receipt_kinds("c")


class _DiesOnce:
    """A replacement for the method that performs one kind of step.

    It simulates a crash after the first run of each distinct step.
    """

    def __init__(self, name: str) -> None:
        self._original: Callable[[StepRunner, Any], None] = getattr(StepRunner, name)
        self.seen = set[Any]()

    def __call__(self, performance: StepRunner, step: Any) -> None:
        place = performance._snapshot.view.me, performance._move.transition.name, performance._move.steps.index(step)
        first = place not in self.seen
        self.seen.add(place)
        self._original(performance, step)
        if first:
            raise Killed


@pytest.mark.check
@pytest.mark.parametrize("step", [step for step in STEPS if step != "_drop"])
def test_crash_after_any_step_does_not_change_the_outcome(monkeypatch: pytest.MonkeyPatch, step: str) -> None:
    dies_once = _DiesOnce(step)
    monkeypatch.setattr(StepRunner, step, lambda performance, each: dies_once(performance, each))
    attempt = Attempt("abd")

    def settle() -> None:
        quiet = 0
        while quiet < 3:
            crashes = 0
            for name in attempt.all_names:
                try:
                    attempt.advance(name)
                except Killed:
                    crashes += 1
                check_invariants(attempt)
            quiet = 0 if crashes else quiet + 1

    attempt.begin()
    settle()
    attempt.end_protocol()
    settle()
    attempt.confirm("ab")
    settle()
    assert len(dies_once.seen) >= 2
    assert old_states() == ["erased"] * 3
    assert [attempt.new_state(name) for name in "abd"] == ["active"] * 3
    assert [sorted(attempt.receipt_kinds(name)) for name in "ab"] == [sorted(ALL_KINDS)] * 2, "each receipt once"
    assert {str(row.state) for row in Reshare.objects.all()} == {"clean"}


@pytest.mark.check
@pytest.mark.parametrize("step", ["_journal", "_database", "_drop", "_send"])
def test_crash_during_an_abort_does_not_change_the_outcome(monkeypatch: pytest.MonkeyPatch, step: str) -> None:
    attempt = Attempt("abd").run_until_stored()
    dies_once = _DiesOnce(step)
    monkeypatch.setattr(StepRunner, step, lambda performance, each: dies_once(performance, each))
    attempt.abort("abc")
    for _ in range(12):
        for name in attempt.all_names:
            try:
                attempt.advance(name)
            except Killed:
                check_invariants(attempt)
    assert dies_once.seen
    assert old_states() == ["active"] * 3
    assert [attempt.new_state(name) for name in "abd"] == ["discarded"] * 3
    assert all(share_key_exists(old_share(name)) for name in OLD)


def test_sealed_share_without_a_row_is_destroyed_if_the_attempt_fails(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # The process dies after it has sealed the share and before it updates the row. Then the protocol fails.
    attempt = Attempt("abd").run_until_promised()
    attempt.end_protocol()
    dies_once = _DiesOnce("_seal")
    monkeypatch.setattr(StepRunner, "_seal", lambda performance, each: dies_once(performance, each))
    for name in "ad":
        with pytest.raises(Killed):
            attempt.advance(name)
    records = keystore().journal.list("share/")
    keys = set(keystore().keys.list())
    Reshare.objects.filter(identity__public__in=[public("a"), public("d")]).update(run="failed")
    for name in "ad":
        advance(public(name), attempt.hello.gid)
        assert "FAILED" in attempt.receipt_kinds(name)
    assert len(records) - len(keystore().journal.list("share/")) == 2
    assert len(keys) - len(set(keystore().keys.list())) == 2 * (1 + len("abd") - 1), (
        "the keys of each share and of its pairs"
    )
    assert Erasure.objects.filter(cause=Erasure.Cause.SHARE).count() == 2
    assert all(share_key_exists(old_share(name)) for name in OLD)


def test_step_is_not_taken_if_its_event_cannot_be_recorded(monkeypatch: pytest.MonkeyPatch) -> None:
    attempt = Attempt()
    attempt.begin()
    monkeypatch.setattr(
        "reshare.engine.step_runner.audit.record", lambda **_: (_ for _ in ()).throw(RuntimeError("full"))
    )
    with pytest.raises(RuntimeError, match="full"):
        attempt.advance("a")
    assert old_states() == ["active"] * 3
    assert attempt.receipt_kinds("a") == []
    monkeypatch.undo()


def test_receipts_are_issued_again_from_the_journal_after_a_restore() -> None:
    attempt = Attempt().run_until_stored()
    Reshare.objects.all().delete()
    Receipt.objects.all().delete()
    KeyShare.objects.filter(identity__public=public("a"), gid=attempt.hello.gid).update(state="active")
    advance(public("a"), attempt.hello.gid)
    assert old_states()[0] == "retiring", "the attempt that was promised may still be open"
    assert "PROMISED" in attempt.receipt_kinds("a")
    assert not Event.objects.filter(action="reshare.give_up").exists()


def test_acceptor_record_that_changed_meanwhile_is_not_replaced() -> None:
    gid, record = bytes(32), Acceptor(deleted=True)
    acceptor_record.replace(public("a"), gid, expected=acceptor_record.EMPTY, record=record)
    with pytest.raises(acceptor_record.Stale):
        acceptor_record.replace(public("a"), gid, expected=acceptor_record.EMPTY, record=acceptor_record.EMPTY)
    assert acceptor_record.read(public("a"), gid) == record
    assert list(acceptor_record.all_records()) == [(public("a"), gid)]


@pytest.mark.parametrize("processes", ["one", "two"])
def test_only_one_worker_acts_for_a_party_and_sharing_at_a_time(
    monkeypatch: pytest.MonkeyPatch, processes: str
) -> None:
    if processes == "two":
        monkeypatch.setattr(locks, "queued", nullcontext)  # as if each thread had a process of its own
    inside: list[int] = []
    most: list[int] = []

    def work() -> None:
        with exclusively(public("a"), bytes(32)):
            inside.append(1)
            old_states()
            most.append(len(inside))
            inside.pop()

    in_parallel([work] * 6)
    assert most == [1] * 6
