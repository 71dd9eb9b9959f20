"""Requests that start a reshare or a refresh in a room, and the approval of such a reshare."""

from typing import Any

from django.conf import settings
from drf_spectacular.utils import extend_schema_field, extend_schema_serializer

from keys.serializers import help_texts
from keys.serializers.people import DecisionSerializer
from keys.serializers.rooms import NO_POLICY, ExpectedKeyMixin, IdListField, IdListMixin, QuorumField, RoomSerializer
from keys.validation.fields import (
    HexField,
    StrictIntegerField,
    StrictListField,
)
from keys.validation.unknown_fields import UnsupportedField
from mpc.wire import MAX_RECEIPTS
from reshare.services.start_reshare import RefreshRequest, ReshareRequest, Role


@extend_schema_field({"type": "integer", "minimum": 1, "maximum": settings.VERTEX_MAX_PARTIES})
class DeletionsField(StrictIntegerField):
    """The number of deletions that complete a reshare. The service checks its range (`bad_n_and_t_params`)."""


class ReshareSerializer(ExpectedKeyMixin, IdListMixin, RoomSerializer):
    """One party's request to reshare a key in a room. `keygen_ids` lists the new quorum."""

    unsupported = {"policy_id": NO_POLICY}

    new_threshold = QuorumField(help_text=help_texts.NEW_THRESHOLD)
    deletions_required = DeletionsField(
        required=False,
        allow_null=True,
        help_text="Number of old shares that must be erased before the new ones can sign. The default and minimum is "
        "n - t + 1 of the old quorum. All old parties must agree on it.",
    )
    old_threshold = QuorumField(
        required=False,
        allow_null=True,
        help_text="If given, the request fails unless this is the key's current threshold. An old party checks this "
        "and `expected_pubkey` immediately, and a joining party once the room is full.",
    )

    @staticmethod
    def to_request(fields: dict[str, Any], role: Role) -> ReshareRequest:
        return ReshareRequest(
            role=role,
            keygen_ids=fields["keygen_ids"],
            new_threshold=fields["new_threshold"],
            deletions_required=fields.get("deletions_required"),
            old_threshold=fields.get("old_threshold"),
            expected_pubkey=fields.get("expected_pubkey"),
            kits=fields.get("kits", ()),
        )


class JoiningSerializer(ReshareSerializer):
    """A joining party's request. `expected_pubkey` is required if no party of the old quorum stays."""

    kits = StrictListField(
        child=HexField(max_bytes=32),
        required=False,
        max_length=MAX_RECEIPTS,
        help_text="The ids of all recovery kits of the key, unless operators have approved its move here.",
    )


class ReshareApprovalSerializer(DecisionSerializer):
    """An operator's approval of a key's new quorum."""

    keygen_ids = IdListField(
        help_text="Keygen IDs of the whole new quorum. Include this vertex's own, unless it is leaving."
    )
    new_threshold = QuorumField(help_text=help_texts.NEW_THRESHOLD)


_THRESHOLDS, _PARTIES = ("threshold", "new_threshold"), ("keygen_ids", "others_keygen_ids")


@extend_schema_serializer(exclude_fields=(*_THRESHOLDS, *_PARTIES))
class RefreshSerializer(ExpectedKeyMixin, RoomSerializer):
    """A reshare to the same quorum."""

    harmless = ("keygen_id", "old_threshold")
    unsupported = {"deletions_required": UnsupportedField("This field applies only to a reshare, not to a refresh.")}

    # Programs repeat the fields of a keygen or a reshare. The call is refused if they describe another quorum.
    threshold = QuorumField(required=False, allow_null=True)
    new_threshold = QuorumField(required=False, allow_null=True)
    keygen_ids = IdListField(required=False, allow_null=True)
    others_keygen_ids = IdListField(required=False, allow_null=True)

    @staticmethod
    def to_request(fields: dict[str, Any]) -> RefreshRequest:
        return RefreshRequest(
            expected_pubkey=fields.get("expected_pubkey"),
            thresholds=[fields[name] for name in _THRESHOLDS if fields.get(name) is not None],
            quorums=[fields[name] for name in _PARTIES if fields.get(name) is not None],
        )
