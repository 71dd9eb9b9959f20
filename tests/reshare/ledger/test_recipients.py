"""No vertex comes to sign alone, and an old identity key obtains no share and causes no step."""

import pytest
from django.db import transaction

from audit.services import OperatorAnswer
from console.pages.decisions import decision_url
from keys.models import ProtocolSession, Receipt
from keys.receipts import vertex_signatures
from keys.receipts.receipts import Bundle
from keys.receipts.signed import parse_unverified
from keys.receipts.signers import signer_of
from keys.sessions.faults import KEY_NOT_LISTED, CallMismatch
from mpc.identity import encode_keygen_id
from mpc.quorums import make_hello
from peers.cards import read_card
from peers.models import FormerCard, Peer, PeerParty
from reshare.engine import inbox, unsigned_receipts
from reshare.evidence import acceptor_record
from reshare.models import Reshare
from reshare.possession import messages
from reshare.possession.messages import Report, ShareState
from reshare.possession.topics import old_topic
from reshare.protocol.handler import ReshareHandler
from reshare.services.approve_reshare import approve_reshare
from reshare.services.receive_receipts import receive
from reshare.status.observing import situation_of
from reshare.status.phases import Phase
from tests.decided import abort, decide
from tests.peers.made import new_keys
from tests.reshare.ledger.backup_reader import Reader, apply_rule
from tests.reshare.ledger.checkpoints import shared_beginning
from tests.reshare.ledger.kits import new_kit
from tests.reshare.possession.scene import old_key_file, old_states, row_at
from tests.reshare.requests import existing_request, joining_request, new_quorum, refresh_request, request_fields
from vertex.errors import ApiError

pytestmark = pytest.mark.check


@shared_beginning
def generated(sites):
    sites.generate("abc")


def dealt_rounds(sites):
    return {slot[1] for slot in list(sites.vertex.relay.rooms.values())[-1].slots} - {0, 1}


def error_at(sites, name):
    sites.become(name)
    return ProtocolSession.objects.filter(kind="reshare").latest("created_at").error["err_msg"]


def test_no_approval_gives_a_known_vertex_the_threshold(sites):
    generated(sites)
    a, b = sites.at("a"), sites.at("b")
    second = sites.vertex.party("b", sites.scheme)
    sites.become("a")
    for party in (b, second):
        PeerParty.objects.get_or_create(party=party.identity, peer=Peer.objects.get(name="b"))
    quorum = new_quorum([a, b, second])
    for party in (a, b):
        sites.become(party.name)
        with pytest.raises(ApiError, match="the vertex b would get 2 shares"):
            approve_reshare(party.key_id, **quorum, answer=OperatorAnswer("admin"))
        with pytest.raises(ApiError, match="the vertex b would get 2 shares"):
            existing_request(**request_fields(sites.vertex, party), **quorum)
        assert approve_reshare(party.key_id, quorum["keygen_ids"], 3, OperatorAnswer("admin")).state == "taken"


def test_wrong_key_id_is_named_instead_of_a_lone_signer(sites):
    generated(sites)
    quorum = new_quorum([sites.at(name) for name in "ab"])
    sites.generate("abc")
    with pytest.raises(CallMismatch, match="is not in keygen_ids") as refused:
        existing_request(**request_fields(sites.vertex, sites.at("b")), **quorum, approved=False)
    assert refused.value.cause == KEY_NOT_LISTED


def test_joiner_that_would_sign_alone_stops_the_dealing(sites):
    generated(sites)
    staying = [sites.at(name) for name in "ab"]
    sites.become("d")
    joining = [sites.vertex.party("d", sites.scheme) for _ in range(2)]
    room, quorum = sites.vertex.room(4), new_quorum([*staying, *joining])
    for party in (*staying, *joining):
        sites.become(party.name)
        ask = existing_request if party in staying else joining_request
        ask(**request_fields(sites.vertex, party, room), **quorum)
    sites.run()
    assert "the vertex d would get 2 shares" in error_at(sites, "d")
    assert dealt_rounds(sites) == set()


def test_refresh_deals_nothing_to_a_holder_that_does_not_prove_its_share(sites, monkeypatch):
    generated(sites)
    b, room = sites.at("b"), sites.vertex.room(3)

    def hello(me, config, old, nonce, ephemeral, share):
        return make_hello(me, config, old, nonce, ephemeral, None if me.public == b.identity else share)

    monkeypatch.setattr("mpc.reshare.make_hello", hello)
    for name in "abc":
        refresh_request(**request_fields(sites.vertex, sites.at(name), room))
    sites.run()
    assert any(b.keygen_id in error_at(sites, name) for name in "ac")
    for name in "ac":
        assert "did not prove its old share" in error_at(sites, name).replace("_", " ")
        assert not Receipt.objects.filter(kind="PROMISED", party=sites.at(name).identity).exists()
    assert dealt_rounds(sites) == set()


def superseded_without_the_share_of_b(sites):
    """Let a refresh hang while b loses its old share, and let the other holders allow another reshare."""
    rows = sites.deal("abc")
    old_key_file(sites, rows, "b").unlink()
    sites.become("b")
    Reshare.objects.update(wants_proofs=True)
    apply_rule()
    sites.run()
    for name in "ac":
        assert decide("supersede", row_at(sites, rows, name).id, "admin")
    sites.run(rooms=3)
    return rows


def test_holder_without_a_share_is_told_to_leave_and_join_again(sites):
    generated(sites)
    rows = superseded_without_the_share_of_b(sites)
    page = sites.console("a").get(decision_url("supersede", str(rows["a"]))).content.decode()
    assert "as a new party" in page
    quorum = new_quorum([sites.at(name) for name in "abc"])
    with pytest.raises(ApiError, match="as a new party") as refused:
        existing_request(**request_fields(sites.vertex, sites.at("b")), **quorum)
    assert refused.value.err_type == "share_erased"


def test_kit_does_not_block_the_supersede_that_leaves_out_a_holder_without_a_share(sites):
    generated(sites)
    new_kit(sites, known_at="abc", owners="b-")
    with pytest.raises(ApiError, match="recovery kit"):
        sites.deal("ac")
    superseded_without_the_share_of_b(sites)
    with pytest.raises(ApiError, match="only leaves out holders"):
        sites.deal("ad")
    rows = sites.deal("ac")
    assert [row_at(sites, rows, name).new_share.state for name in "ac"] == ["quarantined"] * 2


def test_forged_vote_erases_nothing_until_operators_agree(sites):
    sites.generate("ab")
    reader = Reader(sites)
    rows = sites.deal("bd")
    sites.down.add("a")
    reader.sign("bd", "CONFIRMED", "DELETED")
    sites.run()
    assert old_states(sites, rows, "b") == ["retiring"]
    for name in "bd":
        row = row_at(sites, rows, name)
        assert (row.new_share.state, situation_of(row).phase) == ("quarantined", Phase.DISPUTED)

    assert decide("agree", row_at(sites, rows, "b").id, "admin")
    sites.run()
    row = row_at(sites, rows, "b")
    assert (row.old_share.state, row.new_share.state, row.awaits_agreement) == ("erased", "active", False)
    assert row_at(sites, rows, "d").new_share.state == "active", "b's own erasure completes the reshare"


def test_forged_erasure_in_a_holders_own_name_never_reaches_its_journal(sites):
    sites.generate("ab")
    reader = Reader(sites)
    rows = sites.deal("ab")
    sites.vote(rows, "ab", abort)
    reader.sign("a", "DELETED")
    row = row_at(sites, rows, "a")
    record = acceptor_record.read(reader.identity.public, bytes(row.gid))
    assert (record.accepted, record.restored, row.old_share.can_deal, row.awaits_agreement) == (None, False, True, True)


@pytest.mark.parametrize("is_peer", [True, False], ids=["of a peer", "of a stranger"])
def test_peer_that_claims_another_holders_party_cannot_sign_for_it(sites, is_peer):
    generated(sites)
    reader = Reader(sites)
    rows = sites.deal("abc")
    sites.become("b")
    if not is_peer:
        with transaction.atomic():
            Peer.objects.select_for_update().get(name="a").delete()
    PeerParty.objects.update_or_create(party=reader.identity.public, defaults={"peer": Peer.objects.get(name="d")})
    reader.sign("b", "CONFIRMED", signer=sites.cards["d"].identity)
    assert row_at(sites, rows, "b").unsigned == [encode_keygen_id(reader.identity.public)]


def test_forged_first_stored_receipt_does_not_choose_the_next_generations_signer(sites, monkeypatch):
    sites.generate("ab")
    reader, thief, keep = Reader(sites), new_keys().identity, ReshareHandler._keep_promises

    def forge_first(handler, session, lease, promises):
        row = session.reshare
        if bytes(row.identity.public) != reader.identity.public:
            about = {"kind": "STORED", "subject": bytes(row.rid), "gid": bytes(row.gid), "k": row.k, "digest": b""}
            forged = vertex_signatures.issue(reader.identity, thief, **about, body={})
            receive(rid=bytes(row.rid), bundle=Bundle([forged], None), actor="admin")
        keep(handler, session, lease, promises)

    with monkeypatch.context() as patch:
        patch.setattr(ReshareHandler, "_keep_promises", forge_first)
        sites.reshare("ab", confirming="b")
    rows = sites.deal("bd")
    sites.down.add("a")
    reader.sign("b", "CONFIRMED", "DELETED", signer=thief)
    assert old_states(sites, rows, "b") == ["retiring"]


def test_answer_without_a_proof_does_not_vouch_for_an_old_share(sites):
    sites.generate("ab")
    reader = Reader(sites)
    rows = sites.deal("bd")
    sites.down.add("a")
    sites.vote(rows, "b", abort)
    row = row_at(sites, rows, "b")
    topic = old_topic([row])
    challenge = bytes(topic.challenges()[topic.me].message)
    answer = Report(reader.identity.public, reader.gid, 1, ShareState.READY, challenge)
    assert not inbox.receive([topic], messages.sign(reader.identity, answer), answer)
    sites.run()
    assert not Receipt.objects.filter(kind="ABORTED").exists()


def test_stray_unsigned_receipt_delays_nothing(sites):
    generated(sites)
    reader = Reader(sites)
    sites.down.add("a")
    rows = sites.deal("bc")
    reader.sign("bc", "CONFIRMED")
    assert row_at(sites, rows, "b").unsigned
    sites.vote(rows, "bc")
    assert old_states(sites, rows, "bc") == ["erased"] * 2


@pytest.mark.parametrize("is_replaced_first", [True, False])
def test_replaced_card_signs_only_for_attempts_that_began_before(sites, monkeypatch, is_replaced_first):
    # Otherwise b would not even deal to the party of a replaced card.
    monkeypatch.setattr("reshare.protocol.recipients.impostors_among", lambda row, promises: [])
    sites.generate("ab")
    a = sites.at("a")
    digits = signer_of(parse_unverified(bytes(Receipt.objects.filter(party=a.identity).first().encoded)))

    def replace_card():
        sites.become("b")
        Peer.objects.filter(name="a").update(identity_key=read_card(new_keys().card("a")).identity_key)
        FormerCard.objects.create(name="a", digits=digits, replaced_by="new")

    if is_replaced_first:
        replace_card()
    rows = sites.deal("ab")
    if not is_replaced_first:
        replace_card()
        unsigned_receipts._replaced_cards.cache_clear()
    sites.vote(rows, "a")
    assert old_states(sites, rows, "b") == ["retiring" if is_replaced_first else "erased"]
