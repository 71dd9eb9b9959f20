"""Tests that the effects which the readers list are what the EVM does, with a real ERC-20 and a real Safe.

Local keys sign, so these tests need no vertices.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from random import Random
from typing import Any

import pytest
from coincurve import PrivateKey

from tests.ethereum.chain import CHAIN_ID, ETHER, Chain, calldata, new_address
from tests.ethereum.programs import Installed
from tests.transactions import samples
from tests.transactions.samples import APPROVE, NOBODY, TRANSFER, TRANSFER_FROM, Json, call, raw
from transactions.effects import Effect, Unreadable
from transactions.ethereum import Unsigned, address_of, checksum_address, keccak256, read, typed_data_message

Changes = Counter[tuple[str, ...]]  # by (asset, holder) for balances, and by (asset, owner, spender) for allowances
SUPPLY = 10**9  # the tokens of each account of these tests


class Signer:
    """A new account with ether and tokens."""

    def __init__(self, chain: Chain, token: str) -> None:
        self._key = PrivateKey()
        self.address = address_of(self._key.public_key.format())
        chain.fund(self.address)
        chain.fund(self.address, SUPPLY, token)

    def sign(self, message: bytes) -> tuple[int, int, int]:
        signature = self._key.sign_recoverable(keccak256(message), hasher=None)
        return int.from_bytes(signature[:32]), int.from_bytes(signature[32:64]), signature[64]

    def sign_typed(self, data: Json) -> tuple[int, int, int]:
        """Return v, r and s, as contracts take them."""
        r, s, parity = self.sign(typed_data_message(samples.encoded(data)))
        return 27 + parity, r, s


def state(chain: Chain, token: str, holders: Iterable[str], allowances: Iterable[tuple[str, str]] = ()) -> Changes:
    found = {(asset, each): chain.balance(each, asset or None) for each in holders for asset in ("", token)}
    return Counter(
        found | {(token, *each): chain.read(token, "allowance(address,address)", *each) for each in allowances}
    )


def after(before: Changes, effects: Iterable[Effect], signer: str) -> Changes:
    """Return the state that transfers and approvals cause."""
    expected = before.copy()
    for effect in effects:
        owner = effect.owner or signer
        if effect.kind == "transfer":
            expected[effect.asset, owner] -= effect.amount
            expected[effect.asset, effect.to] += effect.amount
        elif effect.kind == "approval":
            expected[effect.asset, owner, effect.to] = effect.amount
    return expected


def random_call(rng: Random, token: str, source: str, recipients: list[str]) -> dict[str, Any]:
    """Return `to`, `value` and `data` of a payment or a token call, which may be malformed."""
    recipient, amount = rng.choice(recipients), rng.choice((0, 1, rng.randrange(10**6)))
    if rng.random() < 0.15:
        return {"to": raw(recipient), "value": amount, "data": rng.choice((b"", call(TRANSFER, source, 1)[:3]))}
    selector = rng.choice((TRANSFER, TRANSFER_FROM, APPROVE))
    data = bytearray(call(selector, *[source] * (selector == TRANSFER_FROM), recipient, amount))
    match rng.randrange(9):
        case 0 | 1:
            data += rng.randbytes(rng.randint(1, 70))
        case 2:
            del data[rng.randrange(len(data)) :]
        case 3:
            data[rng.choice((4, len(data) - 64)) + rng.randrange(12)] = rng.randint(1, 255)
        case 4:
            data[rng.randrange(4)] ^= 1 << rng.randrange(8)
    return {"to": raw(token), "value": 0, "data": bytes(data)}


def test_effects_of_random_transactions_are_what_the_evm_did(chain: Chain, token: str) -> None:
    rng, signer, recipients = Random(20), Signer(chain, token), [new_address(), new_address()]
    source, me = chain.bank, signer.address
    chain.send(to=token, data=calldata("approve(address,uint256)", me, 2**256 - 1))  # the token never lowers this one
    watched = ([me, source, token, *recipients], [(me, each) for each in recipients])
    before, seen = state(chain, token, *watched), Counter[str]()
    for nonce in range(80):
        kind, price = rng.randrange(3), rng.randrange(2 * 10**9, 10**10)
        fields = {"type": kind, "chain_id": CHAIN_ID, "nonce": nonce, "gas": rng.randrange(100_000, 200_000)}
        fields |= {"max_fee_per_gas": price, "max_priority_fee_per_gas": rng.randrange(price)}
        unsigned = Unsigned(**fields, **random_call(rng, token, source, recipients))
        if kind and rng.random() < 0.3:
            unsigned = replace(unsigned, access_list=((raw(token), (rng.randbytes(32),)),))
        signed = unsigned.signed(*signer.sign(unsigned.encode()))
        receipt = chain.receipt(chain.call("eth_sendRawTransaction", f"0x{signed.hex()}"))
        paid = int(receipt["gasUsed"], 16) * int(receipt["effectiveGasPrice"], 16)
        try:
            *effects, fee = read(unsigned.encode()).effects
        except Unreadable:
            effects = []
            seen["refused"] += 1
            assert receipt["status"] == "0x0", "a call is refused that the token executes"
        else:
            seen.update(each.selector if each.asset else each.kind for each in effects)
            seen["trailing"] += bool(effects[0].trailing)
            assert fee.amount == unsigned.gas * price >= paid
        expected = after(before, effects, me)
        expected["", me] -= paid
        before = state(chain, token, *watched)
        assert before == expected, unsigned
    assert set(+seen) == {TRANSFER, TRANSFER_FROM, APPROVE, "transfer", "other", "trailing", "refused"}


@pytest.mark.parametrize("standard", ["Permit", "EIP-3009"])
def test_effects_of_typed_data_are_what_the_token_did(chain: Chain, token: str, standard: str) -> None:
    signer, recipient = Signer(chain, token), new_address()
    domain = {"name": "Test Dollar", "version": "1", "chainId": CHAIN_ID, "verifyingContract": token}
    if standard == "Permit":
        data = samples.permit(domain=domain, owner=signer.address, spender=recipient, value=1234)
        function = "permit(address,address,uint256,uint256,uint8,bytes32,bytes32)"
        arguments = [value for name, value in data["message"].items() if name != "nonce"]
    else:
        data = samples.authorization(domain=domain, to=recipient, value=1234, **{"from": signer.address})
        function = "transferWithAuthorization(address,address,uint256,uint256,uint256,bytes32,uint8,bytes32,bytes32)"
        arguments = list(data["message"].values())
    watched = ([signer.address, recipient], [(signer.address, recipient)])
    before = state(chain, token, *watched)
    chain.send(to=token, data=calldata(function, *arguments, *signer.sign_typed(data)))
    assert state(chain, token, *watched) == after(before, samples.effects_of(data), signer.address) != before


def abi_call(function: str, *arguments: int | str | bytes | list[str]) -> str:
    """Return the data of a call whose arguments may also be `bytes` and `address[]`."""
    head, tail = [], b""
    for each in arguments:
        if isinstance(each, bytes | list):
            content = call("", *each) if isinstance(each, list) else each + bytes(-len(each) % 32)
            head.append(32 * len(arguments) + len(tail))
            tail += len(each).to_bytes(32) + content
        else:
            head.append(each)
    return calldata(function, *head) + tail.hex()


class Safe:
    """A new Safe with one owner, ether and tokens."""

    def __init__(self, programs: Installed, chain: Chain, token: str) -> None:
        self.chain, self.owner = chain, Signer(chain, token)
        singleton, factory = (chain.deploy(programs.safe(name)) for name in ("Safe", "SafeProxyFactory"))
        setup = "setup(address[],uint256,address,bytes,address,address,uint256,address)"
        initializer = raw(abi_call(setup, [self.owner.address], 1, NOBODY, b"", NOBODY, NOBODY, 0, NOBODY))
        create = abi_call("createProxyWithNonce(address,bytes,uint256)", singleton, initializer, 0)
        self.address = checksum_address(raw(chain.send(to=factory, data=create)["logs"][0]["address"]))
        chain.fund(self.address)
        chain.fund(self.address, SUPPLY, token)

    def execute(self, padding: int = 0, **fields: Any) -> list[Effect]:
        """Let the bank execute a transaction, with this many bytes after the signature. Return its effects."""
        domain = {"chainId": CHAIN_ID, "verifyingContract": self.address}
        data = samples.safe_tx(domain=domain, nonce=self.chain.read(self.address, "nonce()"), **fields)
        v, r, s = self.owner.sign_typed(data)
        values = data["message"] | {"data": raw(data["message"]["data"])}
        arguments = [values[field["name"]] for field in data["types"]["SafeTx"][:-1]]
        function = "execTransaction(address,uint256,bytes,uint8,uint256,uint256,uint256,address,address,bytes)"
        signatures = call("", r, s) + bytes([v]) + bytes(padding)
        self.chain.send(to=self.address, gas=hex(15_000_000), data=abi_call(function, *arguments, signatures))
        return samples.effects_of(data)


@pytest.fixture(scope="module")
def safe(programs: Installed, chain: Chain, token: str) -> Safe:
    return Safe(programs, chain, token)


def test_effects_of_safe_transactions_are_what_the_safe_did(chain: Chain, token: str, safe: Safe) -> None:
    recipient = new_address()
    watched = ([safe.address, safe.owner.address, recipient], [(safe.address, recipient)])
    for fields in (
        {"to": recipient, "value": ETHER},
        {"to": token, "data": call(TRANSFER, recipient, 77) + b"suffix"},
        {"to": token, "data": call(APPROVE, recipient, 88)},
    ):
        before = state(chain, token, *watched)
        effects = safe.execute(**fields)
        assert state(chain, token, *watched) == after(before, effects, safe.owner.address) != before


REFUNDS: dict[str, dict[str, Any]] = {
    "a callee that burns all gas": {"burns": True, "safeTxGas": 400_000},
    "ether for a new account": {"value": 1},
    "much data and padded signatures": {"data": bytes(40_000), "padding": 600_000},
}


@pytest.mark.parametrize("name", REFUNDS)
def test_refund_exceeds_the_signed_gas_but_not_the_fee(chain: Chain, token: str, safe: Safe, name: str) -> None:
    callee, receiver = new_address(), new_address()
    fields = {"safeTxGas": 0, "baseGas": 500_000, "gasPrice": 3, "gasToken": token} | REFUNDS[name]
    if fields.pop("burns", False):
        chain.call("anvil_setCode", callee, "0xfe")
    fee = safe.execute(to=callee, refundReceiver=receiver, **fields)[-1]
    assert (fee.kind, fee.asset, fee.to, fee.owner) == ("fee", token, receiver, safe.address)
    assert 3 * (fields["safeTxGas"] + 500_000) < chain.balance(receiver, token) <= fee.amount
