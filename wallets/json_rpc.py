"""The envelope of JSON-RPC 2.0: calls, arrays of calls, and errors in words that make no client repeat a call."""

import re
from collections.abc import Callable
from typing import Any, NamedTuple

from django.conf import settings

from audit.peer_names import name_peers_in
from vertex.error_types import ERROR_STATUS
from vertex.errors import ApiError, as_api_error
from vertex.retry_advice import (
    ASYNC_ADVICE,
    ONLY_THIS_PAYMENT,
    SAME_ARRAY,
    SAME_KEY,
    add_sentence,
    lacks_advice,
    with_advice,
)
from wallets.steps import Steps, run_together

PARSE_ERROR, INVALID_REQUEST, UNKNOWN_METHOD, INVALID_PARAMS, REFUSED = -32700, -32600, -32601, -32602, -32003
# Foundry repeats a call whose error has one of these phrases, whatever its code is.
_REPEATED_AFTER = re.compile("rate limit|rate exceeded|too many requests|request limit|header not found", re.IGNORECASE)
_OWN_FIELDS = ("err_type", "err_code", "err_msg", "retry_key", "advice")
Json = dict[str, Any]


class Place(NamedTuple):
    """The id of a call, and its index if it is in an array."""

    id: int | float | str
    position: int | None


Handler = Callable[[str, list[Any], Place], Steps[Any]]


class RpcError(Exception):
    """The error of one call. `fields` is the member `error` of its answer."""

    def __init__(self, fields: Json) -> None:
        super().__init__(fields["message"])
        self.fields = fields

    @classmethod
    def of(cls, error: ApiError, code: int = REFUSED, **more: Any) -> "RpcError":
        """Return an error of the API as that of a call. Its body, and `more`, are the member `data`."""
        body = name_peers_in(error).body
        text = _REPEATED_AFTER.sub(lambda found: found[0].replace(" ", "-"), body["err_msg"].replace(ASYNC_ADVICE, ""))
        return cls({"code": code, "message": f"{error.err_type}: {text}", "data": body | {"err_msg": text} | more})

    @classmethod
    def of_node(cls, code: int, message: str, data: Any) -> "RpcError":
        """Return an error of the chain's node, without the fields that would pass it off as this vertex's."""
        if isinstance(data, dict):
            data = {name: value for name, value in data.items() if name not in _OWN_FIELDS}
        return cls({"code": code, "message": message} | ({} if data is None else {"data": data}))


def invalid(text: str, code: int = INVALID_REQUEST) -> RpcError:
    """Return the error for a request that is no valid call."""
    return RpcError.of(ApiError("bad_request_params", text), code)


def answer(body: Any, handler: Handler) -> Json | list[Json]:
    """Return the answer to a call, or to an array of calls. `handler` gets each call's method, parameters and place."""
    if not isinstance(body, list):
        return _answer(body, run_together([_call(body, handler, None)])[0])
    if not body:
        return _answer(None, invalid("the array must contain at least one call"))
    if len(body) > settings.VERTEX_MAX_BATCH:
        return refuse(body, ApiError("batch_too_large", f"send at most {settings.VERTEX_MAX_BATCH} calls in one array"))
    return list(map(_answer, body, run_together([_call(call, handler, at) for at, call in enumerate(body)])))


def refuse(body: Any, error: Exception) -> Json | list[Json]:
    """Return the answer in which each call of a request has this error, so that clients find it under their ids."""
    refusal = _as_rpc_error(error)
    if isinstance(body, list) and 0 < len(body) <= 10 * settings.VERTEX_MAX_BATCH:
        return [_answer(call, refusal) for call in body]
    return _answer(body, refusal)


def with_retry_advice(answers: Json | list[Json]) -> Json | list[Json]:
    """Return the answers to a request that has an Idempotency-Key. A retry must keep it, or it is a second payment."""
    if isinstance(answers, list):
        return [_advised(reply, in_array=True) for reply in answers]
    return _advised(answers, in_array=False)


def _advised(reply: Json, *, in_array: bool) -> Json:
    if first_err_type(reply) not in ERROR_STATUS:
        return reply
    data = reply["error"]["data"]
    if lacks_advice(data):
        data = with_advice(data, SAME_ARRAY if in_array else SAME_KEY)
    elif in_array and data.get("advice", "repeat") != "repeat":
        data = data | {"err_msg": add_sentence(data["err_msg"], ONLY_THIS_PAYMENT)}
    else:
        return reply
    return reply | {"error": reply["error"] | {"message": f"{data['err_type']}: {data['err_msg']}", "data": data}}


def first_err_type(answers: Json | list[Json]) -> str | None:
    """Return the type of an answer's first error, or None. An error of the chain's node has the type `node_error`."""
    for reply in answers if isinstance(answers, list) else [answers]:
        if "error" in reply:
            data = reply["error"].get("data")
            err_type = str(data.get("err_type")) if isinstance(data, dict) else ""
            return err_type if err_type in ERROR_STATUS else "node_error"
    return None


def _call(call: Any, handler: Handler, position: int | None) -> Steps[Any]:
    if not isinstance(call, dict) or not isinstance(call.get("method"), str) or call.get("jsonrpc", "2.0") != "2.0":
        raise invalid('a call must be an object such as {"jsonrpc": "2.0", "id": 1, "method": "eth_chainId"}')
    if _id_of(call) is None:
        raise invalid("the call has no id, so it can't receive a response: set `id` to a number or a string")
    params = call.get("params")
    if not isinstance(params, list | None):
        raise invalid("params must be an array", INVALID_PARAMS)
    return (yield from handler(call["method"], params or [], Place(call["id"], position)))


def _id_of(call: Any) -> int | float | str | None:
    given = call.get("id") if isinstance(call, dict) else None
    return given if type(given) in (int, float, str) else None


def _answer(call: Any, outcome: Any) -> Json:
    ended = {"error": _as_rpc_error(outcome).fields} if isinstance(outcome, Exception) else {"result": outcome}
    return {"jsonrpc": "2.0", "id": _id_of(call), **ended}


def _as_rpc_error(error: Exception) -> RpcError:
    return error if isinstance(error, RpcError) else RpcError.of(as_api_error(error))
