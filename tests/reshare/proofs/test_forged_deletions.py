"""The deletion of an automatic backup whose holder has signed no receipt in the proof."""

from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from msgspec.structs import replace

from audit.declarations import Declaration, FileState, FileStatement
from keys.receipts.file_signers import with_file_signature
from reshare.proofs.forgeries import Signers

VERTICES = {name: ec.generate_private_key(ec.SECP256R1()) for name in ("holder", "stranger")}
FILE = Declaration(
    party=b"p" * 32, gid=b"g" * 32, kind="automatic", since=1, serial=1, file=FileStatement(FileState.READABLE)
)
DELETION = replace(FILE, serial=2, destroyed_at=2, file=FileStatement(FileState.REPLACED))


@pytest.mark.parametrize(
    ("declared_by", "deleted_by", "is_unsigned"),
    [(["holder"], "holder", False), (["holder"], "stranger", True), (["holder", "stranger"], "stranger", True)],
)
def test_only_the_vertex_that_has_declared_a_file_can_end_it(declared_by, deleted_by, is_unsigned):
    deletion = with_file_signature(DELETION, VERTICES[deleted_by])
    declared = {deletion, *(with_file_signature(FILE, VERTICES[name]) for name in declared_by)}
    key = SimpleNamespace(completed=[], attempts={}, vertices=dict, declarations=declared)
    assert Signers(key, cards={}).is_unsigned_deletion(deletion) is is_unsigned
