"""The start of this vertex's part in a reshare or refresh: validate the request, store it, and join its room.

Once the room is full, a worker continues in `reshare.tasks.reshare_task`.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from uuid import UUID

from django.conf import settings

from keys.expected_key import check_expected_key
from keys.keygen.start import party_list
from keys.models import KeyShare
from keys.policies.check import Permit, ask_rule_servers, denials_recorded, policy_check, use_permits
from keys.sessions.conflicts import check_share_is_free
from keys.sessions.faults import KEY_NOT_LISTED, LEAVER_LISTED, PARTIES_DO_NOT_FIT, CallMismatch
from keys.sessions.relays import resolve
from keys.sessions.start import Participant, SessionSpec, join_room, session_transaction
from keys.shares import bans
from keys.shares.kits import certificates_of_share
from keys.shares.permissions import require
from mpc.identity import encode_keygen_id
from mpc.quorums import deletions_range
from mpc.schemes import scheme_of
from reshare.models import Reshare
from reshare.orders.attempt_orders import has_open_attempt, may_supersede, policy_confirms, require_reshare
from reshare.orders.kits import refuse_risks
from reshare.orders.moves import approved_key
from reshare.params import ReshareParams
from reshare.protocol.recipients import refuse_lone_signer
from reshare.services import queries
from vertex.errors import ApiError

Role = Reshare.Role


@dataclass(frozen=True, kw_only=True)
class ReshareRequest:
    """One party's request. `keygen_ids` and `new_threshold` describe the new quorum.

    An existing party deals its old share and receives a new one. A departing party only deals, and a joining party only
    receives. An old party checks `old_threshold` and `expected_pubkey` at once, a joining one when the room is full.
    """

    role: Role
    keygen_ids: list[str]
    new_threshold: int
    deletions_required: int | None = None
    old_threshold: int | None = None
    expected_pubkey: bytes | None = None
    kits: Sequence[bytes] = ()  # the ids of the recovery kits that a joining party accepts without a move
    move_id: UUID | None = None  # if set, only the approval of this move can allow the reshare
    succeeds: UUID | None = None  # this vertex's old share, if a joining party takes its place in that move
    is_refresh: bool = False


@dataclass(frozen=True, kw_only=True)
class RefreshRequest:
    """One party's request for a refresh. It only states what the caller expects the key to be."""

    expected_pubkey: bytes | None = None
    thresholds: Sequence[int] = ()
    quorums: Sequence[list[str]] = ()  # lists of keygen ids


def start_reshare(party: Participant, request: ReshareRequest) -> Reshare:
    """Store the reshare and join its room. Raise ApiError if the request is invalid or not allowed."""
    is_joining = request.role == Role.JOINING
    if is_joining:
        _check_joining_party(party.share, request)
    else:
        _check_old_party(party.share, request)
    reshare = _build_reshare(party, request)
    permit = None if is_joining else _check_policies(party, request, reshare)
    spec = _session_spec(party, request, reshare, permit)

    with denials_recorded(), session_transaction(party, spec) as session:
        share = KeyShare.objects.select_for_update().get(id=party.share.id)
        _check_share_state(share, request.role)  # again, because it may have changed before the lock
        if permit is not None:
            use_permits([permit])
        check_share_is_free(share, besides=session)
        reshare.session = session
        queries.insert_attempt_later(reshare)
    join_room(party, spec, session)
    return reshare


def start_refresh(party: Participant, request: RefreshRequest) -> Reshare:
    """Start a reshare that replaces the shares but keeps the quorum and the threshold."""
    check_refresh(party.share, request)
    ids, threshold = [encode_keygen_id(bytes.fromhex(each)) for each in party.share.parties], party.share.threshold or 0
    same_quorum = ReshareRequest(role=Role.EXISTING, keygen_ids=ids, new_threshold=threshold, is_refresh=True)
    return start_reshare(party, same_quorum)


def check_refresh(share: KeyShare, request: RefreshRequest) -> None:
    """Raise ApiError if the request describes another key or quorum than the share's."""
    check_expected_key(share, request.expected_pubkey)
    if share.public_key is None:  # such a key is rejected because of its state
        return
    quorums = [{each.hex() for each in party_list(ids, own=bytes(share.identity.public))} for ids in request.quorums]
    if any(each != share.threshold for each in request.thresholds) or any(q != set(share.parties) for q in quorums):
        text = "a refresh can't change the parties or the threshold: use reshare/existing-party instead"
        raise ApiError("bad_request_params", text)


def _check_old_party(share: KeyShare, request: ReshareRequest) -> None:
    check_expected_key(share, request.expected_pubkey, request.old_threshold)
    _check_share_state(share, request.role)
    allowed = deletions_range(len(share.parties), share.threshold or 0)
    if request.deletions_required is not None and request.deletions_required not in allowed:
        limits = f"from {allowed[0]} to {allowed[-1]}" if len(allowed) > 1 else str(allowed[0])
        raise ApiError("bad_n_and_t_params", f"deletions_required must be {limits} for this quorum")


def _check_joining_party(share: KeyShare, request: ReshareRequest) -> None:
    """Reject only impossible values, because a joining party doesn't know the old quorum yet."""
    _check_share_state(share, request.role)
    most = settings.VERTEX_MAX_PARTIES
    if request.old_threshold is not None and not 2 <= request.old_threshold <= most:
        raise ApiError("bad_n_and_t_params", f"old_threshold must be from 2 to {most}")
    if request.deletions_required is not None and not 1 <= request.deletions_required <= most:
        raise ApiError("bad_n_and_t_params", f"deletions_required must be from 1 to {most}")
    if request.expected_pubkey is not None and len(request.expected_pubkey) not in scheme_of(share.scheme).key_lengths:
        raise ApiError("bad_request_params", f"expected_pubkey has the wrong length for the {share.scheme} scheme")


def _check_share_state(share: KeyShare, role: Role) -> None:
    """Raise ApiError if the share's state does not allow a reshare.

    If an attempt hangs, operators can allow another reshare, in which this party deals its retiring share again. If the
    party's old share is gone, it may still depart, because the others may need its vote.
    """
    if role == Role.JOINING:
        require(share, "join")
        return
    if share.state == KeyShare.State.RETIRING and not share.suspended and may_supersede(share):
        return
    is_gone = share.is_missing or share.state in (KeyShare.State.SUPERSEDED, KeyShare.State.ERASED)
    if is_gone and has_open_attempt(share):
        if role == Role.DEPARTING:
            return
        advice = "Call departing-party instead. To stay a holder, also call create, and join as a new party"
        raise ApiError("share_erased", f"this party can't stay in the quorum, because its share is gone. {advice}")
    require_reshare(share)


def _new_quorum(party: Participant, request: ReshareRequest) -> list[bytes]:
    """Return the identities of the new quorum. Raise ApiError if it doesn't fit the role, threshold or room."""
    if request.is_refresh:
        if party.room.size is not None and party.room.size < len(party.share.parties):
            text = f"room_size must be {len(party.share.parties)}, because a refresh needs all parties"
            advice = "If one is gone, reshare the key without it"
            raise CallMismatch("bad_request_params", f"{text}. {advice}", PARTIES_DO_NOT_FIT)
        return [bytes.fromhex(each) for each in party.share.parties]
    own, is_departing = bytes(party.share.identity.public), request.role == Role.DEPARTING
    parties = party_list(request.keygen_ids, own=None if is_departing else own)
    check_quorum_size(len(parties), request.new_threshold)
    if is_departing and own in parties:
        raise CallMismatch("bad_request_params", "a departing party can't be in the new quorum", LEAVER_LISTED)
    return parties


def check_quorum_size(parties: int, threshold: int) -> None:
    """Raise ApiError unless a new quorum can have this number of parties and this threshold."""
    limit = settings.VERTEX_MAX_PARTIES
    if not 2 <= threshold <= parties <= limit:
        text = "new_threshold must be between 2 and the number of new parties"
        raise ApiError("bad_n_and_t_params", f"there must be 2 to {limit} new parties, and {text}")


def _build_reshare(party: Participant, request: ReshareRequest) -> Reshare:
    """Return the unsaved row. Raise ApiError if this vertex doesn't accept the new quorum."""
    share, parties, is_joining = party.share, _new_quorum(party, request), request.role == Role.JOINING
    resolve(party.room.relay_address)  # check the relay's address before any rule server is asked
    if request.role != Role.DEPARTING:
        bans.refuse_banned(share, parties)
    new_parties = [each.hex() for each in parties]
    if not is_joining:  # a joining party learns the old quorum from the hellos
        _check_no_lone_signer(share, request, new_parties)
    approved = share if request.succeeds is None else KeyShare.objects.defer("sealed_share").get(id=request.succeeds)
    moved = approved_key(approved, new_parties, request.new_threshold, refresh=request.is_refresh)
    if request.move_id is not None and (moved is None or moved.move_id != request.move_id):
        raise ApiError("reshare_conflict", "the operators' approval of this quorum change does not cover this reshare")
    if not is_joining and moved is None and not request.is_refresh:
        refuse_risks(share, certificates_of_share(share).values(), new_parties, request.new_threshold)
    return Reshare(
        user=party.user,
        identity=share.identity,
        role=request.role,
        moved=moved,
        old_share=None if is_joining else share,
        new_share=share if is_joining else None,
        scheme=share.scheme,
        new_parties=new_parties,
        new_threshold=request.new_threshold,
    )


def _check_no_lone_signer(share: KeyShare, request: ReshareRequest, new_parties: list[str]) -> None:
    """Raise ApiError if one vertex would sign alone. If only the unlisted own party causes that, blame `key_id`."""
    old, own = (share.parties, share.threshold or 0), bytes(share.identity.public)
    try:
        refuse_lone_signer(*old, new_parties, request.new_threshold)
    except CallMismatch as refusal:
        listed = [party.hex() for party in party_list(request.keygen_ids, own=None)]
        refuse_lone_signer(*old, listed, request.new_threshold)
        text = (
            f"the keygen id of key_id, {encode_keygen_id(own)}, is not in keygen_ids, but another party of this vertex "
            "is. So key_id probably names the wrong key. If it is right, this vertex would get too many shares"
        )
        raise CallMismatch("bad_request_params", text, KEY_NOT_LISTED) from refusal


def _check_policies(party: Participant, request: ReshareRequest, reshare: Reshare) -> Permit:
    """Return the permit of the old share's policies and rule servers. Raise ApiError if they deny the request."""
    fields: dict[str, object] = {"key_id": party.share.id, **party.room.fields}
    if not request.is_refresh:
        fields |= {
            "role": str(request.role),
            "keygen_ids": [encode_keygen_id(bytes.fromhex(each)) for each in reshare.new_parties],
            "new_threshold": request.new_threshold,
            "deletions_required": request.deletions_required,
        }
    permit = policy_check(
        share=party.share,
        action="refresh" if request.is_refresh else "reshare",
        fields=fields,
        decided=reshare.moved is not None or not party.share.can_deal,
        api_key=party.operation.token if party.operation is not None else "",
        asker=party.requested_by,
    )
    return ask_rule_servers(permit)


def _session_spec(party: Participant, request: ReshareRequest, reshare: Reshare, permit: Permit | None) -> SessionSpec:
    """Describe the session from which a worker runs the reshare."""
    share, moved, is_joining = party.share, reshare.moved, request.role == Role.JOINING
    params: ReshareParams = {
        "role": request.role,
        "parties": reshare.new_parties,
        "deletions": request.deletions_required,
        # Store now whether the old share may be deleted without an operator, because a policy that is attached later
        # must not allow that. In a move, only the move confirms deletions, so that operators can pause them.
        "confirms": not is_joining and moved is None and policy_confirms(share, refresh=request.is_refresh),
        "batch": str(moved.move_id) if moved is not None else None,
        "permit": permit.to_data() if permit is not None else None,
    }
    if is_joining:
        params["old_threshold"] = request.old_threshold
        params["expected_pubkey"] = request.expected_pubkey.hex() if request.expected_pubkey is not None else None
        params["accepted_kits"] = [kit.hex() for kit in request.kits]
    elif not share.can_deal:
        params["only_votes"] = True
    if request.is_refresh:
        params["refresh"] = True
    if party.requested_by:
        params["actor"] = party.requested_by
    size = len(reshare.new_parties)
    event = {"reshare": str(reshare.id), "role": request.role, "new_threshold": request.new_threshold}
    return SessionSpec(
        kind="reshare",
        params=params,
        min_size=size,
        max_size=2 * settings.VERTEX_MAX_PARTIES if is_joining else len({*reshare.new_parties, *share.parties}),
        events=[event | {"new_parties": size}],
        is_unlisted=size > len(request.keygen_ids),
    )
