"""Tests of POST /wallets/bitcoin/psbt in one process, with a quorum that signs with a local key."""

from base64 import b64decode
from dataclasses import dataclass, field
from typing import Any

import pytest
import wallycore as wally

from audit.models import Decision
from keys.calls import operations
from keys.models import KeyShare, Operation
from keys.policies.check import Permit, use_permits
from keys.sessions.psbts import signed_psbt
from keys.sessions.signing_requests import may_be_signed
from peers.models import PeerParty
from peers.signing import calls
from peers.signing.requests import Request, changing
from tests.api import Api, error_of
from tests.keys.factories import new_active_key, new_key
from tests.keys.policed import bind, decide_waiting_call, rule
from tests.peers.made import new_peer
from tests.transactions.bitcoin import samples
from tests.transactions.bitcoin.samples import BOB, CAROL, draft, text
from vertex.errors import ApiError

URL = "POST /wallets/bitcoin/psbt"
BAD, REFUSED = (400, "bad_request_params"), (400, "policy_validation_failed")
SEGWIT = samples.wallet()
PAYMENT = draft(SEGWIT, inputs=3)  # 50,000 satoshi and a fee of 1,000


@dataclass
class Quorum:
    """The signers of a user's key. `asked` has every request that has reached them. If `slow`, they wait for `sign`."""

    api: Api
    key: KeyShare
    slow: bool = False
    asked: list[Request] = field(default_factory=list)

    def call(self, payment: samples.Draft = PAYMENT, fields: Any = None, **headers: str) -> Any:
        body = {"key_id": str(self.key.id), "psbt": text(payment.encode())} | (fields or {})
        return self.api.call(URL, body, **headers)

    def limit(self, *, recipients: list[str] | None = None, **limits: int) -> None:
        asset = {"chain": "bitcoin", "max_fee": "1000"} | {name: str(each) for name, each in limits.items()}
        bind(self.key, rule("transfers", assets=[asset], **({"recipients": recipients} if recipients else {})))

    def plan(self, key: KeyShare, opened: list[Request], holders: Any) -> None:
        for request in opened:
            if (decision := request.row.decision) is not None:
                operations.finish_each({request.id: ApiError(REFUSED[1], "it waits", decision_id=decision)})
                continue
            self.asked.append(request)
            if not self.slow:
                self.sign(request)

    def sign(self, request: Request) -> None:
        item, key = request.row.item, KeyShare.objects.get(id=request.row.share_id)
        use_permits([Permit.from_data(key, item["permit"])])
        owner = samples.wallet(key.scheme == "bip340")
        hashes = [(each["path"], bytes.fromhex(each.get("digest") or each["message"])) for each in item["inputs"]]
        operations.finish_each({request.id: signed_psbt(key, item, [samples.sign(owner, *each) for each in hashes])})


def key_for(api: Api, scheme: str = "ecdsa", **fields: Any) -> KeyShare:
    return new_active_key(api, scheme=scheme, public_key=SEGWIT.public_key, chain_code=SEGWIT.chain_code, **fields)


@pytest.fixture
def quorum(transactional_db: None, alice: Api, monkeypatch: pytest.MonkeyPatch) -> Quorum:
    made = Quorum(alice, key_for(alice))
    PeerParty.objects.create(party=bytes(32), peer=new_peer("beta"))
    monkeypatch.setattr(calls, "plan", made.plan)
    return made


@pytest.mark.parametrize("scheme", ["ecdsa", "bip340"])
def test_answer_is_a_psbt_that_a_wallet_can_finalise(quorum: Quorum, scheme: str) -> None:
    quorum.key, payment = key_for(quorum.api, scheme), draft(samples.wallet(scheme == "bip340"), inputs=3)
    answer = quorum.call(payment, {"extra_data": "0a", "signers": ["beta"]}).json()
    signed = wally.psbt_from_bytes(b64decode(answer["psbt"]), 0)
    assert (answer["txid"], wally.psbt_is_finalized(signed)) == (payment.txid, False)
    wally.psbt_finalize(signed, 0)
    assert wally.tx_get_txid(wally.psbt_extract(signed, 0))[::-1].hex() == payment.txid
    [request] = quorum.asked
    assert request.row.item["permit"]["asked"]["extra_data"] == "0a"


def test_public_key_names_the_key_and_line_breaks_are_ignored(quorum: Quorum) -> None:
    whole = text(PAYMENT.encode())
    fields = {"key_id": SEGWIT.public_key.hex(), "psbt": f"{whole[:64]}\r\n{whole[64:]}\n"}
    assert quorum.call(fields=fields).json()["txid"] == PAYMENT.txid


# For each case: the request's fields, and a part of the error.
BAD_REQUESTS = {
    "no PSBT": ({"psbt": None}, "psbt"),
    "a number": ({"psbt": 7}, "base64"),
    "hex": ({"psbt": PAYMENT.encode().hex()}, "base64"),
    "a raw transaction": ({"psbt": text(PAYMENT.transaction())}, "cHNidP8"),
    "cut off": ({"psbt": text(PAYMENT.encode()[:-40])}, "psbt: "),
    "too large": ({"psbt": text(b"psbt\xff" + bytes(500_000))}, "500,000 bytes"),
    "another key's coins": ({"psbt": text(samples.psbt(samples.wallet(secret=b"\7" * 32)))}, "psbt: "),
    "taproot coins for an ECDSA key": ({"psbt": text(samples.psbt(samples.wallet(True)))}, "psbt: "),
    "a room": ({"room_uuid": "0a1b2c3d-0000-4000-8000-00000000000f"}, "use a room"),
    "a path": ({"derivation_path": [0, 1]}, "The PSBT determines"),
    "a broadcast": ({"broadcast": True}, "only signs"),
    "an unknown signer": ({"signers": ["nobody"]}, "signers"),
}


def test_bad_requests_are_refused_with_their_cause_and_reach_no_signer(quorum: Quorum) -> None:
    for case, (fields, cause) in BAD_REQUESTS.items():
        answer = quorum.call(fields=fields)
        assert (error_of(answer), cause in answer.json()["err_msg"]) == (BAD, True), (case, answer.json())
    assert quorum.asked == []


def test_keys_that_can_not_sign_for_bitcoin_are_refused(quorum: Quorum, bob: Api) -> None:
    keys = {
        "bad_request_params": new_active_key(quorum.api, scheme="ed25519", public_key=bytes(32)),
        "key_id_not_exists": key_for(bob),
        "key_operation_before_keygen": new_key(quorum.api),
        "reshare_not_complete": key_for(quorum.api, state="quarantined", generation=2),
    }
    answers = [quorum.call(fields={"key_id": str(key.id)}).json() for key in keys.values()]
    assert [each["err_type"] for each in answers] == list(keys)
    assert "Bitcoin needs" in answers[0]["err_msg"]


def test_payment_counts_once_for_all_inputs_and_repetitions(quorum: Quorum) -> None:
    quorum.limit(max_per_day=2 * 51_000, recipients=[BOB])
    assert error_of(quorum.call(draft(SEGWIT, [(CAROL, 1_000)]))) == REFUSED
    assert error_of(quorum.call(draft(SEGWIT, fee=1_001))) == REFUSED
    payments = [PAYMENT, PAYMENT, PAYMENT, draft(SEGWIT, seed=1)]
    assert [quorum.call(each).json().get("txid") for each in payments] == [each.txid for each in payments]
    assert error_of(quorum.call(draft(SEGWIT, [(BOB, 1_000)], seed=2))) == REFUSED


def test_one_approval_passes_all_inputs_of_one_payment(quorum: Quorum) -> None:
    quorum.limit(approve_above=10_000)
    waiting = [quorum.call().json()["decision_id"] for _ in range(2)]
    assert (waiting, quorum.asked) == ([str(Decision.objects.get().id)] * 2, [])
    decide_waiting_call(approve=True)
    assert error_of(quorum.call(draft(SEGWIT, [(CAROL, 50_000)], inputs=3))) == REFUSED
    assert quorum.call().json()["txid"] == PAYMENT.txid


def test_idempotency_key_repeats_the_answer_and_binds_the_psbt(quorum: Quorum) -> None:
    first, second = (quorum.call(idempotency_key="pay").json() for _ in range(2))
    assert (first, first["txid"], len(quorum.asked)) == (second, PAYMENT.txid, 1)
    assert quorum.call(draft(SEGWIT, seed=1), idempotency_key="pay").status_code == 400


@pytest.mark.parametrize("earlier", ["signed", "being signed", "may be signed", "refused"])
def test_rebuilt_payment_is_told_about_the_earlier_transaction(quorum: Quorum, earlier: str) -> None:
    quorum.slow = True
    quorum.call(idempotency_key="pay", prefer="respond-async")
    [request] = quorum.asked
    if earlier == "being signed":
        with changing(quorum.key.id) as changes:
            changes.keep(request)
    elif earlier == "signed":
        quorum.sign(request)
    elif earlier == "may be signed":
        operations.finish_each({request.id: may_be_signed([request.row.item["digest"]], "beta is silent")})
    elif earlier == "refused":
        operations.finish_each({request.id: ApiError(REFUSED[1], "beta refused")})
    error = quorum.call(draft(SEGWIT, seed=1), idempotency_key="pay").json()
    assert (error["err_code"], len(quorum.asked)) == ("idempotency_key_reused", 1)
    warns = earlier != "refused"
    assert (PAYMENT.txid in error["err_msg"], "choose a new one" in error["err_msg"]) == (warns, not warns)


def test_asynchronous_call_has_its_answer_in_its_operation(quorum: Quorum) -> None:
    quorum.slow = True
    begun = quorum.call(prefer="respond-async")
    assert (begun.status_code, quorum.asked[0].row.may_wait) == (202, True)
    quorum.sign(quorum.asked[0])
    ended = quorum.api.call(f"GET {begun['Location']}").json()
    assert (ended["action"], ended["state"], ended["result"]["txid"]) == ("bitcoin.sign", "done", PAYMENT.txid)
    assert Operation.objects.count() == 1
