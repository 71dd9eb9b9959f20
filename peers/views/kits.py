"""/custodians: the holders of offline keys. /kits and /kit-files: the making of recovery kits, and their download."""

from datetime import datetime
from typing import Any

from django.db.models import QuerySet
from django.http import FileResponse
from drf_spectacular.utils import OpenApiResponse, extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from audit.models import Decision
from keys.models import Operation
from keys.selectors import fields_of, share_seen_by
from keys.validation.requests import valid
from keys.views.authentication import principal_in
from keys.views.base import ApiView, OperatorDecision, UserView, paged
from peers.kits import custodians, files
from peers.kits.requests import kit_request
from peers.models import Custodian, KitFile
from peers.plans.members import Members
from peers.views import kit_serializers as kits
from peers.views.operations import check_user_or_operator
from peers.views.peers import ReadByAll, waiting_answer
from peers.views.plans import OF_OLD_KEYS, accepted, named_shares, requester
from vertex.errors import ApiError
from vertex.kits.custodians import public_text
from vertex.openapi import IDEMPOTENCY_KEY, PREFER, Empty, Text, Waiting, refuses

_FILTERS = ("key_id", "plan_id", "kit_id")


def _shown(custodian: Custodian, members: Members) -> dict[str, Any]:
    further = {"public_key": public_text(bytes(custodian.key)), "created_at": custodian.created_at}
    return custodians.described(custodian, members) | further


class Challenges(OperatorDecision):
    """POST /custodian-challenges"""

    @refuses("policy_validation_failed")
    @extend_schema(
        request=kits.ChallengeSerializer,
        responses={200: Text("challenge", "Text for the custodian to decrypt with `vertex kit answer`.")},
    )
    def post(self, request: Request) -> Response:
        """Create a challenge for a new custodian.

        The custodian decrypts it to get the `code` for enrolment, which is valid for 30 days.
        """
        fields = valid(kits.ChallengeSerializer, request.data)
        return Response({"challenge": custodians.challenge_for(**fields, actor=principal_in(request).actor)})


class Custodians(ReadByAll):
    """GET, POST /custodians"""

    @extend_schema(responses=kits.CustodianListAnswer)
    def get(self, request: Request) -> Response:
        """List the enrolled custodians. API users may call this too."""
        rows = list(custodians.all_custodians())
        members = Members.read() if rows else None
        return Response({"results": [_shown(row, members) for row in rows if members]})

    @refuses("policy_validation_failed")
    @extend_schema(request=kits.EnrolSerializer, responses={200: kits.CustodianAnswer, 202: Waiting()})
    def post(self, request: Request) -> Response:
        """Enrol a custodian, so that recovery kits can name it. Two operators decide."""
        fields = valid(kits.EnrolSerializer, request.data)
        decision = custodians.custodian_enrol(**fields, actor=principal_in(request).actor)
        if decision.state == Decision.State.PROPOSED:
            return waiting_answer(decision)
        return Response(_shown(Custodian.objects.get(name=fields["name"]), Members.read()))


class CustodianView(OperatorDecision):
    """DELETE /custodians/{name}"""

    @refuses("not_found", "policy_validation_failed")
    @extend_schema(responses={200: Empty})
    def delete(self, request: Request, name: str) -> Response:
        """Remove a custodian by name or fingerprint. Open requests that name it end. Its key still opens its kits."""
        custodians.custodian_remove(name=name, actor=principal_in(request).actor)
        return Response({})


class Kits(UserView):
    """POST /kits"""

    @refuses(*OF_OLD_KEYS)
    @extend_schema(
        request=kits.MakeKitsSerializer,
        parameters=[PREFER, IDEMPOTENCY_KEY],
        responses={
            200: kits.KitsMadeAnswer,
            202: OpenApiResponse(kits.KitsAcceptedAnswer, description="The kits have been requested"),
        },
    )
    def post(self, request: Request) -> Response:
        """Request recovery kits.

        A kit can never be revoked, and the operators of every holder must approve it.

        The response is 202. Poll the operation and check `failed` in its result, because the operation itself fails
        only if no kit was created.
        """
        fields = valid(kits.MakeKitsSerializer, request.data)
        key_ids, reason = fields.pop("key_ids", []), fields.pop("reason", None)

        def start(operation: Operation, deadline: datetime) -> None:
            caller = requester(request, operation, reason)
            kit_request(caller, shares=named_shares(request, key_ids), every=not key_ids, **fields)

        return accepted(request, "kit", start)


def _chosen(request: Request, serializer: type[kits.KitChoiceSerializer]) -> tuple[QuerySet[KitFile], dict[str, str]]:
    """Return the caller's kits that match the query, and its filters."""
    check_user_or_operator(request)
    principal, query = principal_in(request), request.query_params.dict()
    fields = {name: value for name, value in valid(serializer, query).items() if name in _FILTERS}
    given = {name: str(query[name]) for name in fields}
    if "key_id" in fields:
        fields["key_id"] = share_seen_by(principal, key_id=fields["key_id"]).identity_id
    if "kit_id" in fields:
        fields["id"] = fields.pop("kit_id").lower()
    return files.stored_kits(principal.user).filter(**fields), given


def _line(kit: KitFile) -> dict[str, Any]:
    return {"kit_id": kit.id, **fields_of(kit, "public_key", "plan_id", "created_at")}


class KitFiles(ApiView):
    """GET /kit-files"""

    @refuses("not_found", "key_id_not_exists", "you_have_to_be_admin")
    @extend_schema(parameters=[kits.KitPageSerializer], responses=kits.KitFileListAnswer)
    def get(self, request: Request) -> Response:
        """List the kits that you can download here. Users see those of their keys."""
        rows, given = _chosen(request, kits.KitPageSerializer)
        if "plan_id" in given and not rows.exists():
            raise ApiError(
                "not_found", "this vertex has no kit for this plan: check the ID and that the plan has finished"
            )
        return paged(request, rows, _line, serializer=kits.KitPageSerializer, **given)


class KitDownload(ApiView):
    """GET /kit-files/download"""

    @refuses("not_found", "key_id_not_exists", "you_have_to_be_admin")
    @extend_schema(parameters=[kits.KitChoiceSerializer], responses={(200, "text/plain"): str})
    def get(self, request: Request) -> FileResponse:
        """Download recovery kits.

        Select one kit, a key's newest kit, or all kits of a plan.

        Keep the file as confidential as an xpub. It only protects your funds when stored outside the vertices, so give
        it to the custodians and have them run a drill.
        """
        rows, given = _chosen(request, kits.KitChoiceSerializer)
        if not given:
            raise ApiError("bad_request_params", "specify key_id, plan_id or kit_id to select the kits")
        chosen = rows.order_by("-created_at")[:1] if "key_id" in given else rows
        return files.download(chosen, actor=principal_in(request).actor)
