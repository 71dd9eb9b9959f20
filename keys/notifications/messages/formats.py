"""The text of a mail or a chat post. Names in it stay text: they make no header, markup, mention or link."""

import html
import re
from collections import Counter
from collections.abc import Sequence
from typing import Any, NamedTuple

from django.conf import settings
from django.utils.text import Truncator

from keys.models import Message

LISTED = 5  # maximum number of a burst's sentences that its message repeats
_LONGEST = 500  # characters of a sentence; escaped, it fits into Slack's 3,000
_COUNTED: dict[int, tuple[str, str]] = {
    Message.Kind.ALARM: ("critical alarm", "critical alarms"),
    Message.Kind.EXPIRES: ("decision expires soon", "decisions expire soon"),
    Message.Kind.WAITS: ("decision is pending", "decisions are pending"),
    Message.Kind.ENDED: ("reshare has ended", "reshares have ended"),
    Message.Kind.CHANNEL: ("chat channel was added or removed", "chat channels were added or removed"),
    Message.Kind.TEST: ("test", "tests"),
}
# Mattermost translates <!channel> and <url|text> whatever the options, so these characters become look-alikes.
_LOOK_ALIKES = str.maketrans("`<>@", "'\u2039\u203a\uff20")


class Line(NamedTuple):
    """A sentence without line breaks, and the URL of its page in the console."""

    sentence: str
    link: str


def without_links(text: str) -> str:
    """Return a caller's text in a form that mail programs don't turn into a link: `https[:]//example[.]org`."""
    return re.sub(r"(?<=\w)\.(?=[^\W\d]{2})", "[.]", text).replace("://", "[:]//")


def lines_of(messages: Sequence[Message]) -> list[Line]:
    """Return the line of one message. For a burst, return a line that counts them, and those of the most urgent."""
    # Of several messages about one decision, only the last still holds.
    about_decisions = (Message.Kind.WAITS, Message.Kind.EXPIRES)
    in_order = sorted(messages, key=lambda message: message.pk)
    latest = {message.page if message.kind in about_decisions else message.pk: message for message in in_order}
    urgent = sorted(latest.values(), key=lambda message: (message.kind, -message.pk))
    lines = [(message.sentence, message.page) for message in urgent[:LISTED]]
    if len(urgent) > 1:
        counts = []
        for kind, number in Counter(message.kind for message in urgent).items():
            singular, plural = _COUNTED[kind]
            counts.append(f"{number} {plural if number > 1 else singular}")
        lines.insert(0, (", ".join(counts) + ".", ""))
    lines[0] = f"[{settings.VERTEX_NAME}] {lines[0][0]}", lines[0][1]
    console = f"{settings.VERTEX_PUBLIC_URL.rstrip('/')}/console/"
    return [Line(_one_line(sentence), console + page) for sentence, page in lines]


def mail(lines: Sequence[Line]) -> tuple[str, str]:
    """Return the subject and the plain text of a mail."""
    subject = lines[0].sentence.replace("=?", "= ?")  # a mail program would decode =?…?= (RFC 2047)
    return Truncator(subject).chars(150), "\n".join(f"{sentence}\n{link}\n" for sentence, link in lines)


def slack(lines: Sequence[Line]) -> dict[str, Any]:
    """Return the body for Slack's incoming webhook. Its `text` is only for notifications."""
    texts: list[dict[str, Any]] = []
    for sentence, link in lines:
        texts.append({"type": "plain_text", "text": html.escape(sentence, quote=False), "emoji": False})
        texts.append({"type": "mrkdwn", "text": f"<{link}>", "verbatim": True})
    blocks = [{"type": "section", "text": text} for text in texts]
    return {"text": texts[0]["text"].replace("@", "\uff20"), "mrkdwn": False, "unfurl_links": False, "blocks": blocks}


def mattermost(lines: Sequence[Line]) -> dict[str, Any]:
    """Return the body for Mattermost's incoming webhook. It always reads Markdown, so each sentence is a code span."""
    return {"text": "\n\n".join(f"`{sentence.translate(_LOOK_ALIKES)}`\n{link}" for sentence, link in lines)}


def _one_line(text: str) -> str:
    line = " ".join("".join(character if character.isprintable() else " " for character in text).split())
    return line if len(line) <= _LONGEST else line[:_LONGEST].rpartition(" ")[0] + " …"  # never cut a number
