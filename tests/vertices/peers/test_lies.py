"""Tests that a taken-over peer gets what the other vertices' rules allow, and nothing else."""

import hashlib
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from uuid import UUID, uuid4

import pytest

from peers.letters.envelope import MAX_LETTER
from peers.letters.kinds import Answer, Invitation, Parties, Reply, Settled, WhichParties
from peers.letters.opening import MAX_SKEW
from peers.models.peers import UNFINISHED_ALARM
from peers.parties.exchange import _proof
from tests.peers.made import new_keys
from tests.vertices.outside import in_parallel, until
from tests.vertices.peers.conftest import Wallets
from tests.vertices.peers.taken_over import ACTOR, HONEST, LIAR, VICTIM, TakenOver, asked, liar, party_of
from tests.vertices.peers.wallets import Wallet

pytestmark = pytest.mark.long

__all__ = ["liar"]
DAY = 86_400
READY, BY_POLICY = Reply("ready"), Reply("refused", "policy_validation_failed")
Clocks = Callable[[str, float], None]


def repeated(liar: TakenOver) -> bytes:
    """Return a letter that the victim has answered, and which would ask its operators now."""
    question = liar.invitation(room=False)
    letter = liar.write(question)
    assert (liar.post(letter), liar.replies(question)) == ([None], [READY])
    liar.wallet.set_rule(VICTIM, "operator_approval")
    return letter


def forged(liar: TakenOver) -> bytes:
    return replace(liar.ways[VICTIM], own=new_keys()).write(liar.invitation(), now=int(time.time()))


BAD_LETTERS: dict[str, tuple[Callable[[TakenOver], bytes], str]] = {
    "malformed": (lambda liar: liar.write(liar.invitation())[:-1], "malformed"),
    "forged": (forged, "forged"),
    "too old": (lambda liar: liar.write(liar.invitation(), ahead=-MAX_SKEW - 60), "clock"),
    "from the future": (lambda liar: liar.write(liar.invitation(), ahead=MAX_SKEW + 120), "clock"),
    "repeated": (repeated, "repeated"),
    "too large": (lambda liar: liar.write(liar.invitation(asked("00" * (MAX_LETTER // 2)))), "too_large"),
}


@pytest.mark.parametrize("case", BAD_LETTERS)
def test_bad_letter_is_counted_and_stores_nothing(liar: TakenOver, case: str) -> None:
    write, reason = BAD_LETTERS[case]
    letter = write(liar)
    refused, stored, events = liar.refused(reason), liar.stored(), liar.events()
    assert liar.post(letter) == [None]
    until(lambda: liar.refused(reason), refused + 1)
    assert events() == [("letter.refused", ACTOR, {"peer": LIAR, "reason": reason, "refused": 1})]
    assert liar.stored() == stored


def membership_of(liar: TakenOver, name: str) -> str:
    """Return an honest vertex's signature that its party belongs to it. Every holder of the key can ask for it."""
    party, way = party_of(liar.wallet, name), liar.ways[name]
    question = WhichParties(
        uuid4(), {party: _proof(liar.chain_code(liar.gid), bytes.fromhex(party), way.own_fingerprint)}
    )
    liar.send(question, to=name)
    return liar.receive(Parties, lambda each: each.topic == question.topic).memberships[party]


def with_signers(liar: TakenOver, names: str, **changed: Any) -> Invitation:
    return liar.invitation(signers=[party_of(liar.wallet, name) for name in names], **changed)


def with_body(liar: TakenOver, **fields: Any) -> Invitation:
    return liar.invitation(asked(body={"msg": "00"} | fields))


UNKNOWN, BAD = "key_id_not_exists", "bad_request_params"
LIES: dict[str, tuple[Callable[[TakenOver], Invitation], str]] = {
    "unknown key": (lambda liar: liar.invitation(gid="00" * 32), UNKNOWN),
    "another's party as its own": (lambda liar: with_signers(liar, HONEST + VICTIM), UNKNOWN),
    "another's party with that party's signature": (
        lambda liar: with_signers(liar, HONEST + VICTIM + LIAR, membership=membership_of(liar, HONEST)),
        UNKNOWN,
    ),
    "the victim's party as its own": (
        lambda liar: with_signers(liar, VICTIM + HONEST, membership=membership_of(liar, VICTIM)),
        UNKNOWN,
    ),
    "quorum without the victim": (lambda liar: with_signers(liar, LIAR + HONEST), BAD),
    "signer twice": (lambda liar: with_signers(liar, LIAR + VICTIM + LIAR), BAD),
    "signer outside the key": (lambda liar: liar.invitation(signers=[*liar.invitation().signers, "00" * 32]), BAD),
    "one id twice": (lambda liar: liar.invitation(asked(id=UUID(int=1)), asked(id=UUID(int=1))), BAD),
    "too many requests": (lambda liar: liar.invitation(*(asked() for _ in range(201))), "batch_too_large"),
    "expired request": (lambda liar: liar.invitation(asked(not_after=1)), "executor_result"),
    "unknown field": (lambda liar: with_body(liar, later=1), BAD),
    "key in the body": (lambda liar: with_body(liar, key_id=liar.wallet[VICTIM].key_id), BAD),
    "room in the body": (lambda liar: with_body(liar, room_uuid=str(uuid4())), BAD),
    "field of another scheme": (lambda liar: with_body(liar, tweak="00" * 32), BAD),
    "NUL in the message": (lambda liar: with_body(liar, msg="0\0"), BAD),
    "huge number in the path": (lambda liar: with_body(liar, derivation_path=[10**40]), BAD),
    "object as the message": (lambda liar: with_body(liar, msg={"msg": [[[]]]}), BAD),
}


def test_invitation_with_a_lie_is_refused_and_stores_nothing(liar: TakenOver) -> None:
    stored, names = liar.stored(), liar.wallet[VICTIM].key["party_names"]
    replies = {case: set(liar.invite(lie(liar))) for case, (lie, _) in LIES.items()}
    assert replies == {case: {Reply("refused", err_type)} for case, (_, err_type) in LIES.items()}
    assert (liar.stored(), liar.wallet[VICTIM].key["party_names"]) == (stored, names)


def test_key_of_which_the_peer_holds_no_party_is_unknown_to_it(liar: TakenOver, wallet: Wallet) -> None:
    wallet.set_policy(VICTIM, callers=LIAR)  # not even the grant suffices
    stored, party = liar.stored(), party_of(wallet, VICTIM)
    for first in (party_of(liar.wallet, LIAR), party_of(wallet, HONEST)):
        invitation = liar.invitation(gid=wallet[VICTIM].key["gid"], party=party, signers=[first, party])
        assert liar.invite(invitation) == [Reply("refused", UNKNOWN)]
    assert liar.stored() == stored


def signed(liar: TakenOver, invitation: Invitation, *messages: str) -> list[bool]:
    """Sign the messages of an invitation that was sent, or others, in its room. Return which got a valid signature."""
    messages = messages or tuple(request.body["msg"] for request in invitation.requests)
    results = liar.sign_in(invitation.topic, *messages)
    for message, result in zip(messages, results, strict=True):
        if "Signature" in result:
            liar.wallet.verify({"msg": message}, result["Signature"])
    until(lambda: liar.count("keys_protocolsession", "room = %s AND finished_at IS NULL", str(invitation.topic)), 0)
    return ["Signature" in result for result in results]


def released(events: list[tuple[Any, ...]]) -> list[str]:
    """Return the digests for which the victim has sent its signature share."""
    return [data["digest"] for action, _, data in events if action == "sign.released"]


def counting_once(liar: TakenOver) -> Invitation:
    """Return an invitation with two requests for one new message."""
    first = asked()
    return liar.invitation(first, asked(first.body["msg"]))


def test_one_id_signs_its_bytes_again_but_no_others(liar: TakenOver) -> None:
    request = asked()
    for _ in range(2):
        assert liar.invite(invitation := liar.invitation(request, asked())) == [READY] * 2
        assert signed(liar, invitation) == [True] * 2
    stored = liar.stored()
    for body in ({"msg": "00"}, request.body | {"derivation_path": [1]}):
        assert liar.invite(liar.invitation(asked(id=request.id, body=body))) == [Reply("refused", BAD)]
    assert liar.stored() == stored
    assert liar.count("keys_operation", "idempotency_key = %s", str(request.id)) == 1


def test_other_bytes_in_the_room_than_in_the_letter_are_not_signed(liar: TakenOver) -> None:
    liar.wallet.set_rule(VICTIM, "message_prefix", prefixes=["aa"])
    events = liar.events()
    assert liar.invite(invitation := liar.invitation(asked("aa01"), asked("aa03"))) == [READY] * 2
    assert signed(liar, invitation, "bb01", "aa03") == [False, True]
    assert released(events()) == [hashlib.sha256(b"\xaa\x03").hexdigest()]


def test_request_that_the_rules_refuse_is_not_signed_in_a_shared_room(liar: TakenOver) -> None:
    liar.wallet.set_rule(VICTIM, "message_prefix", prefixes=["aa"])
    invitation = liar.invitation(asked("bb02"), asked("aa02"))
    assert [liar.invite(invitation), liar.replies(invitation)] == [[BY_POLICY, None], [READY, READY]]
    assert signed(liar, invitation) == [False, True]


def test_peer_outside_the_callers_is_refused(liar: TakenOver) -> None:
    liar.wallet.set_policy(VICTIM, callers=HONEST)
    stored = liar.stored()
    assert (liar.invite(liar.invitation()), liar.stored()) == ([BY_POLICY], stored)


def test_rooms_that_each_pass_the_first_check_do_not_exceed_a_limit_together(liar: TakenOver) -> None:
    liar.wallet.set_rule(VICTIM, "rate", calls=1, seconds=366 * DAY)
    events, invitations = liar.events(), [counting_once(liar), counting_once(liar)]
    for invitation in invitations:
        liar.send(invitation)
    assert [liar.replies(invitation) for invitation in invitations] == [[READY] * 2] * 2
    assert [signed(liar, invitation) for invitation in invitations] == [[True] * 2, [False] * 2]
    assert len(set(released(events()))) == 1
    assert [data["error"] for action, _, data in events() if action == "sign.failed"] == [BY_POLICY.err_type]


def test_request_stays_open_for_seven_days_at_most(liar: TakenOver) -> None:
    liar.wallet.set_rule(VICTIM, "operator_approval")
    [reply] = liar.invite(liar.invitation(asked(not_after=1 << 40)))
    assert reply is not None
    assert reply.outcome == "approval"
    query = """
        SELECT (arguments->>'not_after')::bigint, extract(epoch FROM until) FROM audit_decision
          JOIN peers_awaiteddecision ON decision = id WHERE id = %s
    """
    [ends] = liar.cluster.sql(VICTIM, query, reply.decision)
    assert [round((float(end) - time.time()) / 3600) for end in ends] == [7 * 24] * 2


def test_peer_cannot_withdraw_the_decision_of_another(liar: TakenOver) -> None:
    wallet = liar.wallet
    wallet.set_rule(VICTIM, "operator_approval")
    error = wallet.ask(body := wallet.body(signers=[VICTIM]), HONEST).body
    [theirs] = [peer["decision_id"] for peer in error["peers"] if peer["name"] == VICTIM]
    [own] = liar.invite(liar.invitation())
    assert own is not None
    assert own.decision is not None
    liar.send(Settled([UUID(theirs), own.decision]))
    until(liar.open_decisions, 0)
    assert wallet[VICTIM].admin.ok(f"POST /decisions/{theirs}/approve", {})["state"] == "taken"
    wallet.sign(body, HONEST)


def test_answer_about_an_attempt_without_its_sender_changes_nothing(liar: TakenOver) -> None:
    cluster, wallet = liar.cluster, liar.wallet
    invited = cluster.peer(VICTIM, LIAR)["invited"]
    with cluster.frozen(HONEST, "listen"):
        call = wallet.ask(wallet.body(signers=[HONEST]), VICTIM, prefer="respond-async").body["operation_id"]
        [(attempt,)] = cluster.sql(VICTIM, "SELECT attempt FROM peers_signingrequest WHERE operation_id = %s", call)
        liar.send(Answer(attempt, {UUID(call): BY_POLICY}, BY_POLICY))
        liar.until_read()
    until(lambda: wallet[VICTIM].user.ok(f"GET /operations/{call}")["state"], "done")
    assert cluster.peer(VICTIM, LIAR)["invited"] == invited


def test_claim_to_the_party_of_another_vertex_is_ignored(liar: TakenOver) -> None:
    cluster, party = liar.cluster, party_of(liar.wallet, HONEST)
    claim, of_liar = {party: membership_of(liar, HONEST)}, "peer_id = (SELECT id FROM peers_peer WHERE name = %s)"
    [row] = cluster.sql(
        VICTIM, "DELETE FROM peers_peerparty WHERE party = %s RETURNING party, peer_id", bytes.fromhex(party)
    )
    try:
        ask_again = f"UPDATE peers_activity SET named_until = NULL, named_share = NULL, ask_at = NULL WHERE {of_liar}"
        cluster.sql(VICTIM, ask_again, LIAR)
        question = liar.receive(WhichParties, lambda each: party in each.proofs)
        liar.send(Parties(question.topic, claim, question.cursor))
        until(lambda: liar.count("peers_activity", f"{of_liar} AND named_until IS NULL", LIAR), 0)
        assert liar.count("peers_peerparty", f"{of_liar} AND party = %s", LIAR, row[0]) == 0
    finally:
        # One statement, because the victim can learn the party from its true holder at any time.
        restore = "INSERT INTO peers_peerparty (party, peer_id) VALUES (%s, %s) ON CONFLICT (party)"
        cluster.sql(VICTIM, f"{restore} DO UPDATE SET peer_id = excluded.peer_id", *row)


@pytest.fixture
def of_four(wallets: Wallets) -> Wallet:
    return wallets("abcd", 3)


def test_signer_that_frames_the_others_is_chosen_last_afterwards(of_four: Wallet, liar: TakenOver) -> None:
    def frame_twice() -> None:
        for _ in range(2):
            invitation = liar.receive(Invitation, lambda each: True)
            [other] = set(invitation.signers[1:]) - {invitation.party}
            liar.refuse(invitation, other)

    def invited() -> list[list[str]]:
        return [data["peers"] for action, _, data in events() if action == "sign.requested"]

    events = liar.events()
    choose_a_last = """
        UPDATE peers_activity SET failed_at = now() - interval '1 hour'
         WHERE peer_id = (SELECT id FROM peers_peer WHERE name = 'a')
    """
    liar.cluster.sql(VICTIM, choose_a_last)
    in_parallel(frame_twice, lambda: of_four.sign(at=VICTIM))
    liar.cluster.sql(VICTIM, choose_a_last)
    of_four.sign(at=VICTIM)
    assert invited() == [["c", "d"], ["a", "d"], ["a", "c"], ["a", "c"]]


def never_comes(liar: TakenOver, invitations: list[Invitation], set_clocks: Clocks) -> None:
    set_clocks(VICTIM, 20)


def refuses_its_rooms(liar: TakenOver, invitations: list[Invitation], set_clocks: Clocks) -> None:
    for invitation in invitations:
        liar.refuse(invitation)


def offers_other_bytes(liar: TakenOver, invitations: list[Invitation], set_clocks: Clocks) -> None:
    for invitation in invitations:
        assert "Error" in liar.sign_in(invitation.topic, "00", "01")[0]


@pytest.mark.parametrize("abandon", [never_comes, refuses_its_rooms, offers_other_bytes])
def test_peer_that_never_finishes_uses_up_no_limit_and_is_named_by_the_alarm(
    liar: TakenOver, set_clocks: Clocks, abandon: Callable[[TakenOver, list[Invitation], Clocks], None]
) -> None:
    cluster, wallet = liar.cluster, liar.wallet
    wallet.set_rule(VICTIM, "rate", calls=1, seconds=366 * DAY)
    events, invitations = liar.events(), [counting_once(liar) for _ in range(UNFINISHED_ALARM)]
    for invitation in invitations:
        liar.send(invitation)
    assert [liar.replies(invitation) for invitation in invitations] == [[READY] * 2] * UNFINISHED_ALARM
    abandon(liar, invitations, set_clocks)
    until(liar.open_sessions, 0)
    assert [cluster.peer(VICTIM, name)["leaves_unfinished"] for name in (LIAR, HONEST)] == [True, False]
    assert [event for event in events() if event[0] == "peer.unfinished"] == [
        ("peer.unfinished", ACTOR, {"peer": LIAR})
    ]
    wallet.sign(wallet.body(signers=[VICTIM]), HONEST)
    assert liar.invite(liar.invitation()) == [BY_POLICY]


def test_letters_of_a_suspended_peer_do_nothing(liar: TakenOver) -> None:
    cluster, refused, stored = liar.cluster, liar.refused("suspended"), liar.stored()
    with cluster.frozen(VICTIM, "worker"):
        liar.send(liar.invitation())
        until(liar.queued, 1)
        # The suspension takes effect, but only a worker can have it acknowledged.
        assert cluster.admins[VICTIM].call(f"POST /peers/{LIAR}/suspend", {}).error == (503, "not_ready")
    try:
        until(lambda: liar.refused("suspended"), refused + 1)
        until(lambda: liar.post(liar.write(liar.invitation())), ["letterbox_not_found"])
        assert liar.stored() == stored
    finally:
        liar.resume()
