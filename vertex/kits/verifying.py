"""The reading of files of kits, one kit at a time, and the command `vertex kit verify`.

A checksum is printed because a party can replace its part in a copy without changing the kit's id.
"""

import os
import re
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from vertex_input.errors import InputError
from vertex_input.files import read_text
from vertex_input.values import items, unquoted

from mpc.errors import Malformed
from mpc.hashing import TH
from mpc.kit.header import Header, check_certificate
from mpc.kit.parts import Kit, verified
from mpc.schemes import scheme_of
from mpc.wire import decode
from vertex.kits.custodians import PREFIX, fingerprint, parse_fingerprint
from vertex.kits.files import KIT, blocks_at
from vertex.kits.key_files import read_public


@dataclass(frozen=True)
class SavedKit:
    """A kit of which only the header is checked. `wanted`: the user has named its public key, or no key at all."""

    place: str
    header: Header
    wanted: bool
    data: bytes = field(repr=False)

    def verified(self) -> Kit:
        """Return the kit after all checks, which take about a second. Raises InputError."""
        with faults_of(f"{self.place} is damaged"):
            return verified(self.data)

    @property
    def title(self) -> str:
        return f"{key_title(self.header.scheme, self.header.public_key)}, kit {self.header.id.hex()[:16]}"


def verify(options: Namespace) -> Iterator[str]:
    """Check that the files have kits of exactly the expected keys, custodians and threshold. Yield a line for each."""
    count = 0
    for saved in expected_kits(options):
        needed = f"any {saved.header.threshold} of the {len(saved.header.custodians)} custodians"
        yield f"{saved.title}: {needed} can recover it ({checksum(saved.verified())})"
        count += 1
    yield f"Kits verified: {count}"


def expected_kits(options: Namespace) -> Iterator[SavedKit]:
    """Yield each kit of the files. Raises InputError unless they have the named keys, custodians and threshold."""
    if not (options.public_key or options.public_keys):
        raise InputError("--public-key or --public-keys is required. Take the keys from your own records")
    if not options.custodian or options.threshold is None:
        raise InputError("--threshold and one --custodian per custodian, including yourself, are required")
    expected = {_fingerprint(given) for given in options.custodian}
    for saved in saved_kits(options):
        header = saved.header
        found = {fingerprint(custodian.key) for custodian in header.custodians}
        if not saved.wanted:
            raise InputError(f"{saved.place} is for a key that you did not list: {saved.title}. List all expected keys")
        if found - expected:
            raise InputError(f"{saved.place} has a custodian that you did not list: {min(found - expected)}")
        if expected - found:
            raise InputError(f"{saved.place} doesn't include the custodian {min(expected - found)}")
        if header.threshold != options.threshold:
            raise InputError(f"{saved.place} has a threshold of {header.threshold}, not {options.threshold}")
        yield saved


def saved_kits(options: Namespace) -> Iterator[SavedKit]:
    """Yield each kit of the files. Raises InputError, also at the end if a named public key had no kit."""
    named = dict(_named_keys(options))
    missing = dict(named)
    for path in options.kits:
        for number, data in enumerate(blocks_at(path, KIT), 1):
            place = f"kit {number} in {path}"
            with faults_of(f"{place} is damaged, or was created by a later release"):
                header = check_certificate(decode(Kit, data).certificate)
            forms = {header.public_key, scheme_of(header.scheme).external_key(header.public_key)}
            for form in forms:
                missing.pop(form, None)
            yield SavedKit(place, header, not named or any(form in named for form in forms), data)
    if missing:
        raise InputError(
            f"the files contain no kit for {next(iter(missing.values()))}. Check the key, and list all of its kit files"
        )


def checksum(kit: Kit) -> str:
    """Return the words that are equal for copies whose pieces combine. A party can replace its part and keep the id."""
    return f"checksum {TH('kit/checksum', *(point.to_bytes() for point in kit.points))[:16].hex()}"


def key_title(scheme: str, public_key: bytes) -> str:
    """Return a key's scheme, and its public key as a vertex shows it."""
    return f"{scheme} key {scheme_of(scheme).external_key(public_key).hex()}"


@contextmanager
def faults_of(place: str) -> Iterator[None]:
    """Turn Malformed into an InputError that begins with `place`."""
    try:
        yield
    except Malformed as error:
        raise InputError(f"{place}: {error}") from None


def _named_keys(options: Namespace) -> Iterator[tuple[bytes, str]]:
    """Yield each named key and its place. Errors name only the place, because a secret can look like a public key."""
    lists = {"--public-key": options.public_key}
    if options.public_keys:
        lists[str(options.public_keys)] = listed = items(read_text(options.public_keys))
        if not listed:
            raise InputError(f"{options.public_keys} is empty: list one public key per line")
    for source, texts in lists.items():
        for number, text in enumerate(texts, 1):
            place = f"key {number} of {source}"
            if not (found := re.fullmatch("(?:0x)?((?:0[23])?[0-9a-f]{64})", unquoted(text).lower())):
                raise InputError(f"{place} is not a public key: use the 64 or 66 hex digits shown by the vertex")
            yield bytes.fromhex(found[1]), place


def _fingerprint(given: str) -> str:
    if typed := parse_fingerprint(given):
        return typed
    if PREFIX not in given.lower() and not os.path.exists(given):
        raise InputError("each --custodian must be a fingerprint of 32 hex digits, a public key, or a file with one")
    return fingerprint(read_public(given, "--custodian"))
