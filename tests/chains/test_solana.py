"""Tests in which solana-keychain and hvac sign through one real vertex, and LiteSVM executes the payments."""

from base64 import b64decode, b64encode
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from solders.hash import Hash
from solders.signature import Signature

from cluster.cluster import Cluster
from tests.chains import guides
from tests.chains.keys import Key
from tests.chains.solana import SOL, Runtime
from tests.chains.tls import tls_proxy
from tests.keys.authority import Authority
from tests.programs import Project
from tests.transactions.solana import samples
from tests.transactions.solana.samples import SIGNATURE_FEE, TOKEN_RENT

RULE = guides.rule("solana")
[RECIPIENT], MINT, MAX_FEE = RULE["recipients"], RULE["assets"][1]["contract"], int(RULE["assets"][0]["max_fee"])
HVAC, KEYCHAIN = guides.blocks("solana")["python"]
# Lines after the guide's program. They sign each argument, and print its transaction or the status of its refusal.
SIGN_EACH = """
import sys
from solana_keychain import SignerError
from solders.message import from_bytes_versioned

assert asyncio.run(signer.is_available())
for each in sys.argv[1:]:
    try:
        print(sign(from_bytes_versioned(bytes.fromhex(each))))
    except SignerError as error:
        print(error.status_code)
"""


@dataclass
class Payer:
    """A key with the guide's rule at each vertex. Its account has 10 SOL and 1,000 tokens."""

    key: Key
    address: str
    runtime: Runtime
    project: Project
    variables: dict[str, str]

    def message(self, *instructions: Any, blockhash: Hash | None = None, **options: Any) -> bytes:
        blockhash = blockhash or self.runtime.blockhash
        return samples.message(*instructions, payer=self.address, blockhash=blockhash, **options)

    def transfer(self, lamports: int = SOL, to: str = RECIPIENT) -> Any:
        return samples.transfer(to, lamports, self.address)

    def sign(self, *messages: bytes) -> list[str]:
        """Let solana-keychain sign, outside pytest and over TLS. Return each transaction, or its refusal's status."""
        command = ["python", "-c", KEYCHAIN + SIGN_EACH, *(each.hex() for each in messages)]
        return self.project.run(*command, **self.variables).split()

    def refusal(self, message: bytes) -> dict[str, Any]:
        """Return the error for a message, which solana-keychain would hide."""
        body = {"input": b64encode(message).decode()}
        answer = self.key.post(f"/wallets/transit/v1/transit/sign/{self.address}", body)
        assert answer.is_client_error, answer.text
        return answer.json()


@pytest.fixture
def payer(cluster: Cluster, project: Project) -> Iterator[Payer]:
    key, runtime, authority = Key.generate(cluster, "ed25519"), Runtime(MINT), Authority(project.folder)
    guides.attach_rule("solana", key, project)
    address = key.described["addresses"]["solana"]
    runtime.fund(address, 10 * SOL, 1_000 * 10**6)
    with tls_proxy(cluster.vertex("a").url, authority) as url:
        trust = dict.fromkeys(("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"), str(authority.file))
        variables = key.variables | trust | {"VERTEX_CLIENT_URL": url, "ADDRESS": address}
        yield Payer(key, address, runtime, project, variables)


def test_keychain_pays_sol_and_a_token_in_each_format(payer: Payer) -> None:
    account = samples.create_token_account(RECIPIENT, payer.address, MINT)
    tokens = samples.token_transfer(RECIPIENT, 5 * 10**6, payer.address, MINT)
    payments = [
        payer.message(*instructions, version=version)
        for version in samples.FORMATS
        for instructions in ([payer.transfer()], [account, tokens])
    ]
    *transactions, refused = payer.sign(*payments, payer.message(payer.transfer(to=samples.BOB)))
    assert refused == "400"
    for transaction in transactions:
        payer.runtime.execute(transaction)
    assert payer.runtime.holdings(RECIPIENT) == (3 * SOL, 15 * 10**6)
    assert payer.runtime.holdings(payer.address) == (7 * SOL - 6 * SIGNATURE_FEE - TOKEN_RENT, 985 * 10**6)
    released = payer.key.events("sign.released")
    assert [each["sender"] for each in released] == [payer.address] * 12
    assert sorted(each["outcome"] for each in payer.key.payments("chain=solana")) == ["refused"] + ["signed"] * 6
    ids = [Signature.from_string(each["transaction_hash"]) for each in payer.key.payments("outcome=signed")]
    assert [sum(each.verify(samples.key(payer.address), paid) for each in ids) for paid in payments] == [1] * 6
    assert len(payer.key.payments(f"q={ids[0]}")) == 1


def test_hvac_pays_as_in_the_guide_up_to_the_daily_limit(payer: Payer) -> None:
    assert guides.run_until_refused("solana", HVAC, payer.project) == f"the recipient has {SOL} lamports"


def test_rule_that_allows_texts_lets_the_key_sign_one(payer: Payer) -> None:
    payer.key.set_rule(**RULE, texts="readable")
    body = {"input": b64encode(b"Hello").decode()}
    signature = payer.key.post(f"/wallets/transit/v1/transit/sign/{payer.address}", body).json()["data"]["signature"]
    assert Signature(b64decode(signature.removeprefix("vault:v1:"))).verify(samples.key(payer.address), b"Hello")


def test_dangerous_payments_are_refused_by_name(payer: Payer) -> None:
    pay, nonce = payer.transfer(), samples.advance_nonce(authority=payer.address)
    too_much = MAX_FEE - SIGNATURE_FEE + 1
    price = [samples.unit_limit(10**6), samples.unit_price(too_much)]
    cases = {
        "price of compute units": (payer.message(*price, pay), "above `max_fee`"),
        "priority fee of format v1": (payer.message(pay, priority_fee=too_much), "above `max_fee`"),
        "recipient from a lookup table": (payer.message(pay, table=[RECIPIENT]), "lookup table"),
        "durable nonce": (payer.message(nonce, pay), "`durable_nonces`"),
    }
    for case, (message, reason) in cases.items():
        [error] = payer.refusal(message)["errors"]
        assert error.startswith("policy_validation_failed: "), case
        assert reason in error, case
    assert payer.key.events("sign.released") == []
    [at_the_limit] = payer.sign(payer.message(pay, priority_fee=too_much - 1))
    payer.runtime.execute(at_the_limit)


def test_peers_refuse_a_priority_fee_that_the_initiator_allows(payer: Payer) -> None:
    payer.key.set_rule(at="a", **guides.rule("solana", max_fee=2 * SOL))
    payer.key.forget_refusals()
    refusal = payer.refusal(payer.message(payer.transfer(), priority_fee=SOL))
    assert {each["name"]: each["outcome"] for each in refusal["peers"]} == {"b": "refused", "c": "refused"}
    fee = {"kind": "fee", "chain": "solana", "amount": str(SOL + SIGNATURE_FEE)}
    assert [each["effects"][-1] for each in payer.key.events("policy.denied")] == [fee, fee]
    listed = [(each["outcome"], each["caller"][:4]) for name in "abc" for each in payer.key.payments(at=name)]
    assert listed == [("refused", "user"), ("refused", "peer"), ("refused", "peer")]
    assert payer.key.events("sign.released") == []


def test_durable_nonce_outlasts_the_wait_for_an_operator(payer: Payer) -> None:
    payer.key.set_rule(**RULE, durable_nonces=True)
    payer.key.set_rule(at="a", **guides.rule("solana", approve_above=SOL // 2), durable_nonces=True)
    account, value = payer.runtime.new_nonce(payer.address)
    message = payer.message(samples.advance_nonce(account, payer.address), payer.transfer(), blockhash=value)
    assert payer.key.decide(payer.refusal(message)) == "a"
    payer.runtime.svm.expire_blockhash()
    [transaction] = payer.sign(message)
    payer.runtime.execute(transaction)
    assert payer.runtime.holdings(RECIPIENT) == (SOL, 0)
