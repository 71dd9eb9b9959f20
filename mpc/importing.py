"""Import of an existing private key: its holder, the importer, deals it to a quorum (cryptography.md, section 16).

    0   hello      with each party's role: exactly one is the importer
    1   broadcast  importer: commitment to its polynomial, proofs and chain code; others: an empty commitment
    2   broadcast  importer: opening of the commitment; all: hash of round 1's broadcasts (echo)
        private    importer: sub-share and chain code; all: key for the pairwise set-ups (ECDSA only)
    3, 4           as in key generation: pairwise set-ups, a digest of the result, and each party's proof of its share

Only the importer deals, because it knows the key anyway. The opening, the echo and the digest prove to the other
parties that all have received shares of the same polynomial, and the same chain code.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final, Literal

from mpc.channel import Received, Session, open_session
from mpc.dealing import Dealing, check_deals, check_openings, mask_chain_code
from mpc.ed25519 import ED25519
from mpc.errors import Malformed, ParameterMismatch
from mpc.findings import Findings
from mpc.identity import Identity
from mpc.keygen import KeygenConfig, KeygenResult, finish_keygen
from mpc.outcome import check_feldman, sum_sub_shares
from mpc.protocol import Protocol, Rng, scoped
from mpc.schemes import group_of, scheme_of
from mpc.secret import Confidential, Secret
from mpc.setup import PairSetup
from mpc.sharing import ranks
from mpc.wire import Deal, ImportCommitment, ReshareDeal, ReshareOpening, SetupKey

IMPORTER, RECIPIENT = "importer", "recipient"
KeyFormat = Literal["seed", "scalar"]
KEY_BYTES: Final = 32


@dataclass(frozen=True, eq=False)
class ImportedKey(Confidential):
    """The private key to import, as an encoded scalar of its group, and a chain code (32 B)."""

    key: Secret
    chain_code: Secret


@dataclass(frozen=True)
class ExpectedImport:
    """The importer's identity and the public key that a recipient expects. If a field is None, any value is accepted.

    A BIP340 key may be given with 32 or 33 bytes.
    """

    importer: bytes | None = None
    public_key: bytes | None = None


def scalar_of(scheme: str, private_key: bytes, key_format: KeyFormat = "seed") -> Secret:
    """Convert a private key (32 B) to a scalar in the encoding of its group.

    ``key_format``, only for Ed25519: "seed" for a seed as in RFC 8032, or "scalar" for a little-endian number. A
    secp256k1 key is a big-endian number.

    Raises Malformed for an invalid key, and for the keys 0 and 1, because everybody knows them.
    """
    group = group_of(scheme)
    if len(private_key) != KEY_BYTES:
        raise Malformed("a private key must have 32 bytes")
    if group is not ED25519:
        scalar = group.decode_scalar(private_key)
    elif key_format == "seed":
        clamped = bytearray(hashlib.sha512(private_key).digest()[:KEY_BYTES])
        clamped[0] &= 248
        clamped[31] = clamped[31] & 63 | 64
        scalar = group.reduce(bytes(clamped[::-1]))
    else:
        scalar = group.reduce(private_key[::-1])
    if scalar in (0, 1):
        raise Malformed("a private key must not be 0 or 1 modulo the order of the group")
    return Secret(group.encode_scalar(scalar))


def import_key(
    me: Identity,
    config: KeygenConfig,
    rng: Rng,
    *,
    imported: ImportedKey | None = None,
    expected: ExpectedImport | None = None,
) -> Protocol[KeygenResult]:
    """Run an import and return the same kind of result as a key generation. The importer passes ``imported``.

    Raises ValueError if ``me`` is not among the identities. Raises ParameterMismatch if the parties' parameters differ,
    if there is not exactly one importer, or if importer or public key are not the ``expected`` ones. Raises Abort and
    Blame as ``keygen`` does.
    """
    if me.public not in config.identities:
        raise ValueError("add this party's public key to `config.identities`")
    xs, expected = ranks(config.identities), expected or ExpectedImport()
    session = yield from open_session(
        me,
        "import",
        IMPORTER if imported else RECIPIENT,
        config.fields(),
        room=config.room,
        size=len(xs),
        coordinates=xs,
        rng=rng,
    )
    importer = _importer(session.roles, expected)
    group, pairwise, x = group_of(config.scheme), scheme_of(config.scheme).pairwise, xs[me.public]
    others = session.others
    dealing = _dealing(config, session, imported, rng) if imported else None
    round_1 = yield from session.exchange(
        1,
        broadcast=ImportCommitment(commitment=dealing.commitment if dealing else b""),
        broadcasters=others,
    )
    commitment = _commitment(round_1, importer)

    peers = others if pairwise else ()
    setups = {peer: PairSetup(session.sid, x, peer, xs[peer], scoped(rng, f"pair/{peer.hex()}")) for peer in peers}
    chain_code = imported.chain_code.reveal() if imported else b""
    deals = {party: dealing.deal(xs[party], chain_code) for party in xs} if dealing else {}
    sent = {party: mask_chain_code(session, me.public, party, deals[party]) for party in others if deals}
    echo = session.echo
    round_2 = yield from session.exchange(
        2,
        broadcast=ReshareOpening(echo=echo, opening=dealing.opening if dealing else None),
        private={
            peer: ReshareDeal(deal=sent.get(peer), setup=setups[peer].key if pairwise else None)
            for peer in others
            if pairwise or dealing
        },
        broadcasters=others,
        senders=others if pairwise else {importer},
    )
    published = round_2.broadcasts(ReshareOpening)
    findings = Findings()
    for party, message in published.items():
        with findings.checking(party):
            if (message.opening is not None) != (party == importer):
                raise Malformed("the importer sent no opening, or another party sent one")
    findings.raise_if_any()
    deal, keys = _private(round_2, importer, pairwise=pairwise)
    deal = mask_chain_code(session, importer, me.public, deal) if deal else deals[me.public]
    openings = {party: message.opening for party, message in published.items() if message.opening}
    points = check_openings(group, session.sid, config.t, {importer: commitment}, openings, {importer: deal.chain_code})
    session.check_echo(echo, {party: message.echo for party, message in published.items()})
    shares = check_deals(session, group, x, points, {importer: deal}, round_2.frames)
    feldman = points[importer]
    check_feldman(group, feldman)
    public_key = feldman[0].to_bytes()
    if expected.public_key is not None and not scheme_of(config.scheme).matches_key(public_key, expected.public_key):
        raise ParameterMismatch("expected_pubkey")
    secret = sum_sub_shares(group, shares.values(), feldman, x)
    result = yield from finish_keygen(config, session, setups, keys, secret, feldman, deal.chain_code, rng)
    return replace(result, importer=importer)


def _importer(roles: Mapping[bytes, str], expected: ExpectedImport) -> bytes:
    importers = [party for party, role in roles.items() if role == IMPORTER]
    if len(importers) != 1 or not set(roles.values()) <= {IMPORTER, RECIPIENT}:
        raise ParameterMismatch("role (exactly one party must be the importer)")
    if expected.importer not in (None, importers[0]):
        raise ParameterMismatch("importer_keygen_id")
    return importers[0]


def _dealing(config: KeygenConfig, session: Session, imported: ImportedKey, rng: Rng) -> Dealing:
    """Share the imported key with a random polynomial, whose constant term is the key.

    The random coefficients also depend on the key. Otherwise, if the session is repeated with another key, the
    sub-shares would reveal the difference between the two keys.
    """
    group = group_of(config.scheme)
    rng.absorb(imported.key.reveal(), imported.chain_code.reveal())
    return Dealing(
        group,
        session.sid,
        session.me.public,
        config.t,
        scoped(rng, "dealing"),
        constant=group.decode_scalar(imported.key.reveal()),
        attached=imported.chain_code.reveal(),
    )


def _commitment(round_1: Received, importer: bytes) -> bytes:
    findings, commitment = Findings(), b""
    for party, message in round_1.broadcasts(ImportCommitment).items():
        with findings.checking(party):
            if len(message.commitment) != (32 if party == importer else 0):
                raise Malformed("the importer sent no commitment, or another party sent one")
        commitment = commitment or message.commitment
    findings.raise_if_any()
    return commitment


def _private(round_2: Received, importer: bytes, *, pairwise: bool) -> tuple[Deal | None, dict[bytes, SetupKey]]:
    """Return the importer's private message (None if this party is the importer) and all set-up keys by sender.

    Raises Blame for a party whose message has a missing or an unexpected part.
    """
    findings, deal, keys = Findings(), None, {}
    for peer, message in round_2.privates(ReshareDeal).items():
        with findings.checking(peer):
            if (message.deal is not None) != (peer == importer) or (message.setup is not None) != pairwise:
                raise Malformed("a private message has a missing or an unexpected part")
            deal = message.deal or deal
            if message.setup is not None:
                keys[peer] = message.setup
    findings.raise_if_any()
    return deal, keys
