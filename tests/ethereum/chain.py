"""Anvil, Foundry's Ethereum node, on loopback. It mines each transaction at once."""

import re
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
from Crypto.Hash import keccak

from cluster.peers import wait_until
from cluster.process import StartError, spawn
from tests.ethereum.programs import Contract, Installed
from transactions.ethereum import checksum_address

CHAIN_ID = 31337
ETHER = 10**18
DOLLAR = 10**6  # of the test token
TIMEOUT = 90.0


class RpcError(Exception):
    """The error in a JSON-RPC answer. For a vertex's refusal, `data` has `err_type`."""

    def __init__(self, error: dict[str, Any]) -> None:
        super().__init__(error)
        self.code, self.message, self.data = error["code"], error["message"], error.get("data")


class Rpc:
    """A JSON-RPC client, for a node or a vertex. Threads can share it."""

    def __init__(self, url: str) -> None:
        self.url = url
        self._client = httpx.Client(timeout=TIMEOUT, trust_env=False, limits=httpx.Limits(max_connections=None))

    def call(self, method: str, *params: Any, **headers: str) -> Any:
        """Return a method's result, or raise RpcError. Keyword arguments become headers, with `-` for `_`."""
        body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        answer = self._client.post(self.url, json=body, headers=sent).raise_for_status().json()
        if "error" in answer:
            raise RpcError(answer["error"])
        return answer["result"]


class Chain(Rpc):
    """A running anvil. `bank` is its first account, for which anvil signs."""

    def __init__(self, url: str) -> None:
        super().__init__(url)
        self.bank: str = _checksummed(self.call("eth_accounts")[0])

    def balance(self, address: str, token: str | None = None) -> int:
        """Return an account's wei, or its amount of a token."""
        if token is None:
            return int(self.call("eth_getBalance", address, "latest"), 16)
        return self.read(token, "balanceOf(address)", address)

    def finalize(self) -> None:
        """Mine two epochs, after which anvil reports the present blocks as finalized."""
        self.call("anvil_mine", hex(65))

    def nonce(self, address: str) -> int:
        """Return the number of an account's mined transactions."""
        return int(self.call("eth_getTransactionCount", address, "latest"), 16)

    def read(self, contract: str, signature: str, *arguments: int | str) -> int:
        """Call a function that returns one word."""
        return int(self.call("eth_call", {"to": contract, "data": calldata(signature, *arguments)}, "latest"), 16)

    def receipt(self, transaction_hash: str) -> dict[str, Any]:
        """Wait until a transaction is mined, and return its receipt."""
        wait_until(lambda: self.call("eth_getTransactionReceipt", transaction_hash), f"transaction {transaction_hash}")
        return dict(self.call("eth_getTransactionReceipt", transaction_hash))

    def send(self, **transaction: str) -> dict[str, Any]:
        """Send a transaction of the bank, which must succeed. Return its receipt."""
        receipt = self.receipt(self.call("eth_sendTransaction", {"from": self.bank, **transaction}))
        assert receipt["status"] == "0x1", receipt
        return receipt

    def deploy(self, contract: Contract) -> str:
        """Let the bank deploy a contract, and return its address."""
        return _checksummed(self.send(data=contract.code)["contractAddress"])

    def fund(self, address: str, amount: int = 100 * ETHER, token: str | None = None) -> None:
        """Set an account's wei, or let the bank send it an amount of a token."""
        if token is None:
            self.call("anvil_setBalance", address, hex(amount))
        else:
            self.send(to=token, data=calldata("transfer(address,uint256)", address, amount))


@contextmanager
def anvil(programs: Installed, folder: Path) -> Iterator[Chain]:
    """Run anvil on a free port. Its log and its other files are in `folder`."""
    command = ["anvil", "--host=127.0.0.1", "--port=0", f"--chain-id={CHAIN_ID}"]
    command += ["--hardfork=osaka", "--enable-tx-gas-limit"]
    child = spawn("anvil", command, log=folder / "anvil.log", env=programs.env | {"HOME": str(folder)}, cwd=folder)

    def address() -> str:
        if not child.running:
            raise StartError(f"anvil ended with {child.popen.returncode}:\n{child.tail()}")
        return "".join(re.findall(r"Listening on (\S+)\n", child.log.read_text()))

    try:
        wait_until(lambda: bool(address()), "anvil")
        yield Chain(f"http://{address()}")
    finally:
        child.kill()


def calldata(signature: str, *arguments: int | str) -> str:
    """Return the data of a call such as `transfer(address,uint256)`. Each argument is a number, or a word in hex."""
    words = (f"{each if isinstance(each, int) else int(each, 16):064x}" for each in arguments)
    return "0x" + keccak256(signature.encode())[:4].hex() + "".join(words)


def keccak256(data: bytes) -> bytes:
    return keccak.new(data=data, digest_bits=256).digest()


def new_address() -> str:
    """Return an address that has nothing, as the recipient of one test."""
    return checksum_address(secrets.token_bytes(20))


def _checksummed(address: str) -> str:
    return checksum_address(bytes.fromhex(address[2:]))
