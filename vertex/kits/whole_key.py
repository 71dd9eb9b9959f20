"""A recovered private key, and its file `key.json`, which has the fields of an export and of an import."""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from vertex_input.errors import InputError
from vertex_input.files import read_text
from vertex_input.inputs import parse_json
from vertex_input.values import unquoted

from mpc import derive
from mpc.importing import scalar_of
from mpc.schemes import SCHEMES, group_of, scheme_of
from mpc.secret import Confidential, Secret
from vertex.kits.verifying import faults_of


@dataclass(frozen=True, eq=False, repr=False)
class WholeKey(Confidential):
    """A private key as its group encodes a scalar. A BIP340 key is neither tweaked nor negated for an even y."""

    scheme: str
    secret: Secret
    chain_code: bytes

    @property
    def scalar(self) -> int:
        return group_of(self.scheme).decode_scalar(self.secret.reveal())

    @property
    def public_key(self) -> bytes:
        return group_of(self.scheme).base_mul(self.scalar).to_bytes()

    @property
    def name(self) -> str:
        """The public key as a vertex shows it."""
        return scheme_of(self.scheme).external_key(self.public_key).hex()

    def child(self, path: Sequence[int]) -> "WholeKey":
        """Return the key at a path. With the parent's chain code it reveals the parent."""
        group = group_of(self.scheme)
        offset, _ = derive.offset(self.public_key, self.chain_code, path, group)
        _, chain_code = derive.child(self.public_key, self.chain_code, path, group)
        return WholeKey(self.scheme, Secret(group.encode_scalar(group.sum_scalars((self.scalar, offset)))), chain_code)

    def reveal_json(self) -> str:
        """Return the secret text of `key.json`."""
        # An import would take a bare Ed25519 scalar for a seed, and create another key.
        private_key = self.secret.reveal().hex() + (self.name if self.scheme == "ed25519" else "")
        fields = {"scheme": self.scheme, "public_key": self.name, "private_key": private_key}
        return json.dumps(fields | {"chain_code": self.chain_code.hex()}, indent=2)


def read_whole_key(path: Path, scheme: str | None) -> WholeKey:
    """Return the key in a `key.json`, or in the answer of an export, which may name no scheme. Raises InputError."""
    text = read_text(path)
    if not text.lstrip().startswith("{"):
        raise InputError(
            f"{path} does not begin with a JSON object: use a recovered key.json or a saved export response"
        )
    fields = {name: value for name, value in parse_json(text, str(path)).items() if value is not None}
    if isinstance(pair := fields.get("private_key"), str) and len(pair) == 128:  # an Ed25519 scalar and its public key
        fields |= {"private_key": pair[:64], "public_key": pair[64:].lower()}
    for name in ("private_key", "chain_code"):
        if not isinstance(fields.get(name), str) or not re.fullmatch("[0-9a-fA-F]{64}", fields[name]):
            raise InputError(
                f"{path} has no {name} of 64 hex digits: use a recovered key.json or a saved export response"
            )
    stated = fields.get("scheme", scheme)
    if stated not in tuple(SCHEMES):
        raise InputError(f"{path} doesn't specify a known scheme: for an export response, add --scheme")
    if scheme not in (None, stated):
        raise InputError(f"{path} contains a key for {stated}, but {scheme} is required")
    if fields.get("key_format", "scalar") != "scalar":
        raise InputError(f'the key_format in {path} must be exactly "scalar". For a seed, use a wallet')
    with faults_of(f"{path} is damaged, or contains no {stated} key"):
        secret = scalar_of(stated, bytes.fromhex(fields["private_key"]), "scalar")
    if secret.reveal().hex() != fields["private_key"].lower() and "public_key" not in fields:  # it was reduced
        raise InputError(f"{path} contains no {stated} key exported by a vertex: check --scheme")
    key = WholeKey(stated, secret, bytes.fromhex(fields["chain_code"]))
    if fields.get("public_key", key.name) != key.name:
        raise InputError(f"{path} is damaged: private_key does not match public_key. Use another copy")
    return key


def read_path(text: str) -> tuple[int, ...]:
    """Return the indices of a `--path`. Raises InputError."""
    try:
        return derive.parse_path(unquoted(text))
    except ValueError as error:
        raise InputError(f"--path must look like m/0/1: {error}") from None
