"""Parser and renderer for JSON. The parser is strict. Answers are always JSON, whatever `Accept` asks for."""

import json
import re
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec
from rest_framework.exceptions import ParseError
from rest_framework.negotiation import BaseContentNegotiation
from rest_framework.parsers import BaseParser
from rest_framework.renderers import BaseRenderer
from rest_framework.request import Request
from vertex_input import files
from vertex_input.errors import InputError

MAX_DEPTH = 32  # levels of nested objects and lists
_TOO_DEEP = f"the body is nested more than {MAX_DEPTH} levels deep"
_NUL = re.compile(rb"(?<!\\)(\\\\)*\\u0000")  # the escape of NUL, but not a backslash and then "u0000"
# The text at which JSON becomes invalid, and the likely cause.
_CAUSES = {
    "[“”„‘’«»]": "replace the curly quotes with straight ones",
    "'": "use double quotes, not single ones",
    "//|/[*]|#": "remove the comment",
    "True|False|None": "write true, false and null in lower case",
    r"[^\x00-\x7f]": "remove the character there, which may be invisible",
    r"\Z": "the body ends unexpectedly",
}


class StrictJSONParser(BaseParser):
    """A parser for one JSON object with at most `MAX_DEPTH` levels, in UTF-8 or with a byte-order mark.

    It refuses NaN, NUL characters, lone surrogates, numbers out of range and duplicate names.
    """

    media_type = "application/json"

    def parse(
        self, stream: Any, media_type: str | None = None, parser_context: Mapping[str, Any] | None = None
    ) -> dict[str, Any]:
        data = parse_strictly(stream.read())
        if isinstance(data, str):
            raise ParseError("the body must be a JSON object, but is a string: perhaps it was encoded twice")
        if not isinstance(data, dict):
            raise ParseError("the body must be a JSON object")
        return data


def parse_strictly(raw: bytes) -> Any:
    """Return any JSON value by the rules of `StrictJSONParser`. Raise ParseError."""
    try:
        data = msgspec.json.decode(raw)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        raw, data = _parse_saved(raw)
    # PostgreSQL can't store NUL characters in text.
    if b"\\u0000" in raw and _NUL.search(raw):
        raise ParseError("the body must not contain NUL characters")
    if isinstance(data, dict | list):
        if is_too_deep(data):
            raise ParseError(_TOO_DEEP)
        json.loads(raw, object_pairs_hook=_refuse_duplicate_names)
    return data


def _parse_saved(raw: bytes) -> tuple[bytes, Any]:
    """Return the UTF-8 and the value of a body that an editor has saved. Raise ParseError with the cause of a fault."""
    try:
        text = files.decode(raw, "the body")
    except InputError as error:
        raise ParseError(str(error)) from None
    try:
        return text.encode(), msgspec.json.decode(text)
    except (msgspec.MsgspecError, RecursionError):
        raise ParseError(_fault(text)) from None


def _fault(text: str) -> str:
    """Return the place and the likely cause of invalid JSON, without any of its text, which may have a secret."""
    try:
        json.loads(text, parse_int=len)
    except RecursionError:
        return _TOO_DEEP
    except json.JSONDecodeError as error:
        return f"the body is not valid JSON at line {error.lineno}, column {error.colno}: {_cause(error)}"
    return "the body is not valid JSON: it has NaN, Infinity, a number out of range or half of a surrogate pair"


def _cause(error: json.JSONDecodeError) -> str:
    before, rest = error.doc[: error.pos].rstrip(), error.doc[error.pos :]
    if re.match(r",\s*[]}]", rest) or (before.endswith(",") and rest[:1] in ("]", "}")):
        return "remove the comma after the last item"
    if error.msg.startswith("Invalid control character"):
        return "a string has a line break or a tab, or lacks its closing quote"
    said = error.msg.removesuffix(" starting at").lower()
    return next((cause for pattern, cause in _CAUSES.items() if re.match(pattern, rest)), said)


def is_too_deep(value: Any, levels: int = MAX_DEPTH) -> bool:
    """Return whether an object or a list has more nested levels. The parsers' own limits differ between Pythons."""
    items = value.values() if isinstance(value, dict) else value
    return not levels or any(is_too_deep(inner, levels - 1) for inner in items if isinstance(inner, dict | list))


def _refuse_duplicate_names(pairs: list[tuple[str, Any]]) -> None:
    """Raise ParseError for a duplicate name, because a policy might read its first value and the signer its last."""
    if len({name for name, _ in pairs}) != len(pairs):
        [(name, _)] = Counter(name for name, _ in pairs).most_common(1)
        raise ParseError(f"the body contains a field twice: {name[:60]}")


class JSONRenderer(BaseRenderer):
    """A JSON renderer that is faster than REST framework's. Times are RFC 3339 in UTC, UUIDs are text."""

    media_type = "application/json"
    format = "json"
    charset = None

    def render(
        self, data: Any, accepted_media_type: str | None = None, renderer_context: Mapping[str, Any] | None = None
    ) -> bytes:
        return b"" if data is None else msgspec.json.encode(data)


class OneRendererNegotiation(BaseContentNegotiation):
    """Content negotiation that ignores `Accept` and always selects the view's first renderer."""

    def select_parser(self, request: Request, parsers: list[BaseParser]) -> BaseParser | None:  # type: ignore[override]
        content_type = (request.content_type or "").partition(";")[0].strip().lower()
        return next((parser for parser in parsers if parser.media_type == content_type), None)

    def select_renderer(
        self, request: Request, renderers: Iterable[BaseRenderer], format_suffix: str | None = None
    ) -> tuple[BaseRenderer, str]:
        first = next(iter(renderers))
        return first, str(first.media_type)
