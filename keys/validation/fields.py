"""Serializer fields of requests. None of them converts a value of another JSON type."""

import re
from typing import Any, ClassVar
from uuid import UUID

from django.conf import settings
from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers
from vertex_input.characters import character_name, name_fault, plain_spaces

from keys.validation.key_ids import KEY_ID_SCHEMA, KeyId, parse_public_key
from keys.validation.unknown_fields import MAX_UNKNOWN, RequestSerializer, UnsupportedField
from mpc.derive import parse_path
from mpc.wire import MAX_PATH
from vertex.errors import MAX_ERRORS

MAX_NAME = 200
KEYGEN_ID = "^vtx1[0-9a-f]{72}$"
MAX_PAGE = 1000
_UUID = re.compile(r"[0-9a-fA-F]{8}(-?)[0-9a-fA-F]{4}\1[0-9a-fA-F]{4}\1[0-9a-fA-F]{4}\1[0-9a-fA-F]{12}")
_NOT_HEX, _NOT_IN_UUID = re.compile("[^0-9a-fA-F]"), re.compile("[^0-9a-fA-F-]")


def character_at(found: re.Match[str], offset: int = 0) -> str:
    """Return the place and the Unicode name of a character that was found, because it may be invisible."""
    return f"Character {offset + found.start() + 1} ({character_name(found[0])})"


def stray_in_uuid(text: str) -> str | None:
    """Return a sentence about the first wrong character if the text is a UUID with further characters."""
    found = _NOT_IN_UUID.search(text) if len(text) <= MAX_NAME else None
    if found and _UUID.fullmatch(_NOT_IN_UUID.sub("", text)):
        return f"{character_at(found)} is not valid in a UUID."
    return None


class StrictCharField(serializers.CharField):
    """A field that accepts only a JSON string."""

    def to_internal_value(self, data: Any) -> str:
        if not isinstance(data, str):
            self.fail("invalid")
        return str(super().to_internal_value(data))


class NameField(StrictCharField):
    """A name that people see. Invisible characters are refused, because two names could then look the same."""

    def to_internal_value(self, data: Any) -> str:
        name = plain_spaces(super().to_internal_value(data))
        if fault := name_fault(name):
            raise serializers.ValidationError(fault, "invisible")
        return name


class UrlField(StrictCharField):
    """A URL for this vertex to call. The service that calls the URL checks its scheme and host."""

    def __init__(self, *, max_length: int, **kwargs: Any) -> None:
        super().__init__(max_length=max_length, **kwargs)
        pattern = r"^https?://[^\s/?#@]+(/[^\s#]*)?$"
        extend_schema_field({"type": "string", "maxLength": max_length, "pattern": pattern})(self)  # type: ignore[type-var]


class StrictIntegerField(serializers.IntegerField):
    """A field that accepts only a JSON integer."""

    default_error_messages: ClassVar[Any] = {"invalid": "It must be a whole number, without quotes."}

    def to_internal_value(self, data: Any) -> int:
        if type(data) is not int:
            self.fail("invalid")
        return int(super().to_internal_value(data))


class QueryIntegerField(serializers.IntegerField):
    """A whole number in a query. `3.000` is refused, because it means 3 to some people and 3000 to others."""

    default_error_messages: ClassVar[Any] = {"invalid": "It must be a whole number, written only with digits."}

    def to_internal_value(self, data: Any) -> int:
        if not re.fullmatch(r"[+-]?[0-9]+(\.00?)?", str(data).strip()):
            self.fail("invalid")
        return int(super().to_internal_value(data))


class StrictBooleanField(serializers.BooleanField):
    """A field that accepts only a JSON boolean."""

    default_error_messages: ClassVar[Any] = {"invalid": "It must be true or false, without quotes."}

    def to_internal_value(self, data: Any) -> bool:
        if type(data) is not bool:
            self.fail("invalid", input="")
        return data


class StrictChoiceField(serializers.ChoiceField):
    """One of some words, as a JSON string. Case and white space around it are ignored. A refusal lists the words."""

    def __init__(self, choices: Any, **kwargs: Any) -> None:
        super().__init__(choices, **kwargs)
        self._words = {str(word).casefold(): word for word in self.choices}
        listed = f"It must be one of {', '.join(map(str, self.choices))}."
        required = f"This field is required. {listed}"
        self.error_messages = {**self.error_messages, "invalid_choice": listed, "required": required}

    def to_internal_value(self, data: Any) -> Any:
        word = self._words.get(data.strip().casefold()) if isinstance(data, str) else None
        if word is None:
            self.fail("invalid_choice")
        return word


class StrictListField(serializers.ListField):
    """A JSON list of at most `max_length` items. The length is checked first, and the check ends after a few errors."""

    default_error_messages: ClassVar[Any] = {
        "not_a_list": "It must be a JSON list, in [ and ].",
        "max_length": "The list may have at most {max_length} items.",
    }

    def __init__(self, *, max_length: int, **kwargs: Any) -> None:
        super().__init__(max_length=max_length, **kwargs)
        self.most = max_length

    def to_internal_value(self, data: Any) -> list[Any]:
        if not isinstance(data, list):
            self.fail("not_a_list")
        if len(data) > self.most:
            self.fail("max_length", max_length=self.most)
        return super().to_internal_value(data)

    def run_child_validation(self, data: list[Any]) -> list[Any]:
        items: list[Any] = []
        errors: dict[Any, Any] = {}
        for index, item in enumerate(data):
            try:
                items.append(self.child.run_validation(item))
            except serializers.ValidationError as error:
                errors[index] = error.detail
                if len(errors) > MAX_ERRORS:
                    break
        if errors:
            raise serializers.ValidationError(errors)
        return items


class StrictDictField(serializers.DictField):
    """A JSON object of at most `max_length` fields. Their number is checked first."""

    default_error_messages: ClassVar[Any] = {
        "not_a_dict": "It must be a JSON object, in {{ and }}.",
        "max_length": "The object may have at most {max_length} fields.",
    }

    def __init__(self, *, max_length: int = MAX_UNKNOWN, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self.most = max_length

    def to_internal_value(self, data: Any) -> dict[str, Any]:
        if isinstance(data, dict) and len(data) > self.most:
            self.fail("max_length", max_length=self.most)
        return super().to_internal_value(data)


class StrictUUIDField(serializers.UUIDField):
    """A UUID as a JSON string, with or without hyphens. White space around it is ignored."""

    def to_internal_value(self, data: Any) -> UUID:
        if not isinstance(data, str):
            self.fail("invalid", value="")
        if _UUID.fullmatch(text := data.strip()):
            return UUID(text)
        if stray := stray_in_uuid(text):
            raise serializers.ValidationError(stray)
        return self.other_text()

    def other_text(self) -> UUID:
        """Refuse text that is not like a UUID."""
        self.fail("invalid", value="")


@extend_schema_field(KEY_ID_SCHEMA)
class StrictKeyIdField(StrictUUIDField):
    """A share's UUID or a public key in hex, as a JSON string.

    A view passes the value to `key_of`, `key_seen_by` or `with_share_ids` of `keys.selectors`, and to nothing else.
    """

    default_error_messages: ClassVar[Any] = {"invalid": "It must be a valid UUID, or a public key in hex."}

    def to_internal_value(self, data: Any) -> KeyId:  # type: ignore[override]
        public_key = parse_public_key(data.strip()) if isinstance(data, str) else None
        return public_key or super().to_internal_value(data)


class KeyIdField(StrictKeyIdField):
    """A share's UUID or a public key. Any other text is answered like the id of an unknown key."""

    def other_text(self) -> UUID:
        return UUID(int=0)


class HexField(serializers.Field[bytes, Any, str, Any]):
    """Bytes in hex, with or without `0x`; at most `max_bytes` if that is given. White space around them is ignored."""

    default_error_messages = {
        "hex": "It must be a string of hex digits.",
        "digit": "{character} is not a hex digit.",
        "odd": "The number of hex digits is odd. Each byte needs two.",
        "long": "It may have at most {max_bytes:,} bytes.",
    }

    def __init__(self, *, max_bytes: int | None = None, **kwargs: Any) -> None:
        self.max_bytes = max_bytes
        super().__init__(**kwargs)
        extend_schema_field(self.openapi_schema())(self)  # type: ignore[type-var]

    def openapi_schema(self) -> dict[str, Any]:
        """Return the field's OpenAPI schema."""
        schema = {"type": "string", "pattern": "^(0[xX])?([0-9a-fA-F]{2})*$"}
        return schema if self.max_bytes is None else schema | {"maxLength": 2 + 2 * self.max_bytes}

    def to_internal_value(self, text: Any) -> bytes:
        if not isinstance(text, str) or text.isspace():
            self.fail("hex")
        text = text.strip()
        digits = text[2:] if text[:2] in ("0x", "0X") else text
        # Check each digit, because bytes.fromhex would skip white space.
        if found := _NOT_HEX.search(digits):
            self.fail("digit", character=character_at(found, len(text) - len(digits)))
        if len(digits) % 2:
            self.fail("odd")
        if self.max_bytes is not None and len(digits) > 2 * self.max_bytes:
            self.fail("long", max_bytes=self.max_bytes)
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

    default_error_messages = {
        "invalid": 'Write a derivation path as [0, 1] or as "m/0/1".',
        "depth": "A derivation path may have at most {most} steps.",
    }

    def to_internal_value(self, data: Any) -> tuple[int, ...]:
        if not isinstance(data, (str, list)):
            self.fail("invalid")
        most = min(settings.VERTEX_MAX_PATH_DEPTH, MAX_PATH)
        if (data.count("/") if isinstance(data, str) else len(data)) > most:
            self.fail("depth", most=most)
        if isinstance(data, list) and any(type(step) not in (int, str) for step in data):
            self.fail("invalid")
        try:
            return parse_path(data.strip() if isinstance(data, str) else data)
        except ValueError as error:
            raise serializers.ValidationError(str(error)) from error

    def to_representation(self, value: tuple[int, ...]) -> list[int]:
        return list(value)


class HashAlgoField(StrictChoiceField):
    """A hash algorithm's name."""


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


class Paged(RequestSerializer):
    """The query of a list that is read in pages."""

    harmless = ("dry_run",)
    unsupported = {
        "offset": UnsupportedField(
            "Pagination doesn't use offsets. Send `after`, or follow the `next` link in the response.", ("0",)
        ),
        "page": UnsupportedField(
            "Pagination doesn't use page numbers. Send `after`, or follow the `next` link in the response.", ("0", "1")
        ),
    }

    limit = QueryIntegerField(
        required=False, default=100, min_value=1, max_value=MAX_PAGE, help_text="Maximum number of items on a page."
    )


class PageSerializer(Paged):
    after = StrictUUIDField(required=False, help_text="Pagination cursor, taken from `next`.")
