"""The error of a request that no quorum has signed. It names each peer and what the peer did.

An outage takes precedence over one peer's refusal while other peers could still sign. Otherwise a peer that always
refuses would turn every outage into a final error. While one relay is down, silence at the others gives 503, because
the peers may share only that relay.
"""

from collections.abc import Iterable
from urllib.parse import urlsplit

from django.conf import settings

from keys.models import KeyShare
from keys.policies.signed_by import mark_unsigned, sentence_of
from keys.sessions import relays
from keys.sessions.faults import OLD_MULTIPLICATION, OLD_MULTIPLICATION_EXPLAINED
from peers.letters.opening import MAX_SKEW
from peers.signing.history import NO_LETTERBOX, Candidates, History, PeerStatus
from peers.signing.holders import Holders
from peers.signing.requests import Request
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from vertex.retry_advice import ASYNC_ADVICE

_POLICY = "policy_validation_failed"
_DID = {
    "ready": "was ready",
    "approval": "is waiting for its operators' approval",
    "refused": "refused",
    "clock": f"has a clock that differs from this vertex's by more than {MAX_SKEW // 60} minutes",
    "silent": "did not respond through relay {relays}",
    "failed": "started signing but did not finish",
    "unreachable": "can't be reached",
    "changing": "is completing a reshare",
    "suspended": "is suspended here",
    "unknown": "may not have received the invitation",
    "not_asked": "was not asked",
}
_CAUSES = {
    OLD_MULTIPLICATION: OLD_MULTIPLICATION_EXPLAINED,
    NO_LETTERBOX: "it is down, has suspended this vertex, or has not accepted its card",
    "letterbox_full": "it is not reading its messages from the relay",
}


def no_signature(request: Request, holders: Holders, *, repeatable: bool = False, late: bool = False) -> ApiError:
    """Return the error of a request that ends without a signature.

    `repeatable`: approvals are missing, and the same call can pass after them. `late`: the request's time is over.
    """
    history, own_decision = request.history, request.row.decision
    peers = peer_outcomes(request, holders)
    facts = [f"{settings.VERTEX_NAME} {_DID['approval']} (decision {own_decision})"] if own_decision else []
    facts += (_sentence(peer, history.statuses.get(peer["name"]), holders.scheme) for peer in peers)
    candidates = holders.candidates(request.row.signers)
    if holders.unnamed and history.signers(candidates, after_approvals=True) is None:
        facts.append(f"{holders.unnamed} of the key's parties could not be matched with a peer: check the cards")
    needed = f"{holders.needed + 1} parties must sign"
    is_changing = late and (not holders.signs or history.awaits_change(candidates))
    outage = "" if repeatable or own_decision else _outage(history, candidates)
    if is_changing:
        text = f"a reshare of this key did not finish in time: retry the request. {needed}"
        facts = facts if holders.signs else [f"{settings.VERTEX_NAME} {_DID['changing']}"]
    elif outage:
        text = f"no quorum signed in time because {outage}: retry the request. {needed}"
    elif repeatable:
        text = f"operators must approve this request: retry once they have approved it{ASYNC_ADVICE}. {needed}"
    else:
        text = f"no quorum signed{' in time' if late else ''}. {needed}"
    text = f"{text}: {'; '.join(facts)}"
    if is_changing or outage:
        error = ApiError("not_ready", text)
    elif own_decision or any(peer.get("err_type") == _POLICY for peer in peers):
        error = ApiError(_POLICY, text, retry_after=1 if repeatable else None)  # which frees the Idempotency-Key
    else:
        error = ApiError("executor_result", text)
    if error.err_type != "not_ready":
        error.code = _code(history, candidates, repeatable=repeatable, late=late)
        refusals = [history.statuses[peer["name"]] for peer in peers if peer["outcome"] == "refused"]
        mark_unsigned(error, [] if repeatable else [status.cause for status in refusals])
    error = request.own_error(error)
    error.peers, error.decision_id = list(peers), own_decision
    return error


def _code(history: History, candidates: Candidates, *, repeatable: bool, late: bool) -> ErrorCode | None:
    if repeatable:
        return ErrorCode.APPROVAL_REQUIRED
    if late:
        return ErrorCode.TIMED_OUT
    unreachable = {peer for peer in history.statuses if history.outcome_of(peer) == "unreachable"}
    return ErrorCode.PEER_UNAVAILABLE if history.lacks_only(history.silent_peers() | unreachable, candidates) else None


def _outage(history: History, candidates: Candidates) -> str:
    """Return the outage here or at the relays that has kept a request from peers that might sign. Otherwise ""."""
    _, untried = history.next_step(candidates, waits_here=False)
    if history.local_failures and (untried or (history.doubts_silence and history.may_recover(candidates))):
        return f"attempts failed at this vertex or its relay ({history.local_failure.partition(';')[0]})"
    if history.tried and untried:
        return f"there was no response through relay {_hosts(history.tried)}"
    return "this vertex was too busy" if untried and not (history.begun or history.waited) else ""


def _hosts(urls: Iterable[str]) -> str:
    return " or ".join(urlsplit(url).netloc.rpartition("@")[2] for url in urls)


def left_error(share: KeyShare) -> ApiError:
    """Return the error for a key whose last share at this vertex has ended."""
    err_type = "share_superseded" if share.state == KeyShare.State.SUPERSEDED else "share_erased"
    text = (
        f"this share was {share.state} and this vertex no longer holds the key for this API user: send the request to "
        "a vertex in the current quorum. If this vertex has joined again, its operators can change the key's owner"
    )
    return ApiError(err_type, text)


def peer_outcomes(request: Request, holders: Holders) -> list[dict[str, str]]:
    """Return the outcome of each peer that holds a party of the key, or that has not answered whether it does."""
    history, allowed, found = request.history, request.row.signers, []
    for name in sorted(holders.names):
        status, named = history.statuses.get(name), allowed is not None and name in allowed
        may_hold = bool(holders.unnamed) and (status is None or status.outcome != "refused")
        if not (named or name in holders.parties or (may_hold and (status or name in holders.suspended))):
            continue
        if name in holders.suspended or status is None:
            found.append(
                {"name": name, "outcome": "suspended" if name in holders.suspended else _unheard(name, history)}
            )
            continue
        waiting = history.decisions.get(name) if status.outcome == "approval" else None
        more = {"err_type": status.err_type, "decision_id": str(waiting or "")}
        found.append({"name": name, "outcome": status.outcome} | {field: text for field, text in more.items() if text})
    return found


def _unheard(name: str, history: History) -> str:
    """Return the outcome of a peer that has neither replied nor been suspected."""
    if any(name in signers for signers in history.failed):
        return "ready"
    return "unknown" if name in history.strikes or name in history.asked else "not_asked"


def _sentence(peer: dict[str, str], status: PeerStatus | None, scheme: str) -> str:
    cause = f"decision {peer['decision_id']}" if "decision_id" in peer else peer.get("err_type")
    if status is not None and peer["outcome"] == "refused":
        cause = sentence_of(status.cause, scheme) or cause
    did = _DID[peer["outcome"]].format(relays=_hosts(relays.urls()))
    return f"{peer['name']} {did}" + (f" ({_CAUSES.get(cause, cause)})" if cause else "")
