"""The table of actions that a share allows in each state, used by all routes, services and workers."""

from typing import Literal

from keys.models import KeyShare
from vertex.error_types import ERROR_STATUS
from vertex.errors import ApiError

State = KeyShare.State
# `join` means to receive a share of an existing key, `read` to get metadata. `reshare` includes refreshes. `export`
# returns the whole key, `backup` only this share.
Action = Literal["keygen", "join", "sign", "derive", "read", "reshare", "export", "delete", "backup"]

ACTIONS: tuple[Action, ...] = ("keygen", "join", "sign", "derive", "read", "reshare", "export", "delete", "backup")
OK = "ok"
VOTE = "vote"  # during a reshare, deleting the old share only confirms that the reshare may erase it
ALREADY_ERASED = "again"  # deleting an erased share returns the answer of the first deletion again
ERASURE_PENDING = "going"  # deleting a share that is due for erasure fails with `share_superseded` until it is erased

POLICY_LOST = "this key's rules were lost when the database was restored; operators must first attach a policy"
_MESSAGES = {
    "already_performed_keygen": "this key has already been generated, or is being generated",
    "key_operation_before_keygen": "this key has not been generated yet, or not all parties have stored it",
    "reshare_not_complete": "this share is quarantined: its reshare is not complete",
    "reshare_conflict": "a reshare of this share is in progress, or the key is still being stored",
    "share_superseded": "this share was superseded by a reshare",
    "share_erased": "this share was erased",
}
_KEYGEN = "already_performed_keygen"
_BEFORE = "key_operation_before_keygen"
_NOT_COMPLETE = "reshare_not_complete"
_CONFLICT = "reshare_conflict"
_SUPERSEDED = "share_superseded"
_ERASED = "share_erased"
_SUSPENDED: frozenset[Action] = frozenset({"sign", "reshare", "export", "backup"})  # refused while a share is suspended

# A share's state allows an action (OK), refuses it with an error type, or gives `delete` a special effect.
# The row `keygen` is for a new key that not all parties have stored yet. `backup` uses the column `export`.
_ROWS: dict[str, tuple[str, ...]] = {
    # columns: keygen, join, sign, derive, read, reshare, export, delete
    State.CREATED: (OK, OK, _BEFORE, _BEFORE, OK, _BEFORE, _BEFORE, OK),
    "keygen": (_KEYGEN, _KEYGEN, _BEFORE, _BEFORE, OK, _BEFORE, _BEFORE, _CONFLICT),
    State.QUARANTINED: (_KEYGEN, _KEYGEN, _NOT_COMPLETE, OK, OK, _NOT_COMPLETE, _NOT_COMPLETE, _CONFLICT),
    State.PARKED: (_KEYGEN, _KEYGEN, _NOT_COMPLETE, OK, OK, _NOT_COMPLETE, _NOT_COMPLETE, _CONFLICT),
    State.ACTIVE: (_KEYGEN, _KEYGEN, OK, OK, OK, OK, OK, OK),
    State.RETIRING: (_KEYGEN, _KEYGEN, OK, OK, OK, _CONFLICT, _CONFLICT, VOTE),
    State.SUPERSEDED: (_KEYGEN, _KEYGEN, _SUPERSEDED, OK, OK, _SUPERSEDED, _SUPERSEDED, ERASURE_PENDING),
    State.ERASED: (_KEYGEN, _KEYGEN, _ERASED, OK, OK, _ERASED, _ERASED, ALREADY_ERASED),
    State.DISCARDED: (_KEYGEN, _KEYGEN, _ERASED, OK, OK, _ERASED, _ERASED, ALREADY_ERASED),
}
TABLE: dict[str, dict[Action, str]] = {
    state: dict(zip(ACTIONS, (*row, row[ACTIONS.index("export")]), strict=True)) for state, row in _ROWS.items()
}
# Actions that are refused once the whole key was exported. The export itself may be repeated.
_ENDED_BY_EXPORT: tuple[Action, ...] = ("sign", "reshare", "backup")


def table_row(share: KeyShare) -> str:
    """Return a share's row in `TABLE`: its state, or `keygen` for a new key that not all parties have stored yet."""
    if share.state == State.QUARANTINED and share.generation == 1:
        return "keygen"
    return share.state


def possible_errors(action: Action) -> tuple[str, ...]:
    """Return the types of all errors by which this action can be refused, in any state of the share or the vertex."""
    errors = {row[action] for row in TABLE.values()} & ERROR_STATUS.keys()
    if action == "delete":
        errors.add(_SUPERSEDED)
    if action in _SUSPENDED:
        errors.add(_CONFLICT)
    if action not in ("derive", "read"):
        errors.add("vertex_stopped")
    return tuple(sorted(errors))


def require_policies_attached(share: KeyShare) -> None:
    """Raise ApiError while operators have not decided about a share's received or lost policies."""
    if share.has_lost_policy:
        raise ApiError(_CONFLICT, POLICY_LOST)
    if share.received_policies:
        text = "this share came with policies from its old quorum; an operator must first attach them or another policy"
        raise ApiError(_CONFLICT, text)


def require(share: KeyShare, action: Action, *, or_soon: bool = False) -> str:
    """Check that a share allows an action now. Return the action's entry in the table.

    Raises ApiError if the share doesn't allow the action. With `or_soon`, a share that `is_incoming` passes too. That
    is only for accepting a call that will wait.
    """
    if share.is_missing and action in _SUSPENDED:
        text = f"{share.MISSING}. Repair the keystore, or ask the other holders to reshare the key"
        raise ApiError(_ERASED, text)
    if share.suspended not in ("", share.MISSING) and action in _SUSPENDED:
        raise ApiError(_CONFLICT, f"this share is suspended until an operator decides: {share.suspended}")
    if action in _SUSPENDED:
        require_policies_attached(share)
    entry = TABLE[State.ACTIVE if or_soon and share.is_incoming else table_row(share)][action]
    if entry == OK and share.exported_at and action in _ENDED_BY_EXPORT:
        raise ApiError(_SUPERSEDED, "this key's private key was exported, so its shares can no longer be used")
    if entry == _KEYGEN and share.state == State.DISCARDED:
        raise ApiError(entry, "this key id was discarded by a failed attempt or a deletion: create a new one")
    if entry in ERROR_STATUS:
        raise ApiError(entry, _MESSAGES[entry])
    if action == "derive" and share.public_key is None:
        raise ApiError(_BEFORE, "this share never had a public key")
    return entry
