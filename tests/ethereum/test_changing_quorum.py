"""The story of two keys in steady use over REST, JSON-RPC, PSBT and Transit, while their quorums change."""

import re
import secrets
import signal
import time
from base64 import b64decode, b64encode
from collections import Counter
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from itertools import count

import psycopg
import pytest
import wallycore as wally
from coincurve import PublicKey
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from cluster.caller import Caller, Refused
from cluster.peers import allow, call, listed, move_key
from cluster.steady import steadily
from cluster.transfers import transfer
from cluster.vertex import PROCESSES
from tests.ethereum.accounts import Account, ether
from tests.ethereum.chain import CHAIN_ID, RpcError, keccak256, new_address
from tests.held_keys import HeldKey
from tests.transactions.bitcoin import samples
from tests.vertices import outside
from tests.vertices.outside import PATIENCE, in_parallel, until
from transactions.bitcoin import Wallet

APPROVE_ABOVE = 1_000
# The holders and the threshold after each change, and the absent leaver. An unchanged quorum is a refresh.
ROUND = [
    ("abd", 2, ""),
    ("abd", 2, ""),
    ("abcde", 3, ""),
    ("abcde", 3, ""),
    ("ace", 2, ""),
    ("abe", 2, "c"),
    ("ab", 2, ""),
    ("ad", 2, ""),
    ("ad", 2, ""),
    ("abc", 2, ""),
]


class Programs:
    """The programs of a's users. Their calls can time out on a busy machine, so they retry as the manual says."""

    def __init__(self, cluster, chain):
        self.account, self.named = Account.generate(cluster), HeldKey.generate(cluster, "ed25519")
        bitcoin = {"chain": "bitcoin", "max_fee": "1000", "max_per_day": str(10**15)}
        self.account.set_rule(assets=[ether(approve_above=APPROVE_ABOVE), bitcoin])
        for share in self.named.shares.values():
            allow(share, ["a"], {"message_prefix": {"prefixes": ["00"]}})
        self.named.ask(f"POST /keys/{self.named.shares['a'].key_id}/name", {"name": "payroll"})
        chain.fund(self.account.address)
        self.retries = []
        self.key, self.recipient, self.nonces = self.account.shares["a"], new_address(), count(10**6)
        extended = bytes(wally.base58check_to_bytes(self.account.ask(f"GET /keys/{self.key.public_key}")["xpub"]))
        self.coins = Wallet(extended[45:], extended[13:45], False, "main")

    def request(self, wei):
        message = transfer(wei, nonce=next(self.nonces), chain_id=CHAIN_ID, price=1, tip=1).encode()
        return {"key_id": self.key.public_key, "msg": message.hex(), "hash_algo": "keccak256"}

    def verify(self, request, signature):
        public, der, message = map(bytes.fromhex, (self.key.public_key, signature["der"], request["msg"]))
        assert PublicKey(public).verify(der, message, hasher=keccak256)

    def rest(self):
        request = self.request(1)
        self.verify(request, self.account.ask("POST /ecdsa/sign", request))

    def pay(self, **headers):
        [sender] = self.account.rpc.call("eth_accounts")
        payment = {"from": sender, "to": self.recipient, "value": "0x1"}
        self.account.rpc.call("eth_sendTransaction", payment, **headers)

    def json_rpc(self):
        self.retrying(partial(self.pay, Idempotency_Key=secrets.token_hex(8)))

    def retrying(self, ask):
        """Return a call's result. Retry it unchanged after the errors that a wallet's short wait can cause."""
        deadline = time.monotonic() + PATIENCE
        while True:
            try:
                return ask()
            except (RpcError, Refused) as error:
                if not re.search("not_ready|may_be_signed|timed_out", str(error)) or time.monotonic() > deadline:
                    raise
                self.retries.append(f"{time.strftime('%X')} {error}")
                time.sleep(0.5)

    def psbt(self):
        payment = samples.draft(self.coins, change=next(self.nonces))
        body = {"key_id": self.key.public_key, "psbt": samples.text(payment.encode())}
        assert self.account.ask("POST /wallets/bitcoin/psbt", body)["txid"] == payment.txid

    def transit(self):
        message = b"\0" + secrets.token_bytes(16)
        body = {"input": b64encode(message).decode()}
        answer = self.retrying(partial(self.named.ask, "POST /wallets/transit/v1/transit/sign/payroll", body))
        public = Ed25519PublicKey.from_public_bytes(bytes.fromhex(self.named.shares["a"].public_key))
        public.verify(b64decode(answer["data"]["signature"].removeprefix("vault:v1:")), message)


class LargePayment:
    """An asynchronous call that the operators of each signer must approve."""

    def __init__(self, cluster, programs):
        self.cluster, self.programs, self.approvals = cluster, programs, Counter()
        self.request = programs.request(APPROVE_ABOVE + 1)
        with closing(Caller(programs.key.vertex.url, programs.key.api_key)) as user:
            self.operation = user.start("/ecdsa/sign", self.request)

    def waiting(self, name):
        query = "SELECT id FROM audit_decision WHERE state = 'proposed' AND statement->'request'->>'msg' = %s"
        with psycopg.connect(self.cluster.owner_url(name)) as database:
            return [each for (each,) in database.execute(query, [self.request["msg"]])]

    def approve(self, names):
        """Approve all that these vertices ask about it, and return the call's operation."""
        for name in names:
            for decision in self.waiting(name):
                call(self.cluster.vertex(name), f"POST /decisions/{decision}/approve", {})
                self.approvals[name] += 1
        return self.programs.account.ask(f"GET {self.operation}")


@contextmanager
def frozen(cluster, names):
    children = [cluster.vertex(name).children[process] for name in names for process in PROCESSES]
    with ExitStack() as stack:
        for child in children:
            child.send(signal.SIGSTOP)
            stack.callback(child.send, signal.SIGCONT)
        yield


def change(key, old, new, threshold, absent):
    if new == old:
        key.refresh(new)
    else:
        deciding = list(map(key.cluster.vertex, sorted({*old, *new} - {absent})))
        move_key(key.shares["a"], key.scheme, deciding, parties=list(new), new_threshold=threshold, absent=list(absent))


def change_beside_large_payment(cluster, programs, old, new, threshold, absent):
    payment = LargePayment(cluster, programs)
    until(lambda: all(map(payment.waiting, old)), True)
    payment.approve("a")
    with frozen(cluster, absent):
        keys = programs.account, programs.named
        in_parallel(*(partial(change, key, old, new, threshold, absent) for key in keys))
    until(lambda: [name for name in old if name not in new + absent and payment.waiting(name)], [])
    signers = "a" + new[1 - threshold :]
    until(lambda: payment.approve(signers)["state"], "done")
    programs.verify(payment.request, payment.approve("")["result"])
    assert payment.approvals == Counter(signers)


@pytest.mark.timeout(1800)
def test_each_call_is_paid_and_approved_exactly_once_while_the_quorum_changes(cluster, chain):
    """tests/outside_calls/test_payments.py shows, on a simulated clock, that no retry is needed."""
    programs, old, changes = Programs(cluster, chain), "abc", ROUND * 2
    with ExitStack() as stack:
        ways = programs.rest, programs.json_rpc, programs.psbt, programs.transit
        calls = {way.__name__: stack.enter_context(steadily(way, pause=0.2)) for way in ways}
        for new, threshold, absent in changes:
            change_beside_large_payment(cluster, programs, old, new, threshold, absent)
            old = new
            assert {way: each.errors for way, each in calls.items() if each.errors} == {}, new
        for each in calls.values():
            each.wait_for_next()
    print({way: len(each.ends) for way, each in calls.items()}, *programs.retries, sep="\n")
    assert [error for each in calls.values() for error in each.errors] == []
    paid = len(calls["json_rpc"].ends)
    until(lambda: (chain.balance(programs.recipient), chain.nonce(programs.account.address)), (paid, paid))
    assert programs.account.ask(f"GET /keys/{programs.key.public_key}")["generation"] == 1 + len(changes)


def test_reshare_that_hangs_after_an_erasure_gives_not_ready_and_no_signature(cluster, chain):
    programs = Programs(cluster, chain)
    account, old = programs.account, programs.key
    new = account.ask("POST /ecdsa/refresh", {"key_id": old.key_id})["key_id"]

    def reshare_at(name):
        vertex, share = cluster.vertex(name), account.shares[name]
        [line] = [each for each in listed(vertex, "/reshares") if each["old_key_id"] == share.key_id]
        return outside.Caller(vertex.url, vertex.admin_token), f"/reshares/{line['reshare_id']}"

    (a, at_a), (b, at_b) = map(reshare_at, "ab")
    until(lambda: b.call(f"POST {at_b}/confirm-deletion", {}).status, 200)
    until(lambda: a.ok(f"GET {at_a}")["confirmed"], 1)
    user, waiting = outside.Caller(old.vertex.url, old.api_key), programs.request(1)
    with frozen(cluster, "bc"):
        a.ok(f"POST {at_a}/confirm-deletion", {})
        until(lambda: a.call(f"POST {at_a}/waive", {"checked_with_holders": True}).status, 200, pause=1)
        until(lambda: account.ask(f"GET /keys/{old.key_id}")["state"], "erased")
        operation = user.call("POST /ecdsa/sign", waiting, prefer="respond-async").body["operation_id"]
        answer = user.call("POST /ecdsa/sign", programs.request(1), prefer="wait=1")
        assert (answer.status, answer.body["err_type"], bool(answer.headers["Retry-After"])) == (503, "not_ready", True)
        with pytest.raises(RpcError, match="not_ready: a reshare"):
            programs.pay()
        assert a.ok(f"GET /audit/events?subject={new}&action=sign.requested")["results"] == []
    until(lambda: user.ok(f"GET /operations/{operation}")["state"], "done")
    programs.verify(waiting, user.ok(f"GET /operations/{operation}")["result"])
    programs.pay()
    until(lambda: chain.balance(programs.recipient), 1)
