"""Functions that append events to the audit log, and sign the number and hash of its last event.

Events commit one at a time, which limits throughput. With commit latency F and database round trip R, ECDSA with a
spending limit allows 1 / (3 * (0.25 ms + F)) signing runs per second per vertex. The final rule check allows 1 / (F +
4R) per key, and 1 / (F + 2R) across keys that share a limit. One peer's messages through one relay are capped at 200
per second. These ceilings come from counting commits and round trips, not from measurement, and ignore CPU time.

Commits that contain events are always flushed. Otherwise the SIEM or the journal could learn of an event that a crash
then loses.
"""

import hashlib
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from typing import Any

from django.db import connection, transaction
from django.utils import timezone

from audit import chain, heads, queries, selectors
from audit.models import AuditHead
from audit.peer_names import with_party_names
from vertex.requests import request_id

_ACTION = re.compile(r"[a-z_]+(\.[a-z_]+)+\Z")
_ACTOR = re.compile(r"(admin|system|user:[0-9a-f-]{36}|operator:.{1,150}|peer:.{1,64})\Z")
_MAX_DATA = 65_536  # characters of an event's data as JSON
_SIGNED = frozenset({"passkey", "proof"})  # fields whose signatures the check of the log needs
_Event = tuple[str, str, str, list[str]]  # the arguments of `append`
_held: ContextVar[list[_Event] | None] = ContextVar("held", default=None)
_watched: ContextVar[tuple[Collection[str], list[tuple[int, bytes]]] | None] = ContextVar("watched", default=None)


def record(*, action: str, actor: str, subject: str, data: dict[str, Any]) -> None:
    """Append an event to the audit log. Call this at the end of the transaction that makes the change.

    Do no work and no I/O after this call, because no other transaction can append events until this one ends.

    The data get `party_names` if they mention a party of a peer, so that the name outlasts the peer.
    If the data are too long for an event, their longest fields are recorded as length and hash.

    Raise RuntimeError outside a transaction. Raise ValueError for an actor, action or data that the log can't hold. The
    caller must then roll back, because the change would have no event.
    """
    record_each(action=action, actor=actor, subject=subject, data=[data])


def record_each(
    *,
    action: str,
    actor: str,
    subject: str,
    data: Sequence[dict[str, Any]],
    names: Mapping[str, str | None] | None = None,
) -> None:
    """Append one event for each item of `data`. Call this at the end of the transaction, like `record`.

    Pass the result of `holders_of` as `names` to save the queries for `party_names`.
    """
    if not data:
        return
    if not connection.in_atomic_block:
        raise RuntimeError("record events in the transaction that makes the change")
    if not _ACTION.match(action) or not _ACTOR.match(actor):
        raise ValueError(f"invalid action or actor (see _ACTION and _ACTOR): {action}, {actor}")
    if caused := request_id():
        data = [{"request_id": caused} | details for details in data]
    _append_or_hold((action, actor, subject, [_fitted(with_party_names(subject, details, names)) for details in data]))


def _fitted(data: dict[str, Any]) -> str:
    """Return an event's data as JSON. Replace the longest fields by their length and hash until the data fit."""
    text = chain.canonical(data)
    if len(text) <= _MAX_DATA:
        return text
    fields = {name: chain.canonical(value) for name, value in data.items() if name not in _SIGNED}
    for name, field in sorted(fields.items(), key=lambda field: -len(field[1])):
        data = data | {name: {"omitted_characters": len(field), "sha256": hashlib.sha256(field.encode()).hexdigest()}}
        if len(text := chain.canonical(data)) <= _MAX_DATA:
            return text
    raise ValueError(f"event data must have at most {_MAX_DATA} characters")


def _append_or_hold(event: _Event) -> None:
    if (held := _held.get()) is not None:
        held.append(event)
    else:
        append(*event)


@contextmanager
def recorded_last() -> Iterator[None]:
    """Append the events of the `with` block at its end, so that a transaction with many changes locks the log last.

    An error drops the block's events. So a savepoint in the block needs a block of its own, which passes its events on
    only if it succeeds.
    """
    held: list[_Event] = []
    token = _held.set(held)
    try:
        yield
    finally:
        _held.reset(token)
    for event in held:
        _append_or_hold(event)


def append(action: str, actor: str, subject: str, data: list[str]) -> None:
    """Write events to the log. The database locks the log, and computes the hashes (migration `0005_append`).

    It checks the foreign keys of the transaction's new rows first, so that the log's lock comes last.
    """
    queries.append_events_later(action, actor, subject, data)
    actions, events = _watched.get() or ((), [])
    if action in actions:
        transaction.on_commit(partial(events.append, selectors.chain_head()))


@contextmanager
def committed(actions: Collection[str]) -> Iterator[list[tuple[int, bytes]]]:
    """Yield a list that gets the number and hash of each event with these actions that the `with` block commits."""
    events: list[tuple[int, bytes]] = []
    token = _watched.set((actions, events))
    try:
        yield events
    finally:
        _watched.reset(token)


def head_sign(*, vertex: str, sign: Callable[[bytes], bytes]) -> AuditHead:
    """Return the signed number and hash of the last event. Sign them only if no signed head covers this event yet.

    `sign` returns an ECDSA signature (P-256, SHA-256, DER) by the vertex's identity key.
    """
    if (current := selectors.current_head()) is not None:
        return current
    seq, digest = selectors.chain_head()
    now = timezone.now()
    statement = heads.own_statement(vertex=vertex, seq=seq, digest=digest, time=now)
    return AuditHead.objects.create(
        seq=seq, hash=digest, time=now, statement=statement, signature=sign(statement.encode())
    )
