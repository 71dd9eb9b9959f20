"""What has really happened in a history, as the oracles know it from the keystores' files and the relay's messages.

Nothing here asks the product for an opinion. It only uses the product's decoders.
"""

import base64
import json
import uuid
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from pathlib import Path

from django.conf import settings

from keys.shares.storage import share_aad
from keystore import keystore
from mpc.shares import Share
from reshare.possession import messages

FRESH = 120  # seconds for which an erasure may rely on a proof
DAY = 86_400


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
    journal_file: Path
    pair_files: list
    proved_at: float  # when its holder last posted a proof, or else sealed it
    lost_at: float | None = None  # when it last stopped being intact
    is_destroyed: bool = False  # the product has overwritten its data key
    was_absent: bool = False  # the product tried to, while the key was somewhere else

    @property
    def is_readable(self):
        """Whether its data key is in the keystore. A backup of the database then gives the share."""
        return self.key_file.exists() and self.key_file.read_bytes() == self.content


@dataclass
class Attempt:
    """A reshare attempt. `votes` has the kind of each journaled vote by party."""

    rid: bytes
    gid: bytes
    old: tuple
    needed: int  # confirmations
    digest: bytes | None = None
    in_room: set = field(default_factory=set)
    votes: dict = field(default_factory=dict)
    intact_at_abort: set = field(default_factory=set)  # the parties that had their old shares when they voted to abort
    accepts: dict = field(default_factory=dict)  # by party: the excuse for a loss that its accept causes, or None
    carriers: set = field(default_factory=set)  # the parties that have proposed it again, or answered that
    is_overridden: bool = False

    @property
    def is_committed(self):
        return self.count("CONFIRMED") >= self.needed

    @property
    def is_aborted(self):
        return len(self.old) - self.count("ABORTED") < self.needed

    def count(self, kind):
        return sum(1 for vote in self.votes.values() if vote == kind)


@dataclass
class Waiver:
    """The waiver of a silent vertex. `rids` are the attempts that it can cover, or None for those of a move."""

    at: str
    holder: str
    rids: set | None
    proposed_at: float
    approved_at: float


@dataclass
class Truth:
    """The facts of one history. Times are true seconds since its start, whatever a vertex's clock shows."""

    time: float = 0.0
    keys: list = field(default_factory=list)  # the public keys
    shares: dict = field(default_factory=dict)  # by party and gid
    attempts: dict = field(default_factory=dict)  # by rid, oldest first
    originals: dict = field(default_factory=dict)  # the content of each lost or damaged file that can come back
    lost_disks: set = field(default_factory=set)
    damaged: set = field(default_factory=set)  # the vertices that have had a storage fault
    has_repairs: bool = False  # a lost file or disk has come back
    has_records: bool = False  # operators have recorded a vertex as lost, perhaps wrongly
    strangers: set = field(default_factory=set)  # the vertices without peers
    cancelled: dict = field(default_factory=dict)  # by room, the vertex that has cancelled its request
    restored: set = field(default_factory=set)  # the vertices whose database was restored
    set_back: dict = field(default_factory=lambda: defaultdict(list))  # by vertex, when its clock was set back
    challenged: dict = field(default_factory=lambda: defaultdict(list))  # by party and digest, when it asked for proofs
    posted: dict = field(default_factory=dict)  # when each challenge or report was first posted
    responded: dict = field(default_factory=dict)  # by asking and responding vertex, the newest response that arrived
    proposed: dict = field(default_factory=dict)  # by decision, the time of its first approval
    waivers: list = field(default_factory=list)
    violations: dict = field(default_factory=dict)  # the details by signature
    excuses: Counter = field(default_factory=Counter)

    def violate(self, signature, details):
        self.violations.setdefault(signature, f"at {settings.VERTEX_NAME}: {details}")

    def is_intact(self, share):
        return share.vertex not in self.lost_disks and share.is_readable and share.journal_file.exists()

    def may_exist(self, share):
        """Return whether a share can be read now, or after its data key is brought back."""
        return share.is_readable or share.key_file in self.originals

    def generation(self, gid):
        return [share for share in self.shares.values() if share.gid == gid]

    def new_shares(self, rid):
        return [share for share in self.shares.values() if share.rid == rid]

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
        """Decrypt and record the shares that the current vertex has sealed since the last call."""
        root, known = Path(settings.VERTEX_KEYSTORE), {share.journal_file for share in self.shares.values()}
        for file in sorted(set((root / "journal").glob("share.*")) - known):
            entry = json.loads(keystore().journal.read(file.name.replace(".", "/")))
            bound = share_aad(
                key_id=uuid.UUID(entry["key_id"]), gid=bytes.fromhex(entry["gid"]), scheme=entry["scheme"]
            )
            share = Share.decode(keystore().keys.unwrap(entry["data_key"], base64.b64decode(entry["sealed"]), bound))
            key_file, rid = root / "keys" / entry["data_key"], entry["extra"].get("rid")
            self.shares[share.identity, share.gid] = StoredShare(
                vertex=settings.VERTEX_NAME,
                party=share.identity,
                gid=share.gid,
                rid=bytes.fromhex(rid) if rid else None,
                public_key=share.public_key,
                threshold=share.t,
                parties=share.identities,
                key_file=key_file,
                content=key_file.read_bytes(),
                journal_file=file,
                pair_files=[root / "keys" / pair["data_key"] for pair in entry["pairs"]],
                proved_at=self.time,
            )

    def see_posted(self, body):
        """Record a challenge or report that the current vertex sends, in a room or in a letter."""
        if b"possession" in body[:16] and body not in self.posted:
            self.posted[body] = self.time
            if isinstance(parsed := messages.parse(body), messages.Challenge):
                self.challenged[parsed.party, parsed.digest].append(self.time)
            elif parsed is not None and parsed.proof:
                self.shares[parsed.party, parsed.gid].proved_at = self.time

    def see_read(self, body):
        """Record a response to a challenge of the current vertex."""
        report = messages.parse(body) if body in self.posted else None
        challenge = messages.parse(report.challenge) if isinstance(report, messages.Report) else None
        if challenge is not None and self.vertex_of(challenge.party) == settings.VERTEX_NAME:
            pair = settings.VERTEX_NAME, self.vertex_of(report.party)
            self.responded[pair] = max(self.posted[body], self.responded.get(pair, 0.0))

    def is_waived(self, at, share):
        """Return whether two operators have waived a share's vertex during its present outage, and recently."""
        return any(
            (waiver.at, waiver.holder) == (at, share.vertex)
            and (waiver.rids is None or share.rid in waiver.rids)
            and self.responded.get((at, share.vertex), 0.0) < waiver.proposed_at
            and (self.time < waiver.approved_at + DAY + 1 or max(self.set_back[at], default=0) > waiver.approved_at)
            for waiver in self.waivers
        )
