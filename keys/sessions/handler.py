"""The interface and the registry of session handlers. Each kind of session, such as signing, has one handler."""

from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping
from datetime import timedelta
from typing import Any, ClassVar

from keys.calls import operations
from keys.models import KeyShare, ProtocolSession
from keys.receipts.receipts import Receipt, find
from keys.sessions.lease import Lease
from keys.shares.bans import ban_parties
from mpc.errors import Blame
from mpc.protocol import Checkpoint, Frame, Protocol, Rng
from vertex.errors import ApiError


class SessionHandler(ABC):
    """The code for one kind of session. Each is a `OneShotHandler` or a `ReplayedHandler`.

    Its methods run in the worker that holds the session's lease. Only `expects`, `error`, `handle_failure` and
    `fail_calls` may also run in other processes, before a worker has begun the session.
    """

    name: ClassVar[str]
    #: The value of `params["variant"]` in this handler's sessions, if their kind has several handlers.
    variant: ClassVar[str] = ""
    queue: ClassVar[str]
    #: The time that a session may take once its room is full.
    time_limit: ClassVar[timedelta]

    def begin(self, session: ProtocolSession) -> bool:
        """Prepare a session before its protocol starts.

        Return True if the caller must store the state `running` and ``session.params``. Put values into
        ``session.params`` if they must be the same when the protocol is replayed.
        """
        return True

    def before_join(self, session: ProtocolSession, lease: Lease) -> None:
        """Do what must precede a worker's joining of the room. An ApiError ends the session."""

    def join_wait(self, session: ProtocolSession) -> float | None:
        """Return the seconds for which a worker waits until the room is full, or None for the usual time."""
        return None

    def needed_parties(self, session: ProtocolSession) -> Collection[str]:
        """Return the parties (hex) that must take part. Other parties of the share may fill the room's other places."""
        return list(session.params.get("parties", ()))

    def expects(self, session: ProtocolSession, share: KeyShare) -> bool:
        """Return whether the party of another share at this vertex may belong in this session's room."""
        return bytes(share.identity.public).hex() in (*self.needed_parties(session), *session.share.parties)

    def begin_to_wait(self, session: ProtocolSession) -> None:
        """End the session if it is no longer allowed. Called when not all parties have joined its room in time."""

    @abstractmethod
    def protocol(self, session: ProtocolSession, rng: Rng) -> Protocol[Any]:
        """Return the generator that runs this session's protocol."""

    def checkpoint(self, session: ProtocolSession, lease: Lease, checkpoint: Checkpoint) -> Any:
        """Do the action that the protocol requests, such as writing to the database, and return its result."""
        raise TypeError(f"sessions of kind {self.name} do not support {type(checkpoint).__name__}")

    @abstractmethod
    def finish(self, session: ProtocolSession, lease: Lease, result: Any) -> None:
        """Store the protocol's result. Idempotent.

        Also set the session's state: `settling` if the parties must still exchange receipts, else `done`. With
        `settling`, also store ``session.params``.
        """

    def record_bans(self, session: ProtocolSession, blame: Blame) -> None:
        """Ban the blamed parties if the error demands that (``blame.ban``).

        The ban is stored before the caller learns that the session has failed.
        """
        if blame.ban:
            ban_parties(session.share, blame.culprits, reason=blame.reason)

    def error(self, session: ProtocolSession, error: ApiError) -> ApiError:
        """Return the error that the client gets if the session fails: by default ``error`` itself."""
        return error

    def handle_failure(self, session: ProtocolSession) -> bool:
        """Update the key after its protocol has failed. Called in the transaction that records the failure.

        Return True if the parties must still exchange receipts. The session then continues in the state `settling`.
        """
        return False

    def fail_calls(self, session: ProtocolSession, error: ApiError) -> None:
        """Answer the session's call with its error. Called in the transaction that records the failure."""
        if session.operation_id:
            operations.finish(operation_id=session.operation_id, error=error)


class OneShotHandler(SessionHandler):
    """A handler whose protocol runs in one worker's memory: signing, an export, or a kit.

    Its randomness and its messages are never stored, so nothing can replay them. A crash ends the session.
    """

    def can_begin(self, session: ProtocolSession) -> bool:
        """Return whether this party may send its first message before it knows that all parties take part."""
        return False

    def round_wait(self, session: ProtocolSession, round: int) -> float | None:
        """Return the seconds after which a round of a signature or export times out, or None for the usual time."""
        return None


class ReplayedHandler(SessionHandler):
    """A handler whose protocol makes shares: a key generation, an import, or a reshare.

    Its seed and its messages are stored, so that any worker can replay them. Afterwards the parties exchange receipts.
    """

    #: The maximum age of a session that only waits until the other parties have finished. Up to this age, the worker
    #: restores the session's room if the relay has lost it.
    restores_room_for: ClassVar[timedelta] = timedelta(days=1)

    def compare_hellos(self, own: Frame, others: Collection[Frame]) -> None:
        """Raise ParameterMismatch if these hellos disagree. `others` are unverified, and some may still be to come.

        Only a protocol that rejects the hellos of unexpected parties needs this, because it would keep waiting.
        """

    def expected_receipts(self, session: ProtocolSession) -> dict[bytes, set[str]]:
        """Return the identities (hex) of the parties whose receipts this session expects.

        The dictionary's keys are the ids of the key generations or reshares that the receipts are about.
        """
        return {bytes(session.sid or b""): set(session.params.get("parties", []))}

    def accepts_receipt(self, receipt: Receipt) -> bool:
        """Return whether a receipt from an expected signer is of a kind that belongs to this session."""
        return True

    def store_other_receipts(self, session: ProtocolSession, verified: Mapping[bytes, Receipt]) -> list[bytes]:
        """Store those of the unexpected receipts that this session needs. Return the new ones."""
        return []

    def receive_early_receipt(self, session: ProtocolSession, lease: Lease, receipt: bytes) -> None:
        """Handle a receipt that arrived while the protocol still runs. Its signature is not verified yet.

        Raises Abort if the receipt shows that the protocol can't succeed any more.
        """

    def call_needs_receipt_of(self, session: ProtocolSession, party: bytes) -> bool:
        """Return whether the session's call can't be answered until a receipt of this party arrives."""
        stored = {receipt.party for _, receipt in find(bytes(session.sid or b""))}
        return party.hex() in session.params.get("parties", []) and party not in stored

    def receive_statement(self, session: ProtocolSession, statement: bytes) -> bool:
        """Verify and store another party's description of a key generation or reshare (`preimage`).

        Return whether the description was valid and new.
        """
        return False

    def ledger_messages(self, session: ProtocolSession) -> list[bytes]:
        """Return the ledger entries and proofs of possession that the room's other parties need."""
        return []

    def receive_report(self, session: ProtocolSession, message: bytes) -> bool | None:
        """Store a message of that kind if it is a report that must precede the receipts, or else return None.

        Return whether the key may now change.
        """
        return None

    def receive_ledger_message(self, session: ProtocolSession, message: bytes) -> bool:
        """Verify and store another party's message of that kind. Return whether the key may now change."""
        return False

    def advance(self, session: ProtocolSession) -> bool:
        """Update the key according to the stored receipts. Return True if no more receipts are needed."""
        return True


Handler = OneShotHandler | ReplayedHandler
_handlers: dict[tuple[str, str], Handler] = {}  # by kind and variant


def register(handler: Handler) -> None:
    """Register the handler of one kind of session. `node.apps` lists them."""
    _handlers[handler.name, handler.variant] = handler


def handler_of(session: ProtocolSession) -> Handler:
    """Return the handler of a session."""
    return _handlers[session.kind, session.params.get("variant", "")]


def is_replayed(session: ProtocolSession) -> bool:
    """Return whether a session survives the crash of its worker."""
    return isinstance(handler_of(session), ReplayedHandler)


def makes_shares(kind: str) -> bool:
    """Return whether this kind of session is a key generation, an import or a reshare."""
    return isinstance(_handlers[kind, ""], ReplayedHandler)


def replayed_handler_of(session: ProtocolSession) -> ReplayedHandler:
    """Return the handler of a session that exchanges receipts."""
    handler = handler_of(session)
    if not isinstance(handler, ReplayedHandler):
        raise TypeError(f"sessions of kind {session.kind} have no receipts")
    return handler


def queue_of(kind: str) -> str:
    """Return the name of the task queue for sessions of this kind."""
    return _handlers[kind, ""].queue


def kinds_of(queue: str) -> list[str]:
    """Return the kinds of sessions whose tasks are in this queue."""
    return [handler.name for handler in _handlers.values() if handler.queue == queue and not handler.variant]
