"""A recovery leaves out the pieces that it can't use, and names their files."""

import re
from functools import cache
from pathlib import Path

import pytest
from msgspec.structs import replace

from mpc.kit.encryption import decrypt
from mpc.kit.parts import encryptions, make_part
from mpc.kit.recovery import open_piece
from mpc.protocol import SystemRng
from mpc.sealing import seal
from mpc.wire import encode
from tests.mpc.simulator import identities
from tests.vertex.kits.offline import CUSTODIANS, MACHINE, SECRET, frozen, refusal, run, shown, to
from vertex.kits import custodians, verifying
from vertex.kits.files import KIT, PIECE, block, blocks_at
from vertex.kits.key_files import read_key
from vertex.kits.pieces import PURPOSE

pytestmark = pytest.mark.check
KEY, KEYS = frozen("ecdsa"), [*map(read_key, CUSTODIANS)]
RECOVER = ("recover", "--key", MACHINE, "--piece=pieces", KEY.kit)
verified = cache(verifying.verified)


@pytest.fixture
def kit(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(verifying, "verified", verified)
    return verified(*blocks_at(KEY.kit, KIT))


def sealed(piece, machine=MACHINE):
    return block(PIECE, seal(custodians.parse_public(shown(machine)[0]), encode(piece), PURPOSE))


def test_bad_piece_is_named_by_its_place_and_stops_only_a_recovery_that_needs_it(kit):
    one, two = (open_piece(kit, key) for key in KEYS)
    spares = {
        "piece 1 in pieces does not match": sealed(replace(two, number=1)),
        "piece 1 in pieces belongs to another kit": sealed(replace(two, kit=bytes(32))),
        "piece 1 in pieces is damaged": sealed(two, CUSTODIANS[0]),
        "pieces: the piece from line 1 is damaged": sealed(two).replace("\n", "\n?", 1),
        "pieces: the piece from line 1 is cut off": sealed(two)[:-9],
    }
    for number, (cause, spare) in enumerate(spares.items()):
        Path("pieces").write_text(spare + sealed(one))
        error = refusal(*RECOVER, "--out", number)
        assert (cause in error, "and got 1" in error, "custodian 1" in error) == (True, True, False)
        Path("pieces").write_text(spare + sealed(one) + sealed(two))
        assert f"Not used: {cause}" in run(*RECOVER, "--out", number)
        assert Path(str(number), KEY.name, "m.hex").read_text().strip() == SECRET.hex()
    error = refusal(*RECOVER, frozen("bip340").kit, "--out=out")
    assert f"add --public-key {KEY.name}" in error
    of_another_kit = [replace(piece, kit=bytes(32)) for piece in (one, two)]
    Path("pieces").write_text("".join(map(sealed, (one, two, *of_another_kit))))
    assert "did not provide" in refusal(*RECOVER, "--out=out")


def test_copies_with_one_id_and_different_parts_have_different_checksums(kit):
    header, party = kit.header, kit.header.parties[0]
    first, second = (
        decrypt(header.group, point, key, label, proof)
        for key, (point, label, proof) in zip(KEYS, encryptions(header, party, kit.parts[0]), strict=True)
    )
    [author] = (identity for identity in identities("AB") if identity.public == party)
    part = make_part(header, author, (2 * first - second) % header.group.order, SystemRng().draw)
    Path("other").write_text(block(KIT, encode(replace(kit, parts=(part, kit.parts[1])))))
    printed = [
        run("open", KEY.kit, "--key", CUSTODIANS[0], *to(), "--out=pieces"),
        run("drill", KEY.kit, "--key", CUSTODIANS[1]),
        run("open", "other", "--key", CUSTODIANS[1], *to(), "--out=two"),
    ]
    own, same, other = (re.search(r"checksum \w+", text)[0] for text in printed)
    assert own == same != other
    error = refusal(*RECOVER, "--piece=two", "--out=out")
    assert re.search(f"in two does not match .*{own}.* the copies of the kit differ", error)
