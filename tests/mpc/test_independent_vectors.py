"""Tests of the old form of the multiplication with vectors of a second implementation (tests/mpc/independent)."""

import hashlib
import json
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from mpc.errors import CheckFailed, Malformed
from mpc.forms import OLD
from mpc.mul import MulReceiver, verify_extension
from mpc.ot.bits import unpack
from mpc.ot.extension import extend, verify
from mpc.ot.state import AliceState, BobState
from tests.mpc.independent.__main__ import vectors_json

FILE = Path(__file__).parent / "independent" / "vectors.json"
DOCUMENT: dict[str, Any] = json.loads(FILE.read_text())
HONEST = {vector["name"]: vector for vector in DOCUMENT["honest"]}
ANSWERS = {"extension": "extension check fails", "mu": "mu check fails"}


def sha(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def number(vector: dict[str, str], name: str) -> int:
    return int(vector[name], 16)


class Pair:
    """Alice and Bob of a test vector, with their oblivious-transfer states as objects of the product."""

    def __init__(self, vector: dict[str, str]) -> None:
        self.vector = vector
        self.psid, self.choices, delta = (bytes.fromhex(vector[name]) for name in ("psid", "choices", "delta"))
        data = hashlib.shake_128(bytes.fromhex(vector["leaves_seed"])).digest(64 * 4 * 16)
        leaves = np.frombuffer(data, np.uint8).reshape(64, 4, 16)
        bits = unpack(delta).reshape(64, 2)
        hidden = 2 * bits[:, 0] + bits[:, 1]
        known = np.stack([leaves[np.arange(64), hidden ^ distance] for distance in (1, 2, 3)], axis=1)
        self.bob, self.alice = BobState(leaves), AliceState(delta, known)

    def receiver(self) -> tuple[MulReceiver, bytes]:
        return MulReceiver.start(self.bob, self.psid, lambda label, size: self.choices, OLD)

    def product(self) -> tuple[tuple[int, int], bytes]:
        sender = verify_extension(self.alice, self.psid, self.receiver()[1], OLD)
        wide = bytes.fromhex(self.vector["a_hat"]).rjust(48, b"\0")
        return sender.multiply(number(self.vector, "a_1"), number(self.vector, "a_2"), lambda label, size: wide)


@pytest.mark.parametrize("name", HONEST)
def test_honest_run_gives_the_same_bytes_as_the_vector(name: str) -> None:
    vector, pair = HONEST[name], Pair(HONEST[name])
    rows, first = extend(pair.bob, pair.psid, pair.choices, OLD)
    assert (sha(first), sha(rows.tobytes())) == (vector["message_1_sha256"], vector["rows_t_sha256"])
    assert sha(verify(pair.alice, pair.psid, first, OLD).tobytes()) == vector["rows_w_sha256"]
    receiver, _ = pair.receiver()
    shares, second = pair.product()
    assert sha(second) == vector["message_2_sha256"]
    assert (*shares, receiver.b, *receiver.finish(second)) == tuple(
        number(vector, each) for each in ("c_1", "c_2", "b", "d_1", "d_2")
    )


@pytest.mark.parametrize("cheat", DOCUMENT["cheats"], ids=lambda cheat: f"{cheat['base']}: {cheat['how']}")
def test_cheating_message_gets_the_same_answer_as_in_the_vector(cheat: dict[str, Any]) -> None:
    """A cheater that guesses right must pass the check, because a stricter check could reveal secrets."""
    pair = Pair(HONEST[cheat["base"]])
    receiver, first = pair.receiver()
    message = bytearray(first if cheat["message"] == 1 else pair.product()[1])
    for offset, data in cheat["patches"]:
        message[offset : offset + len(data) // 2] = bytes.fromhex(data)
    assert sha(message) == cheat["message_sha256"]
    output: dict[str, str] = {}
    try:
        if cheat["message"] == 1:
            output = {"rows_w_sha256": sha(verify(pair.alice, pair.psid, bytes(message), OLD).tobytes())}
        else:
            d_1, d_2 = receiver.finish(bytes(message))
            output = {"d_1": f"{d_1:064x}", "d_2": f"{d_2:064x}"}
        answer = "passes"
    except CheckFailed as error:
        answer = ANSWERS[error.check]
    except Malformed:
        answer = "malformed"
    assert (answer, output) == (cheat["answer"], cheat["output"])


def test_vector_file_is_the_output_of_the_reference() -> None:
    assert vectors_json() == FILE.read_text()
