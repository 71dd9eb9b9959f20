"""Tests of the transfers and the multiplication with vectors of a second implementation (tests/mpc/independent)."""

import ast
import hashlib
import json
import sys
from typing import Any

import numpy as np
import pytest

from mpc.errors import CheckFailed, Malformed
from mpc.mul import MulReceiver, verify_extension
from mpc.ot import base, pprf
from mpc.ot.bits import unpack
from mpc.ot.extension import extend, verify
from mpc.ot.state import AliceState, BobState
from tests.mpc.independent.__main__ import FILES, FOLDER, text_of

pytestmark = pytest.mark.check


def load(name: str) -> dict[str, Any]:
    return json.loads((FOLDER / f"{name}.json").read_bytes())


def patched(message: bytes, case: dict[str, Any]) -> bytes:
    length = case.get("length", len(message))
    changed = bytearray(message[:length].ljust(length, b"\0"))
    for offset, data in case["patches"]:
        changed[offset : offset + len(data) // 2] = bytes.fromhex(data)
    return bytes(changed)


HONEST = {each["name"]: each for each in load("multiplication")["honest"]}
CHEATS = load("multiplication")["cheats"]
ANSWERS = {"extension": "extension check fails", "mu": "mu check fails"}


def sha(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def number(vector: dict[str, str], name: str) -> int:
    return int(vector[name], 16)


class Pair:
    """Alice and Bob of a test vector, with their oblivious-transfer states as objects of the product."""

    def __init__(self, name: str) -> None:
        self.vector = vector = HONEST[name]
        self.psid, self.choices, delta = (bytes.fromhex(vector[name]) for name in ("psid", "choices", "delta"))
        data = hashlib.shake_128(bytes.fromhex(vector["leaves_seed"])).digest(64 * 4 * 16)
        leaves = np.frombuffer(data, np.uint8).reshape(64, 4, 16)
        bits = unpack(delta).reshape(64, 2)
        hidden = 2 * bits[:, 0] + bits[:, 1]
        known = np.stack([leaves[np.arange(64), hidden ^ distance] for distance in (1, 2, 3)], axis=1)
        self.bob, self.alice = BobState(leaves), AliceState(delta, known)

    def receiver(self) -> tuple[MulReceiver, bytes]:
        return MulReceiver.start(self.bob, self.psid, lambda label, size: self.choices)

    def product(self) -> tuple[tuple[int, int], bytes]:
        sender = verify_extension(self.alice, self.psid, self.receiver()[1])
        wide = bytes.fromhex(self.vector["a_hat"]).rjust(48, b"\0")
        return sender.multiply(number(self.vector, "a_1"), number(self.vector, "a_2"), lambda label, size: wide)


@pytest.mark.parametrize("name", HONEST)
def test_honest_run_gives_the_same_bytes_as_the_vector(name: str) -> None:
    vector, pair = HONEST[name], Pair(name)
    rows, first = extend(pair.bob, pair.psid, pair.choices)
    assert (sha(first), sha(rows.tobytes())) == (vector["message_1_sha256"], vector["rows_t_sha256"])
    assert sha(verify(pair.alice, pair.psid, first).tobytes()) == vector["rows_w_sha256"]
    receiver, _ = pair.receiver()
    shares, second = pair.product()
    assert sha(second) == vector["message_2_sha256"]
    assert (*shares, receiver.b, *receiver.finish(second)) == tuple(
        number(vector, each) for each in ("c_1", "c_2", "b", "d_1", "d_2")
    )


@pytest.mark.parametrize("cheat", CHEATS, ids=lambda cheat: f"{cheat['base']}: {cheat['how']}")
def test_cheating_message_gets_the_same_answer_as_in_the_vector(cheat: dict[str, Any]) -> None:
    """A cheater that guesses right must pass the check, because a stricter check could reveal secrets."""
    pair = Pair(cheat["base"])
    receiver, first = pair.receiver()
    message = patched(first if cheat["message"] == 1 else pair.product()[1], cheat)
    assert sha(message) == cheat["message_sha256"]
    output: dict[str, str] = {}
    try:
        if cheat["message"] == 1:
            output = {"rows_w_sha256": sha(verify(pair.alice, pair.psid, message).tobytes())}
        else:
            d_1, d_2 = receiver.finish(message)
            output = {"d_1": f"{d_1:064x}", "d_2": f"{d_2:064x}"}
        answer = "passes"
    except CheckFailed as error:
        answer = ANSWERS[error.check]
    except Malformed:
        answer = "malformed"
    assert (answer, output) == (cheat["answer"], cheat["output"])


def test_base_transfers_and_trees_agree_with_the_vector() -> None:
    vector = load("base-ot")
    pair, key, choices = (bytes.fromhex(vector[name]) for name in ("pair", "A", "choices"))

    def draw(label: str, size: int) -> bytes:
        name = label.removeprefix(f"ot/{pair.hex()}/")
        return choices if name == "choices" else hashlib.shake_128(name.encode()).digest(size)

    bits, answer, chosen = base.answer(pair, key, draw)
    pads = base.pads(pair, number(vector, "a"), answer)
    leaves, tree = pprf.expand(pair, pads)
    whole = {"answer": answer, "pads": pads.tobytes(), "tree": tree, "leaves": leaves.tobytes()}
    assert {name: sha(data) for name, data in whole.items()} == vector["sha256"]
    assert pprf.puncture(pair, bits, chosen, tree)[0].hex() == vector["delta"]
    receivers = {
        "answer": lambda message: base.pads(pair, number(vector, "a"), message),
        "tree": lambda message: pprf.puncture(pair, bits, chosen, message),
    }
    for case in vector["refused"]:
        with pytest.raises(Malformed if case["error"] == "malformed" else CheckFailed):
            receivers[case["message"]](patched(whole[case["message"]], case))


@pytest.mark.parametrize("name", FILES)
def test_vector_file_is_the_output_of_the_reference(name: str) -> None:
    assert text_of(name).splitlines() == (FOLDER / name).read_text("utf-8").splitlines()


@pytest.mark.parametrize("name", sorted(path.name for path in FOLDER.parent.glob("*.py")))
def test_second_implementation_imports_nothing_of_vertex(name: str) -> None:
    nodes = list(ast.walk(ast.parse(FOLDER.with_name(name).read_bytes())))
    modules = {each.name for node in nodes if isinstance(node, ast.Import) for each in node.names}
    modules |= {node.module or "." for node in nodes if isinstance(node, ast.ImportFrom)}
    if name != "kit_reader.py":  # which must work alone
        modules = {each for each in modules if not each.startswith("tests.mpc.independent")}
    libraries = {each.partition(".")[0] for each in modules} - sys.stdlib_module_names
    assert libraries <= {"coincurve", "cryptography", "msgspec", "nacl"}
