"""The decorators and serializers with which views describe their requests, responses and errors for OpenAPI.

Each handler declares its own error types with `refuses`. `refusals` adds those that follow from the view, such as
`access_denied` if it needs a token.
"""

from collections.abc import Callable, Sequence
from functools import cache
from typing import TYPE_CHECKING, Any, TypeVar

from drf_spectacular.utils import (
    OpenApiParameter,
    OpenApiResponse,
    extend_schema,
    extend_schema_serializer,
    inline_serializer,
)
from rest_framework import serializers

from vertex.auth import IsAdmin
from vertex.error_codes import ErrorCode
from vertex.error_types import ERROR_STATUS

if TYPE_CHECKING:  # the import would load the API's authentication into workers
    from rest_framework.views import APIView

F = TypeVar("F", bound=Callable[..., Any])
S = TypeVar("S", bound=type)

# Schema of the answer `{}`. A serializer can't describe it, because drf-spectacular ignores serializers without fields.
Empty: dict[str, Any] = {"type": "object", "maxProperties": 0, "description": "Done."}
CONSTRAINTS = "x-constraints"  # holds the keywords of `constrained` until the document is complete


def with_values(introduction: str, /, **meanings: str) -> str:
    """Return a field description that explains each possible value in a Markdown list."""
    return "\n".join([introduction, "", *(f"* `{value}`: {meaning}" for value, meaning in meanings.items())])


def constrained(**keywords: Any) -> Callable[[S], S]:
    """Add JSON Schema keywords to the schema of a serializer and its subclasses.

    Wrap `oneOf` and `anyOf` in `allOf`. Otherwise client generators see an untyped union, and drop the fields.
    """
    return extend_schema_serializer(extensions={CONSTRAINTS: keywords})


class PeerOutcomeSerializer(serializers.Serializer[Any]):
    """The response or state of one peer, in a request that this vertex coordinates."""

    name = serializers.CharField(help_text="This vertex's name for the peer.")
    outcome = serializers.CharField(
        help_text=with_values(
            "What the peer did. The values from `checked` on don't occur for signatures.",
            ready="It is willing to take part.",
            approval="It is waiting for its operators to approve `decision_id`.",
            refused="It refused with `err_type`. `policy_validation_failed` may mean that its `callers` don't "
            "include this vertex.",
            silent="It has not responded through any relay.",
            failed="It started but didn't finish, possibly because of another party.",
            unreachable="It has not accepted this vertex's card, has suspended this vertex, or has been down for ten "
            "minutes. If it has never answered, and this is no signature, `err_type` is `card_not_accepted`.",
            clock="Its database clock is more than 15 minutes off this vertex's.",
            changing="It stayed one reshare ahead or behind until the request expired.",
            suspended="It is suspended at this vertex.",
            not_asked="It has not been invited.",
            unknown="No outcome was recorded, because this vertex failed.",
            checked="It has validated the request, but not yet asked its operators.",
            paused="It is stopped, or has paused the move.",
            rejected="Its operators rejected the request.",
            absent="The move goes ahead without it.",
            cancelled="It cancelled the request.",
            withdrawn="The request ended before it responded or decided.",
        )
    )
    err_type = serializers.CharField(required=False, help_text="The peer's error type, or the cause of the failure.")
    decision_id = serializers.UUIDField(required=False, help_text="ID of the decision that is pending at that peer.")
    until = serializers.DateTimeField(
        required=False,
        help_text="Deadline of that decision, if the peer is `ready` but must still declare its old backups destroyed.",
    )


class BackupsDecisionSerializer(serializers.Serializer[Any]):
    """The decision in which this vertex's operators state that the backups of a move's old shares are destroyed.

    Open it in the console before destroying any, because that page asks the new holders for fresh proofs.
    """

    decision_id = serializers.UUIDField(help_text="ID of the decision.")
    until = serializers.DateTimeField(help_text="The deadline, after which this vertex no longer confirms the move.")


class ErrorSerializer(serializers.Serializer[Any]):
    """The response body of every failed request."""

    err_msg = serializers.CharField(help_text="Human-readable explanation. Don't parse it, because it may change.")
    err_type = serializers.ChoiceField(
        choices=sorted(ERROR_STATUS), help_text="Machine-readable error type. See docs/reference/errors.md."
    )
    err_code = serializers.CharField(  # not an enum, because generated clients would reject the codes of later releases
        required=False,
        help_text="Machine-readable cause, for some errors. Later releases may add codes, so ignore any that you don't "
        f"know. See docs/reference/errors.md for {', '.join(f'`{code}`' for code in ErrorCode)}.",
    )
    retry_key = serializers.CharField(
        required=False,
        help_text=with_values(
            "Which `Idempotency-Key` to use if you retry the request.",
            same="Keep the key, because a new one could carry out the request twice.",
            new="Choose a new key, because this one would only return the same error.",
        ),
    )
    decision_id = serializers.UUIDField(
        required=False,
        help_text="ID of the decision that the request is waiting for. Once it is approved, retry with the same "
        "`Idempotency-Key` unless the error asks for a new one.",
    )
    digests = serializers.ListField(
        child=serializers.CharField(),
        required=False,
        help_text="The hashes that may be signed already. For Ed25519 and BIP340, each message's SHA-256.",
    )
    peers = PeerOutcomeSerializer(
        many=True, required=False, help_text="What each peer did, if this vertex coordinated the request."
    )
    advice = serializers.CharField(
        required=False,
        help_text=with_values(
            "What to do about an Ethereum payment.",
            repeat="Retry with the same `Idempotency-Key` or nonce.",
            replace="Speed the payment up or cancel it.",
            check="Check on the chain whether the transaction with this nonce is your payment.",
            none="Nothing, because another transaction has used the nonce.",
            new_key="Send this payment alone with a new `Idempotency-Key`.",
            conflict="The key belongs to another payment. Use a new key only if this is a separate payment.",
        ),
    )
    errors = serializers.ListField(  # type: ignore[assignment]
        child=serializers.CharField(),
        required=False,
        help_text="The error type and message in Vault's format. Only on Transit routes.",
    )


@cache
def Text(name: str, description: str) -> serializers.Serializer[Any]:
    """Return the schema of a response with a single string field."""
    title = name.title().replace("_", "")
    return inline_serializer(f"{title}Answer", {name: serializers.CharField(help_text=description)})


class AcceptedAnswer(serializers.Serializer[Any]):
    """The operation has started."""

    operation_id = serializers.UUIDField(
        help_text="ID of the operation. Poll `GET /operations/{operation_id}` for its result."
    )


@cache
def Accepted() -> OpenApiResponse:
    """Return the schema of a 202 for an operation that has begun."""
    return OpenApiResponse(AcceptedAnswer, description="The operation has started (`Prefer: respond-async`)")


class WaitingAnswer(serializers.Serializer[Any]):
    """The change is proposed. It takes effect when a second operator approves it in the console."""

    decision_id = serializers.UUIDField(help_text="ID of the pending decision.")


@cache
def Waiting() -> OpenApiResponse:
    """Return the schema of a 202 for a change that is proposed."""
    return OpenApiResponse(WaitingAnswer, description="Proposed: a second operator must approve it")


PREFER = OpenApiParameter(
    "Prefer",
    str,
    OpenApiParameter.HEADER,
    description="Send `respond-async` to get 202 immediately, with a `Location` to poll. `wait=<seconds>` sets the "
    "timeout, but doesn't shorten a request that goes on after its response to wait for operators. "
    "`expires-in=<seconds>` limits any request. Separate several with commas.",
)
IDEMPOTENCY_KEY = OpenApiParameter(
    "Idempotency-Key",
    {"type": "string", "pattern": "^[!-~]([ -~]{0,198}[!-~])?$"},
    OpenApiParameter.HEADER,
    description="A unique value that makes retries safe: the same key and body return the first response again, "
    "without secrets. Reusing the key with a different body is an error.",
)


def refuses(*err_types: str) -> Callable[[F], F]:
    """Declare the error types of a view's method, except those that `refusals` derives from the view."""
    unknown = set(err_types) - ERROR_STATUS.keys()
    if unknown:
        raise ValueError(f"unknown error types {sorted(unknown)}: add them to ERROR_STATUS")

    def declared(handler: F) -> F:
        handler.refusals = frozenset(err_types)  # type: ignore[attr-defined]
        return handler

    return declared


def protocol_call(request: Any, answer: Any, *err_types: str, query: Sequence[Any] = ()) -> Callable[[F], F]:
    """Describe a view's method that waits for a worker or a protocol: its request, its answer, and its error types."""
    documented = extend_schema(
        request=request, parameters=[*query, PREFER, IDEMPOTENCY_KEY], responses={200: answer, 202: Accepted()}
    )

    def described(handler: F) -> F:
        documented_handler: F = documented(refuses(*err_types)(handler))
        return documented_handler

    return described


def refusals(view: "APIView", method: str) -> frozenset[str]:
    """Return all error types that an operation can return: those declared with `refuses`, and those of its view."""
    found = {"bad_request_params", "internal_problem", *getattr(getattr(view, method.lower()), "refusals", ())}
    if view.authentication_classes:
        found |= {"access_denied", "not_ready"}
    if IsAdmin in view.permission_classes and method.upper() not in getattr(view, "methods_of_users", ()):
        found.add("you_have_to_be_admin")
    if view.throttle_classes:
        found.add("too_many_requests")
    return frozenset(found)
