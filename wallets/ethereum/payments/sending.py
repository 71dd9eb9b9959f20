"""The way of a version to the node."""

from django.db.models.functions import Now

from keys.stopping import check_running
from vertex.errors import ApiError
from wallets.ethereum.chain import Chain, reason_of
from wallets.ethereum.node import NodeError, NodeRefused, NodeUnavailable
from wallets.ethereum.payments import nonces, outcomes, signing
from wallets.ethereum.payments.errors import Advice, Unconfirmed
from wallets.ethereum.payments.rivals import is_known
from wallets.ethereum.payments.versions import pays_the_same, versions_of
from wallets.history.notes import note_versions
from wallets.models import Payment
from wallets.steps import Steps


def send(chain: Chain, version: Payment) -> Steps[None]:
    """Give the node a signed version. Raise NodeError unless it then has it, and ApiError if the vertex is stopped."""
    check_running()
    yield from chain.check()
    rows = Payment.objects.filter(id=version.id)
    try:
        answer = yield from chain.ask("eth_sendRawTransaction", f"0x{bytes(version.signed or b'').hex()}", part=0.6)
        if str(answer).lower() != version.hash:
            raise NodeUnavailable("it answered with another hash")
    except NodeError as error:  # whatever the node says, it may have the transaction
        if not (yield from is_known(chain, version)):
            if isinstance(error, NodeRefused):
                rows.filter(used_at=None).update(refusal=reason_of(error))
            raise
    if version.due_at is None:  # the chain may have been reset, so it holds its nonce again
        rows.update(due_at=Now() + nonces.SOON, **outcomes.UNMINED)
        note_versions(rows.all())
    if version.refusal or not version.is_accepted:
        rows.update(is_accepted=True, refusal="")


def deliver(chain: Chain, wanted: Payment, *, signs_again: bool = False) -> Steps[str]:
    """Return the hash of a version or of its speed-up, once the node has that transaction. Raise ApiError otherwise."""
    if not wanted.is_fixed:
        raise _unsigned(wanted)
    versions, errors = versions_of(wanted), []
    for version in reversed(versions.fixed[versions.fixed.index(wanted) :]):
        if pays_the_same(version.unsigned, wanted.unsigned) and versions.may_send(version):
            try:
                return (yield from _deliver_one(chain, version, signs_again=signs_again))
            except Unconfirmed as error:
                errors.append(error)
    if (mined := (yield from outcomes.mined_hash(chain.afresh(), wanted))) is not None:
        return mined
    if wanted.used_at is not None:
        why = "the node reports this nonce as used, and doesn't show by what. If that lasts, look it up on the chain"
        raise Unconfirmed(wanted, why)
    raise errors[0] if errors else Unconfirmed(wanted, "it is being cancelled or replaced, and may yet be mined first")


def _deliver_one(chain: Chain, version: Payment, *, signs_again: bool) -> Steps[str]:
    if signs_again and version.signed is None and version.operation is None:
        version = yield from signing.sign_again(chain.asker, version)
    if version.hash is None:
        raise _unsigned(version)
    try:
        yield from send(chain, version)
    except NodeError as error:
        advice: Advice = "replace" if isinstance(error, NodeRefused) else "repeat"
        raise Unconfirmed(version, reason_of(error), advice) from error
    return version.hash


def _unsigned(version: Payment) -> ApiError:
    """Return the error for a version whose signature is missing."""
    if version.operation is not None:
        return Unconfirmed(version, "signing has not ended in time")
    error = ApiError.from_body(version.error or {"err_type": "not_ready", "err_msg": "nothing was signed: repeat it"})
    if version.is_fixed:
        return Unconfirmed(version, f"this vertex has no signature yet ({error.message})", cause=error)
    return error
