"""Tests of requests for a reshare while other calls run, and of ABORTED receipts during the hello round."""

from datetime import timedelta
from typing import Any

import pytest

from audit.models import Deletion, Event
from keys.models import KeyShare, ProtocolSession, Receipt, ShareExport
from keys.receipts import receipts
from keys.sessions import services, worker
from keys.sessions.lease import claim
from mpc.errors import Abort
from reshare.engine.step_runner import StepRunner
from reshare.history.selectors import account_of
from reshare.models import Reshare
from reshare.orders import attempt_orders
from reshare.protocol.attempts import _keep_from_hellos
from reshare.protocol.handler import ReshareHandler
from reshare.services import start_reshare
from tests.life import Killed, Party, Vertex
from tests.mpc.simulator import Network, identity, key, reshare_parties
from tests.reshare.attempts import Attempt, old_quorum, old_share, old_states, public, signed_receipt
from tests.reshare.requests import (
    existing_request,
    joining_request,
    new_quorum,
    old_party,
    refresh_request,
    request_fields,
)
from vertex.errors import ApiError


@pytest.fixture
def old(vertex: Vertex) -> list[Party]:
    old_quorum()
    return [old_party(name) for name in "abc"]


def error_of(call: Any) -> str:
    with pytest.raises(ApiError) as error:
        call()
    return error.value.err_type


def request_reshare(vertex: Vertex, party: Party, parties: list[Party]) -> Reshare:
    return existing_request(**request_fields(vertex, party), **new_quorum(parties))


def test_share_can_have_only_one_reshare_at_a_time(vertex: Vertex, old: list[Party]) -> None:
    request_reshare(vertex, old[0], old)
    assert error_of(lambda: request_reshare(vertex, old[0], old)) == "reshare_conflict"
    assert error_of(lambda: refresh_request(**request_fields(vertex, old[0]))) == "reshare_conflict"
    request_reshare(vertex, old[1], old)
    assert Reshare.objects.count() == 2
    assert ProtocolSession.objects.count() == 2, "a refused call leaves no session"


def test_no_reshare_begins_while_an_attempt_is_undecided(vertex: Vertex, old: list[Party]) -> None:
    attempt = Attempt().run_until_stored()
    assert error_of(lambda: request_reshare(vertex, old[0], old)) == "reshare_conflict"
    attempt.abort("ab")
    attempt.settle()
    assert request_reshare(vertex, old[0], old).state == "waiting"


@pytest.mark.parametrize("first", ["keygen", "join"])
def test_key_can_be_generated_or_join_a_reshare_but_not_both(vertex: Vertex, old: list[Party], first: str) -> None:
    joiner = vertex.party("d")
    join = lambda: joining_request(**request_fields(vertex, joiner), **new_quorum([*old, joiner]))  # noqa: E731
    generate = lambda: vertex.ask_keygen(joiner, [joiner, vertex.party("e")], 2, vertex.room(2))  # noqa: E731
    calls = [generate, join] if first == "keygen" else [join, generate]
    calls[0]()
    expected = "reshare_conflict" if first == "keygen" else "already_performed_keygen"
    assert error_of(calls[1]) == expected
    assert ProtocolSession.objects.count() == 1


def test_reshare_is_refused_if_the_share_was_superseded_since_the_check(
    vertex: Vertex, old: list[Party], monkeypatch: pytest.MonkeyPatch
) -> None:
    def supersede_first(*args: Any) -> Any:
        KeyShare.objects.filter(id=old[0].key_id).update(state="superseded")
        return session_transaction(*args)

    session_transaction = start_reshare.session_transaction
    monkeypatch.setattr(start_reshare, "session_transaction", supersede_first)
    assert error_of(lambda: request_reshare(vertex, old[0], old)) == "share_superseded"
    assert not ProtocolSession.objects.exists()


def test_cancelled_reshare_leaves_the_share_unchanged(vertex: Vertex, old: list[Party]) -> None:
    row = request_reshare(vertex, old[0], old)
    assert row.session is not None
    assert services.session_cancel(row.session.operation_id)
    row.refresh_from_db()
    assert (row.state, old_states()) == ("failed", ["active"] * 3)
    assert [party.role for party in account_of(row).participants] == ["remaining"] * 3
    assert request_reshare(vertex, old[0], old).state == "waiting"


def start_hello_round(vertex: Vertex, old: list[Party]) -> Reshare:
    """Start a reshare in which party a still waits for the hello messages of b and c. Return a's row."""
    room = vertex.room(3)
    first, *rest = [existing_request(**request_fields(vertex, party, room), **new_quorum(old)) for party in old]
    for row in rest:
        ProtocolSession.objects.filter(id=row.session_id).update(state="running", lease_until="2999-01-01T00:00:00Z")
    assert worker.run_next_session("protocol")
    return first


def abort_receipt(party: str, attempt: Any, **changed: Any) -> bytes:
    fields: dict[str, Any] = {
        "kind": receipts.ABORTED,
        "subject": attempt.rid,
        "gid": attempt.gid,
        "k": attempt.k,
        "digest": b"",
        "body": {"hellos": attempt.hellos},
    }
    return receipts.issue(identity(party), **fields | changed)


def attempt_after_hellos() -> Any:
    """Return the attempt that a complete set of hello messages of a, b and c describes."""
    network = Network()
    network.run(reshare_parties(key("abc", 2), "abc", "abc", 2))
    return network.checkpoints[public("b")][0]


def receive_early(row: Reshare, receipt: bytes) -> None:
    session = ProtocolSession.objects.get(id=row.session_id)
    ProtocolSession.objects.filter(id=session.id).update(woken=True)
    claimed = claim(["reshare"])
    assert claimed is not None
    _, lease = claimed
    try:
        ReshareHandler().receive_early_receipt(session, lease, receipt)
    except Abort as error:
        services.session_fail(session_id=session.id, error=worker.api_error(error), actor="system", lease=lease)
    lease.park(poll_in=timedelta(0))


def test_party_in_the_hello_round_aborts_if_others_have_completed_and_aborted_it(
    vertex: Vertex, old: list[Party]
) -> None:
    # The ABORTED receipt contains all hello messages, also that of party a. So party a learns that b has aborted the
    # attempt whose hello messages a still waits for. Party a must never deal in it, and must abort it too.
    row = start_hello_round(vertex, old)
    attempt = attempt_after_hellos()
    receive_early(row, abort_receipt("b", attempt))
    row.refresh_from_db()
    assert (bytes(row.rid or b""), row.k, row.run) == (attempt.rid, attempt.k, "failed")
    session = ProtocolSession.objects.get(id=row.session_id)
    assert (session.state, bytes(session.sid or b""), session.data_key) == ("settling", attempt.rid, None)
    services.wake(session)
    assert worker.run_next_session("protocol")
    sent = {(receipt.kind, receipt.party) for _, receipt in receipts.find(attempt.rid)}
    assert (receipts.ABORTED, public("a")) in sent
    assert (receipts.PROMISED, public("a")) not in sent


@pytest.mark.parametrize(
    ("party", "changed"),
    [
        ("b", {"subject": bytes(32)}),
        ("b", {"body": {}}),
        ("b", {"body": {"hellos": b"garbage"}}),
        ("b", {"body": {"hellos": "text"}}),
        ("x", {}),
        ("b", {"kind": "COMPLETED"}),
    ],
    ids=["another rid", "no hellos", "garbage", "text", "a stranger", "another kind"],
)
def test_invalid_abort_does_not_end_the_hello_round(
    vertex: Vertex, old: list[Party], party: str, changed: dict[str, Any]
) -> None:
    row = start_hello_round(vertex, old)
    receive_early(row, abort_receipt(party, attempt_after_hellos(), **changed))
    row.refresh_from_db()
    assert (row.rid, row.state) == (None, "waiting")


def test_abort_of_an_attempt_without_this_party_is_ignored(vertex: Vertex, old: list[Party]) -> None:
    row = start_hello_round(vertex, old)
    network = Network()
    network.run(reshare_parties(key("abc", 2), "bc", "bc", 2))
    receive_early(row, abort_receipt("b", network.checkpoints[public("b")][0]))
    row.refresh_from_db()
    assert row.rid is None


def test_receipts_in_hellos_are_kept_only_from_parties_of_known_attempts(vertex: Vertex, old: list[Party]) -> None:
    attempt = Attempt("abd")
    attempt.begin()
    wanted = {signed_receipt(attempt, "c", receipts.DELETED), signed_receipt(attempt, "d", receipts.COMPLETED)}
    stranger = signed_receipt(attempt, "x", receipts.DELETED)
    unknown = signed_receipt(attempt, "c", receipts.DELETED, subject=bytes(32))
    _keep_from_hellos({*wanted, stranger, unknown, b"garbage"})
    assert {bytes(row.encoded) for row in Receipt.objects.all()} == wanted


class TestOrders:
    def test_votes_are_refused_without_a_deletion_to_vote_on(self, vertex: Vertex, old: list[Party]) -> None:
        attempt = Attempt("abd")
        attempt.begin()
        assert error_of(lambda: attempt.confirm("a")) == "deletion_not_ready"
        assert error_of(lambda: attempt.abort("d")) == "bad_request_params"

    def test_each_party_can_vote_only_once(self, vertex: Vertex, old: list[Party]) -> None:
        attempt = Attempt().run_until_stored()
        attempt.confirm("a")
        assert error_of(lambda: attempt.confirm("a")) == "already_voted"
        attempt.settle()
        assert error_of(lambda: attempt.abort("a")) == "already_voted"
        attempt.abort("b")
        assert error_of(lambda: attempt.abort("b")) == "already_voted"

    def test_last_holder_can_reject_just_after_the_others_and_its_share_stays_active(
        self, vertex: Vertex, old: list[Party]
    ) -> None:
        attempt = Attempt().run_until_stored()
        attempt.abort("ab")
        attempt.settle()
        attempt.abort("c")
        assert (attempt.receipt_kinds("c")[-1], old_states()) == ("ABORTED", ["active"] * 3)
        assert not Event.objects.filter(action="reshare.abort", subject=attempt.row("c").id, data__has_key="old_share")

    @pytest.mark.parametrize("why", ["rejected", "late", "late, and the worker died before it sent ABORTED"])
    def test_confirmation_after_an_abort_orders_erasure(
        self, vertex: Vertex, old: list[Party], why: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        # Party c has aborted, so its operator can't vote again. A later confirmation orders c to erase its share once
        # the attempt is committed.
        attempt = Attempt("abd").run_until_stored()
        if why == "rejected":
            attempt.abort("c")
        else:
            Reshare.objects.filter(identity__public=public("c")).update(vote_by=0)
        if "died" in why:
            with monkeypatch.context() as patched:
                patched.setattr(StepRunner, "_send", lambda *_: (_ for _ in ()).throw(Killed))
                with pytest.raises(Killed):
                    attempt.advance("c")
            # The operator confirms too late: c has voted to abort, but died before it sent ABORTED.
            attempt.confirm("c")
        attempt.advance("c")
        deletion = Deletion.objects.get(party=public("c"))
        assert (attempt.receipt_kinds("c")[-1], deletion.state, deletion.own) == ("ABORTED", "aborted", True)
        attempt.confirm("c")
        attempt.advance("c")
        deletion.refresh_from_db()
        assert (deletion.state, deletion.decided_by) == ("confirmed", "admin")
        assert "erase" in attempt.row("c").orders
        assert "CONFIRMED" not in attempt.receipt_kinds("c")
        assert error_of(lambda: attempt.confirm("c")) == "already_voted"
        attempt.confirm("ab")
        attempt.advance("ab")
        Receipt.objects.filter(kind__in=["DELETED", "COMPLETED"]).delete()
        attempt.advance("c")
        assert old_share("c").state == "erased"
        assert "DELETED" in attempt.receipt_kinds("c")

    def test_no_confirmation_before_all_have_stored(self, vertex: Vertex, old: list[Party]) -> None:
        attempt = Attempt().run_until_promised()
        attempt.end_protocol("ab")
        attempt.advance("ab")
        assert error_of(lambda: attempt.confirm("a")) == "deletion_not_ready"
        attempt.end_protocol("c")
        attempt.advance("cab")
        attempt.confirm("a")
        assert attempt.row("a").orders["confirm"]["actor"] == "admin"

    def test_policy_does_not_confirm_the_deletion_of_an_exported_share(
        self, vertex: Vertex, old: list[Party], monkeypatch: Any
    ) -> None:
        monkeypatch.setattr(attempt_orders, "confirms_itself", lambda row: True)
        ShareExport.objects.create(share=old_share("a"), caller="admin", kind="backup")
        Attempt().run_until_stored().settle()
        decided = {bytes(row.party): row.decided_by for row in Deletion.objects.all()}
        assert decided == {public("a"): None, public("b"): "system", public("c"): "system"}


@pytest.mark.parametrize(
    ("scheme", "length", "accepted"),
    [
        ("ecdsa", 33, True),
        ("ecdsa", 32, False),
        ("ed25519", 32, True),
        ("ed25519", 33, False),
        ("bip340", 32, True),
        ("bip340", 33, True),
        ("bip340", 31, False),
    ],
)
def test_expected_public_key_must_have_the_length_of_its_scheme(
    vertex: Vertex, scheme: str, length: int, accepted: bool
) -> None:
    party, other = vertex.party("d", scheme), vertex.party("e", scheme)
    fields = request_fields(vertex, party) | new_quorum([party, other])

    def call() -> Reshare:
        return joining_request(**fields, expected_pubkey=bytes(length))

    if accepted:
        assert call().scheme == scheme
    else:
        assert error_of(call) == "bad_request_params"
