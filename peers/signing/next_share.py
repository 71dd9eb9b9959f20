"""The way of open requests from a share that doesn't sign to their key's next share."""

from collections.abc import Sequence
from datetime import datetime

from keys.models import KeyShare
from keys.shares.generations import present_share
from peers.signing import queries
from peers.signing.holders import Holders
from peers.signing.outcomes import cancelled, left_error, no_signature
from peers.signing.requests import Changes, Request, withdraw_decisions
from vertex.errors import ApiError


def follow_key(share: KeyShare, new: Sequence[Request], changes: Changes, now: datetime) -> KeyShare | None:
    """Give a share's idle requests to the key's present share and return it, if that one signs.

    Otherwise they wait for an incoming share until their deadlines, or end now. The caller holds the key's lock.
    """
    present = present_share(share.identity_id)
    stored = map(Request.of, queries.idle_requests(share.id, ending_by=now if present.is_incoming else None))
    requests = [*stored, *(() if present.is_incoming else new)]
    if not requests:
        return None
    holders = Holders.of(present)
    for request in requests:
        if request.history.cancelled_by:
            changes.end(request, cancelled(request))
        elif present.is_incoming:
            changes.end(request, no_signature(request, holders, late=True))
        elif holders.signs:
            _hand_over(request, present, holders, changes, now)
        else:
            changes.end(request, request.own_error(left_error(present)))
    return present if holders.signs else None


def _hand_over(request: Request, share: KeyShare, holders: Holders, changes: Changes, now: datetime) -> None:
    row, history = request.row, request.history
    roster = holders.roster(row.signers)
    if row.signers is not None and len(roster.holders) + len(roster.unknown) < roster.needed:
        quorum = f"{holders.needed} of {', '.join(sorted(holders.parties))} must now sign with this vertex"
        error = ApiError("bad_request_params", f"signers: the key's quorum has changed, and {quorum}. Name these")
        changes.end(request, request.own_error(error))
        return
    left = {peer: [str(history.decisions.pop(peer))] for peer in history.decisions.keys() - holders.parties.keys()}
    withdraw_decisions(left, asked_by=row.item["caller"])
    history.begin_generation()
    row.share_id, row.attempt, row.due_at = share.id, None, now
    changes.keep(request)
