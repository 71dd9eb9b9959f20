"""API routes that restore a share from its backup, and that let an operator agree to its use."""

from datetime import datetime

from rest_framework.request import Request
from rest_framework.response import Response

from keys.models import Operation
from keys.selectors import share_id_of
from keys.serializers.exports import AgreedAnswer, BackupImportSerializer, RestoredAnswer
from keys.serializers.people import DecisionSerializer
from keys.validation.requests import valid
from keys.views.authentication import principal_in
from keys.views.base import OperatorDecision, UserView, operator_answer, parse_key_id, perform_call
from reshare.services import restore_backup
from vertex.openapi import protocol_call


class BackupImport(UserView):
    """POST /{s}/backup/import-key-share"""

    @protocol_call(
        BackupImportSerializer,
        RestoredAnswer,
        "executor_result",
        "unique_violation",
        "share_superseded",
        "share_erased",
        "server_share_backup_setting_disabled",
    )
    def post(self, request: Request) -> Response:
        """Restore a share from its backup. The share is suspended until an operator agrees to its use.

        Bans that are newer than the backup are unknown here.

        The vertex refuses a share that it already has, or that it knows to be superseded or erased.
        """
        fields = valid(BackupImportSerializer, request.data)

        def start(operation: Operation, deadline: datetime) -> None:
            restore_backup.restore_request(
                operation=operation,
                scheme=self.scheme,
                key_share=fields["key_share"],
                export_type=fields.get("export_type"),
            )

        return perform_call(request, action=f"{self.scheme}.restore", start=start)


class AgreeToShare(OperatorDecision):
    """POST /keys/{key_id}/agree"""

    @protocol_call(
        DecisionSerializer,
        AgreedAnswer,
        "key_id_not_exists",
        "executor_result",
        "reshare_conflict",
        "policy_validation_failed",
    )
    def post(self, request: Request, key_id: str) -> Response:
        """Allow the use of a restored share.

        The request returns once the share is usable. If two operators must decide, this call only proposes it.

        If the share is suspended because a party equivocated, call `agree` on the reshare instead.
        """
        fields = valid(DecisionSerializer, request.data)

        def start(operation: Operation, deadline: datetime) -> None:
            answer = operator_answer(request, fields)
            share_id = share_id_of(principal_in(request), parse_key_id(key_id), sole=True)
            restore_backup.agree(operation=operation, key_id=share_id, answer=answer)
            operation.refresh_from_db()  # read the answer, which exists already if a second operator must approve

        return perform_call(request, action="share.agree", start=start)
