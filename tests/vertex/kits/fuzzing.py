"""The inputs of `make fuzz-readers READERS=kit`. An input's first byte chooses its reader.

No changed kit, piece or drill may pass. Parts are also signed again, as by a cheating party, to reach their proofs.
"""

import random
from contextlib import suppress

import atheris
import msgspec
from msgspec.structs import replace
from vertex_input import files
from vertex_input.errors import InputError

from mpc.errors import Malformed
from mpc.kit.header import certified
from mpc.kit.parts import Part, check_part, verified
from mpc.kit.recovery import (
    DatedDrill,
    Drill,
    Piece,
    check_dated_drill,
    check_drill,
    open_piece,
    prove_dated_drill,
    prove_drill,
    recover,
)
from mpc.wire import decode, encode
from tests.mpc.kits import custodian_key
from tests.mpc.simulator import identities
from tests.vertex.kits.offline import frozen
from vertex.kits.custodians import parse_public, public_text
from vertex.kits.files import KIT, block, blocks_at, blocks_in

MAX_SIZE = 80_000
WORDS = [b"-----BEGIN VERTEX KIT-----", b"-----END VERTEX KIT-----", b"\r\n", b"\xff\xfe", b"\xef\xbb\xbf", b"bip340"]
KITS = [verified(*blocks_at(frozen(scheme).kit, KIT)) for scheme in ("ecdsa", "ed25519")]
PIECES = {each.header.id: [open_piece(each, custodian_key(number)) for number in (1, 2)] for each in KITS}
PARTIES = {each.public: each for each in identities("AB")}


def _text(data, _):
    for found in blocks_in(files.decode(data, "input"), KIT, "input"):
        assert list(blocks_in(block(KIT, found), KIT, "again")) == [found]
        _kit(found, None)


def _public_key(data, _):
    key = parse_public(files.decode(data, "input"))
    assert parse_public(public_text(key)) == key


def _kit(data, _):
    assert encode(verified(data)) in map(encode, KITS)


def _certificate(data, _):
    assert certified(data).id in PIECES


def _part(data, kit):
    part, party = decode(Part, data), kit.header.parties[0]
    signature = PARTIES[party].sign("kit/part", kit.header.id, *part.points, *part.proofs)
    check_part(kit.header, party, replace(part, signature=signature))
    assert (part.points, part.proofs) == (kit.parts[0].points, kit.parts[0].proofs)


def _piece(data, kit):
    first, second = PIECES[kit.header.id]
    recover(kit, [decode(Piece, data), second])
    assert data == encode(first)


def _drill(data, kit):
    drill = decode(Drill, data)
    check_drill(kit.header, drill)
    assert (drill.number, drill.points) == (1, tuple(point.to_bytes() for point in kit.points))


def _dated_drill(data, kit):
    dated = decode(DatedDrill, data)
    check_dated_drill(kit.header, dated)
    assert (dated.drill.number, dated.days) == (1, 20_818)


def _cases(kit):
    piece = PIECES[kit.header.id][0]
    yield _text, block(KIT, encode(kit)[:99], key="a note").encode() * 2
    yield _public_key, public_text(kit.header.custodians[0].key).encode()
    yield _kit, encode(kit)
    yield _certificate, encode(kit.certificate)
    yield _part, encode(kit.parts[0])
    yield _piece, encode(piece)
    yield _drill, encode(prove_drill(kit, piece))
    yield _dated_drill, encode(prove_dated_drill(kit, piece, 20_818))


CASES = [(reader, seed, kit) for kit in KITS for reader, seed in _cases(kit)]


def seeds():
    return [bytes([index]) + seed for index, (_, seed, _) in enumerate(CASES)]


def check(data):
    reader, _, kit = CASES[sum(data[:1]) % len(CASES)]
    with suppress(InputError, Malformed):
        reader(data[1:], kit)


def mutate(data, max_size, seed):
    """Change bytes, or one field, because most changes of a length only break the encoding."""
    rng = random.Random(seed)
    if rng.random() < 0.6:
        with suppress(ValueError, TypeError, RecursionError, msgspec.MsgspecError):
            return (data[:1] + msgspec.msgpack.encode(_changed(msgspec.msgpack.decode(data[1:]), rng)))[:max_size]
    return atheris.Mutate(data, max_size)


def _changed(value, rng):
    if isinstance(value, bytes):
        return atheris.Mutate(value, len(value) + 1)
    if not isinstance(value, list | dict) or not value:
        return rng.choice([0, 1, 2, 3, 8, 2**31 - 1, "ecdsa", "ed25519", "", []])
    place = rng.choice(list(value) if isinstance(value, dict) else range(len(value)))
    if isinstance(value, list) and rng.random() < 0.15:
        value[place : place + 1] = [value[place]] * rng.choice((0, 2))
    else:
        value[place] = _changed(value[place], rng)
    return value
