"""Functions that encrypt, store and decrypt key shares (lifecycle.md, step 2).

A share is written to the keystore before the database. Its entry in the keystore's journal has the encrypted share and
everything needed to create its database row again, for example after a restore. Only workers can call these functions.
"""

import base64
import json
import uuid
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any

from django.conf import settings
from django.db import transaction
from django.utils import timezone

from keys.erasures.coverage import MADE_UNDER_TPM, is_made_under_tpm
from keys.models import KeyShare, PartyIdentity
from keys.models import PairState as PairRow
from keys.shares import queries
from keystore import JournalExists, KeyGone, Keys, Tampered, keystore
from mpc.hashing import TH
from mpc.shares import PairState, Share

State = KeyShare.State
SHARES = "share/"  # the journal entry of a share is `share/<identity>/<gid>`
IDENTITY_KEY = "identity_key"  # the field of that entry with the party's sealed identity key


class ShareUnusable(Exception):
    """The error for a share that can't be used, because its key was destroyed or its ciphertext was changed."""


def associated_data(kind: str, *parts: bytes) -> bytes:
    """Return the associated data (32 bytes) that bind a ciphertext to its purpose and to this vertex."""
    return TH("sealed", kind.encode(), settings.VERTEX_NAME.encode(), *parts)


def share_aad(*, key_id: uuid.UUID, gid: bytes, scheme: str) -> bytes:
    """Return the associated data (32 bytes) for a share's encryption, which bind the ciphertext to this share."""
    return associated_data("share/1", key_id.bytes, gid, scheme.encode())


def journal_name(identity: bytes, gid: bytes) -> str:
    """Return the name of a share's entry in the keystore's journal."""
    return f"{SHARES}{identity.hex()}/{gid.hex()}"


def journal_entry(share: KeyShare) -> dict[str, Any] | None:
    """Return the record of a share in the keystore's journal, or None if there is none."""
    if share.gid is None:
        return None
    entry = keystore().journal.read(journal_name(bytes(share.identity.public), bytes(share.gid)))
    return json.loads(entry) if entry is not None else None


# --- storing ------------------------------------------------------------------------------------------------------


def share_seal(*, key_id: uuid.UUID, share: Share) -> tuple[str, bytes]:
    """Encrypt a share under a new data key. Return the data key's reference and the ciphertext.

    The data key is stored durably before this returns.
    """
    keys = keystore().keys
    ref = keys.make()
    aad = share_aad(key_id=key_id, gid=share.gid, scheme=share.scheme)
    return ref, keys.wrap(ref, share.encode(), aad)


def pairs_seal(*, gid: bytes, pairs: Mapping[bytes, PairState]) -> list[dict[str, str]]:
    """Encrypt the states for oblivious transfers with the other parties, each under a data key of its own."""
    keys = keystore().keys
    sealed = []
    for peer, state in pairs.items():
        ref = keys.make()
        box = keys.wrap(ref, state.encode(), associated_data("pair/1", gid, peer))
        sealed.append({"peer": peer.hex(), "data_key": ref, "sealed": base64.b64encode(box).decode()})
    return sealed


def identity_field(identity: PartyIdentity) -> dict[str, Any]:
    """Return the field of a share's record with its party's identity key, or no field if that key was destroyed."""
    if identity.sealed_secret is None:
        return {}
    stored = {
        "id": str(identity.id),
        "data_key": identity.data_key,
        "sealed": base64.b64encode(identity.sealed_secret).decode(),
        "is_restored": identity.is_restored,
        "created_at": identity.created_at.isoformat(),
    }
    return {IDENTITY_KEY: stored}


def share_store(
    *,
    share: KeyShare,
    opened: Share,
    pairs: Mapping[bytes, PairState],
    digest: bytes,
    extra: Mapping[str, Any],
    banned: Iterable[bytes] = (),
) -> dict[str, Any]:
    """Encrypt a share and write it to the keystore's journal. Return the record for `share_row_from_journal`.

    If the journal already has a record of this share, return that record. Raises ShareUnusable if the share was erased
    meanwhile.

    ``extra`` (JSON) describes where the share comes from. ``banned`` names the parties that were banned when the share
    was backed up.
    """
    name = journal_name(bytes(share.identity.public), opened.gid)
    journal = keystore().journal
    entry = journal.read(name)
    if entry is None:
        ref, sealed = share_seal(key_id=share.id, share=opened)
        record: dict[str, Any] = {
            "key_id": str(share.id),
            "user": str(share.user_id),
            "policy": str(share.policy_id) if share.policy_id else None,
            "predecessor": str(share.predecessor_id) if share.predecessor_id else None,
            "generation": share.generation,
            "scheme": opened.scheme,
            "identity": bytes(share.identity.public).hex(),
            **identity_field(share.identity),
            "name": share.predecessor.title if share.predecessor is not None else share.name,
            "gid": opened.gid.hex(),
            "threshold": opened.t,
            "parties": [party.hex() for party in opened.identities],
            "public_key": opened.public_key.hex(),
            "chain_code": opened.chain_code.hex(),
            "data_key": ref,
            "sealed": base64.b64encode(sealed).decode(),
            "pairs": pairs_seal(gid=opened.gid, pairs=pairs),
            "banned": [party.hex() for party in banned],
            "backed_up_at": share.backed_up_at.isoformat() if share.backed_up_at else None,
            "received_policies": share.received_policies,
            "digest": digest.hex(),
            "extra": dict(extra),
        }
        if is_made_under_tpm(share, ref):
            record[MADE_UNDER_TPM] = True
        try:
            journal.create(name, json.dumps(record).encode())
        except JournalExists:
            entry = journal.read(name)
            if entry is None or json.loads(entry)["data_key"] != ref:  # another worker was first; use its record
                _keys_destroy(record)
                return share_store(share=share, opened=opened, pairs=pairs, digest=digest, extra=extra, banned=banned)
        # If another worker has erased the share meanwhile, undo the write, so that the share stays erased.
        state = queries.share_state(share.id)
        if state in (State.SUPERSEDED, State.ERASED, State.DISCARDED):
            _keys_destroy(record)
            journal.destroy(name)
            raise ShareUnusable(f"the share of key {share.id} was stored before, and is {state}")
        return record
    kept: dict[str, Any] = json.loads(entry)
    return kept


def _keys_destroy(record: Mapping[str, Any]) -> None:
    for ref in (record["data_key"], *(pair["data_key"] for pair in record["pairs"])):
        keystore().keys.destroy(ref)


@transaction.atomic
def share_row_from_journal(record: Mapping[str, Any]) -> tuple[KeyShare, bool]:
    """Create or complete a share's database row from its journal record. Return the row, and whether it changed.

    Raises PartyIdentity.DoesNotExist or IntegrityError if the database lacks the party's identity, user or policy.
    `keys.shares.lost_rows` prevents that.
    """
    fields: dict[str, Any] = {
        "gid": bytes.fromhex(record["gid"]),
        "threshold": record["threshold"],
        "parties": record["parties"],
        "public_key": bytes.fromhex(record["public_key"]),
        "chain_code": bytes.fromhex(record["chain_code"]),
        "data_key": record["data_key"],
        "sealed_share": base64.b64decode(record["sealed"]),
        "generation": record["generation"],
        "state": State.QUARANTINED,
        "quarantined_at": timezone.now(),
        "received_policies": record.get("received_policies", []),
    }
    if record.get("backed_up_at"):  # suspend a share from a backup until an operator decides about it
        fields |= {"state": State.ACTIVE, "activated_at": timezone.now(), "suspended": KeyShare.RESTORED}
        fields["backed_up_at"] = datetime.fromisoformat(record["backed_up_at"])
    key_id = uuid.UUID(record["key_id"])
    updated = queries.complete_created_share(key_id, fields)
    if not updated and not queries.share_exists(key_id):
        identity = queries.find_identity(bytes.fromhex(record["identity"]))
        if identity is None:
            raise PartyIdentity.DoesNotExist
        # With this lock, a change of the party's policy happens either before this row is made, or for this row too.
        predecessor = queries.lock_predecessor(record["predecessor"])
        new = KeyShare(
            id=key_id,
            user_id=record["user"],
            policy_id=_newest_policy(record, predecessor),
            predecessor=predecessor,
            name=predecessor.title if predecessor is not None else record.get("name", ""),
            identity=identity,
            scheme=record["scheme"],
            **fields,
        )
        queries.insert_share_later(new)
        updated = True
    if updated:
        pairs = record["pairs"]
        peers = [bytes.fromhex(pair["peer"]) for pair in pairs]
        sealed = [base64.b64decode(pair["sealed"]) for pair in pairs]
        # An earlier attempt to make this share may have banned a party. That ban was lifted since, so this clears it.
        queries.store_pairs(key_id, peers=peers, sealed=sealed, data_keys=[pair["data_key"] for pair in pairs])
        for party in record.get("banned", ()):
            PairRow.objects.get_or_create(
                share_id=key_id, peer=bytes.fromhex(party), defaults={"banned_at": fields["backed_up_at"]}
            )
    return share_read(key_id), updated


def _newest_policy(record: Mapping[str, Any], predecessor: KeyShare | None) -> uuid.UUID | str | None:
    """Return the id of a new share's policy, which may have changed since the journal's record was written.

    If the old share is still active, the database was restored from before the reshare, and the record is newer.
    """
    return record["policy"] if predecessor is None or predecessor.state == State.ACTIVE else predecessor.policy_id


def share_read(key_id: uuid.UUID) -> KeyShare:
    """Return a share's row with the party's identity."""
    return queries.share_with_identity(key_id)


# --- opening ------------------------------------------------------------------------------------------------------


def share_open(share: KeyShare, keys: Keys | None = None) -> Share:
    """Decrypt a share and check that it matches its database row.

    Raises ShareUnusable if the share can't be decrypted or doesn't match.
    """
    if share.sealed_share is None or share.data_key is None or share.gid is None:
        raise ShareUnusable(f"no share is stored for key {share.id}")
    aad = share_aad(key_id=share.id, gid=bytes(share.gid), scheme=share.scheme)
    try:
        plain = (keys or keystore().keys).unwrap(share.data_key, bytes(share.sealed_share), aad)
        opened = Share.decode(plain)
    except (KeyGone, Tampered, ValueError) as error:
        raise ShareUnusable(f"the share of key {share.id} can't be decrypted: {error}") from error
    if opened.gid != bytes(share.gid) or opened.public_key != bytes(share.public_key or b""):
        raise ShareUnusable(f"the sealed share of key {share.id} does not match its database row")
    return opened


def pair_open(row: PairRow, *, gid: bytes, keys: Keys | None = None) -> PairState | None:
    """Decrypt the state for oblivious transfers with one other party.

    Return None if that party is banned or the state was destroyed.
    """
    if row.banned_at is not None or row.sealed is None or row.data_key is None:
        return None
    aad = associated_data("pair/1", gid, bytes(row.peer))
    try:
        plain = (keys or keystore().keys).unwrap(row.data_key, bytes(row.sealed), aad)
    except (KeyGone, Tampered):
        return None
    return PairState.decode(plain)


class PairStates(Mapping[bytes, PairState]):
    """A share's states for oblivious transfers by the other parties' identities, without banned parties.

    Each state is decrypted when it is first used, because a signature needs only those with the other signers.
    """

    def __init__(self, rows: Iterable[PairRow], gid: bytes) -> None:
        self._rows, self._gid = {bytes(row.peer): row for row in rows}, gid
        self._open: dict[bytes, PairState | None] = {}

    def __getitem__(self, peer: bytes) -> PairState:
        if peer not in self._open:
            self._open[peer] = pair_open(self._rows[peer], gid=self._gid)
        if (state := self._open[peer]) is None:
            raise KeyError(peer)
        return state

    def __iter__(self) -> Iterator[bytes]:
        return (peer for peer in self._rows if peer in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)


def pairs_open(share: KeyShare) -> PairStates:
    """Return the states for oblivious transfers with the other parties, to be decrypted when they are used."""
    return PairStates(queries.pairs_of(share.id), bytes(share.gid or b""))
