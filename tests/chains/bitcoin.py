"""Coins without a chain, Bitcoin Core's verdict on their spending, and a wallet of BDK in a process of its own."""

import json
import secrets
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import wallycore as wally

from tests.chains.programs import CLIENTS
from tests.programs import Project
from tests.transactions.bitcoin.samples import CAROL_SCRIPT, Draft, Input, Output, address, script_of

COIN = 1_000_000  # satoshi
STRANGER = address(CAROL_SCRIPT, "regtest")


def funding(addresses: Sequence[str]) -> str:
    """Return a transaction in hex that pays a COIN to each address. Its own input is invented."""
    outputs = [Output(COIN, script_of(each)) for each in addresses]
    return Draft([Input(secrets.token_bytes(32), 0)], outputs).transaction().hex()


def verdicts(project: Project, transaction: str, *earlier: str) -> list[bool]:
    """Return for each input whether Bitcoin Core accepts its witness."""
    return json.loads(project.run("python", CLIENTS / "script_check.py", transaction, *earlier))


def outputs_of(transaction: str) -> dict[str, int]:
    """Return the amount for each address of a transaction's outputs."""
    tx = wally.tx_from_hex(transaction, 0)
    return {
        address(bytes(wally.tx_get_output_script(tx, index)), "regtest"): wally.tx_get_output_satoshi(tx, index)
        for index in range(wally.tx_get_num_outputs(tx))
    }


def txid_of(transaction: str) -> str:
    return bytes(wally.tx_get_txid(wally.tx_from_hex(transaction, 0)))[::-1].hex()


@dataclass
class Bdk:
    """A running `clients/bdk_wallet.py`. `history` has the transactions that the wallet has received."""

    process: subprocess.Popen[str]
    history: list[str] = field(default_factory=list)

    def call(self, name: str, **arguments: object) -> Any:
        assert self.process.stdin
        assert self.process.stdout
        print(json.dumps([name, arguments]), file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline()
        assert answer, f"BDK has ended in {name}"
        return json.loads(answer)

    def receive(self, transaction: str) -> None:
        self.call("receive", transaction=transaction)
        self.history.append(transaction)

    def fund(self, coins: int) -> list[str]:
        """Pay a COIN to each of the wallet's next addresses, and return these."""
        addresses = [self.call("address") for _ in range(coins)]
        self.receive(funding(addresses))
        return addresses


@contextmanager
def bdk_wallet(project: Project, descriptors: Sequence[str]) -> Iterator[Bdk]:
    """Run a wallet with these descriptors. It ends with its input."""
    command = ["python", str(CLIENTS / "bdk_wallet.py"), *descriptors]
    with subprocess.Popen(command, env=project.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as child:
        yield Bdk(child)
