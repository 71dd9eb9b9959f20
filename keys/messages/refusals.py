"""The cause of a mail server's refusal, with its codes. The server's words are left out: they can repeat the login."""

import re
from enum import Enum, auto


class Step(Enum):
    """A part of the dialogue with a mail server."""

    CONNECTION = auto()
    GREETING = auto()
    STARTTLS = auto()
    LOGIN = auto()
    SENDER = auto()
    RECIPIENT = auto()
    MESSAGE = auto()


_STATUS = re.compile(r"#?([245]\.\d{1,3}\.\d{1,3})(?![.\d])")  # RFC 3463
_NAME = "refused the name in this vertex's greeting: add helo=NAME with a full host name to VERTEX_MAIL_URL"
# The first pattern that a reply matches names its cause. Servers often refuse a name or a sender only at a later step,
# and use one code for several causes, so their words count too.
_CAUSES = {
    r"gr[ae]y.?list": "greylists this mail",
    r"\b(helo|ehlo)\b|(qualified|fqdn) host ?name": _NAME,
    r"^\d+ 5\.7\.(30|139)\b": "allows no login with a password: use the provider's relay host",
    r"^534": "demands another kind of login: use an app password, or the provider's relay host",
    r"^\d+ 5\.4\.5\b|(daily|sending) .*(limit|quota)": "has reached its limit of mails for this sender",
    r"^5.*must issue a starttls": "demands TLS: remove tls=off from VERTEX_MAIL_URL",
    r"^530|^\d+ 5\.7\.57\b": "demands a login: add a user and a password to VERTEX_MAIL_URL",
    r"relay\w* (access )?(denied|not)|(to|not|for) relay\b": (
        "doesn't relay this vertex's mail: add a login to VERTEX_MAIL_URL, or allow the workers' IP address there"
    ),
    r"^5.*sender address rejected|^\d+ 5\.(1\.[78]|7\.60)\b": "refused the sender: check from= in VERTEX_MAIL_URL",
    r"^\d+ [45]\.2\.2\b": "reports a full mailbox",
    r"^\d+ 5\.1\.(1|2|3|6|10)\b": "refused the recipient's address",
    r"^535": "refused the user or the password: check both in VERTEX_MAIL_URL, where a % must be written as %25",
}
_OBJECTS = {
    Step.CONNECTION: "the connection",
    Step.GREETING: "this vertex's greeting",
    Step.STARTTLS: "STARTTLS",
    Step.LOGIN: "the login",
    Step.SENDER: "the sender",
    Step.RECIPIENT: "mail for this recipient",
    Step.MESSAGE: "the message",
}


def refusal(step: Step, code: int, words: bytes | str) -> str:
    """Return the sentence for a reply that has ended the dialogue at this step."""
    if not 400 <= code < 600:
        return "the mail server's answer is not valid SMTP: check its host and port"
    text = (words if isinstance(words, str) else words.decode("ascii", "replace"))[:1_000]
    codes = f"{code} {status[1]}" if (status := _STATUS.match(text)) else str(code)
    reply = " ".join([codes, *(word for word in text.lower().split() if "@" not in word)])  # an address names no cause
    is_temporary = code < 500
    general = f"{'deferred' if is_temporary else 'refused'} {_OBJECTS[step]}"
    cause = next((cause for pattern, cause in _CAUSES.items() if re.search(pattern, reply)), general)
    return f"the mail server {cause} ({codes}{', temporary' if is_temporary else ''})"
