"""Executor of the commit rule (`reshare.rule`).

It takes a snapshot, performs the first permitted transition, and starts again. A crash between two steps does no harm,
because the next snapshot shows what is left to do.

The keys of a batch take their steps side by side, and share commits and disk flushes. The steps of each key keep their
order, and each is durable before the next begins.
"""

from collections.abc import Set
from contextlib import nullcontext
from dataclasses import dataclass, field
from functools import cache
from typing import Any

import structlog

from audit import peer_names
from keys.receipts import audit_heads, vertex_signatures
from keys.sessions.move_batches import one_commit, short_waits, step_aside, together
from keystore.directory import one_flush
from reshare.engine.holds import mark_holds
from reshare.engine.lock import exclusively, those_free
from reshare.engine.missing_shares import record_missing
from reshare.engine.outside_room import pass_on_receipts
from reshare.engine.proof_exchange import exchange_proofs
from reshare.engine.snapshot import Snapshot, take_snapshots
from reshare.engine.status import confirm_deletions, update_status
from reshare.engine.step_runner import Results, StepRunner
from reshare.engine.unsigned_receipts import new_holders_vertices, vouched_move
from reshare.evidence import acceptor_record, certificates
from reshare.orders.wake import wake_worker
from reshare.rule.steps import Database, Journal, Send
from reshare.rule.table import EnabledTransition, enabled
from reshare.rule.types import DeletionState
from vertex.requests import bound_request_id, request_id

log = structlog.get_logger()


@dataclass
class _KeyProgress:
    """The state of `advance` for one party and generation (`share`). `done` has the moves that were made."""

    share: tuple[bytes, bytes]
    results: Results
    posted_by_caller: bytes
    request: str = field(default_factory=request_id)
    done: set[Any] = field(init=False)
    snapshot: Snapshot = field(init=False)
    signers: dict[bytes, str] = field(default_factory=dict)  # the last result of `new_holders_vertices`


def advance(identity: bytes, gid: bytes, *, results: Results | None = None, posted_by_caller: bytes = b"") -> Snapshot:
    """Perform every step that the commit rule permits now, for one party and one generation of shares (`gid`).

    Return the snapshot after the last step. `results` has the results of protocols that have just ended, by `rid`.
    `posted_by_caller` is the attempt whose `messages` the caller will post, so that its session need not be woken.
    """
    key = _KeyProgress((identity, gid), results or {}, posted_by_caller)
    if not together(_advance_free, key):
        step_aside()
        with exclusively(identity, gid):
            _advance([key])
    return key.snapshot


def _advance_free(keys: list[_KeyProgress]) -> list[bool]:
    """Advance the keys that no other worker handles now. Return whether each key is among them."""
    by_share = {key.share: key for key in keys}  # two attempts can be about the same share
    with those_free(list(by_share)) as free, short_waits(keys):
        _advance([by_share[share] for share in free])
    return [key.share in free and by_share[key.share] is key for key in keys]


def _advance(keys: list[_KeyProgress]) -> None:
    """Advance keys whose locks the caller holds."""
    _read(keys)
    for key in keys:
        key.done, view = set(), key.snapshot.view
        if view.acceptor.accepted is not None and view.acceptor.accepted.rid not in view.facts.committed:
            certificates.restore(*key.share)
            _read([key])
    while keys:
        moving = keys
        while moving := _move(moving):
            _read(moving)
        record_missing(share for key in keys for share in key.snapshot.shares_without_key())
        for key in keys:
            with bound_request_id(key.request):
                mark_holds(key.snapshot)
                key.snapshot.read_new_holders()
                for row in exchange_proofs(key.snapshot):
                    if row.rid != key.posted_by_caller:
                        wake_worker(row)
        waiting = []
        with one_commit(keys):
            for key in keys:
                with bound_request_id(key.request):
                    waiting += update_status(key.snapshot)
        for key in keys:
            pass_on_receipts(key.snapshot)
        confirmed = confirm_deletions(waiting)
        keys = [key for key in keys if any(row in confirmed for row in key.snapshot.rows.values())]
        _read(keys)


def _read(keys: list[_KeyProgress]) -> None:
    for key, snapshot in zip(keys, take_snapshots([key.share for key in keys]), strict=True):
        key.snapshot = snapshot
        # Name a joiner before its STORED lets anybody confirm, so that no page warns about a peer.
        if (signers := new_holders_vertices(snapshot)) and signers != key.signers:
            peer_names.learn_signers(signers)
            key.signers = signers


def _move(keys: list[_KeyProgress]) -> list[_KeyProgress]:
    """Perform the first permitted transition of each key. Return the keys that had one."""
    runners = []
    own_key = cache(vertex_signatures.own_key)  # one query for all receipts of the batch
    for key in keys:
        if (move := _next(key.snapshot, key.done, key.results)) is not None:
            key.done.add(_key(move))
            runners.append((key, StepRunner(key.snapshot, move, key.results, own_key)))
    ordered = [runner for _, runner in runners if runner.is_revocable]
    with one_commit(ordered) if ordered else nullcontext():
        for runner in ordered:
            runner.take_order()
    while left := [(key, runner) for key, runner in runners if runner.steps]:
        kind = type(max((runner.steps for _, runner in left), key=len)[0])
        _perform(kind, [(key, runner) for key, runner in left if type(runner.steps[0]) is kind])
    return [key for key, _ in runners]


def _perform(kind: type, runners: list[tuple[_KeyProgress, StepRunner]]) -> None:
    """Perform the next step of each runner, all of the same kind. Their effects are durable on return."""
    head = audit_heads.publish_head() if kind is Send else []
    with one_commit(runners) if kind in (Database, Send) else one_flush() if kind is Journal else nullcontext():
        for key, runner in runners:
            try:
                with bound_request_id(key.request):
                    runner.run_step(head)
            except acceptor_record.Stale:
                log.info("acceptor_record_changed", gid=key.snapshot.view.gid.hex())
                runner.steps.clear()


def _next(snapshot: Snapshot, done: Set[Any], results: Results) -> EnabledTransition | None:
    """Return the next move that `advance` must make, or None if no permitted move is left."""
    moves = (move for move in enabled(snapshot.view) if _key(move) not in done and not _changes_nothing(move, snapshot))
    possible = (move for move in moves if _has_share_to_store(move, snapshot, results))
    return next(filter(None, (vouched_move(move, snapshot) for move in possible)), None)


def _key(move: EnabledTransition) -> tuple[str, bytes, Any, Any]:
    """Return a value that identifies a move, so that `advance` makes no move twice."""
    return move.transition.name, move.attempt.rid if move.attempt else b"", move.ballot, move.steps


def _changes_nothing(move: EnabledTransition, snapshot: Snapshot) -> bool:
    """Return whether a move would only set an existing row of the deletion table to `pending`, which never happens.

    The rule permits that move for as long as an operator's decision waits, and each move costs another snapshot.
    """
    rid = move.attempt.rid if move.attempt else b""
    return rid in snapshot.view.deletions and move.steps == (Database(deletion=(rid, DeletionState.PENDING)),)


def _has_share_to_store(move: EnabledTransition, snapshot: Snapshot, results: Results) -> bool:
    """Return whether the new share that this move stores is available. Return True if the move stores none."""
    if move.transition.name != "store" or move.attempt is None:
        return True
    return move.attempt.rid in results or move.attempt.rid in snapshot.view.new_keys
