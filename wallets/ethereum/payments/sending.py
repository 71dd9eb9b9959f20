"""The way of a version to the node."""

import re

from django.db.models.functions import Now

from keys.safeguards.stopping import check_running
from vertex.errors import ApiError
from wallets.ethereum.chain import ChainClient, reason_of
from wallets.ethereum.node import NodeError, NodeFaulty, NodeRefused
from wallets.ethereum.payments import nonces, outcomes, signing
from wallets.ethereum.payments.rivals import is_known
from wallets.ethereum.payments.versions import pays_the_same, versions_of
from wallets.ethereum.refusals import NothingSigned
from wallets.history.notes import note_versions
from wallets.models import Payment
from wallets.steps import Steps

_HAS_IT = re.compile(r"already ?(known|imported)|\bknown transaction", re.IGNORECASE)  # nodes have no code for this


def send(chain: ChainClient, version: Payment) -> Steps[None]:
    """Give the node a signed version. Raise NodeError unless it then has it, and ApiError if the vertex is stopped."""
    check_running()
    yield from chain.check()
    rows = Payment.objects.filter(id=version.id)
    try:
        yield from _submit(chain, version)
    except NodeRefused as error:
        # A node without a pool refuses a nonce that comes early, which says nothing about the transaction.
        if _HAS_IT.search(error.message) or (yield from _is_early(chain, version)):
            raise
        try:
            yield from _submit(chain, version)  # the nonce before it may have arrived only now
        except NodeRefused as verdict:
            rows.filter(used_at=None).update(refusal=reason_of(verdict))
            raise
    if version.due_at is None:  # the chain may have been reset, so it holds its nonce again
        rows.update(due_at=Now() + nonces.SOON, **outcomes.UNMINED)
        note_versions(rows.all())
    if version.refusal or not version.is_accepted:
        rows.update(is_accepted=True, refusal="")


def _submit(chain: ChainClient, version: Payment) -> Steps[None]:
    try:
        answer = yield from chain.ask("eth_sendRawTransaction", f"0x{bytes(version.signed or b'').hex()}", part=0.6)
        if str(answer).lower() != version.hash:
            raise NodeFaulty("it returned a different transaction hash")
    except NodeError:  # whatever the node says, it may have the transaction
        if not (yield from is_known(chain, version)):
            raise


def _is_early(chain: ChainClient, version: Payment) -> Steps[bool]:
    return (yield from chain.afresh().count(version.sender, "pending")) < (version.nonce or 0)


def deliver(chain: ChainClient, wanted: Payment, *, signs_again: bool = False) -> Steps[str]:
    """Return the hash of a version or of its speed-up, once the node has that transaction. Raise ApiError otherwise."""
    if not wanted.is_fixed:
        raise _unsigned(wanted)
    versions, errors = versions_of(wanted), []
    for row in reversed(versions.fixed[versions.fixed.index(wanted) :]):
        if pays_the_same(row.unsigned, wanted.unsigned) and versions.may_send(row):
            needs_call = signs_again and row.signed is None and row.operation is None
            version = (yield from signing.sign_again(chain.asker, row)) if needs_call else row
            if version.hash is None:
                errors.append(_unsigned(version))
                continue
            try:
                yield from send(chain, version)
                return version.hash
            except NodeError as error:
                errors.append(ApiError("not_ready", reason_of(error)))
    if (mined := (yield from outcomes.mined_hash(chain.afresh(), wanted))) is not None:
        return mined
    raise next(iter(errors), ApiError("not_ready", "it is being cancelled or replaced, and may still be mined first"))


def _unsigned(version: Payment) -> ApiError:
    """Return the error for a version whose signature is missing."""
    if version.operation is not None:
        return ApiError("not_ready", "signing did not finish in time")
    error = ApiError.from_body(version.error or NothingSigned("retry the request", err_type="not_ready").body)
    if version.is_fixed:
        error.message = f"this vertex has no signature yet ({error.message})"
    return error
