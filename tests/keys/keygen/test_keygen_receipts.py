"""Tests of the receipts of a key generation. After a restore, operators can copy them from other vertices."""

from typing import Any
from unittest.mock import Mock

import pytest
from msgspec import structs

from audit.models import Event
from keys.keygen import receipts as keygen_receipts
from keys.keygen.receipts import bundle_of, keygen_advance_task, receive
from keys.models import KeyShare, PairState, ProtocolSession, Receipt, Statement
from keys.receipts import receipts
from keys.receipts.receipts import Bundle, parse
from keys.sessions.lease import Lease
from keys.sessions.receipt_exchange import exchange_receipts
from keys.shares.identities import identity_open
from keystore import keystore
from mpc.keygen import KeygenStatement, verify_preimage
from mpc.schemes import group_of
from mpc.sharing import evaluate, ranks
from mpc.wire import encode
from relay.client import Exchanged, Message
from reshare.protocol.hello import old_quorum_of
from reshare.services import reconcile
from tests.life import Killed, Party, Vertex
from tests.mpc.simulator import flipped
from vertex.errors import ApiError

pytestmark = pytest.mark.long


@pytest.fixture
def parties(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> list[Party]:
    monkeypatch.setattr(reconcile, "set_reconciled", lambda done: None)
    return vertex.keygen("abc", 2)


def reset_to_created(party: Party, *, active: bool = True) -> None:
    """Reset the key's row to its state after `create`, as the restore of an old backup does.

    With `active=False`, also delete the parties' receipts from the keystore's journal.
    """
    if not active:
        for name in keystore().journal.list("keygen/"):
            keystore().journal.destroy(name)
    blank: dict[str, Any] = dict.fromkeys(
        ("gid", "threshold", "public_key", "chain_code", "sealed_share", "data_key", "quarantined_at", "activated_at")
    )
    ProtocolSession.objects.filter(share_id=party.key_id).delete()
    PairState.objects.filter(share_id=party.key_id).delete()
    KeyShare.objects.filter(id=party.key_id).update(state="created", parties=[], **blank)


def test_active_key_is_restored_from_the_journal(parties: list[Party]) -> None:
    before = parties[0].share
    reset_to_created(parties[0])
    Receipt.objects.all().delete()
    Statement.objects.all().delete()
    reconcile.reconcile()
    after = parties[0].share
    assert (after.state, after.public_key, after.gid) == ("active", before.public_key, before.gid)
    assert after.pairs.count() == 2


@pytest.mark.parametrize("crash", [None, "before STORED is issued again", "before the key is active"])
def test_share_that_is_only_in_the_journal_gets_its_row_and_receipt(
    parties: list[Party], crash: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Simulate a process that wrote the share to the journal, and died before it updated the database.
    theirs = bundle_of(parties[1].share)
    activates = crash == "before the key is active"
    reset_to_created(parties[0], active=activates)
    if not activates:
        keystore().journal.destroy(f"stored/{parties[0].identity.hex()}/{parse(theirs.receipts[0]).subject.hex()}")
    Receipt.objects.all().delete()
    Statement.objects.all().delete()
    if crash is not None:
        step = "keygen_advance" if activates else "issue_keygen_receipt"
        with monkeypatch.context() as patched:
            patched.setattr(keygen_receipts, step, Mock(side_effect=Killed))
            with pytest.raises(Killed):
                reconcile.reconcile()
    reconcile.reconcile()
    assert parties[0].state == ("active" if activates else "quarantined")
    [stored] = [each for each in bundle_of(parties[0].share).receipts if parse(each).party == parties[0].identity]
    assert parse(stored).kind == "STORED"
    receive(share=parties[0].share, bundle=theirs, actor="admin")
    keygen_advance_task(str(parties[0].key_id))
    assert parties[0].state == "active"
    assert Event.objects.filter(action="share.row_restored").count() == 1


def test_reconcile_issues_no_receipt_while_the_session_runs(vertex: Vertex, parties: list[Party]) -> None:
    reset_to_created(parties[0], active=False)
    Receipt.objects.all().delete()
    party = parties[0]
    vertex.ask_keygen(party, parties, 2, vertex.room(3))
    reconcile.reconcile()
    assert party.state == "quarantined"
    assert not Receipt.objects.exists()


def test_missing_receipts_can_be_copied_from_another_party(vertex: Vertex, parties: list[Party]) -> None:
    theirs = bundle_of(parties[1].share)
    assert len(theirs.receipts) == 3
    assert theirs.preimage is not None
    reset_to_created(parties[0], active=False)
    Receipt.objects.all().delete()
    reconcile.reconcile()
    assert parties[0].state == "quarantined"
    own = bundle_of(parties[0].share)
    assert set(own.receipts) < set(theirs.receipts)
    assert len(own.receipts) == 1
    assert receive(share=parties[0].share, bundle=theirs, actor="admin") == 2
    assert vertex.tasks[-1] == ("keys.keygen_advance", [str(parties[0].key_id)])
    keygen_advance_task(str(parties[0].key_id))
    assert parties[0].state == "active"
    assert receive(share=parties[0].share, bundle=theirs, actor="admin") == 0
    keygen_advance_task(str(parties[0].key_id))
    assert Event.objects.filter(action="receipts.received").count() == 1, "known receipts change nothing"


def test_key_stays_quarantined_until_all_parties_have_stored(parties: list[Party]) -> None:
    theirs = bundle_of(parties[1].share)
    reset_to_created(parties[0], active=False)
    Receipt.objects.all().delete()
    reconcile.reconcile()
    stranger = [e for e in theirs.receipts if receipts.parse(e).party == parties[2].identity]
    receive(share=parties[0].share, bundle=Bundle(stranger, theirs.preimage), actor="admin")
    keygen_advance_task(str(parties[0].key_id))
    assert parties[0].state == "quarantined"


def receipt_of(party: Party, **changed: Any) -> bytes:
    share = party.share
    sid = keygen_receipts.sid_of(share)
    assert sid is not None
    about = {"subject": sid, "gid": bytes(share.gid or b"")}
    fields: dict[str, Any] = {"kind": "STORED", **about, "k": 0, "digest": bytes(32)}
    return receipts.issue(identity_open(share.identity), **fields | changed)


INVALID_RECEIPTS = {
    "garbage": lambda parties, other: b"garbage",
    "wrong signature": lambda parties, other: flipped(receipt_of(parties[0])),
    "another keygen": lambda parties, other: receipt_of(parties[0], subject=bytes(32)),
    "another sharing": lambda parties, other: receipt_of(parties[0], gid=bytes(32)),
    "with a ballot number, like a reshare's": lambda parties, other: receipt_of(parties[1], k=1),
    "another kind": lambda parties, other: receipt_of(parties[1], kind="FAILED"),
    "PROMISED": lambda parties, other: receipt_of(parties[1], kind="PROMISED", k=1, body={"mode": "carrying"}),
    "signed by a stranger": lambda parties, other: receipts.issue(
        identity_open(other.share.identity),
        kind="STORED",
        subject=keygen_receipts.sid_of(parties[0].share) or b"",
        gid=bytes(parties[0].share.gid or b""),
        k=0,
        digest=bytes(32),
    ),
}


@pytest.mark.parametrize("bad", INVALID_RECEIPTS)
def test_one_invalid_receipt_refuses_the_whole_bundle(vertex: Vertex, parties: list[Party], bad: str) -> None:
    made = INVALID_RECEIPTS[bad](parties, vertex.party("d"))
    before = Receipt.objects.count()
    with pytest.raises(ApiError) as error:
        receive(share=parties[0].share, bundle=Bundle([receipt_of(parties[0]), made], None), actor="admin")
    assert error.value.err_type == "bad_receipt"
    assert Receipt.objects.count() == before
    event = Event.objects.latest("seq")
    assert (event.action, event.subject) == ("receipts.refused", str(parties[0].key_id))


def settling_session(party: Party, room: str) -> ProtocolSession:
    share = party.share
    return ProtocolSession.objects.create(
        kind="keygen",
        share=share,
        state="settling",
        sid=keygen_receipts.sid_of(share),
        relay="",
        room=room,
        params={"parties": share.parties},
        deadline=share.created_at,
    )


@pytest.mark.parametrize(
    "planted",
    [{"k": 1}, {"kind": "FAILED"}, {"kind": "PROMISED", "k": 1, "body": {"mode": "carrying"}}],
    ids=["STORED with a ballot number", "FAILED", "PROMISED"],
)
def test_only_stored_receipts_are_accepted_from_the_room_of_a_keygen(
    vertex: Vertex, parties: list[Party], planted: dict[str, Any]
) -> None:
    session = settling_session(parties[0], room := vertex.room(2))
    bodies = [receipt_of(parties[1]), receipt_of(parties[1], **planted)]
    posted = [Message(f"receipt/{index}", 0, parties[1].identity.hex(), "", body) for index, body in enumerate(bodies)]
    for party in parties[:2]:
        vertex.relay.join(room, party=party.identity.hex(), until=2**40)
    vertex.relay.exchange(room, party=parties[1].identity.hex(), messages=posted)
    assert exchange_receipts(session, Lease(session.id, session.fence), wait=0).receipts == bodies[:1]
    assert [Receipt.objects.filter(encoded=body).exists() for body in bodies] == [True, False]


def test_worker_reads_until_it_has_the_receipts_that_the_key_needs(
    vertex: Vertex, parties: list[Party], monkeypatch: pytest.MonkeyPatch
) -> None:
    session = settling_session(parties[0], vertex.room(3))
    bodies = [receipt_of(party, body={"proof": b"new"}) for party in parties[1:]]
    names = [f"receipt/{number}" for number in (0, 0, 1, 2)]  # the first receipt comes from two parties
    answers = [Message(name, 0, "", "", bodies[int(name[-1]) % 2]) for name in names]
    exchange = Mock(side_effect=[Exchanged((answer,), str(at), None) for at, answer in enumerate(answers)])
    monkeypatch.setattr(vertex.relay, "exchange", exchange)
    assert exchange_receipts(session, Lease(session.id, session.fence), wait=60).receipts == bodies
    assert [call.kwargs["want"] for call in exchange.mock_calls] == [2, 1, 1]


def test_a_preimage_of_another_keygen_is_refused(vertex: Vertex, parties: list[Party]) -> None:
    other = bundle_of(vertex.keygen("abc", 2)[0].share)
    for preimage in (other.preimage, b"garbage"):
        with pytest.raises(ApiError) as error:
            receive(share=parties[0].share, bundle=Bundle([], preimage), actor="admin")
        assert error.value.err_type == "bad_receipt"


def forged(party: Party) -> KeygenStatement:
    """Return a forged result of the party's key generation: the right public key with wrong public shares."""
    preimage = bundle_of(party.share).preimage
    assert preimage is not None
    made = verify_preimage(preimage)
    group = group_of(made.scheme)
    feldman = (made.feldman[0], group.generator.to_bytes())
    points = [evaluate(group, [group.decode(each) for each in feldman], x) for x in ranks(made.identities).values()]
    return structs.replace(made, feldman=feldman, public_shares=tuple(point.to_bytes() for point in points))


def test_preimage_that_this_party_did_not_sign_is_refused(parties: list[Party]) -> None:
    other = forged(parties[0])
    assert verify_preimage(encode(other)).sid == keygen_receipts.sid_of(parties[0].share), (
        "the forged statement verifies"
    )
    with pytest.raises(ApiError, match="own STORED receipt"):
        receive(share=parties[0].share, bundle=Bundle([], encode(other)), actor="admin")
    assert Statement.objects.filter(subject=other.sid).count() == 1


@pytest.mark.parametrize("first", [True, False])
def test_stored_forged_preimage_is_ignored(parties: list[Party], first: bool) -> None:
    # Earlier versions accepted forged results, so the database may have one.
    bundle, other = bundle_of(parties[0].share), forged(parties[0])
    assert bundle.preimage is not None
    if first:
        Statement.objects.all().delete()
    receipts.store_statement(subject=other.sid, digest=other.digest, preimage=encode(other))
    receipts.store_statement(
        subject=other.sid, digest=verify_preimage(bundle.preimage).digest, preimage=bundle.preimage
    )
    KeyShare.objects.filter(id=parties[0].key_id).update(state="quarantined")
    assert bundle_of(parties[0].share) == bundle
    known = old_quorum_of(parties[0].share)
    assert known is not None
    assert known.public_shares == verify_preimage(bundle.preimage).public_shares
    keygen_advance_task(str(parties[0].key_id))
    assert parties[0].state == "active"


def test_key_stays_quarantined_without_its_preimage(parties: list[Party]) -> None:
    bundle = bundle_of(parties[0].share)
    Statement.objects.all().delete()
    KeyShare.objects.filter(id=parties[0].key_id).update(state="quarantined")
    keygen_advance_task(str(parties[0].key_id))
    assert parties[0].state == "quarantined"
    receive(share=parties[0].share, bundle=bundle, actor="admin")
    keygen_advance_task(str(parties[0].key_id))
    assert parties[0].state == "active"


def test_key_without_a_keygen_has_no_receipts(vertex: Vertex) -> None:
    created = vertex.party("a")
    assert bundle_of(created.share) == Bundle([], None)
    with pytest.raises(ApiError) as error:
        receive(share=created.share, bundle=Bundle([], None), actor="admin")
    assert error.value.err_type == "key_operation_before_keygen"
