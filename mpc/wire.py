"""The messages of every protocol: typed, of exact length, in exactly one encoding.

A message is a msgpack array. ``decode`` refuses wrong types, wrong lengths, trailing bytes and any encoding other than
the one that ``encode`` makes. The protocols check how many points and proofs a message has.
"""

from __future__ import annotations

from typing import Annotated, NoReturn, TypeVar

import msgspec
from msgspec import Meta

from mpc.errors import Malformed
from mpc.params import EXTENSION_LENGTH, PRODUCT_LENGTH

MAX_PARTIES = 32
MAX_PATH = 32
MAX_RECEIPTS = 256
MAX_RECEIPT_BYTES = 16_384
MAX_RULES_BYTES = 65_536
MAX_BATCH = 1_000
MAX_K = 2**31 - 2  # highest number of an attempt at a reshare
# In a reshare, each old party states its last attempt number. A number that exceeds the lowest one by more than this is
# reduced. Otherwise a malicious party could state the highest possible number, and no further attempt could begin.
MAX_K_STEP = 2**16

Hash = Annotated[bytes, Meta(min_length=32, max_length=32)]
IdentityKey = Annotated[bytes, Meta(min_length=32, max_length=32)]
Scalar = Annotated[bytes, Meta(min_length=32, max_length=32)]
# A point of the scheme's group: 32 bytes on Ed25519, 33 on secp256k1.
Point = Annotated[bytes, Meta(min_length=32, max_length=33)]
Proof = Annotated[bytes, Meta(min_length=64, max_length=65)]
# A point of the oblivious transfers, which use secp256k1 only.
CompressedPoint = Annotated[bytes, Meta(min_length=33, max_length=33)]
Signature = Annotated[bytes, Meta(min_length=64, max_length=64)]
Count = Annotated[int, Meta(ge=0, le=2**31 - 1)]
Text = Annotated[str, Meta(max_length=128)]
Points = Annotated[tuple[Point, ...], Meta(max_length=MAX_PARTIES)]
Proofs = Annotated[tuple[Proof, ...], Meta(max_length=MAX_PARTIES)]
Identities = Annotated[tuple[IdentityKey, ...], Meta(max_length=MAX_PARTIES)]
Receipt = Annotated[bytes, Meta(max_length=MAX_RECEIPT_BYTES)]
Certificates = Annotated[tuple[Receipt, ...], Meta(max_length=MAX_RECEIPTS)]  # of recovery kits, encoded
Rules = Annotated[bytes, Meta(max_length=MAX_RULES_BYTES)]
Tweak = Annotated[bytes, Meta(max_length=32)]
# The hash of one request of a batch, empty if the sender does not have the request or refuses it.
Offer = Annotated[bytes, Meta(max_length=32)]
Offers = Annotated[tuple[Offer, ...], Meta(max_length=MAX_BATCH)]
# An encoded message for one request of a batch. The longest kind of message is SignProduct, with 44,068 B of payload.
Item = Annotated[bytes, Meta(max_length=45_000)]
Items = Annotated[tuple[Item, ...], Meta(max_length=MAX_BATCH)]


class Message(msgspec.Struct, array_like=True, forbid_unknown_fields=True):
    """Base of all messages. Its repr never shows the content."""

    def __repr__(self) -> str:
        return f"{type(self).__name__}(<redacted>)"


class SecretMessage(Message, eq=False):
    """Base of secret messages, which are sent to one receiver or stored encrypted.

    They can't be compared or pickled.
    """

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"{type(self).__name__} holds a secret and can't be pickled")


M = TypeVar("M", bound=msgspec.Struct)


def encode(message: msgspec.Struct) -> bytes:
    """Return the only valid encoding of a message."""
    if isinstance(message, Promise) and not message.kits:
        return msgspec.msgpack.encode((message.commitment, message.receipt))
    if isinstance(message, ReshareExtra) and not message.proof:
        return msgspec.msgpack.encode((message.highest_k, message.receipts, message.description))
    return msgspec.msgpack.encode(message)


def decode(kind: type[M], data: bytes) -> M:
    """Return the message in ``data``.

    Raises Malformed if ``data`` differs from the encoding that ``encode`` returns.
    """
    try:
        message = msgspec.msgpack.decode(data, type=kind)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(f"not a {kind.__name__}") from error
    if encode(message) != data:
        raise Malformed(f"{kind.__name__} is not in its only valid encoding")
    return message


class KeygenFields(Message):
    """The parameters on which all parties of a key generation must agree (cryptography.md, section 2)."""

    room: Text
    scheme: Text
    t: Count
    n: Count
    identities: Identities


class QuorumFields(Message):
    """The parameters on which all parties of a session that uses a key must agree: room, quorum and key."""

    room: Text
    scheme: Text
    size: Count
    t: Count
    identities: Identities
    gid: Hash
    public_key: Point


class SignFields(QuorumFields):
    """The parameters on which the signers of one ECDSA request must agree."""

    digest: Hash
    path: Annotated[tuple[Count, ...], Meta(max_length=MAX_PATH)]
    index: Count


class FrostFields(QuorumFields):
    """The parameters on which FROST's signers must agree.

    ``message``: the hash of the message. ``tweak``: a tuple that contains the tweak, or an empty tuple for no tweak.
    It is never None, because None would mean that the sender does not know the tweak. ``signing_key``: the child or
    tweaked key under which the signature will verify.
    """

    message: Hash
    path: Annotated[tuple[Count, ...], Meta(max_length=MAX_PATH)]
    tweak: Annotated[tuple[Tweak, ...], Meta(max_length=1)]
    signing_key: Point
    index: Count


class ExportFields(QuorumFields):
    """The parameters on which the parties of an export must agree, above all the recipient of the key."""

    recipient: IdentityKey


class ReshareFields(Message):
    """The parameters of a reshare. A field is None if its sender does not know it.

    A joining party knows nothing of the old quorum.
    """

    room: Text
    scheme: Text
    size: Count
    new_identities: Identities
    new_t: Count
    store_by: Count
    vote_by: Count
    deletions_required: Count | None
    gid: Hash | None = None
    old_identities: Identities | None = None
    old_t: Count | None = None
    public_key: Point | None = None
    public_shares: Points | None = None
    chain_code_hash: Hash | None = None


class Description(Message):
    """The description of the old quorum in a reshare. Its parties sign it, so that joining parties can trust it."""

    scheme: Text
    gid: Hash
    t: Count
    identities: Identities
    public_key: Point
    public_shares: Points
    chain_code_hash: Hash


class ReshareExtra(Message):
    """The part of a reshare's hello that may differ between parties.

    ``description``: the sender's signature of the old quorum's `Description`, b"" from a joining party. ``proof``: a
    dealer's proof that it knows its old share. It is not encoded if it is empty.
    """

    highest_k: Annotated[int, Meta(ge=0, le=MAX_K)]
    receipts: Annotated[tuple[Receipt, ...], Meta(max_length=MAX_RECEIPTS)]
    description: Annotated[bytes, Meta(max_length=64)]
    proof: Annotated[bytes, Meta(max_length=65)] = b""


class Hello(Message):
    """The first message of every session. ``fields`` encodes the protocol's parameters that the sender knows."""

    protocol: Text
    nonce: Hash
    ephemeral: Hash
    role: Text
    fields: Annotated[bytes, Meta(max_length=16_384)]
    extra: Annotated[bytes, Meta(max_length=MAX_RECEIPTS * MAX_RECEIPT_BYTES + 1_024)]


class Participant(Message):
    """The part of a party's hello from which the session id is computed."""

    role: Text
    nonce: Hash
    ephemeral: Hash


class Commitment(Message):
    """A broadcast commitment: to a dealer's polynomial in key generation (K1), or to a nonce point in signing (S1)."""

    commitment: Hash


class Opening(Message):
    """The opening of a dealer's commitment: its Feldman points, a proof for each, and the commitment's random blind."""

    points: Points
    proofs: Proofs
    blind: Hash


class Deal(SecretMessage):
    """A dealer's secrets for one receiver: a sub-share and the chain code (in key generation only a part of it)."""

    share: Scalar
    chain_code: Hash


class SetupKey(Message):
    """Bob's key for the base oblivious transfers, and a commitment to his half of the pair's common seed."""

    key: CompressedPoint
    zero_commitment: Hash


class SetupAnswer(SecretMessage):
    """Alice's answer in the base oblivious transfers, and her half of the pair's common seed."""

    answer: Annotated[bytes, Meta(min_length=8_448, max_length=8_448)]
    zero_half: Hash


class KeygenOpening(Message):
    """A dealer's opening in key generation (K2), broadcast. ``echo``: the sender's hash of round 1's broadcasts."""

    echo: Hash
    opening: Opening


class KeygenDeal(SecretMessage):
    """A dealer's private message in key generation (K2), with the receiver's sub-share.

    ``setup`` is None if the scheme has no pairwise set-ups.
    """

    deal: Deal
    setup: SetupKey | None


class EchoedAnswer(SecretMessage):
    """A private answer in the set-up of a pair. ``echo``: the sender's hash of round 2's broadcasts."""

    echo: Hash
    answer: SetupAnswer


class Puncturing(SecretMessage):
    """Bob's last private message in the set-up of a pair. Alice computes her secret seeds from it."""

    message: Annotated[bytes, Meta(min_length=6_144, max_length=6_144)]


class Outcome(Message):
    """The last broadcast of a key generation or reshare: the digest of the result and a proof of the sender's share."""

    digest: Hash
    proof: Proof


class EchoedOutcome(Message):
    """The last broadcast of key generation (K4) for schemes without pairwise set-ups. These schemes skip round 3.

    ``echo``: the sender's hash of round 2's broadcasts.
    """

    echo: Hash
    outcome: Outcome


class ImportCommitment(Message):
    """The importer's commitment (round 1). The other participants broadcast this message with an empty commitment."""

    commitment: Annotated[bytes, Meta(max_length=32)]


class Promise(Message):
    """A dealer's commitment to its polynomial, and its signed promise about earlier attempts (R1).

    The dealer promises to take no further part in earlier attempts at this reshare. Participants that are not dealers
    broadcast this message with an empty commitment and receipt.

    ``kits``: the certificates of the key's recovery kits that the sender knows. Without kits the field is not encoded.
    """

    commitment: Annotated[bytes, Meta(max_length=32)]
    receipt: Receipt
    kits: Certificates = ()


class ReshareOpening(Message):
    """The broadcast of round 2 in a reshare (R2) or import. ``opening`` is None unless the sender is a dealer.

    ``echo``: the sender's hash of round 1's broadcasts.
    """

    echo: Hash
    opening: Opening | None


class ReshareDeal(SecretMessage):
    """A private message to a new party in round 2 of a reshare or import.

    ``deal``: sent by dealers. ``setup``: sent by new parties if the scheme needs oblivious transfers. ``rules``:
    policies that a dealer sends to a joining party.
    """

    deal: Deal | None
    setup: SetupKey | None
    rules: Rules = b""


class SignExtension(SecretMessage):
    """Bob's private oblivious-transfer message in signing (S1), which extends the pair's base transfers."""

    extension: Annotated[bytes, Meta(min_length=EXTENSION_LENGTH, max_length=EXTENSION_LENGTH)]


class SignProduct(SecretMessage):
    """Alice's private multiplication message in signing (S2)."""

    product: Annotated[bytes, Meta(min_length=PRODUCT_LENGTH, max_length=PRODUCT_LENGTH)]
    nonce_point: CompressedPoint
    blind: Hash
    key_point: CompressedPoint
    gamma_u: CompressedPoint
    gamma_v: CompressedPoint
    psi: Scalar
    echo: Hash


class SignShare(Message):
    """The broadcast in the last round of ECDSA signing (step S4): the sender's signature share, 64 B of payload."""

    w: Scalar
    u: Scalar


class BatchFields(QuorumFields):
    """The parameters on which the signers of a batch must agree. ``count``: the number of requests."""

    count: Count


class BatchOffers(Message):
    """The part of a batch's hello that may differ between parties: the hash of each request.

    The hash is b"" for a request that the sender did not receive or has refused.
    """

    offers: Offers


class Bundle(Message):
    """One party's broadcasts in one round for all requests of a batch, in order of index."""

    items: Items


class SealedBundle(SecretMessage):
    """One party's private messages to one receiver in one round, for all requests of a batch in order of index."""

    items: Items


class FrostCommitment(Message):
    """The broadcast in round 1 of FROST: the sender's commitments to its hiding and its binding nonce, 64 or 66 B."""

    hiding: Point
    binding: Point


class FrostShare(Message):
    """The broadcast in round 2 of FROST: the signature share z. ``echo``: the sender's hash of round 1's broadcasts."""

    echo: Hash
    z: Scalar


class ExportReady(Message):
    """The broadcast in round 1 of an export. It confirms the session id that the sender has computed."""

    sid: Hash


class ExportShare(SecretMessage):
    """The private message to the recipient in round 2 of an export: the sender's key share, 32 B of payload."""

    share: Scalar
