"""The contents of letters, as JSON. Unknown fields are ignored, so that later releases can add some."""

from datetime import datetime
from typing import Annotated, Any, Literal
from uuid import UUID

from msgspec import Meta, Struct

from keys.erasures.facts import Claim
from mpc.wire import MAX_BATCH
from peers.letters.fields import Hex32, Hex64, Letter, Time
from peers.letters.plan_kinds import Ask, End, Position, Start, Vertices
from reshare.ledger.entries import LedgerEntry

MAX_LISTED = 200  # parties or decisions in one letter
MAX_SIGNERS = 1_000
MAX_POSSESSION = 400  # challenges and answers in one letter, of up to 1 kB each
Decisions = Annotated[list[UUID], Meta(max_length=MAX_LISTED)]


class RequestedSignature(Struct, frozen=True, omit_defaults=True):
    """One request for a signature. `body` has the fields of the call that state what is signed.

    With `may_wait`, the request stays open until `not_after` if operators must approve it. `request_id` is the
    caller's X-Request-Id, which the recipient must validate. `request_signatures` stand beside `body`, because
    they are not part of what is signed.
    """

    id: UUID
    body: dict[str, Any]
    not_after: Time
    may_wait: bool = False
    request_id: str = ""
    request_signatures: list[str] = []


class Invitation(Letter, frozen=True, tag="sign"):
    """The call to sign requests in the room `topic`. Without `room`, it only asks whether the recipient would sign.

    `party` and `gid` name the recipient's share. `signers` are the room's parties, the sender's first. `membership` is
    that party's signature that it belongs to the sender.
    """

    topic: UUID
    room: bool
    gid: Hex32
    party: Hex32
    signers: Annotated[list[Hex32], Meta(min_length=2, max_length=MAX_SIGNERS)]
    membership: Hex64
    requests: Annotated[list[RequestedSignature], Meta(min_length=1, max_length=MAX_BATCH)]


class Reply(Struct, frozen=True, omit_defaults=True):
    """A vertex's reply to one request. It never contains rules or amounts. `decision` is the approval that waits.

    `cause` is one of `keys.policies.signed_by.CAUSES`, or empty.
    """

    outcome: Literal["ready", "approval", "refused", "clock"]
    err_type: Annotated[str, Meta(pattern=r"\A[a-z_]{0,64}\Z")] = ""
    decision: UUID | None = None
    cause: Annotated[str, Meta(pattern=r"\A[a-z_]{0,64}\Z")] = ""


class Answer(Letter, frozen=True, tag="answer"):
    """The replies to the requests of a letter, by their ids. `others` is the reply to all requests not listed.

    A vertex that signs all requests at once sends no answer. A vertex that was a generation behind writes again when
    its share can sign, with that generation's id in `activated`.
    """

    topic: UUID
    replies: Annotated[dict[UUID, Reply], Meta(max_length=MAX_BATCH)] = {}
    others: Reply | None = None
    activated: Hex32 | None = None


class Decided(Letter, frozen=True, tag="decided"):
    """The news that these decisions of the sender's operators no longer wait. It is repeated until `Settled` comes.

    After a restore, the sender asks whether the recipient still waits for the decisions `revived`, and whether it has
    signed the sender's `requests`.
    """

    decisions: Decisions
    revived: Decisions = []
    requests: Decisions = []


class Settled(Letter, frozen=True, tag="settled"):
    """The news that the sender no longer waits for these decisions of the recipient's operators.

    If it `is_receipt` for `Decided`, the request goes on. Otherwise unused approvals of payments end too.
    The answer to a restored vertex also has the decisions that are still `awaited`, and the requests that are `signed`.
    """

    decisions: Decisions
    is_receipt: bool = False
    awaited: Decisions = []
    signed: Decisions = []


class Stated(Struct, frozen=True):
    """The sender's statement that these parties of its own sign for exactly these vertices, at a time by its clock.

    With `has_signed_by`, they sign only signed requests.
    """

    parties: Annotated[list[Hex32], Meta(max_length=MAX_LISTED)]
    callers: Vertices
    at: Annotated[datetime, Meta(tz=True)]
    has_signed_by: bool = False


Statements = Annotated[list[Stated], Meta(max_length=MAX_LISTED)]
Digests = Annotated[dict[Hex32, Annotated[str, Meta(max_length=64)]], Meta(max_length=MAX_LISTED)]


class WhichParties(Letter, frozen=True, tag="which_parties"):
    """The question which of these parties are the recipient's. Each comes with a proof that the sender shares its key.

    The answer repeats `cursor`. Both have `statements` about the keys of which their recipient is a known holder.
    `ledger` begins an exchange of `LedgerEvidence`.
    """

    topic: UUID
    proofs: Annotated[dict[Hex32, Hex32], Meta(max_length=MAX_LISTED)]
    cursor: Annotated[str, Meta(max_length=100)] = ""
    statements: Statements = []
    ledger: Digests = {}
    drill_days: Digests = {}  # as in `LedgerEvidence`
    attempts: Digests = {}  # the same
    possession: Annotated[list[bytes], Meta(max_length=MAX_POSSESSION)] = []  # see `reshare.ledger.proofs_by_letter`
    without_room: Annotated[list[Hex32], Meta(max_length=MAX_LISTED)] = []  # the `attempts` whose room the sender lacks
    erasures: Annotated[list[Claim], Meta(max_length=MAX_LISTED)] = []  # see `peers.erasures`
    share_reports: Annotated[list[bytes], Meta(max_length=MAX_LISTED)] = []  # see `peers.missing_shares`


class Parties(Letter, frozen=True, tag="parties"):
    """The answer to `WhichParties`: the sender's parties, each with its signature that it belongs to the sender."""

    topic: UUID
    memberships: Annotated[dict[Hex32, Hex64], Meta(max_length=MAX_LISTED)] = {}
    cursor: Annotated[str, Meta(max_length=100)] = ""
    statements: Statements = []
    deferred: Annotated[list[Hex32], Meta(max_length=MAX_LISTED)] = []  # the `gid` of each claim to send again later


class LedgerEvidence(Letter, frozen=True, tag="accounts"):
    """The sender's evidence about generations on which two ledgers differ, and its own digest for each, by `gid`.

    An empty digest asks for the recipient's evidence. `turn` counts the letters of this exchange. `drill_days` has
    second digests, of the days from which drills count.

    `attempts` has third digests, which include the open attempts. Only a letter with one gets those attempts in
    response, because a holder that sends none would erase its share without asking for proofs.

    A letter with `backups` only announces these declarations about the sender's automatic backups.
    """

    turn: Annotated[int, Meta(ge=1)]
    digests: Digests = {}
    entries: Annotated[list[LedgerEntry], Meta(max_length=MAX_LISTED)] = []
    drill_days: Digests = {}
    attempts: Digests = {}
    backups: Annotated[list[bytes], Meta(max_length=MAX_LISTED)] = []


Content = (
    LedgerEvidence | Invitation | Answer | Decided | Settled | WhichParties | Parties | Ask | Position | Start | End
)
# All that a peer which is limited to receipts can send and get: the ledger's evidence, and whose parties it is about.
RECEIPT_LETTERS = (LedgerEvidence, WhichParties, Parties)
