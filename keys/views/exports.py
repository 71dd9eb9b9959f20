"""Export of whole keys to one party, import of private keys, and backups of shares."""

from datetime import datetime

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from keys.calls.sealed_secrets import AnswerKey
from keys.exports.backup import DOWNLOAD, backup_request, download_request, propose_backup
from keys.exports.whole_key import start_export
from keys.keygen.importing import start_import
from keys.models import Operation
from keys.selectors import share_id_of, share_seen_by
from keys.serializers.exports import (
    BackupAnswer,
    ExportAnswer,
    ExportSerializer,
    ImporterSerializer,
    ImportSerializer,
    RecipientSerializer,
)
from keys.serializers.people import DecisionSerializer
from keys.sessions.rooms import Room
from keys.sessions.services import session_cancel
from keys.shares.permissions import possible_errors
from keys.validation.requests import valid
from keys.views.authentication import principal_in, user_in
from keys.views.base import OperatorDecision, RoomCall, UserView, operator_answer, parse_key_id, perform_call
from vertex.openapi import IDEMPOTENCY_KEY, Empty, protocol_call, refuses

_IMPORT_REFUSALS = (
    "key_id_not_exists",
    "bad_n_and_t_params",
    "executor_result",
    "reshare_conflict",
    *possible_errors("keygen"),
)


class ExportFull(RoomCall):
    """POST /{scheme}/export/full"""

    @refuses(
        "key_id_not_exists",
        "executor_result",
        "policy_validation_failed",
        "server_share_backup_setting_disabled",
        *possible_errors("export"),
    )
    @extend_schema(request=ExportSerializer, parameters=[IDEMPOTENCY_KEY], responses=ExportAnswer)
    def post(self, request: Request) -> Response:
        """Export the whole private key to one party.

        `export_to` names it. The key is never used for MPC again.

        It needs `VERTEX_EXPORT=1` and at least t parties, whose shares can then only be deleted or exported again. The
        shares of absent parties still sign, so delete them. The call is always synchronous, and a retry with the same
        `Idempotency-Key` omits the secret.
        """
        fields, answer_key = valid(ExportSerializer, request.data), AnswerKey()
        export_to, expected = fields["export_to"], fields.get("expected_pubkey")

        def start(operation: Operation, deadline: datetime) -> None:
            with self.participant(Room.from_fields(fields, deadline), operation) as party:
                start_export(party, export_to=export_to, expected_pubkey=expected, answer_to=answer_key.public)

        action = f"{self.scheme}.export"
        return perform_call(request, action=action, start=start, cancel=session_cancel, answer_key=answer_key)


class Import(RoomCall):
    def take_part(self, request: Request, serializer: type[ImportSerializer]) -> Response:
        fields = valid(serializer, request.data)

        def start(operation: Operation, deadline: datetime) -> None:
            with self.participant(Room.from_fields(fields, deadline), operation) as party:
                start_import(party, serializer.to_import_request(fields))

        return perform_call(request, action=f"{self.scheme}.import", start=start, cancel=session_cancel)


class KeyImporter(Import):
    """POST /{scheme}/import/key-importer"""

    @protocol_call(ImporterSerializer, Empty, *_IMPORT_REFUSALS)
    def post(self, request: Request) -> Response:
        """Import a private key and deal shares of it to all parties.

        The request returns once the key is `active`.

        Send an export's `private_key` unchanged. A wallet's key has 32 bytes, which for Ed25519 are a seed unless
        `key_format` is `scalar`.
        """
        return self.take_part(request, ImporterSerializer)


class KeyShareRecipient(Import):
    """POST /{scheme}/import/import-key-share-recipient"""

    @protocol_call(RecipientSerializer, Empty, *_IMPORT_REFUSALS)
    def post(self, request: Request) -> Response:
        """Receive a share of a key that another party imports. The request returns once the key is `active`."""
        return self.take_part(request, RecipientSerializer)


class BackupExport(UserView):
    """GET /{scheme}/backup/export-key-share/{key_id}"""

    @refuses(
        "key_id_not_exists",
        "executor_result",
        "policy_validation_failed",
        "server_share_backup_setting_disabled",
        *possible_errors("backup"),
    )
    @extend_schema(parameters=[IDEMPOTENCY_KEY], responses=BackupAnswer)
    def get(self, request: Request, key_id: str) -> Response:
        """Export a backup of this party's key share.

        `VERTEX_BACKUP` enables this route, and sets whether the backup is encrypted. The backup is recorded before it
        is returned.

        The request is always synchronous. A retry with the same `Idempotency-Key` omits the backup.
        """
        answer_key = AnswerKey()

        def start(operation: Operation, deadline: datetime) -> None:
            backup_request(
                user=user_in(request),
                operation=operation,
                key_id=share_id_of(principal_in(request), parse_key_id(key_id), scheme=self.scheme),
                scheme=self.scheme,
                answer_to=answer_key.public,
            )

        return perform_call(request, action=f"{self.scheme}.backup", start=start, answer_key=answer_key)


class OperatorBackup(OperatorDecision):
    """POST /keys/{key_id}/backup"""

    @refuses(
        "already_voted",
        "key_id_not_exists",
        "executor_result",
        "policy_validation_failed",
        "server_share_backup_setting_disabled",
        *possible_errors("backup"),
    )
    @extend_schema(request=DecisionSerializer, parameters=[IDEMPOTENCY_KEY], responses={200: BackupAnswer})
    def post(self, request: Request, key_id: str) -> Response:
        """Back up any user's share as an operator.

        If two operators must decide, the first call proposes it, and is refused with a `decision_id`. After the
        approval, retry with the same `Idempotency-Key`.

        It needs `VERTEX_BACKUP=encrypted`, but no grant `allows`. The call is always synchronous, and a retry with the
        same `Idempotency-Key` omits the backup.
        """
        fields, answer_key = valid(DecisionSerializer, request.data), AnswerKey()

        def start(operation: Operation, deadline: datetime) -> None:
            share = share_seen_by(principal_in(request), key_id=parse_key_id(key_id))
            propose_backup(share=share, answer=operator_answer(request, fields))
            download_request(operation=operation, share=share, answer_to=answer_key.public)

        return perform_call(request, action=DOWNLOAD, start=start, answer_key=answer_key)
