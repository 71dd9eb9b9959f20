"""Serializer fields of requests, and the serializers that several requests share."""

import re
from typing import Any, ClassVar
from uuid import UUID

from django.conf import settings
from drf_spectacular.drainage import set_override
from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers

from mpc.derive import parse_path

MAX_NAME = 200
KEYGEN_ID = "^vtx1[0-9a-f]{72}$"
MAX_PAGE = 1000
_UUID = re.compile(r"[0-9a-fA-F]{8}(-?)[0-9a-fA-F]{4}\1[0-9a-fA-F]{4}\1[0-9a-fA-F]{4}\1[0-9a-fA-F]{12}")


class StrictCharField(serializers.CharField):
    """A field that accepts only a JSON string."""

    def to_internal_value(self, data: Any) -> str:
        if not isinstance(data, str):
            self.fail("invalid")
        return str(super().to_internal_value(data))


class NameField(StrictCharField):
    """A name that people see. Invisible characters are refused, because two names could then look the same."""

    default_error_messages: ClassVar[Any] = {"invisible": "contains a character that people can't see"}

    def to_internal_value(self, data: Any) -> str:
        name = super().to_internal_value(data)
        if not name.isprintable():
            self.fail("invisible")
        return name


class UrlField(StrictCharField):
    """A URL for this vertex to call. The service that calls the URL checks its scheme and host."""

    def __init__(self, *, max_length: int, **kwargs: Any) -> None:
        super().__init__(max_length=max_length, **kwargs)
        pattern = r"^https?://[^\s/?#@]+(/[^\s#]*)?$"
        set_override(self, "field", {"type": "string", "maxLength": max_length, "pattern": pattern})


class StrictIntegerField(serializers.IntegerField):
    """A field that accepts only a JSON integer."""

    def to_internal_value(self, data: Any) -> int:
        if type(data) is not int:
            self.fail("invalid")
        return int(super().to_internal_value(data))


class StrictBooleanField(serializers.BooleanField):
    """A field that accepts only a JSON boolean."""

    def to_internal_value(self, data: Any) -> bool:
        if type(data) is not bool:
            self.fail("invalid", input="")
        return data


class StrictUUIDField(serializers.UUIDField):
    """A UUID as a JSON string, with or without hyphens."""

    def to_internal_value(self, data: Any) -> UUID:
        if not isinstance(data, str) or not _UUID.fullmatch(data):
            self.fail("invalid", value="")
        return UUID(data)


class KeyIdField(StrictUUIDField):
    """A key's id as a JSON string. Text that is not a UUID is answered like the id of an unknown key."""

    def to_internal_value(self, data: Any) -> UUID:
        if isinstance(data, str) and not _UUID.fullmatch(data):
            return UUID(int=0)
        return super().to_internal_value(data)


class HexField(serializers.Field[bytes, Any, str, Any]):
    """Bytes in hex, with or without `0x`; at most `max_bytes` if that is given."""

    default_error_messages = {"hex": "Not a hex string.", "long": "Too long."}

    def __init__(self, *, max_bytes: int | None = None, **kwargs: Any) -> None:
        self.max_bytes = max_bytes
        super().__init__(**kwargs)
        set_override(self, "field", self.openapi_schema())

    def openapi_schema(self) -> dict[str, Any]:
        """Return the field's OpenAPI schema."""
        schema = {"type": "string", "pattern": "^(0[xX])?([0-9a-fA-F]{2})*$"}
        return schema if self.max_bytes is None else schema | {"maxLength": 2 + 2 * self.max_bytes}

    def to_internal_value(self, text: Any) -> bytes:
        if not isinstance(text, str):
            self.fail("hex")
        digits = text[2:] if text[:2] in ("0x", "0X") else text
        # Check each digit, because bytes.fromhex would skip white space.
        if len(digits) % 2 or digits.strip("0123456789abcdefABCDEF"):
            self.fail("hex")
        if self.max_bytes is not None and len(digits) > 2 * self.max_bytes:
            self.fail("long")
        return bytes.fromhex(digits)

    def to_representation(self, value: bytes) -> str:
        return value.hex()


_INDEX = {"type": "integer", "minimum": 0, "maximum": 2**31 - 1}


@extend_schema_field(
    {
        "oneOf": [
            {
                "type": "array",
                "items": {"oneOf": [_INDEX, {"type": "string", "pattern": "^[0-9]{1,10}$"}]},
                "maxItems": settings.VERTEX_MAX_PATH_DEPTH,
            },
            {"type": "string", "pattern": f"^[mM](/[0-9]{{1,10}}){{0,{settings.VERTEX_MAX_PATH_DEPTH}}}$"},
        ]
    }
)
class PathField(serializers.Field[tuple[int, ...], Any, list[int], Any]):
    """A non-hardened derivation path, written as `[0, 1]`, `["0", "1"]` or `"m/0/1"`."""

    default_error_messages = {"invalid": "Not a derivation path.", "depth": "The path is too deep."}

    def to_internal_value(self, data: Any) -> tuple[int, ...]:
        if isinstance(data, list) and any(type(step) not in (int, str) for step in data):
            self.fail("invalid")
        if not isinstance(data, (str, list)) or len(data) > 1000:
            self.fail("invalid")
        try:
            path = parse_path(data)
        except ValueError as error:
            raise serializers.ValidationError(str(error)) from error
        if len(path) > settings.VERTEX_MAX_PATH_DEPTH:
            self.fail("depth")
        return path

    def to_representation(self, value: tuple[int, ...]) -> list[int]:
        return list(value)


@extend_schema_field({"type": "integer", "minimum": 2, "maximum": settings.VERTEX_MAX_PARTIES})
class QuorumField(StrictIntegerField):
    """A number of parties or a threshold.

    The service that uses the number checks its bounds and raises `bad_n_and_t_params`.
    """


_MAX_IDS = 2 * settings.VERTEX_MAX_PARTIES


@extend_schema_field(
    {
        "type": "array",
        "items": {"type": "string", "pattern": KEYGEN_ID},
        "minItems": 1,
        "maxItems": _MAX_IDS,
        "uniqueItems": True,
    }
)
class IdListField(serializers.ListField):
    """A list of keygen ids, which may include the caller's own."""

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(child=StrictCharField(max_length=MAX_NAME), min_length=1, max_length=_MAX_IDS, **kwargs)


class HashAlgoField(serializers.ChoiceField):
    """A hash algorithm's name, in upper or lower case."""

    def to_internal_value(self, data: Any) -> str:
        if not isinstance(data, str):
            self.fail("invalid_choice", input="")
        return str(super().to_internal_value(data.lower()))


class TweakField(HexField):
    """The root of a taproot script tree: 32 bytes, or an empty string for a key without script tree."""

    default_error_messages = {"length": "A tweak must have 32 bytes, or be empty."}

    def openapi_schema(self) -> dict[str, Any]:
        return {"type": "string", "pattern": "^(0[xX])?([0-9a-fA-F]{64})?$"}

    def to_internal_value(self, text: Any) -> bytes:
        root = super().to_internal_value(text)
        if len(root) not in (0, 32):
            self.fail("length")
        return root


class IdListMixin(serializers.Serializer[Any]):
    """The keygen ids of the parties, as `others_keygen_ids` or as `keygen_ids`."""

    further_schema = {"oneOf": [{"required": ["others_keygen_ids"]}, {"required": ["keygen_ids"]}]}

    others_keygen_ids = IdListField(required=False)
    keygen_ids = IdListField(required=False)

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        given = [name for name in ("others_keygen_ids", "keygen_ids") if name in attrs]
        if len(given) != 1:
            raise serializers.ValidationError("send either others_keygen_ids or keygen_ids")
        ids = attrs.pop(given[0])
        if len(set(ids)) != len(ids):
            raise serializers.ValidationError({given[0]: "An id is listed twice."})
        return {**attrs, "keygen_ids": ids}


class RoomSizeField(StrictIntegerField):
    """The number of parties that meet in a room.

    It may be twice the maximum of a key, because the old and the new parties of a reshare meet in one room.
    """

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(min_value=1, max_value=2 * settings.VERTEX_MAX_PARTIES, **kwargs)


class RoomSerializer(serializers.Serializer[Any]):
    """The fields of every call that runs a protocol."""

    key_id = KeyIdField()
    room_uuid = StrictUUIDField()
    room_size = RoomSizeField(required=False, allow_null=True, help_text="Makes the room if there is none.")
    relay_address = StrictCharField(required=False, allow_null=True, max_length=MAX_NAME)


class PageSerializer(serializers.Serializer[Any]):
    after = serializers.UUIDField(required=False)
    limit = serializers.IntegerField(required=False, default=100, min_value=1, max_value=MAX_PAGE)
