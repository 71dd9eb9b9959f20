"""The exchange of receipts between the parties of a session, through the session's room at the relay.

Receipts contain only a hash of the description of the key generation or reshare. So each party also posts this
description (the statement).

If the relay loses the room, its parties restore it. One that has finished the protocol has destroyed its log, but keeps
its messages of the last round until the outcome, as the relay has seen them. A departing party that lacks earlier ones
fails at `store_by`.

A party whose outcome is final posts `settled`, and stays until all have, so that lost receipts return. After an abort,
the outcome is final once every new holder has declared its share destroyed, has signed FAILED or is recorded as lost,
or once another attempt is complete. A party leaves at once if another is recorded as lost. Otherwise it polls ever more
rarely, for at most a day (keygen) or 30 days (reshare). `settled` is unsigned, because forging it does no more harm
than losing receipts.
"""

import time
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

import msgspec
from django.db import connection, transaction

from keys.models import ProtocolSession
from keys.receipts import receipts
from keys.sessions import failover, queries, relays
from keys.sessions.exchanges import exchange
from keys.sessions.failure_notices import FailureNotice, read_notices
from keys.sessions.handler import replayed_handler_of
from keys.sessions.lease import Lease
from keys.sessions.move_batches import commit_all, together
from keys.sessions.relay_health import Service, watching
from keys.sessions.rooms import is_unknown_room, restore_room
from relay.client import PROTOCOL_SLOT, Exchanged, Message, RelayRefused, RelayUnavailable

RECEIPT, STATEMENT, LEDGER = "receipt/", "statement/", "ledger/"
SETTLED = "settled"  # name of the unsigned message by which a party says that it no longer needs the room

# The maximum size (bytes) and number of the messages that one exchange posts. The next exchange posts the rest.
MAX_OUTGOING_BYTES, MAX_OUTGOING = 4 << 20, 1_000


@dataclass(frozen=True)
class ExchangeResult:
    """The new verified receipts, and the received statements (not verified yet).

    `unfinished` is true if there was more to post than one exchange may. `notices` are of parties that have failed.
    """

    receipts: list[bytes]
    statements: list[bytes]
    unfinished: bool = False
    notices: list[FailureNotice] = field(default_factory=list)
    entries: list[bytes] = field(default_factory=list)  # messages for the ledger, not verified yet
    has_reports: bool = False  # whether reports about shares were stored that may change the key
    is_cut_short: bool = False  # whether messages have ended the wait early, so that the relay expects another request

    def __add__(self, other: "ExchangeResult") -> "ExchangeResult":
        """Join the results of two relays."""
        return ExchangeResult(
            self.receipts + other.receipts,
            self.statements + other.statements,
            self.unfinished or other.unfinished,
            self.notices + other.notices,
            list(dict.fromkeys(self.entries + other.entries)),
            self.has_reports or other.has_reports,
            self.is_cut_short or other.is_cut_short,
        )


def keep_last_round(session: ProtocolSession, messages: list[Message]) -> None:
    """Put this party's last messages of the protocol into `session.params`, which the handler stores with its result.

    Another party still needs them if the relay loses them now. They need no seal, because the relay has seen them too.
    """
    session.params["last_round"] = msgspec.to_builtins(messages)


def exchange_receipts(
    session: ProtocolSession, lease: Lease, *, wait: float, settled: bool = False, is_resumed: bool = False
) -> ExchangeResult:
    """Post the stored receipts that the room lacks, and store the other parties' valid new receipts.

    If ``settled`` is true, also post that this party no longer needs the room. Then wait up to ``wait`` seconds until
    the key can change, or until all parties have settled. With fewer messages, the caller would have to update the key
    after each of them.

    If the relay fails or has no new receipts, do the same at the further relays, without waiting. If there is none and
    the relay has lost the room, only create the room again. The next call then posts everything. A call that only
    resumes a wait (``is_resumed``) turns to the further relays only after a failure.
    """
    party = bytes(session.share.identity.public).hex()
    signers = replayed_handler_of(session).expected_receipts(session)
    stored = _stored_messages(session, list(signers)) | ({SETTLED: b""} if settled else {})
    if session.poll_at is not None:  # no news have woken this session, so the relay may have lost messages
        session.poll_at, session.posted, wait = None, [], 0.0
    outgoing, posted = _outgoing(session, party, stored, session.posted)
    everything, all_posted = _outgoing(session, party, stored, ())
    further = failover.further_answers(session, lease, [everything])
    take = partial(_take_answer, session, lease, signers, stored)
    lease.renew()
    connection.close()
    try:
        failover.check_relay(session)
        answer, is_cut_short = _post_and_read(session, party, outgoing, stored, wait=wait, settled=settled)
    except (RelayRefused, RelayUnavailable) as error:
        if (first := next(further, None)) is None:
            if not is_unknown_room(error):
                raise
            restore_room(session, session.relay)
            lease.update(cursor="", posted=[])
            session.cursor, session.posted = "", []
            return ExchangeResult([], [])
        (url, answer), posted, is_cut_short = first, all_posted, False
        failover.move(session, lease, url)
    result = replace(take(session.relay, answer, posted), is_cut_short=is_cut_short)
    # Go on even if all parties seem to have settled, because a relay can forge that message.
    while not (result.receipts or result.unfinished or is_resumed):
        if (found := next(further, None)) is None:
            break
        result += take(*found, all_posted)
    return result


def may_have_news(session: ProtocolSession) -> bool:
    """Return whether an exchange could bring or restore a message. This needs no lease and no database."""
    party = bytes(session.share.identity.public).hex()
    for url in (session.relay, *failover.further_relays(session)):
        is_own = url == session.relay
        try:
            with watching(url, Service.ROOMS):
                answer = relays.relay(url).exchange(session.room, party=party, after=session.cursor if is_own else "")
        except (RelayRefused, RelayUnavailable):
            return True
        if any(is_own or message.session not in (PROTOCOL_SLOT, *session.posted) for message in answer.messages):
            return True
    return False


def _take_answer(
    session: ProtocolSession,
    lease: Lease,
    signers: dict[bytes, set[str]],
    stored: dict[str, bytes],
    url: str,
    answer: Exchanged,
    posted: set[str],
) -> ExchangeResult:
    """Store a relay's answer. If a further relay has new receipts, the session moves there.

    Reports come first. Otherwise a crash could lose the report of a missing share, and operators could waive it as
    silence.
    """
    entries = {
        message.body: None
        for message in answer.messages
        if message.session.startswith(LEDGER) and stored.get(message.session) != message.body
    }
    reports: dict[bytes, bool] = {}
    for entry in entries:
        lease.renew()
        if (may_change_key := replayed_handler_of(session).receive_report(session, entry)) is not None:
            reports[entry] = may_change_key
    store = partial(_store_answer, session, lease, answer, signers, stored, posted)
    new, changes = together(commit_all, partial(store, is_own=url == session.relay, has_reports=any(reports.values())))
    vars(session).update(changes)
    unfinished = url == session.relay and not posted >= stored.keys()
    if new and url != session.relay:
        failover.move(session, lease, url)
    statements = [message for message in answer.messages if message.session.startswith(STATEMENT)]
    unknown = [statement.body for statement in statements if stored.get(statement.session) != statement.body]
    notices = read_notices(session, answer.messages)
    others = [entry for entry in entries if entry not in reports]
    return ExchangeResult(new, unknown, unfinished, notices, others, any(reports.values()))


@transaction.atomic(savepoint=False)
def _store_answer(
    session: ProtocolSession,
    lease: Lease,
    answer: Exchanged,
    signers: dict[bytes, set[str]],
    stored: dict[str, bytes],
    posted: set[str],
    *,
    is_own: bool,
    has_reports: bool,
) -> tuple[list[bytes], dict[str, Any]]:
    """Store the valid new receipts in a relay's answer. Return them, and the new values of the session's fields.

    `is_own`: whether that relay is the session's. Nothing is remembered about the room at a further one.
    `has_reports`: whether the answer had reports that may change the key.
    """
    named = [
        (_receipt_name(message.body), message) for message in answer.messages if message.session.startswith(RECEIPT)
    ]
    new = _store_receipts({message.body: None for name, message in named if name not in stored}, session, signers)
    known = {*stored, *map(_receipt_name, new)}
    in_room = {name for name, message in named if name in known and not message.receiver}
    settled = {message.sender for message in answer.messages if message.session == SETTLED}
    settled &= signers.get(bytes(session.sid or b""), set())
    fields: dict[str, Any] = {"settled": sorted({*session.settled, *settled})}
    if is_own:
        fields |= {"cursor": answer.cursor, "posted": sorted(posted | in_room)}
    if SETTLED in stored and session.params.get("last_round"):  # no party needs it after the outcome
        fields["params"] = session.params | {"last_round": []}
    if any(getattr(session, name) != value for name, value in fields.items()):
        # After such news, the worker reads the orders and the room again. That covers all reasons to wake it.
        fields |= {"woken": False} if new or has_reports else {}
        lease.extend(**fields, poll_at=None)
    return new, fields


def _post_and_read(
    session: ProtocolSession,
    party: str,
    outgoing: list[Message],
    stored: dict[str, bytes],
    *,
    wait: float,
    settled: bool,
) -> tuple[Exchanged, bool]:
    """Post messages, and read the other parties' until enough of them are new, but at most ``wait`` seconds.

    The relay can't count the new ones, because parties repeat each other's receipts. A new message for the ledger ends
    the wait, because it may be a challenge for which another party's vote waits.

    Also return `ExchangeResult.is_cut_short`.
    """

    def count_new() -> int:
        if settled:
            return sum(1 for message in read if message.session == SETTLED)
        return len(
            {message.session for message in read if message.session.startswith((RECEIPT, STATEMENT))} - stored.keys()
        )

    signers = {*session.params.get("parties", [])} - {party}
    wanted = (session.room_size or 0) - 1 - len(session.settled) if settled else session.awaited or len(signers)
    until, cursor, read = time.monotonic() + (0.0 if settled and wanted <= 0 else wait), session.cursor, list[Message]()
    while True:
        left = max(0.0, until - time.monotonic())
        answer = exchange(session, outgoing, after=cursor, wait=left, want=max(1, wanted - count_new()))
        read += answer.messages
        has_entry = any(message.session.startswith(LEDGER) and message.session not in stored for message in read)
        is_over = not (answer.messages and left) or (settled and count_new() >= wanted)
        if is_over or has_entry or count_new() >= wanted or len(read) > MAX_OUTGOING:
            return Exchanged(tuple(read), answer.cursor, answer.refused), not is_over
        outgoing, cursor = [], answer.cursor


def _stored_messages(session: ProtocolSession, subjects: list[bytes]) -> dict[str, bytes]:
    """Return the stored receipts, statements and entries to post to the session's room, by message name."""
    found = queries.receipts_and_statements(subjects, session.sid, receipt_prefix=RECEIPT, statement_prefix=STATEMENT)
    entries = replayed_handler_of(session).ledger_messages(session)
    return found | {LEDGER + receipts.fingerprint(entry).hex(): entry for entry in entries}


def _receipt_name(encoded: bytes) -> str:
    return RECEIPT + receipts.fingerprint(encoded).hex()


def _outgoing(
    session: ProtocolSession, party: str, stored: dict[str, bytes], in_room: Collection[str]
) -> tuple[list[Message], set[str]]:
    """Return the messages to post to a room that has those named `in_room`, and the names of all that it then has."""
    posted = set(in_room)
    messages = [] if posted else msgspec.convert(session.params.get("last_round", []), list[Message])
    size = 0
    for slot, body in stored.items():
        if slot in posted:
            continue
        size += len(body)
        if messages and (size > MAX_OUTGOING_BYTES or len(messages) == MAX_OUTGOING):
            break
        messages.append(Message(slot, 0, party, "", body))
        posted.add(slot)
    return messages, posted


def _store_receipts(received: Iterable[bytes], session: ProtocolSession, signers: dict[bytes, set[str]]) -> list[bytes]:
    """Store the receipts that are valid and that the session needs. Return the new ones.

    All other receipts are dropped. Otherwise strangers could fill the database, because anybody can create identities
    and sign receipts.
    """
    handler, expected, unexpected = replayed_handler_of(session), {}, {}
    for encoded in received:
        try:
            receipt = receipts.parse(encoded)
        except receipts.BadReceipt:
            continue
        if receipt.party.hex() in signers.get(receipt.subject, ()) and handler.accepts_receipt(receipt):
            expected[encoded] = receipt
        else:
            unexpected[encoded] = receipt
    others = handler.store_other_receipts(session, unexpected) if unexpected else []
    return receipts.store_all(expected) + others
