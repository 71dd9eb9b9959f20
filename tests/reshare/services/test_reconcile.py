"""Tests of the start of a vertex: rows that the database has lost are restored from keystore and journal."""

import threading
from functools import partial
from typing import Any
from unittest.mock import Mock
from uuid import UUID

import pytest
from django.db import connection
from django.utils import timezone

from audit.models import Event
from keys.models import ApiUser, KeyShare, PairState, PartyIdentity, ProtocolSession, Receipt, Statement
from keys.sessions import turns
from keys.sessions.turns import Turns
from keys.shares import queries
from keys.shares.erasure import material_destroy, share_key_exists
from keys.shares.storage import journal_name, share_open
from keys.vertex_identity import WrongKeystore
from keystore import KeystoreUnavailable, keystore
from reshare import tasks
from reshare.engine.lock import those_free
from reshare.evidence import acceptor_record
from reshare.models import Reshare
from reshare.rule.types import Acceptor
from reshare.rule.view import EMPTY
from reshare.services import reconcile
from reshare.services.reconcile import NotDurable, check_durability
from tests.life import Party, Vertex, in_parallel, start_blocked
from tests.reshare.attempts import Attempt, check_invariants, old_quorum, old_share, old_states, public, take_snapshot
from tests.reshare.requests import existing_request, new_quorum, request_fields, reshare
from vertex.liveness import set_reconciled

pytestmark = pytest.mark.check


@pytest.fixture
def marks(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    """The arguments of all calls of `set_reconciled`, which marks the vertex as reconciled."""
    old_quorum()
    marks: list[bool] = []
    monkeypatch.setattr(reconcile, "set_reconciled", marks.append)
    monkeypatch.setattr(tasks, "reconciled", lambda: bool(marks))
    return marks


def restore_to_before_attempts() -> None:
    """Delete the rows, receipts and new shares of all attempts, as if an older database had been restored."""
    Reshare.objects.all().delete()
    Receipt.objects.all().delete()
    Statement.objects.all().delete()
    delete_new_shares()


def delete_new_shares() -> None:
    PairState.objects.exclude(share__gid=old_share("a").gid).delete()
    KeyShare.objects.exclude(gid=old_share("a").gid).delete()


def test_vertex_without_differences_is_marked_as_reconciled(marks: list[bool]) -> None:
    events = set(Event.objects.values_list("action", flat=True))
    reconcile.reconcile()
    assert marks == [True]
    assert set(Event.objects.values_list("action", flat=True)) - events == {"node.created", "settings.changed"}
    assert old_states() == ["active"] * 3


def test_compared_key_signs_while_another_one_cannot_be_compared(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch
) -> None:
    untouched, advanced, broken = keys = [vertex.keygen("ab", 2) for _ in range(3)]
    for key in (advanced, broken):
        reshare(vertex, key, [], 2)

    def signs(key: list[Party]) -> bool:
        room = vertex.room(2)
        calls = [vertex.ask_sign(party, room).id for party in key]
        sessions = ProtocolSession.objects.filter(operation__in=calls)
        in_parallel([partial(Turns("sign", threads=4).run, "sign", session.id, False) for session in sessions])
        return {session.state for session in sessions.all()} == {"done"}

    def advance(identity: bytes, gid: bytes) -> None:
        if gid == broken[0].share.gid:
            raise KeystoreUnavailable("one record can't be read")

    set_reconciled(False)
    assert not signs(untouched)
    monkeypatch.setattr(reconcile, "advance", advance)
    with pytest.raises(KeystoreUnavailable):
        reconcile.reconcile()
    assert list(map(signs, keys)) == [True, True, False]
    set_reconciled(False)
    assert not signs(untouched), "after a restart, the database may be another one"


def test_keys_for_which_signatures_wait_are_compared_first(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    keys = [vertex.keygen("ab", 2) for _ in range(3)]
    for key in keys:
        reshare(vertex, key, [], 2)
    in_order = list(dict.fromkeys(identity for identity, _ in acceptor_record.all_records()))
    [last] = [party for key in keys for party in key if bytes(party.share.identity.public) == in_order[-1]]
    set_reconciled(False)
    session = ProtocolSession.objects.get(operation=vertex.ask_sign(last, vertex.room(2)).id)
    Turns("sign", threads=4).run("sign", session.id, False)
    seen: list[bytes] = []
    monkeypatch.setattr(reconcile, "advance", lambda identity, gid: seen.append(identity))
    monkeypatch.setattr(reconcile, "_AT_ONCE", 2)
    reconcile.reconcile()
    assert seen == [in_order[-1], *in_order[:-1]]


def test_reshare_runs_as_soon_as_its_own_party_is_compared(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    keys = [vertex.keygen("ab", 2) for _ in range(2)]
    for key in keys:
        reshare(vertex, key, [], 2)
    in_order = list(dict.fromkeys(identity for identity, _ in acceptor_record.all_records()))
    [key] = [key for key in keys if in_order[0] not in {party.identity for party in key}]
    KeyShare.objects.filter(state="retiring").update(state="active")
    room = vertex.room(2)
    sessions = [existing_request(**request_fields(vertex, party, room), **new_quorum(key)).session_id for party in key]
    set_reconciled(False)
    has_run: list[list[bool]] = []

    def runs(session_id: UUID) -> bool:
        monkeypatch.setattr(turns, "run_next_session", run := Mock())
        Turns("protocol", threads=1).run("reshare", session_id, False)
        return run.called

    monkeypatch.setattr(reconcile, "advance", lambda identity, gid: has_run.append(list(map(runs, sessions))))
    reconcile.reconcile()
    assert list(map(sum, has_run)) == [0, 1, 2, 2]


def test_repeated_tasks_reconcile_only_once(marks: list[bool]) -> None:
    for _ in range(3):
        tasks.reconcile_task()
    assert marks == [True]


def test_rows_of_new_shares_are_restored_from_the_journal(marks: list[bool]) -> None:
    attempt = Attempt().run_until_stored()
    restore_to_before_attempts()
    reconcile.reconcile()
    assert [attempt.new_state(name) for name in "abc"] == ["quarantined"] * 3
    assert old_states() == ["retiring"] * 3
    row = attempt.row("a").new_share
    assert row is not None
    assert share_open(row).gid == attempt.result("a").gid_new
    assert row.pairs.count() == 2
    assert Event.objects.filter(action="share.row_restored").count() == 3
    attempt.settle()
    attempt.confirm_and_settle("ab")
    attempt.advance()  # the room is lost, but each party reads its share back for the others on this vertex
    attempt.settle()
    assert old_states() == ["erased"] * 3
    check_invariants(attempt)


def test_share_that_a_worker_is_storing_is_not_restored(marks: list[bool], monkeypatch: pytest.MonkeyPatch) -> None:
    attempt, insert, starts = Attempt().run_until_promised(), queries.insert_share_later, []
    attempt.end_protocol()

    def start_before_insert(share: KeyShare) -> None:
        monkeypatch.setattr(queries, "insert_share_later", insert)
        starts.append(start_blocked(reconcile.reconcile))
        insert(share)

    monkeypatch.setattr(queries, "insert_share_later", start_before_insert)
    attempt.advance("a")
    starts[0].result()
    assert (attempt.new_state("a"), marks) == ("quarantined", [True])
    assert not Event.objects.filter(action__in=("share.row_restored", "share.not_restored")).exists()


def test_share_whose_import_from_a_backup_is_undone_gets_no_row(marks: list[bool]) -> None:
    share = old_share("a")
    generation = public("a"), bytes(share.gid or b"")
    share.pairs.all().delete()
    share.delete()
    with those_free([generation]):  # unlike `exclusively`, this lets other threads wait in PostgreSQL
        start = start_blocked(reconcile.reconcile)
        keystore().journal.destroy(journal_name(*generation))
    start.result()
    assert not KeyShare.objects.filter(identity__public=public("a")).exists()


def test_backup_from_before_the_key_generation_does_not_stop_the_start(marks: list[bool]) -> None:
    attempt = Attempt().run_until_stored()
    attempt.settle()
    attempt.confirm_and_settle("ab")
    gid = bytes(old_share("a").gid or b"")
    empty = {"gid": None, "public_key": None, "chain_code": None, "threshold": None, "parties": [], "erased_at": None}
    KeyShare.objects.filter(id=old_share("a").id).update(state="created", **empty)
    assert take_snapshot(public("a"), gid).view.old is None
    reconcile.reconcile()
    assert marks == [True]


def test_erased_share_stays_erased_after_a_restore_of_the_database(marks: list[bool]) -> None:
    attempt = Attempt().run_until_stored()
    before: dict[str, Any] = KeyShare.objects.filter(id=old_share("a").id).values("sealed_share", "data_key")[0]
    attempt.confirm_and_settle("ab")
    KeyShare.objects.filter(id=old_share("a").id).update(state="active", erased_at=None, **before)
    reconcile.reconcile()
    assert old_states() == ["erased"] * 3
    assert old_share("a").sealed_share is None


def test_share_is_erased_if_only_the_journal_knows_the_accepted_attempt(marks: list[bool]) -> None:
    # The journal records that the party has accepted the attempt. Then the process died, and the database was restored.
    # The share must be erased before it can sign.
    attempt = Attempt().run_until_stored()
    record = acceptor_record.read(public("a"), attempt.hello.gid)
    accepted = record._replace(accepted=attempt.snapshot("a").view.attempts[0].ballot)
    acceptor_record.replace(public("a"), attempt.hello.gid, expected=record, record=accepted)
    restore_to_before_attempts()
    KeyShare.objects.update(state="active")
    for name in "bc":
        keystore().journal.destroy(acceptor_record.name(public(name), attempt.hello.gid))
    reconcile.reconcile()
    assert old_states()[0] == "erased"
    assert not share_key_exists(old_share("a"))
    assert share_key_exists(old_share("b"))


@pytest.mark.parametrize("state", ["active", "quarantined"])
def test_share_whose_key_is_missing_keeps_its_state_and_ciphertext(marks: list[bool], state: str) -> None:
    share = old_share("b")
    KeyShare.objects.filter(id=share.id).update(state=state)
    keystore().keys.destroy(str(share.data_key))
    reconcile.reconcile()
    after = old_share("b")
    assert (after.state, after.sealed_share, after.data_key) == (state, share.sealed_share, share.data_key)
    assert (after.is_missing, after.erased_at) == (True, None)
    assert Event.objects.get(action="share.key_missing").subject == str(share.id)


def test_nothing_is_erased_if_the_keystore_is_unavailable(marks: list[bool], monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse() -> list[str]:
        raise KeystoreUnavailable("Vault does not answer")

    monkeypatch.setattr(keystore().keys, "list", refuse)
    with pytest.raises(KeystoreUnavailable):
        reconcile.reconcile()
    assert old_states() == ["active"] * 3
    assert marks == []


def test_remaining_key_of_a_banned_pair_is_destroyed(marks: list[bool]) -> None:
    row = PairState.objects.filter(share=old_share("a")).first()
    assert row is not None
    ref = str(row.data_key)
    PairState.objects.filter(id=row.id).update(sealed=None, banned_at=timezone.now())
    reconcile.reconcile()
    row.refresh_from_db()
    assert (row.data_key, keystore().keys.exists(ref)) == (None, False)


@pytest.mark.parametrize("lost", ["identity", "user"])
def test_share_whose_user_or_identity_was_lost_waits_for_a_policy(marks: list[bool], lost: str) -> None:
    share = old_share("b")
    PairState.objects.filter(share=share).delete()
    KeyShare.objects.filter(id=share.id).delete()
    if lost == "identity":
        PartyIdentity.objects.filter(public=public("b")).delete()
    else:
        ApiUser.objects.filter(name="b").delete()
    reconcile.reconcile()
    assert marks == [True]
    assert [lost.id for lost in KeyShare.objects.all() if lost.has_lost_policy] == [share.id]


def test_share_is_restored_even_if_its_predecessor_is_lost(marks: list[bool]) -> None:
    attempt = Attempt().run_until_stored()
    attempt.confirm_and_settle("abc")
    new = attempt.row("a").new_share
    assert new is not None
    Reshare.objects.filter(identity__public=public("a")).delete()
    for lost in (new, old_share("a")):
        lost.pairs.all().delete()
        KeyShare.objects.filter(id=lost.id).delete()
    reconcile.reconcile()
    made = KeyShare.objects.get(id=new.id)
    assert (made.state, made.predecessor) == ("active", None), "receipts of its completion are still here"


def test_vertex_is_not_reconciled_if_one_share_fails(marks: list[bool], monkeypatch: pytest.MonkeyPatch) -> None:
    attempt = Attempt().run_until_stored()
    seen: list[bytes] = []

    def advance(identity: bytes, gid: bytes) -> None:
        seen.append(identity)
        if len(seen) == 1:
            raise RuntimeError("the share's key still exists")

    monkeypatch.setattr(reconcile, "advance", advance)
    with pytest.raises(RuntimeError, match="still exists"):
        reconcile.reconcile()
    assert marks == []
    assert len(seen) == 3, "the other shares are reconciled anyway"
    assert attempt.rid


def test_nothing_changes_with_the_wrong_keystore(marks: list[bool], settings: Any, tmp_path: Any) -> None:
    reconcile.reconcile()
    marks.clear()
    settings.VERTEX_KEYSTORE = str(tmp_path / "empty")
    with pytest.raises(WrongKeystore):
        reconcile.reconcile()
    assert (marks, old_states()) == ([], ["active"] * 3)
    assert old_share("a").sealed_share is not None


def test_database_without_synchronous_commit_is_refused(marks: list[bool]) -> None:
    check_durability()
    with connection.cursor() as cursor:
        cursor.execute("SET synchronous_commit = off")
    try:
        with pytest.raises(NotDurable, match="synchronous_commit"):
            reconcile.reconcile()
    finally:
        with connection.cursor() as cursor:
            cursor.execute("RESET synchronous_commit")
    assert marks == []


def test_leaving_party_restores_the_commit_certificate_from_its_journal(marks: list[bool]) -> None:
    # The database has lost the attempt, and the other parties can't send their CONFIRMED receipts again.
    attempt = Attempt("abd").run_until_stored()
    attempt.confirm("bc")
    attempt.advance("b")
    attempt.advance("c")
    assert old_states() == ["retiring", "retiring", "erased"]
    share = old_share("c")
    restore_to_before_attempts()
    reconcile.reconcile()
    assert attempt.row("c").role == "departing"
    assert attempt.row("c").old_share == share
    committed = {r.party for r in attempt.snapshot("c").view.receipts if r.kind == "CONFIRMED"}
    assert committed >= {public("b"), public("c")}
    assert attempt.row("c").state == "committed"


def test_lost_confirmations_are_restored_from_the_journal(marks: list[bool]) -> None:
    attempt = Attempt().run_until_stored()
    attempt.confirm("ab")
    attempt.advance("a")
    attempt.advance("b")
    Receipt.objects.filter(kind="CONFIRMED").delete()
    attempt.advance("b")
    assert attempt.snapshot("b").view.facts.committed == {attempt.rid}


@pytest.mark.parametrize("state", ["retiring", "superseded", "erased"])
def test_new_share_that_was_reshared_again_does_not_disturb_reconciling(marks: list[bool], state: str) -> None:
    attempt = Attempt().run_until_stored()
    attempt.confirm_and_settle("ab")
    erased = {"sealed_share": None, "data_key": None, "erasure": {"keys_destroyed": True}} if state == "erased" else {}
    KeyShare.objects.filter(reshares_to__rid=attempt.rid).update(state=state, **erased)
    reconcile.reconcile()
    assert marks == [True]
    assert [attempt.new_state(name) for name in "abc"] == [state] * 3


def test_new_share_is_restored_if_the_database_has_only_the_promise(marks: list[bool]) -> None:
    # The database has the attempt's row without its new share and digest, but the journal has the STORED receipt.
    attempt = Attempt().run_until_stored()
    Reshare.objects.update(run="hello", digest=None, new_gid=None, new_share=None)
    Receipt.objects.exclude(kind="PROMISED").delete()
    Statement.objects.all().delete()
    delete_new_shares()
    reconcile.reconcile()
    assert marks == [True]
    assert [attempt.new_state(name) for name in "abc"] == ["quarantined"] * 3
    assert [attempt.receipt_kinds(name).count("STORED") for name in "abc"] == [1] * 3


def test_lost_session_is_destroyed_before_a_deletion_is_attested(marks: list[bool]) -> None:
    # Anybody who has this session's key and a copy of the database can compute the old share. So the key must be
    # destroyed before a party signs DELETED.
    attempt = Attempt().run_until_stored()
    ref = keystore().keys.make()
    keystore().journal.create(f"session/{'5e' * 16}", f"{ref} 1".encode())
    attempt.confirm("ab")
    destroyed: list[bool] = []

    def advance(*_: Any) -> None:
        destroyed.append(not keystore().keys.exists(ref))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(reconcile, "advance", advance)
        reconcile.reconcile()
    assert destroyed == [True] * 3
    assert keystore().journal.list("session/") == []


def test_only_one_task_reconciles_at_a_time(marks: list[bool], monkeypatch: pytest.MonkeyPatch) -> None:
    """Run the task again while the first one is still running, in this process and in another worker."""
    begun: list[int] = []

    def slow() -> None:
        begun.append(1)
        if len(begun) > 1:
            return
        in_parallel([tasks.reconcile_task])
        monkeypatch.setattr(reconcile, "_HERE", threading.Lock())
        in_parallel([tasks.reconcile_task])

    monkeypatch.setattr(tasks, "reconcile", slow)
    tasks.reconcile_task()
    assert begun == [1]
    monkeypatch.setattr(tasks, "reconcile", lambda: begun.append(2))
    tasks.reconcile_task()
    assert begun == [1, 2], "the lock must be released"


def test_stored_receipt_of_an_erased_new_share_is_not_issued_again(marks: list[bool]) -> None:
    # The new share was erased by its user or by a second reshare. Then the database was restored to a time before the
    # first reshare. This party can't issue STORED again, but everything else must work.
    before = [KeyShare.objects.filter(id=old_share(name).id).values()[0] for name in "abc"]
    attempt = Attempt().run_until_stored()
    attempt.confirm_and_settle("ab")
    for name in "abc":
        share = attempt.row(name).new_share
        assert share is not None
        material_destroy(share)
    restore_to_before_attempts()
    for row in before:
        KeyShare.objects.filter(id=row["id"]).update(**row)
    reconcile.reconcile()
    assert marks == [True]
    assert old_states() == ["erased"] * 3
    assert "STORED" not in attempt.receipt_kinds("a")
    assert {"CONFIRMED", "DELETED"} <= set(attempt.receipt_kinds("a"))


@pytest.fixture
def advanced(marks: list[bool], monkeypatch: pytest.MonkeyPatch) -> list[bytes]:
    """The parties for which `reconcile` runs the commit rule."""
    parties: list[bytes] = []

    def advance(identity: bytes, gid: bytes) -> None:
        parties.append(identity)

    monkeypatch.setattr(reconcile, "advance", advance)
    return parties


def test_ended_reshares_take_no_time_at_later_starts(advanced: list[bytes], monkeypatch: pytest.MonkeyPatch) -> None:
    attempt = Attempt().run_until_stored()
    attempt.confirm_and_settle("ab")
    reconcile.reconcile()
    assert advanced == []
    Reshare.objects.filter(id=attempt.row("b").id).update(ended_at=None)
    reconcile.reconcile()
    assert advanced == [public("b")], "a restored database may lack the end"


def test_deleted_shares_take_no_time_at_later_starts(advanced: list[bytes]) -> None:
    for name in "abc":
        share = old_share(name)
        acceptor_record.replace(public(name), bytes(share.gid or b""), expected=EMPTY, record=Acceptor(deleted=True))
        if name != "c":
            material_destroy(share)
            KeyShare.objects.filter(id=share.id).update(state="erased", sealed_share=None, data_key=None)
    reconcile.reconcile()
    assert advanced == [public("c")], "this share is not erased yet"


def test_suspension_of_a_new_share_survives_a_restore_of_the_database(marks: list[bool]) -> None:
    # The keystore was restored from an older copy, which suspended the share. Then an older database was restored.
    attempt = Attempt().run_until_stored()
    attempt.confirm_and_settle("ab")
    known = acceptor_record.read(public("a"), attempt.hello.gid)
    acceptor_record.replace(public("a"), attempt.hello.gid, expected=known, record=known._replace(restored=True))
    reconcile.reconcile()
    suspended = KeyShare.objects.exclude(suspended="").values_list("id", flat=True)
    assert list(suspended) == [attempt.row("a").new_share_id]
