"""The meaning of an error for a payment: whether it passes, needs a correction, or leaves the nonce abandoned."""

from datetime import datetime, timedelta

from vertex.errors import ApiError
from vertex.retry_advice import lacks_advice
from wallets.ethereum.payments import approvals
from wallets.ethereum.payments.versions import Versions
from wallets.models import Payment

APPROVAL_PATIENCE = timedelta(minutes=10)  # for which a released payment that waits for operators holds up later ones


def leaves_open(error: ApiError) -> bool:
    """Return whether an error is no verdict on the payment."""
    return error.err_type in ("not_ready", "internal_problem") or approvals.is_awaited(error)


def needs_correction(error: ApiError) -> bool:
    """Return whether an error lasts until somebody changes the request, the account or the key's rules."""
    return not (leaves_open(error) or lacks_advice(error.body))


def is_hopeless(version: Payment, now: datetime) -> bool:
    """Return whether a version lacks its signature because of a refusal, or of operators who don't decide."""
    if version.signed is not None or version.error is None:
        return False
    error = ApiError.from_body(version.error)
    if approvals.is_awaited(error):
        return now - (version.began_at or now) > APPROVAL_PATIENCE
    refusals = (peer.get("err_type") for peer in error.peers if peer["outcome"] == "refused")
    return needs_correction(error) or "policy_validation_failed" in refusals


def is_abandoned(versions: Versions, now: datetime) -> bool:
    """Return whether a worker will cancel this nonce once a later payment waits for it."""
    wanted = list(filter(versions.may_send, versions.rows))
    return bool(wanted) and all(is_hopeless(version, now) for version in wanted)
