"""Tests of the call that asks one vertex for a signature: its forms, its signers and its repetition."""

import json
import secrets
from dataclasses import replace
from uuid import uuid4

import pytest

from tests.vertices.contract import SCHEMES
from tests.vertices.listener import Listener
from tests.vertices.outside import keygen, new_party, parallel_map, reshare_of, reshared, sign, until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.conftest import Wallets
from tests.vertices.peers.wallets import Wallet, outcomes

pytestmark = pytest.mark.long


@pytest.mark.parametrize("scheme", SCHEMES)
def test_each_holder_signs_by_public_key_and_by_uuid(wallets: Wallets, scheme: str) -> None:
    wallet = wallets(scheme=scheme)
    for at, key_id, signers in (("a", wallet.public_key, "ab"), ("b", wallet["b"].key_id, "ab"), ("c", None, "ac")):
        body = wallet.body(key_id=key_id or "0x" + wallet.public_key.upper())
        wallet.sign(body, at)
        assert wallet.released(body) == signers


@pytest.mark.parametrize("scheme", SCHEMES)
def test_batch_with_paths_and_tweaks_is_signed_in_one_room(wallets: Wallets, scheme: str) -> None:
    wallet = wallets(scheme=scheme)
    bodies = [wallet.body(), wallet.body(derivation_path=[44, 0]), wallet.body(derivation_path=[44, 1])]
    if scheme == "bip340":
        bodies += [wallet.body(tweak=""), wallet.body(tweak=secrets.token_hex(32), derivation_path=[86])]
    assert wallet.batch(bodies) == [None] * len(bodies)
    assert len({room for body in bodies for room in wallet.rooms(body)}) == 1


def test_batch_with_several_keys_answers_each_request_in_order(cluster: Companies, wallet: Wallet) -> None:
    created = wallet["a"].user.ok("GET /ed25519/create")
    parties = [
        replace(wallet["a"], **created),
        new_party(cluster.vertex("d").url, cluster.vertex("d").admin_token, "ed25519"),
    ]
    other = cluster.open(Wallet(dict(zip("ad", parties, strict=True)), keygen(parties, 2)))
    wallet.set_rule("a", "message_prefix", prefixes=["aa"])
    bodies = [wallet.body(msg="aa01"), other.body(), wallet.body(msg="bb01"), wallet.body(key_id=str(uuid4()))]
    bodies.append(wallet.body(msg="aa02", key_id=wallet["a"].key_id, signers=["c"]))
    first, second, refused, unknown, last = wallet["a"].user.ok("POST /ed25519/batch-sign", {"sign_requests": bodies})
    wallet.verify(bodies[0], first["Signature"])
    other.verify(bodies[1], second["Signature"])
    wallet.verify(bodies[4], last["Signature"])
    assert refused["Error"]["err_type"] == "policy_validation_failed"
    assert unknown["Error"]["err_type"] == "key_id_not_exists"
    assert [wallet.released(bodies[index]) for index in (0, 2, 4)] == ["ab", "", "ac"]


def test_public_key_signs_with_a_new_holder_after_a_reshare(cluster: Companies) -> None:
    old, vertex = cluster.open(cluster.generate("ab", 2)), cluster.vertex("d")
    parties = reshared([old["a"], old["b"]], 2, [new_party(vertex.url, vertex.admin_token, "ed25519")])
    old.sign()  # the old shares sign until operators confirm their deletion

    def states_after_confirming() -> list[str]:
        for party in old.parties.values():
            party.admin.call(f"POST /reshares/{reshare_of(party)['reshare_id']}/confirm-deletion", {})
        return [party.key["state"] for party in parties]

    until(states_after_confirming, ["active"] * 3)
    new = Wallet(dict(zip("abd", parties, strict=True)), old.public_key)
    new.sign(new.body(signers=["b"]))  # the grant has stayed with b's share
    assert outcomes(new.refusal(new.body(signers=["d"])))["d"] == "refused", "the grant must not travel to d"
    new.set_policy("d")
    new.sign(new.body(signers=["d"]))
    assert old.refusal(old.body(key_id=old["a"].key_id))["err_type"] in {"share_superseded", "share_erased"}


@pytest.mark.parametrize("signers", [["c"], ["a", "c"], ["C"]], ids=["a peer", "with the initiator", "other case"])
def test_only_named_signers_are_invited(wallet: Wallet, signers: list[str]) -> None:
    single, batched = wallet.body(signers=signers), wallet.body()
    wallet.sign(single)
    assert wallet.batch([batched], signers=signers) == [None]
    assert wallet.attempts(single) == wallet.attempts(batched) == ["c"]


BAD_SIGNERS = {
    "unknown": (("abc", 2), ["b", "nobody"], "there is no peer nobody"),
    "no holder": (("abc", 2), ["d"], "d holds no share"),
    "only the initiator": (("abc", 2), ["a"], "needs 2 signers"),
    "too few": (("abcd", 3), ["b"], "needs 3 signers"),
    "one peer twice": (("abcd", 3), ["b", "B"], "signers"),
}


@pytest.mark.parametrize("case", BAD_SIGNERS)
def test_bad_signers_are_refused_before_any_peer_is_asked(wallets: Wallets, case: str) -> None:
    shape, signers, text = BAD_SIGNERS[case]
    wallet = wallets(*shape)
    error = wallet.refusal(body := wallet.body(signers=signers))
    assert error["err_type"] == "bad_request_params"
    assert text in error["err_msg"]
    assert wallet.attempts(body) == []


def test_peer_without_a_share_is_never_invited(cluster: Companies, wallet: Wallet) -> None:
    invited = cluster.peer("a", "d")["invited"]
    wallet.set_policy("b", callers="")
    wallet.set_policy("c", callers="")
    assert outcomes(wallet.refusal(body := wallet.body())) == {"b": "refused", "c": "refused"}
    assert wallet.attempts(body) == ["b", "c"]
    assert cluster.peer("a", "d")["invited"] == invited


def test_key_that_is_older_than_the_cards_gets_its_names(cluster: Companies, older_than_cards: Wallet) -> None:
    names = {party.keygen_id: name for name, party in older_than_cards.parties.items()}
    for party in older_than_cards.parties.values():
        until(lambda party=party: [key["party_names"] for key in party.user.ok("GET /keys")["results"]], [names])


def test_new_key_signs_without_waiting_for_its_names(cluster: Companies) -> None:
    cluster.sql("a", "UPDATE peers_activity SET ask_at = now() + interval '1 hour'")  # the sweep asks no peer
    try:
        wallet = cluster.generate("ad", 2)
        wallet.set_policy("d")
        assert list(wallet["a"].key["party_names"].values()) == ["a"]
        wallet.sign(body := wallet.body())
        assert wallet.attempts(body) == ["d"]
    finally:
        cluster.reset_clocks()


def test_asynchronous_call_ends_with_an_operation_and_a_webhook(wallet: Wallet, listener: Listener) -> None:
    user, path = wallet["a"].user, f"/{uuid4()}"
    hook = user.ok("POST /webhooks", {"url": f"http://{listener.host}{path}", "events": ["operation.finished"]})
    try:
        answer = wallet.ask(body := wallet.body(), prefer="respond-async, expires-in=60")
        assert (answer.status, answer.headers["Preference-Applied"]) == (202, "respond-async")
        while json.loads(listener.next(path).body)["data"]["operation_id"] != answer.body["operation_id"]:
            pass
        wallet.verify(body, user.ok(f"GET {answer.headers['Location']}")["result"])
    finally:
        user.ok(f"DELETE /webhooks/{hook['webhook_id']}")


def test_synchronous_call_ends_with_its_wait(cluster: Companies, wallet: Wallet) -> None:
    wallet.sign(prefer="wait=60")
    with cluster.frozen("b"):
        error = wallet.refusal(body := wallet.body(), prefer="wait=2")
    # A vertex that has not ended the room in time can't promise that nothing is signed.
    assert error["err_type"] in {"executor_result", "may_be_signed"}
    if error["err_type"] == "executor_result":
        assert outcomes(error) == {"b": "silent", "c": "not_asked"}
        assert wallet.released(body) == ""
    cluster.until_reachable(wallet, "b")


def test_idempotency_key_gets_the_same_signature_and_no_other(wallet: Wallet) -> None:
    body, other, key = wallet.body(), wallet.body(), str(uuid4())
    assert wallet.sign(body, idempotency_key=key) == wallet.sign(body, idempotency_key=key)
    assert "Idempotency-Key" in wallet.refusal(other, idempotency_key=key)["err_msg"]
    assert (wallet.attempts(body), wallet.attempts(other)) == (["b"], [])


def test_concurrent_repetitions_are_signed_once(wallet: Wallet) -> None:
    body, key = wallet.body(), str(uuid4())
    signatures = parallel_map(range(6), lambda _: wallet.sign(body, idempotency_key=key))
    assert signatures == signatures[:1] * 6
    assert wallet.attempts(body) == ["b"]


def test_peers_sign_in_a_room_without_a_grant(older_than_cards: Wallet, cluster: Companies) -> None:
    wallet = older_than_cards
    wallet.verify({"msg": "616263"}, sign([wallet["a"], wallet["c"]]))
