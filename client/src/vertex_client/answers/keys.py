"""Answers about keys."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal

from vertex_client.answers.common import PeerOutcome, Problem


@dataclass(frozen=True)
class Room:
    """A room at the relay, in which the parties of one protocol meet."""

    room_uuid: str


@dataclass(frozen=True)
class NewKey:
    """The ids of a new share. Calls to this vertex name it by `key_id`, and calls to other vertices by `keygen_id`."""

    key_id: str
    keygen_id: str


@dataclass(frozen=True)
class KeyId:
    """A share's id at this vertex.

    Only a refresh has the other fields. `awaited` names the vertices that had not erased their old shares
    when it was answered. `reshare(rid)` has the present state."""

    key_id: str
    rid: str | None = field(default=None, compare=False)
    reshare_state: str | None = field(default=None, compare=False)
    old_shares_erased: bool | None = field(default=None, compare=False)
    awaited: tuple[str, ...] | None = field(default=None, compare=False)
    old_shares_lost: bool | None = field(default=None, compare=False)


@dataclass(frozen=True)
class Account:
    """An Ethereum address with its checksum, and its derivation path. The path of a key's own address is empty."""

    address: str
    derivation_path: tuple[int, ...]


@dataclass(frozen=True)
class GeneratedKey:
    """A key that was generated through one vertex. `key_id` is the id of its share there."""

    key_id: str
    public_key: str
    without_grant: tuple[str, ...] = ()  # new parties that won't sign if this vertex asks


@dataclass(frozen=True)
class Restored:
    """A share that was restored from a backup.

    The backup was made at `bans_known_until`. If the vertex banned a cheating party after that, the ban is lost."""

    key_id: str
    bans_known_until: datetime


@dataclass(frozen=True)
class Agreed:
    """The answer of `agree_to_share`. If `agreed` is False, another operator must approve the share too."""

    agreed: bool


@dataclass(frozen=True)
class ExportId:
    """A share's keygen id, by which the key's other parties know this party."""

    export_id: str


@dataclass(frozen=True)
class EcdsaSignature:
    """An ECDSA signature: `r` and `s` with 32 bytes each, `s` low, and the recovery id `v`, 0 to 3.

    `der` is `r` and `s` in DER."""

    r: str
    s: str
    v: int
    der: str


@dataclass(frozen=True)
class SchnorrSignature:
    """An Ed25519 or BIP340 signature of 64 bytes."""

    signature: str


Signature = EcdsaSignature | SchnorrSignature


@dataclass(frozen=True)
class SignedPsbt:
    """A Bitcoin payment in base64, with a signature for each input. A wallet must finalise and broadcast it."""

    psbt: str
    txid: str


@dataclass(frozen=True)
class EcdsaPublicKey:
    """An ECDSA public key in both of its encodings, with 33 and with 65 bytes."""

    compressed: str
    uncompressed: str


@dataclass(frozen=True)
class SchnorrPublicKey:
    """An Ed25519 or BIP340 public key of 32 bytes."""

    pubkey: str


@dataclass(frozen=True)
class PrivateKey:
    """An exported private key. `private_key` is None if another party receives the key. `repr` hides it."""

    private_key: str | None = field(default=None, repr=False)
    chain_code: str | None = field(default=None, repr=False)  # derived addresses need it
    scheme: str | None = None
    public_key: str | None = None


@dataclass(frozen=True)
class Backup:
    """A share's backup, to be stored outside the vertex. `repr` hides it."""

    key_share: str = field(repr=False)
    export_type: Literal["plaintext", "encrypted"] | str


@dataclass(frozen=True)
class KeyShare:
    """A share without its secret. `public_key`, `threshold` and `num_parties` are None before key generation.

    `party_names` has the names of the vertex and its peers, by keygen id. Other parties are absent from it.

    `addresses` are by chain. Bitcoin wallets import `xpub`, `zpub` (Electrum) or `descriptors` (for receiving, and for
    change). Lists have none of these four."""

    key_id: str
    keygen_id: str
    user_id: str
    scheme: str
    state: str
    generation: int
    gid: str | None
    public_key: str | None
    threshold: int | None
    num_parties: int | None
    parties: tuple[str, ...]
    old_key_id: str | None
    new_key_ids: tuple[str, ...]
    policy_id: str | None
    created_at: datetime
    activated_at: datetime | None
    erased_at: datetime | None
    name: str = ""
    party_names: dict[str, str] = field(default_factory=dict, hash=False)
    # A share from a list equals the same share from `key`, so these are not compared.
    addresses: dict[str, str] = field(default_factory=dict, compare=False)
    xpub: str | None = field(default=None, compare=False)
    zpub: str | None = field(default=None, compare=False)
    descriptors: tuple[str, ...] | None = field(default=None, compare=False)
    missing: bool = field(default=False, kw_only=True)  # whether the keystore has lost the share, so that it can't sign


@dataclass(frozen=True)
class Receipts:
    """Signed receipts about a key generation or a reshare.

    `preimage` is the public record whose hash the receipts sign."""

    receipts: tuple[str, ...]
    preimage: str | None


@dataclass(frozen=True)
class Received:
    """The answer to sent receipts. `new` is the number of receipts that the vertex did not have before."""

    new: int


@dataclass(frozen=True)
class Begun:
    """A call that was started with `begin`. If `operation_id` is None, the call is done already."""

    operation_id: str | None = None


@dataclass(frozen=True)
class PartProgress:
    """The progress of one of a request's moves. It is `waiting` for a vertex or its operators, or `queued` to run."""

    move_id: str
    state: Literal["waiting", "queued", "running", "ended"] | str
    moved: int
    failed: int
    remaining: int


@dataclass(frozen=True)
class RequestProgress:
    """The number of keys that a request has moved, over all its `parts`.

    `seconds_left` is an estimate. It is None until enough keys have moved, and while the request waits or has stalled.
    """

    total: int
    moved: int
    failed: int
    remaining: int
    seconds_left: int | None
    parts: tuple[PartProgress, ...]


@dataclass(frozen=True)
class Operation:
    """A call that runs a protocol. `state` is `pending`, `done` (with a `result`) or `failed` (with an `error`).

    A pending call without a room waits for its `peers`, and for this vertex's `decision_id`. `move_ids` are the moves
    that it has begun. Lists have none of these three. With `until`, the decision is about a move's old backups, and
    that is its deadline. `progress` comes with `move_ids`.
    """

    operation_id: str
    action: str
    state: str
    status: int | None
    result: Any = field(repr=False)
    error: Problem | None
    created_at: datetime
    finished_at: datetime | None
    deadline: datetime | None = None
    decision_id: str | None = None
    peers: tuple[PeerOutcome, ...] = ()
    move_ids: tuple[str, ...] = ()
    request_id: str | None = None
    until: datetime | None = None
    progress: RequestProgress | None = field(default=None, kw_only=True)
