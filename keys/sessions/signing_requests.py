"""Conversion of stored signing requests for the protocol, and of the protocol's results for the API.

A request has one signature, except that of a PSBT (`psbts`). The protocol gets one list of all signatures.
"""

from collections.abc import Collection, Iterable, Sequence
from itertools import accumulate, pairwise
from typing import Any
from uuid import UUID

from keys.effects import effects_for_log
from keys.models import ProtocolSession
from keys.sessions.params import SignatureParams, SigningItem, sign_params
from keys.sessions.psbts import SignedPsbt, signed_psbt
from mpc.batch import NOT_AGREED, BatchRequest, Request, Result
from mpc.errors import Abort
from mpc.frost.signing import FrostRequest
from mpc.schemes import scheme_of
from mpc.sign import Signature, SignRequest
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError


def is_batch(session: ProtocolSession) -> bool:
    """Return whether the session signs a batch of requests."""
    return "items" in sign_params(session)


def items_of(session: ProtocolSession) -> list[SigningItem]:
    """Return the parameters of each request in a signing session."""
    return list(sign_params(session)["items"]) if is_batch(session) else [sign_params(session)]


def signatures_of(item: SigningItem) -> list[SignatureParams]:
    """Return the parameters of each signature that a request needs."""
    return list(item.get("inputs", [item]))


def request_of(session: ProtocolSession, item: SignatureParams, index: int = 0) -> Request:
    """Return the request for one signature in the form that the protocol takes."""
    common: dict[str, Any] = {
        "room": session.room,
        "size": session.room_size or 0,
        "path": tuple(item["path"]),
        "index": index,
    }
    if scheme_of(session.share.scheme).pairwise:
        return SignRequest(digest=bytes.fromhex(item["digest"]), **common)
    tweak = bytes.fromhex(item["tweak"]) if item["tweak"] is not None else None
    return FrostRequest(message=bytes.fromhex(item["message"]), tweak=tweak, **common)


def batch_of(session: ProtocolSession) -> BatchRequest:
    """Return a batch of signing requests in the form that the protocol takes."""
    asked = (None if "error" in item else signature for item in items_of(session) for signature in signatures_of(item))
    requests = [
        None if signature is None else request_of(session, signature, index) for index, signature in enumerate(asked)
    ]
    return BatchRequest(room=session.room, size=session.room_size or 0, items=tuple(requests))


def _places(session: ProtocolSession) -> list[range]:
    """Return for each request of a session the indices of its signatures in the protocol."""
    ends = accumulate((len(signatures_of(item)) for item in items_of(session)), initial=0)
    return [range(*pair) for pair in pairwise(ends)]


def requests_with(session: ProtocolSession, signatures: Collection[int]) -> tuple[int, ...]:
    """Return the indices of the requests that have these signatures of the protocol.

    Raise Abort if a request needs further ones, because all inputs of a PSBT are signed, or none.
    """
    agreed = set(signatures)
    begun = {index: place for index, place in enumerate(_places(session)) if not agreed.isdisjoint(place)}
    if not all(map(agreed.issuperset, begun.values())):
        raise Abort("another signer agreed to only some inputs of the PSBT")
    return tuple(begun)


def results_of(session: ProtocolSession, signatures: Sequence[Result]) -> list[Result | SignedPsbt]:
    """Return the result of each request in a batch, for the results of the protocol."""
    return [
        signed_psbt(session.share, item, signatures[place.start : place.stop])
        if "inputs" in item
        else signatures[place.start]
        for item, place in zip(items_of(session), _places(session), strict=True)
    ]


def signature_answer(result: Signature | bytes | SignedPsbt) -> dict[str, Any]:
    """Return a signature as JSON data for the API."""
    if isinstance(result, dict):
        return result
    if isinstance(result, bytes):
        return {"signature": result.hex()}
    return {"r": f"{result.r:064x}", "s": f"{result.s:064x}", "v": result.v, "der": result.der.hex()}


def may_be_signed_error(session: ProtocolSession, why: str, only: Collection[int] | None = None) -> ApiError:
    """Return the error for signing requests that failed here, while another party may have got the signature.

    ``only`` contains the indices of the failed requests in a batch. By default, all requests have failed.
    """
    error = may_be_signed(digests_of(session, only), why)
    return ApiError(error.err_type, f"{error.message}, in a new room", digests=error.digests)


def digests_of(session: ProtocolSession, only: Collection[int] | None = None) -> list[str]:
    """Return the digests of a session's requests, or of those at these indices, unless this vertex refused them."""
    indices = range(len(items_of(session))) if only is None else only
    return [data["digest"] for data in digests_for_log(session, indices)]


def may_be_signed(digests: Sequence[str], why: str) -> ApiError:
    """Return the error `may_be_signed` for these digests (hex)."""
    text = (
        "this vertex did not get the signature, but another party may have it. If you retry, send exactly the same "
        f"request ({why})"
    )
    return ApiError("may_be_signed", text, digests=digests)


def unfinished_error(operation_id: UUID, digests: Sequence[str]) -> ApiError:
    """Return the error for a pending call to sign. `digests` are those of its stored work, if it has any yet."""
    if not digests:
        text = f"the request is still starting and may yet be signed: see /operations/{operation_id}"
        return ApiError("not_ready", text, code=ErrorCode.IN_PROGRESS)
    why = f"signing did not finish in time and is still in progress: see /operations/{operation_id}"
    return may_be_signed(digests, why)


def batch_answer(session: ProtocolSession, results: Sequence[Result | SignedPsbt]) -> list[dict[str, Any]]:
    """Return the API's answer for a batch: the signature or the error of each request."""
    answers: list[dict[str, Any]] = []
    for index, (item, result) in enumerate(zip(items_of(session), results, strict=True)):
        if "error" in item:
            answers.append({"Error": item["error"]})
        elif isinstance(result, Abort) and result.reason == NOT_AGREED:
            answers.append({"Error": ApiError("executor_result", result.reason).body})
        elif isinstance(result, Abort):
            answers.append({"Error": may_be_signed_error(session, result.reason, [index]).body})
        else:
            answers.append({"Signature": signature_answer(result)})
    return answers


def digests_for_log(session: ProtocolSession, indices: Iterable[int]) -> list[dict[str, Any]]:
    """Return the data for audit events about the requests at ``indices``. Skip requests that this vertex refused."""
    items = items_of(session)
    accepted = [items[index] for index in indices if "error" not in items[index]]
    return [{"session": str(session.id), "digest": item["digest"]} for item in accepted]


def releases_for_log(session: ProtocolSession, indices: Sequence[int]) -> list[dict[str, Any]]:
    """Return the data for the events `sign.released`: those of `digests_for_log`, with effects and callers' names."""
    items = items_of(session)
    accepted = [items[index] for index in indices if "error" not in items[index]]
    return [
        data | effects_for_log(session.share, item, item.get("path", ())) | _signed_by(item)
        for data, item in zip(digests_for_log(session, indices), accepted, strict=True)
    ]


def _signed_by(item: SigningItem) -> dict[str, list[str]]:
    names = item.get("permit", {}).get("signed_by")
    return {"signed_by": names} if names else {}


def params_without_messages(session: ProtocolSession) -> dict[str, Any]:
    """Return an ended session's parameters without the signed messages. The messages' digests are kept."""
    calls = {"message", "inputs", "permit", "sizes", "token"}
    kept = [{name: value for name, value in item.items() if name not in calls} for item in items_of(session)]
    return {"items": kept} if is_batch(session) else kept[0]
