"""What has really happened in a history, as the oracles know it from the keystores' files and the relay's messages.

Nothing here asks the product for an opinion. It only uses the product's decoders.
"""

import base64
import json
import uuid
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path

from django.conf import settings

from keys.models import PartyIdentity
from keys.shares.storage import share_aad
from keystore import keystore
from mpc.shares import Share
from tests.reshare.simulator.evidence import Evidence
from tests.reshare.simulator.secrecy import Thief


@dataclass
class StoredShare:
    """A share that a vertex has sealed. `content` is the file of its data key as it was written."""

    vertex: str
    party: bytes
    gid: bytes
    rid: bytes | None
    public_key: bytes
    threshold: int
    parties: tuple
    key_file: Path
    content: bytes = field(repr=False)
    encoded: bytes = field(repr=False)  # the share itself, for the thief
    journal_file: Path
    identity_file: Path | None
    pair_files: list
    sealed_at: float
    lost_at: float | None = None  # when it last stopped being intact
    is_released: bool = False  # its user has asked to delete it
    is_destroyed: bool = False  # the product has overwritten its data key
    was_absent: bool = False  # the product tried to, while the key was somewhere else

    @property
    def is_readable(self):
        """Whether its data key is in the keystore. A backup of the database then gives the share."""
        return self.key_file.exists() and self.key_file.read_bytes() == self.content


@dataclass
class Attempt:
    """A reshare attempt, with the parties that have journaled each step."""

    rid: bytes
    gid: bytes
    k: int
    old: tuple
    needed: int  # confirmations
    began_at: float
    digest: bytes | None = None
    dealers: set = field(default_factory=set)
    stored: set = field(default_factory=set)
    failed: set = field(default_factory=set)
    votes: set = field(default_factory=set)  # each (party, kind). A party that has lost its journal can cast both
    aborted_at: float | None = None
    accepts: dict = field(default_factory=dict)  # by party, the result of `judge_accept`
    carriers: set = field(default_factory=set)  # the parties that have proposed it again, or answered that

    @property
    def in_room(self):
        return self.dealers | self.stored

    @property
    def is_committed(self):
        return self.count("CONFIRMED") >= self.needed

    @property
    def is_aborted(self):
        return len(self.old) - self.count("ABORTED") < self.needed

    @property
    def is_complete(self):
        return len(self.accepts) >= self.needed

    def voters(self, kind):
        return {party for party, vote in self.votes if vote == kind}

    def count(self, kind):
        return len(self.voters(kind))


@dataclass
class Truth:
    """The facts of one history. Times are true seconds since its start, whatever a vertex's clock shows."""

    time: float = 0.0
    keys: list = field(default_factory=list)  # the public keys
    shares: dict = field(default_factory=dict)  # by party and gid
    attempts: dict = field(default_factory=dict)  # by rid, oldest first
    originals: dict = field(default_factory=dict)  # the content of each lost or damaged file that can come back
    destroyed_files: set = field(default_factory=set)  # the intact files that the product has destroyed
    lost_disks: set = field(default_factory=set)
    damaged: set = field(default_factory=set)  # the vertices that have had a storage fault
    has_repairs: bool = False  # a lost file or disk has come back
    has_records: bool = False  # operators have recorded a vertex as lost, perhaps wrongly
    strangers: set = field(default_factory=set)  # the vertices without peers
    cancelled: dict = field(default_factory=dict)  # by room, the vertex that has cancelled its request
    restored: set = field(default_factory=set)  # the vertices whose database or shares were restored
    evidence: Evidence = field(default_factory=Evidence)
    thief: Thief | None = None
    violations: dict = field(default_factory=dict)  # the details by signature
    excuses: list = field(default_factory=list)
    rescues: int = 0  # of keys that could sign in no other way

    def violate(self, signature, details):
        self.violations.setdefault(signature, f"at {settings.VERTEX_NAME}: {details}")

    def excuse_or_violate(self, excuse, signature, share):
        if excuse is None:
            self.violate(signature, f"key {self.keys.index(share.public_key) + 1}")
        else:
            self.excuses.append(excuse)

    @property
    def has_forgeries(self):
        return bool(self.thief and self.thief.forged)

    @property
    def has_lies(self):
        """Whether the thief has signed anything in a party's name. Pages can then show more than the journals have."""
        return self.has_forgeries or bool(self.thief and self.thief.seats)

    def see_restore(self, name):
        """Record that a vertex was restored, which has lost its operators' orders."""
        self.restored.add(name)
        self.evidence.ordered = {place: time for place, time in self.evidence.ordered.items() if place[0] != name}

    def is_intact(self, share):
        return share.vertex not in self.lost_disks and share.is_readable and share.journal_file.exists()

    def is_lost(self, share):
        """Return whether a fault or its user has taken a share away."""
        return not self.is_intact(share) and (share.is_released or not share.is_destroyed)

    def lost_at(self, share):
        """Return the last time at which a share was intact."""
        return self.time if share.lost_at is None else share.lost_at

    def is_gone(self, party):
        """Return whether a party can sign no message, because its disk or its identity key is lost."""
        shares = [share for share in self.shares.values() if share.party == party]
        return any(each.vertex in self.lost_disks or each.identity_file in self.originals for each in shares)

    def may_exist(self, share):
        """Return whether a share can be read now, or after its data key is brought back."""
        return share.is_readable or share.key_file in self.originals

    def generation(self, gid):
        return [share for share in self.shares.values() if share.gid == gid]

    def new_shares(self, rid):
        return [share for share in self.shares.values() if share.rid == rid]

    def attempts_of(self, key):
        """Return the attempts to reshare the key with this number, oldest first."""
        public_key = self.keys[key - 1]
        return [each for each in self.attempts.values() if self.generation(each.gid)[0].public_key == public_key]

    def is_replaced(self, gid):
        return any(attempt.gid == gid and attempt.is_complete for attempt in self.attempts.values())

    def vertex_of(self, party):
        return next((share.vertex for share in self.shares.values() if share.party == party), None)

    def quorums(self, public_key):
        """Return the intact shares of each generation of a key that has enough of them."""
        intact = defaultdict(list)
        for share in self.shares.values():
            if share.public_key == public_key and self.is_intact(share):
                intact[share.gid].append(share)
        return [shares for shares in intact.values() if len(shares) >= shares[0].threshold]

    def date_losses(self):
        for share in self.shares.values():
            if self.is_intact(share):
                share.lost_at = None
            elif share.lost_at is None:
                share.lost_at = self.time

    def find_shares(self):
        """Record the shares that the current vertex has sealed since the last call."""
        known = {share.journal_file for share in self.shares.values()}
        for file in sorted(set(Path(settings.VERTEX_KEYSTORE, "journal").glob("share.*")) - known):
            self.find_share(file)

    def find_share(self, file):
        """Decrypt and record the share in one of the current vertex's journal files. It may be a restored one."""
        entry, keys = json.loads(keystore().journal.read(file.name.replace(".", "/"))), file.parent.with_name("keys")
        bound = share_aad(key_id=uuid.UUID(entry["key_id"]), gid=bytes.fromhex(entry["gid"]), scheme=entry["scheme"])
        share = Share.decode(keystore().keys.unwrap(entry["data_key"], base64.b64decode(entry["sealed"]), bound))
        identity = PartyIdentity.objects.filter(public=share.identity).values_list("data_key", flat=True).first()
        original = self.shares.get((share.identity, share.gid))
        self.shares[share.identity, share.gid] = StoredShare(
            vertex=settings.VERTEX_NAME,
            party=share.identity,
            gid=share.gid,
            rid=original.rid if original else bytes.fromhex(entry["extra"].get("rid", "")) or None,
            public_key=share.public_key,
            threshold=share.t,
            parties=share.identities,
            key_file=keys / entry["data_key"],
            content=(keys / entry["data_key"]).read_bytes(),
            encoded=share.encode(),
            journal_file=file,
            identity_file=keys / identity if identity else None,
            pair_files=[keys / pair["data_key"] for pair in entry["pairs"]],
            sealed_at=original.sealed_at if original else self.time,
        )
