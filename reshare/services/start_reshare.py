"""Requests of API users to take part in a reshare, or to refresh the shares of a key."""

from collections.abc import Sequence
from typing import Any, Unpack
from uuid import UUID

from django.conf import settings

from keys.keygen.start import party_list
from keys.models import ApiUser, KeyShare, Operation, ProtocolSession
from keys.policies.check import Permit, ask_rule_servers, denials_recorded, policy_check, use_permits
from keys.policies.request import Action
from keys.selectors import share_of_user
from keys.sessions.faults import LEAVER_LISTED, PARTIES_DO_NOT_FIT, CallMismatch
from keys.sessions.relays import resolve
from keys.sessions.rooms import Room
from keys.sessions.services import in_flight, session_open
from keys.shares import bans
from keys.shares.kits import certificates_of_share
from keys.shares.permissions import require
from keys.signing.offers import refuse_old_partners
from mpc.identity import encode_keygen_id
from mpc.quorums import deletions_range
from mpc.schemes import scheme_of
from reshare.models import Reshare
from reshare.orders.attempt_orders import has_open_attempt, may_supersede, policy_confirms
from reshare.orders.kits import refuse_risks
from reshare.orders.moves import approved_key
from reshare.params import ReshareOptions, ReshareParams
from reshare.services import queries
from vertex.errors import ApiError

Role = Reshare.Role


def existing_request(**parameters: Any) -> Reshare:
    """Start the session of a party that stays in the quorum. It deals its old share and receives a new one."""
    return old_party_request(role=Role.EXISTING, **parameters)


def departing_request(**parameters: Any) -> Reshare:
    """Start the session of a party that leaves the quorum. It deals its old share and votes on the deletion."""
    return old_party_request(role=Role.DEPARTING, **parameters)


def old_party_request(
    *,
    role: Role,
    user: ApiUser,
    operation: Operation | None,
    key_id: UUID,
    scheme: str,
    keygen_ids: list[str],
    new_threshold: int,
    deletions_required: int | None = None,
    room: Room,
    actor: str = "",
    move_id: UUID | None = None,
) -> Reshare:
    """Start the session of a party that deals its old share. `keygen_ids` and `new_threshold` are the new quorum's."""
    share = _old_share(user, key_id, scheme, deletions_required)
    own = bytes(share.identity.public)
    parties = _new_quorum(keygen_ids, new_threshold, own=own if role == Role.EXISTING else None)
    if role == Role.DEPARTING and own in parties:
        raise CallMismatch("bad_request_params", "a departing party can't be in the new quorum", LEAVER_LISTED)
    is_unlisted = len(parties) > len(keygen_ids)
    return _open(operation, share, role, parties, new_threshold, deletions_required, room, actor, move_id, is_unlisted)


def joining_request(
    *,
    user: ApiUser,
    operation: Operation | None,
    key_id: UUID,
    scheme: str,
    keygen_ids: list[str],
    new_threshold: int,
    deletions_required: int | None = None,
    old_threshold: int | None = None,
    expected_pubkey: bytes | None = None,
    kits: Sequence[bytes] = (),
    room: Room,
    actor: str = "",
    move_id: UUID | None = None,
) -> Reshare:
    """Start the session of a party that joins the quorum. Its key was made by `create` and has no share yet.

    The session later compares the old quorum with `old_threshold` and `expected_pubkey`. Without a move, it
    fails if the key has a recovery kit whose id is not in `kits`.
    """
    share = share_of_user(user=user, key_id=key_id, scheme=scheme)
    require(share, "join")
    _check_old_quorum(old_threshold, deletions_required)
    if expected_pubkey is not None and len(expected_pubkey) not in scheme_of(scheme).key_lengths:
        raise ApiError("bad_request_params", f"expected_pubkey has the wrong length for the {scheme} scheme")
    parties = _new_quorum(keygen_ids, new_threshold, own=bytes(share.identity.public))
    extra: ReshareOptions = {
        "old_threshold": old_threshold,
        "expected_pubkey": expected_pubkey.hex() if expected_pubkey is not None else None,
        "accepted_kits": [certificate.hex() for certificate in kits],
    }
    is_unlisted = len(parties) > len(keygen_ids)
    return _open(
        operation,
        share,
        Role.JOINING,
        parties,
        new_threshold,
        deletions_required,
        room,
        actor,
        move_id,
        is_unlisted,
        **extra,
    )


def refresh_request(
    *, user: ApiUser, operation: Operation | None, key_id: UUID, scheme: str, room: Room, actor: str = ""
) -> Reshare:
    """Start a reshare that replaces the shares but keeps the quorum and the threshold."""
    share = _old_share(user, key_id, scheme, None)
    parties = [bytes.fromhex(party) for party in share.parties]
    if room.size is not None and room.size < len(parties):
        text = f"room_size must be {len(parties)}, because a refresh needs all parties"
        raise CallMismatch(
            "bad_request_params", f"{text}. If one is gone, reshare the key without it", PARTIES_DO_NOT_FIT
        )
    return _open(operation, share, Role.EXISTING, parties, share.threshold or 0, None, room, actor, None, refresh=True)


def _old_share(user: ApiUser, key_id: UUID, scheme: str, deletions: int | None) -> KeyShare:
    share = share_of_user(user=user, key_id=key_id, scheme=scheme)
    _check_may_reshare(share)
    allowed = deletions_range(len(share.parties), share.threshold or 0)
    if deletions is not None and deletions not in allowed:
        limits = f"from {allowed[0]} to {allowed[-1]}" if len(allowed) > 1 else str(allowed[0])
        raise ApiError("bad_n_and_t_params", f"deletions_required must be {limits} for this quorum")
    return share


def _check_old_quorum(threshold: int | None, deletions: int | None) -> None:
    """Raise ApiError if a joining party states an impossible threshold or number of deletions."""
    most = settings.VERTEX_MAX_PARTIES
    if threshold is not None and not 2 <= threshold <= most:
        raise ApiError("bad_n_and_t_params", f"old_threshold must be from 2 to {most}")
    if deletions is not None and not 1 <= deletions <= most:
        raise ApiError("bad_n_and_t_params", f"deletions_required must be from 1 to {most}")


def _check_may_reshare(share: KeyShare) -> None:
    """Raise ApiError if the share's state does not allow a reshare.

    If an attempt hangs, operators can allow another reshare, in which this party deals its retiring share again. If the
    party's old share is gone, the party may still take part to get a new one.
    """
    if share.state == KeyShare.State.RETIRING and not share.suspended and may_supersede(share):
        return
    is_gone = share.is_missing or share.state in (KeyShare.State.SUPERSEDED, KeyShare.State.ERASED)
    if is_gone and has_open_attempt(share):
        return
    require(share, "reshare")


def _new_quorum(keygen_ids: list[str], threshold: int, *, own: bytes | None) -> list[bytes]:
    parties = party_list(keygen_ids, own=own)
    if not 2 <= threshold <= len(parties) <= settings.VERTEX_MAX_PARTIES:
        limit = settings.VERTEX_MAX_PARTIES
        raise ApiError(
            "bad_n_and_t_params",
            f"there must be 2 to {limit} new parties, and new_threshold must be between 2 and the number of new "
            "parties",
        )
    return parties


def _ask_policies(
    share: KeyShare,
    role: Role,
    parties: list[bytes],
    threshold: int,
    deletions: int | None,
    room: Room,
    *,
    refresh: bool,
    decided: bool,
    api_key: str,
    asker: str,
) -> Permit:
    fields: dict[str, Any] = {"key_id": share.id, **room.fields}
    if not refresh:
        fields |= {
            "role": str(role),
            "keygen_ids": [encode_keygen_id(party) for party in parties],
            "new_threshold": threshold,
            "deletions_required": deletions,
        }
    action: Action = "refresh" if refresh else "reshare"
    permit = policy_check(share=share, action=action, fields=fields, decided=decided, api_key=api_key, asker=asker)
    return ask_rule_servers(permit)


def _open(
    operation: Operation | None,
    share: KeyShare,
    role: Role,
    parties: list[bytes],
    threshold: int,
    deletions: int | None,
    room: Room,
    actor: str,
    move_id: UUID | None,
    is_unlisted: bool = False,
    **extra: Unpack[ReshareOptions],
) -> Reshare:
    """Open the session. `actor` asks for it, by default the user. With `move_id`, only that move can allow it."""
    resolve(room.relay_address)  # check the relay's address before any rule server is asked
    old = role != Role.JOINING
    if role != Role.DEPARTING:
        bans.refuse_banned(share, parties)
        refuse_old_partners(share, parties)
    refresh = bool(extra.get("refresh"))
    new = [party.hex() for party in parties]
    moved = approved_key(share, new, threshold, refresh=refresh)
    if move_id is not None and (moved is None or moved.move_id != move_id):
        raise ApiError("reshare_conflict", "the operators' approval of this quorum change does not cover this reshare")
    if old and moved is None and not refresh:
        refuse_risks(share, certificates_of_share(share).values(), new, threshold)
    permit = None
    if old:
        token = operation.token if operation is not None else ""
        asked: dict[str, Any] = {"refresh": refresh, "decided": moved is not None, "api_key": token, "asker": actor}
        permit = _ask_policies(share, role, parties, threshold, deletions, room, **asked)
    max_size = len({*new, *share.parties}) if old else 2 * settings.VERTEX_MAX_PARTIES
    row = Reshare(
        user=share.user,
        identity=share.identity,
        role=role,
        moved=moved,
        old_share=share if old else None,
        new_share=None if old else share,
        scheme=share.scheme,
        new_parties=new,
        new_threshold=threshold,
    )

    def begin(session: ProtocolSession) -> None:
        locked = queries.lock_share(share.id)
        if permit is not None:
            _check_may_reshare(locked)
            use_permits([permit])
        else:
            require(locked, "join")
        if in_flight(locked, besides=session):
            raise ApiError(
                "reshare_conflict",
                "another protocol is already creating or resharing this share: retry the request after it ends",
            )
        row.session = session
        queries.insert_attempt_later(row)

    # Store now whether the old share may be deleted without an operator's confirmation. A policy that is attached later
    # must not allow that. In a move, only the move confirms deletions, so that operators can pause them.
    confirms = old and moved is None and policy_confirms(share, refresh=refresh)
    params: ReshareParams = {
        "role": role,
        "parties": new,
        "deletions": deletions,
        "confirms": confirms,
        "batch": str(moved.move_id) if moved is not None else None,
        "permit": permit.to_data() if permit is not None else None,
        **extra,
    }
    if actor:
        params["actor"] = actor
    with denials_recorded():
        session_open(
            kind="reshare",
            share=share,
            operation=operation,
            params=params,
            room=room,
            min_size=len(new),
            max_size=max_size,
            actor=actor or f"user:{share.user_id}",
            data={"reshare": str(row.id), "role": role, "new_threshold": threshold, "new_parties": len(new)},
            begin=begin,
            is_unlisted=is_unlisted,
        )
    return row
