"""Tests of the evidence against a party that has sent a manipulated message. No evidence may blame an honest party."""

from __future__ import annotations

import base64
from typing import Any

import pytest

from audit.models import Event
from keys.models import ProtocolSession
from keys.sessions import runner
from keys.sessions.evidence import EVIDENCE, MAX_KEPT, blame_data, equivocation_blame, judge_evidence
from keys.sessions.handler import handler_of
from keys.sessions.lease import Lease
from keys.sessions.replay import ReplayedRunner
from keys.sessions.timing import Timing
from mpc import dealing
from mpc.envelope import make_body, make_header, pack_bodies
from mpc.errors import Abort, Blame
from mpc.hashing import TH
from mpc.keygen import KeygenConfig, keygen
from mpc.protocol import Frame, Step, SystemRng
from mpc.sharing import ranks
from mpc.wire import KeygenDeal, ReshareDeal
from tests.life import Party, Vertex
from tests.mpc.simulator import Lie, Network, active_lies, change, edit, flipped, identities, identity, run_keygen
from tests.reshare.test_whole_life import reshare

pytestmark = pytest.mark.check

PARTIES = identities("ABC")
CULPRIT, VICTIM, BYSTANDER = (one.public for one in PARTIES)
XS = ranks(one.public for one in PARTIES)


def complaint() -> tuple[bytes, bytes]:
    """Return evidence against a party that has sent a wrong share in a key generation, and the session's id."""
    network = Network()
    with active_lies(Lie(CULPRIT, 2, edit(KeygenDeal, change("deal", "share")), receiver=VICTIM)):
        outcome = run_keygen(PARTIES, 2, network)[VICTIM]
    assert isinstance(outcome, Blame)
    return outcome.evidence, next(frame.body[3:35] for frame in network.sent if frame.round == 1)


def signed(sid: bytes, content: bytes, name: str = "A", number: int = 1) -> Frame:
    me = identity(name)
    header = make_header("message", number, sid, me.public, b"")
    return Frame(number, me.public, b"", make_body(me, header, content))


def test_complaint_convicts_the_sender_of_a_wrong_sub_share() -> None:
    evidence, sid = complaint()
    blame = judge_evidence(evidence, sid=sid, scheme="ecdsa", coordinates=XS)
    assert blame is not None
    assert (blame.culprits, blame.ban, blame.evidence) == ({CULPRIT}, False, evidence)


def test_two_signed_messages_for_one_slot_convict_their_sender() -> None:
    one, two = signed(TH("sid"), b"one"), signed(TH("sid"), b"two")
    found = equivocation_blame(one, two)
    again = judge_evidence(found.evidence, sid=TH("sid"), scheme="ecdsa", coordinates=XS)
    assert again is not None
    assert found.culprits == again.culprits == {identity("A").public}


SID = TH("sid")
INVALID_EVIDENCE = {
    "junk": b"junk",
    "empty": b"",
    "one message": pack_bodies((signed(SID, b"one").body,)),
    "the same message twice": pack_bodies((signed(SID, b"one").body, signed(SID, b"one").body)),
    "messages of two rounds": pack_bodies((signed(SID, b"one").body, signed(SID, b"two", number=2).body)),
    "messages of two parties": pack_bodies((signed(SID, b"one").body, signed(SID, b"two", "B").body)),
    "messages of another session": pack_bodies((signed(TH("other"), b"one").body, signed(TH("other"), b"two").body)),
    "wrong signature": pack_bodies((signed(SID, b"one").body, flipped(signed(SID, b"two").body))),
    "malformed messages": pack_bodies((b"x", b"y")),
}


@pytest.mark.parametrize("evidence", INVALID_EVIDENCE.values(), ids=INVALID_EVIDENCE.keys())
def test_invalid_evidence_is_ignored(evidence: bytes) -> None:
    assert judge_evidence(evidence, sid=SID, scheme="ecdsa", coordinates=XS) is None


def test_complaint_about_another_session_or_quorum_is_ignored() -> None:
    evidence, sid = complaint()
    assert judge_evidence(evidence, sid=SID, scheme="ecdsa", coordinates=XS) is None
    assert judge_evidence(evidence, sid=sid, scheme="ecdsa", coordinates={BYSTANDER: 1}) is None
    assert judge_evidence(evidence, sid=sid, scheme="none", coordinates=XS) is None


def test_event_names_the_culprits_and_keeps_the_evidence() -> None:
    assert blame_data(Blame({CULPRIT}, "no evidence")) == {"culprits": [CULPRIT.hex()]}
    kept = blame_data(Blame({CULPRIT}, "some", evidence=b"some"))
    assert kept == {"culprits": [CULPRIT.hex()], "evidence": base64.b64encode(b"some").decode()}
    long = blame_data(Blame({CULPRIT}, "too much", evidence=bytes(MAX_KEPT + 1)))
    assert set(long) == {"culprits", "evidence_sha256"}


# --- whole sessions -----------------------------------------------------------------------------------------------


def request_keygen(vertex: Vertex) -> tuple[list[Party], list[Any]]:
    parties = [vertex.party(name) for name in "abc"]
    room = vertex.room(3)
    operations = [vertex.ask_keygen(party, parties, 2, room) for party in parties]
    return parties, operations


def test_all_parties_learn_who_dealt_a_wrong_sub_share(vertex: Vertex) -> None:
    parties, operations = request_keygen(vertex)
    liar, victim, bystander = parties
    with Lie(liar.identity, 2, edit(KeygenDeal, change("deal", "share")), receiver=victim.identity).active():
        vertex.run()
    for party, operation in ((victim, operations[1]), (bystander, operations[2])):
        operation.refresh_from_db()
        assert operation.state == "failed"
        assert f"to blame: {liar.keygen_id}" in operation.result["err_msg"]
        event = Event.objects.get(action="keygen.failed", subject=str(party.key_id))
        assert event.data["culprits"] == [liar.identity.hex()]
        evidence = base64.b64decode(event.data["evidence"])
        sid = dealing.decode(dealing.Complaint, evidence).private[3:35]
        found = judge_evidence(evidence, sid=sid, scheme="ecdsa", coordinates=ranks(each.identity for each in parties))
        assert found is not None
        assert found.culprits == {liar.identity}
    assert {party.state for party in parties} == {"created"}


def test_all_parties_learn_who_lied_in_a_reshare(vertex: Vertex) -> None:
    liar, victim, leaver = parties = vertex.keygen("abc", 2)
    with Lie(liar.identity, 2, edit(ReshareDeal, change("deal", "share")), receiver=victim.identity).active():
        rows = reshare(vertex, parties, [], 2)
    for party in (victim, leaver):
        event = Event.objects.get(action="reshare.failed", subject=str(party.key_id))
        assert event.data["culprits"] == [liar.identity.hex()]
    assert "voting" not in {row.state for row in rows}
    assert {party.state for party in parties} <= {"active", "retiring"}


def test_invalid_evidence_does_not_stop_a_keygen(vertex: Vertex) -> None:
    _, operations = request_keygen(vertex)
    room = vertex.relay.rooms[ProtocolSession.objects.first().room]  # type: ignore[union-attr]
    for number, evidence in enumerate((*INVALID_EVIDENCE.values(), complaint()[0])):
        room.slots[EVIDENCE, number, "00" * 32, ""] = evidence
    vertex.run()
    for operation in operations:
        operation.refresh_from_db()
    assert [operation.state for operation in operations] == ["done"] * 3


def test_two_hellos_for_one_room_name_convict_nobody(vertex: Vertex) -> None:
    # Two different hellos don't prove that their sender cheats. An honest party may use two relays, or take part with
    # both its old and its new share.
    request_keygen(vertex)
    session = ProtocolSession.objects.select_related("share__identity").first()
    assert session is not None
    config = KeygenConfig("room", "ecdsa", 2, tuple(one.public for one in PARTIES))
    mine, *theirs = (next(keygen(who, config, SystemRng())) for who in (PARTIES[0], PARTIES[1], PARTIES[1]))
    one = ReplayedRunner(session, handler_of(session), Lease(session.id, session.fence), Timing(session))
    one._unread = [step.frames[0] for step in theirs if isinstance(step, Step)]
    assert isinstance(mine, Step)
    with pytest.raises(Abort, match="sent two hellos"):
        one._collect(mine, [])


def test_amount_of_evidence_that_is_verified_is_limited(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    request_keygen(vertex)
    session = ProtocolSession.objects.select_related("share__identity").first()
    assert session is not None
    judged: list[bytes] = []
    monkeypatch.setattr(runner, "judge_evidence", lambda evidence, **_: judged.append(evidence))
    one = ReplayedRunner(session, handler_of(session), Lease(session.id, session.fence), Timing(session))
    one._check_evidence(b"before the sid is known")
    one._sid = SID
    for _ in range(200):
        one._check_evidence(b"junk")
    assert len(judged) == runner.MAX_FRAMES - 1
