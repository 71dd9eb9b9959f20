"""Many payments of one account at the same moment."""

import random
import secrets
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from threading import Barrier

from httpx import HTTPStatusError

from tests.ethereum.accounts import Account
from tests.ethereum.chain import Chain, RpcError, new_address

PATIENCE = 300.0  # seconds without any hash after which the callers give up
EQUAL = 4  # payments that are equal except for their Idempotency-Key


@dataclass
class Paid:
    """The nonces that the chain shows for the callers' hashes, and the errors after which a caller has repeated."""

    values: list[int]  # in wei
    recipient: str = field(default_factory=new_address)
    nonces: list[int] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)


def pay_at_once(account: Account, chain: Chain, count: int) -> Paid:
    """Make payments, each from a thread that repeats its call until it gets a hash. Wait until all are mined."""
    paid, start, rpc = Paid([1 + number // EQUAL for number in range(count)]), Barrier(count), account.rpc
    payment, deadline = {"from": account.address, "to": paid.recipient}, time.monotonic() + PATIENCE

    def pay(value: int) -> str:
        nonlocal deadline
        key = secrets.token_hex(8)
        start.wait()
        longest_pause = 2.0
        while True:
            try:
                found = str(rpc.call("eth_sendTransaction", payment | {"value": hex(value)}, Idempotency_Key=key))
            except (RpcError, HTTPStatusError) as error:  # a busy machine needs longer than a vertex holds a call
                paid.errors.append(str(error))
                if time.monotonic() > deadline:
                    raise
                time.sleep(random.uniform(0, longest_pause))  # at once, the repetitions would overload it again
                longest_pause = min(4 * longest_pause, 30)
            else:
                deadline = time.monotonic() + PATIENCE
                return found

    with ThreadPoolExecutor(count) as threads:
        hashes = list(threads.map(pay, paid.values))
    for each in hashes:
        chain.receipt(each)
        paid.nonces.append(int(chain.call("eth_getTransactionByHash", each)["nonce"], 16))
    return paid
