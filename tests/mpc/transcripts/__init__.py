"""Recorded sessions with fixed randomness: the hash of every frame, and the full results.

After an intended change of the messages, increase `mpc.params.VERSION`, unless a new name in `RESHARE_PROTOCOLS` keeps
released parties out. Then record the sessions again with `python -m tests.mpc.transcripts`. A new protocol or scheme
needs an entry in `SCENARIOS`.
"""

import hashlib
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

from mpc.frost.signing import FrostRequest
from mpc.hashing import TH
from mpc.importing import scalar_of
from mpc.keygen import KeygenResult
from mpc.mul import gadget
from mpc.protocol import Protocol, Rng, SeededRng
from mpc.secret import Secret
from mpc.shares import PairState, Share
from mpc.sign import SignRequest
from mpc.wire import Message, encode
from tests.mpc.kits import kit_parties, request_for
from tests.mpc.simulator import (
    Network,
    batch_item,
    batch_of,
    export_parties,
    identities,
    import_parties,
    keygen_parties,
    reshare_parties,
    signing_parties,
)

HERE = Path(__file__).resolve().parent
Parties = dict[bytes, Protocol[Any]]
NAMES = {one.public: name for name in "ABCD" for one in identities(name)}
DIGEST = TH("test/message")
REQUEST = SignRequest(room="room", size=2, digest=DIGEST, path=(0, 44))


class Fixed:
    """Randomness that depends only on a name and the label. It is for signing, which refuses a SeededRng."""

    def __init__(self, name: str) -> None:
        self._name = name.encode()

    def draw(self, label: str, size: int) -> bytes:
        return hashlib.shake_256(b"transcript\0" + self._name + b"\0" + label.encode()).digest(size)

    def absorb(self, *parts: bytes) -> None:
        return None


FIXED: dict[bytes, Rng] = {party: Fixed(name) for party, name in NAMES.items()}


def seeds(protocol: str) -> dict[bytes, bytes]:
    """Return the session seed of each party in a recorded key generation, import or reshare."""
    return {party: hashlib.sha256(f"{protocol}/{name}".encode()).digest() for party, name in NAMES.items()}


def _seeded(protocol: str) -> dict[bytes, Rng]:
    return {party: SeededRng(seed) for party, seed in seeds(protocol).items()}


def _keygen(scheme: str) -> Parties:
    return keygen_parties(identities("AB"), 2, _seeded("keygen"), scheme, room="room")


def keys_of(scheme: str) -> dict[bytes, KeygenResult]:
    """Return the key of A and B from the recorded key generation."""
    made = Network().run(_keygen(scheme))
    assert all(isinstance(result, KeygenResult) for result in made.values()), made
    return made


def _sign(scheme: str, request: Any) -> Parties:
    return signing_parties(keys_of(scheme), identities("AB"), request, rngs=FIXED)


def _export(scheme: str) -> Parties:
    made = keys_of(scheme)
    return export_parties(made, "AB", max(made), FIXED, room="room")


def _kit(scheme: str) -> Parties:
    return kit_parties(keys_of(scheme), "AB", request_for(1, "A"), rngs=FIXED)


def _import(scheme: str) -> Parties:
    return import_parties("A", "AB", 2, scalar_of(scheme, DIGEST).reveal(), scheme, rngs=_seeded("import"))


def _batch(scheme: str) -> Parties:
    """Return a batch that signs one message twice: with a derived key, and with the key itself."""
    return _sign(scheme, batch_of(batch_item(scheme, 0, DIGEST, path=(0, 44)), batch_item(scheme, 1, DIGEST)))


def _reshare(scheme: str) -> Parties:
    """Return a reshare in which A leaves and C joins."""
    return reshare_parties(keys_of(scheme), "ABC", "BC", 2, rngs=_seeded("reshare"))


SCENARIOS: dict[str, Callable[[], Parties]] = {
    "ecdsa-keygen": lambda: _keygen("ecdsa"),
    "ecdsa-sign": lambda: _sign("ecdsa", REQUEST),
    "ecdsa-batch": lambda: _batch("ecdsa"),
    "ecdsa-reshare": lambda: _reshare("ecdsa"),
    "ecdsa-kit": lambda: _kit("ecdsa"),
    "ecdsa-export": lambda: _export("ecdsa"),
    "ecdsa-import": lambda: _import("ecdsa"),
    "ed25519-keygen": lambda: _keygen("ed25519"),
    "ed25519-sign": lambda: _sign("ed25519", FrostRequest("room", 2, b"of any length", (0, 44))),
    "ed25519-reshare": lambda: _reshare("ed25519"),
    "ed25519-kit": lambda: _kit("ed25519"),
    "ed25519-export": lambda: _export("ed25519"),
    "ed25519-import": lambda: _import("ed25519"),
    "bip340-keygen": lambda: _keygen("bip340"),
    "bip340-sign": lambda: _sign("bip340", FrostRequest("room", 2, b"of any length", (0, 44), bytes(range(32)))),
    "bip340-batch": lambda: _batch("bip340"),
    "bip340-reshare": lambda: _reshare("bip340"),
    "bip340-kit": lambda: _kit("bip340"),
    "bip340-export": lambda: _export("bip340"),
    "bip340-import": lambda: _import("bip340"),
}


def transcript(name: str) -> dict[str, Any]:
    """Run a scenario. Return its frames in order and the result of each party."""
    gadget.cache_clear()
    network, parties = Network(), SCENARIOS[name]()
    outcomes = network.run(parties)
    frames = [
        f"{frame.round} {NAMES[frame.sender]}→{NAMES.get(frame.receiver, '*')} "
        f"{len(frame.body)} B {hashlib.sha256(frame.body).hexdigest()}"
        for frame in network.sent
    ]
    return {"frames": frames, "results": {NAMES[party]: _as_json(outcome) for party, outcome in outcomes.items()}}


def _as_json(value: Any) -> Any:
    """Convert a result to JSON. Long byte strings are replaced by their hash."""
    if isinstance(value, Share | PairState):
        return hashlib.sha256(value.encode()).hexdigest() if isinstance(value, PairState) else value.encode().hex()
    if isinstance(value, Message):
        return _as_json(encode(value))
    if isinstance(value, Secret):
        return value.reveal().hex()
    if isinstance(value, bytes):
        return value.hex() if len(value) <= 128 else hashlib.sha256(value).hexdigest()
    if isinstance(value, tuple):
        return [_as_json(each) for each in value]
    if isinstance(value, dict):
        return {NAMES[party]: _as_json(each) for party, each in value.items()}
    if isinstance(value, int) and value.bit_length() > 53:
        return hex(value)
    if value is None or isinstance(value, int | str):
        return value
    if isinstance(value, Exception):
        return {"error": repr(value)}
    # The released recordings lack `importer`, which repeats a role from the hello frames.
    return {field: _as_json(getattr(value, field)) for field in value.__dataclass_fields__ if field != "importer"}


def failures(transcript: dict[str, Any]) -> list[str]:
    """Return the errors in a transcript."""
    results = transcript["results"].values()
    each = [one for result in results for one in (result if isinstance(result, list) else [result])]
    return [one["error"] for one in each if isinstance(one, dict) and "error" in one]


def recorded(name: str) -> dict[str, Any]:
    """Return the recorded transcript of a scenario."""
    read: dict[str, Any] = json.loads((HERE / f"{name}.json").read_text())
    return read
