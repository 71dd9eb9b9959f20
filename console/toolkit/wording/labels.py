"""HTML for the console's pages: coloured badges for states, identifiers, and lists of facts."""

import re
from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Any, NamedTuple

from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from vertex_input.characters import escaped

from audit.names import RemovedName, ReportedName, TypedName

Text = SafeString | str  # HTML, or plain text that templates escape
Fact = tuple[Text, Text]  # a label and a value


class Change(NamedTuple):
    """A fact before and after a decision."""

    label: Text
    before: Text
    after: Text


# Each state's colour, as a class of the style sheet (`vx-good`). Other states are grey.
TONES = {
    "active": "good",
    "stored": "good",
    "done": "good",
    "delivered": "good",
    "confirmed": "busy",
    "running": "busy",
    "settling": "busy",
    "retiring": "warn",
    "quarantined": "warn",
    "pending": "warn",
    "waiting": "warn",
    "ready": "warn",
    "failed": "bad",
    "aborted": "bad",
    "revoked": "bad",
    "banned": "bad",
    "suspended": "bad",
    "exported whole": "warn",
    "taken": "good",
    "used": "good",
    "rejected": "bad",
    "waits": "warn",
    "leaves": "bad",
    "joins": "busy",
    "erased": "good",
    "paid": "good",
    "signed": "good",
    "may be signed": "warn",
    "refused": "bad",
    "stuck": "bad",
    "blocked": "warn",
    "held": "warn",
    "missing": "bad",
    "reverted": "bad",
    "open": "good",
}
# The states whose names in the API need the glossary.
_PLAIN_STATES = {
    "quarantined": "not active yet",
    "retiring": "being replaced",
    "parked": "set aside",
    "clean": "finished",
    "taken": "approved",
}
STRANGER_MARK = '<span class="vx-stranger">'  # begins the words for a vertex that is not verified
_HEAD, _TAIL = 10, 6
_TYPED = "unverified"  # the remark after a name that an operator typed
# A name can look like any word, so only the words with which the vertex's own messages begin get a capital.
_OPENINGS = """
    add all an another any ask at both change check choose confirm each every first for give if in include it its
    leave list more neither no nobody none not nothing one only remove several some such that the their there
    these they this too two type unverified use with without write you your
""".split()  # noqa: SIM905
_AFTER_A_NAME = "and|can|cannot|did|does|doesn't|gave|has|holds|is|may|must|refused|sent|was|would"
_OWN_WORD = re.compile(rf"(?:{'|'.join(_OPENINGS)}) |a (?!(?:{_AFTER_A_NAME})\b)\w")  # a vertex may have the name `a`


def plain_state(state: str) -> str:
    """Return the console's words for a state of the API."""
    return _PLAIN_STATES.get(state, state)


def badge(text: str, tone: str = "") -> SafeString:
    """Return a state as a coloured label. Without `tone` the text determines the colour."""
    return format_html('<span class="vx-badge vx-{}">{}</span>', tone or TONES.get(text, "gone"), plain_state(text))


def bold(name: str) -> SafeString:
    """Return a name as HTML."""
    return format_html('<b class="vx-name">{}</b>', name)


def all_quoted(names: Iterable[str]) -> SafeString:
    """Return several names as `quoted` does, so that a name with a comma can't pass for two."""
    return format_html_join(", ", "{}", ((quoted(name),) for name in names))


def quoted(name: str) -> SafeString:
    """Return a name that somebody chose freely, such as a key's. The marks set it apart from the sentence around it."""
    return format_html("“{}”", bold(name.replace("“", '"').replace("”", '"')))


def joined(parts: Iterable[Text], word: str = "and") -> SafeString:
    """Return texts as HTML in the form "a, b and c"."""
    *first, last = list(parts) or [""]
    start = format_html_join(", ", "{}", zip(first))
    return format_html("{} {} {}", start, word, last) if first else format_html("{}", last)


def counted(number: int, noun: str) -> str:
    """Return a number with a regular noun, such as "1 key" or "3 keys"."""
    return f"{number} {noun}{'' if number == 1 else 's'}"


def whole(value: str) -> SafeString:
    """Return an identifier as HTML, on several lines if necessary. A click copies it."""
    return format_html('<code class="vx-id vx-whole" data-copy="{0}">{0}</code>', value)


def short(value: str) -> SafeString:
    """Return an identifier as HTML, shortened if it is long. Hovering shows the full text, and a click copies it.

    Never use this for a value that a person must compare, because a forged value can have the same two ends.
    """
    if len(value) <= _HEAD + _TAIL + 3:
        return format_html('<code class="vx-id">{}</code>', value)
    return format_html(
        '<button type="button" class="vx-id" title="{} (click to copy)" data-copy="{}">{}…{}</button>',
        value,
        value,
        value[:_HEAD],
        value[-_TAIL:],
    )


def without_route(message: str) -> str:
    """Return an API error's message without its closing hint about a route that lists something."""
    return re.sub(r"[.:] (Use )?GET /\S+ (to list|lists) the \w+$", "", message)


def named(value: str, names: Mapping[str, str]) -> SafeString | str:
    """Return the name for an id, in bold. Hovering shows the id. If there is no name, return the id, shortened."""
    if value in names:
        return format_html('<b class="vx-name" title="{}">{}</b>{}', value, names[value], _remark(names[value]))
    return short(value) if len(value) > _HEAD + _TAIL + 3 and not {" ", "/"} & set(value) else value


def name_and_id(value: str, names: Mapping[str, str]) -> SafeString:
    """Return HTML with an object's name, if it has one, and its whole id."""
    # `names` is "" if the template has no such variable. A user without a name is called by its id.
    if not names or names.get(value, value) == value:
        return whole(value)
    return format_html('<b class="vx-name">{}</b>{} {}', names[value], _remark(names[value]), whole(value))


def plain_name(value: str, names: Mapping[str, str]) -> str:
    """Return the name for an id as plain text, or the id if it has no name."""
    name = names.get(value, value)
    return f"{name} ({source})" if (source := _source(name)) else name


def _remark(name: str) -> SafeString | str:
    return format_html(' <small class="vx-soft">({})</small>', source) if (source := _source(name)) else ""


def _source(name: str) -> str:
    """Return who has given a name that was never verified, or empty text."""
    if isinstance(name, RemovedName) or not isinstance(name, TypedName):
        return ""
    return f"as {name.reporter} reports" if isinstance(name, ReportedName) else _TYPED


def facts(
    statement: Mapping[str, Any], prefix: str = "", names: Mapping[str, str] = MappingProxyType({})
) -> Iterator[Fact]:
    """Yield a label and a value for each fact in a statement. A nested fact gets a label like ``old: threshold``.

    A value that is an id in `names` is shown with its name. No value is shortened.
    """
    for name, value in statement.items():
        label = f"{prefix}{name.replace('_', ' ')}"
        if isinstance(value, Mapping) and value:
            yield from facts(value, f"{label}: ", names)
        elif isinstance(value, list) and any(isinstance(item, Mapping) for item in value):
            for number, item in enumerate(value, 1):
                yield from facts({f"{name} {number}": item}, prefix, names)
        elif isinstance(value, list):
            yield label, format_html_join(" ", "{}", ((_fact(item, names),) for item in value)) or "none"
        else:
            yield label, _fact(value, names)


def _fact(value: Any, names: Mapping[str, str]) -> SafeString | str:
    if value in (None, "", {}):
        return "none"
    if isinstance(value, bool):
        return "yes" if value else "no"
    return name_and_id(value, names) if isinstance(value, str) and len(value) > 24 and " " not in value else str(value)


def begins_with_own_word(message: str) -> bool:
    """Return whether a message begins with a word of the vertex in lower case, and not with a value."""
    return _OWN_WORD.match(message) is not None


def as_sentence(text: Text) -> SafeString:
    """Return a clause as a sentence in HTML."""
    html = format_html("{}", text)
    mark = STRANGER_MARK if html.startswith(STRANGER_MARK) else ""
    return format_html("{}.", SafeString(mark + with_capital(html.removeprefix(mark))))


def with_capital(message: str) -> str:
    """Return a message with a capital first letter, unless it may begin with a value."""
    return message[0].upper() + message[1:] if begins_with_own_word(message) else message


def typed_text(text: str) -> str:
    """Return a person's text with escapes for characters that are invisible or reorder others. Lines and tabs stay."""
    return re.sub(r"[^\t\n\r]+", lambda line: escaped(line[0]), text)
