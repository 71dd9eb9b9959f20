"""A reason for a message."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

import structlog
from django.conf import settings
from django.utils.text import Truncator

from keys.models import Message, Recipient
from keys.notifications.messages.formats import without_links
from vertex.outages import is_backend_down

# The parts of a name by which a reader could find an account or a payment on its chain.
_DETAIL = re.compile(
    r"0[xX][0-9a-fA-F]{4,}((…|\.{3})\w+)?"  # also if it is shortened
    r"|[0-9A-Za-z]{4,}(…|\.{3})[0-9A-Za-z]{4,}"
    r"|(?=[A-Za-z]*[0-9])[0-9A-Za-z]{26,}|[A-Za-z]{32,}"  # Base58, Bech32 and hex
    r"|(?<=\bkey )[0-9a-f]{8}\b"  # the title of an unnamed key begins its public key
)


@dataclass(frozen=True, kw_only=True)
class Notice:
    """A fact about which each recipient gets one message. `topic` identifies it, and `page` follows /console/."""

    topic: str
    kind: Message.Kind
    sentence: str
    page: str
    is_due: bool = True  # false if the fact holds, but needs no new message now
    seq: int | None = None  # the number of its event, or None for a lasting state

    def is_new_to(self, recipient: Recipient, topics: set[str]) -> bool:
        """Return whether this is still to be considered for a recipient, which has got these topics."""
        return self.is_due and (self.topic not in topics if self.seq is None else self.seq > recipient.seq)

    def audience(self, recipients: Sequence[Recipient]) -> list[Recipient]:
        """Return the recipients that get the message: chat channels, and operators who may see the console's pages."""
        return [
            recipient
            for recipient in recipients
            if recipient.operator is None
            or (recipient.operator.may_sign_in and recipient.operator.has_perm("audit.view_decision"))
        ]

    def text(self) -> str:
        """Return the complete sentence."""
        return f"{self.sentence}."


def quoted(name: str) -> str:
    """Return a name that a caller or a peer has chosen, in quotes that it can't close.

    Each name in a message passes here, and keeps its addresses only with VERTEX_MESSAGE_DETAILS.
    """
    if not settings.VERTEX_MESSAGE_DETAILS:
        name = _DETAIL.sub("…", name)
    return "“" + without_links(Truncator(name).chars(80)).translate(str.maketrans('“”"', "'''")) + "”"


def unreadable(what: str, error: Exception) -> Notice:
    """Log an error, and return an alarm about it, so that it holds back no other notice. Reraise a lost connection."""
    if is_backend_down(error):
        raise error
    structlog.get_logger().error("notice_failed", topic=what, exc_info=error)
    sentence = f"Alarm: notifications about {what} could not be created. See the `listen` log for the cause"
    return Notice(topic=f"unreadable:{what}", kind=Message.Kind.ALARM, sentence=sentence, page="")
