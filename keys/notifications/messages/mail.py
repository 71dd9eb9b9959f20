"""One attempt to send a mail, with verified TLS and a deadline.

Errors include the server's status codes but not its text, which could echo the credentials.
"""

import errno
import re
import smtplib
import socket
import ssl
import time
from contextlib import closing, suppress
from email.utils import make_msgid
from enum import Enum, auto
from threading import Timer
from typing import Any
from urllib.parse import urlsplit

from django.conf import settings
from django.core.mail import EmailMessage

from vertex import certificate_faults, outbound
from vertex.mail_settings import MailServer, is_full_name, mail_server

_CHECK_ROUTE = "check the scheme, host and port, and any firewall or network policy"


class SmtpStep(Enum):
    """A part of the dialogue with a mail server."""

    CONNECTION = auto()
    GREETING = auto()
    STARTTLS = auto()
    LOGIN = auto()
    SENDER = auto()
    RECIPIENT = auto()
    MESSAGE = auto()


_STATUS = re.compile(r"#?([245]\.\d{1,3}\.\d{1,3})(?![.\d])")  # RFC 3463
_NAME = "rejected this vertex's HELO name: add helo=NAME with a fully qualified host name to VERTEX_MAIL_URL"
# The first pattern that a reply matches names its cause. Servers often refuse a name or a sender only at a later step,
# and use one code for several causes, so their words count too.
_CAUSES = {
    r"gr[ae]y.?list": "greylisted this message",
    r"\b(helo|ehlo)\b|(qualified|fqdn) host ?name": _NAME,
    r"^\d+ 5\.7\.(30|139)\b": "doesn't allow password authentication: use the provider's relay host",
    r"^534": "requires a different authentication method: use an app password or the provider's relay host",
    r"^\d+ 5\.4\.5\b|(daily|sending) .*(limit|quota)": "reports that this sender has reached its sending limit",
    r"^5.*must issue a starttls": "requires TLS: remove tls=off from VERTEX_MAIL_URL",
    r"^530|^\d+ 5\.7\.57\b": "requires a login: add a user and password to VERTEX_MAIL_URL",
    r"relay\w* (access )?(denied|not)|(to|not|for) relay\b": (
        "doesn't relay this vertex's mail: add a login to VERTEX_MAIL_URL, or allow the workers' IP address there"
    ),
    r"^5.*sender address rejected|^\d+ 5\.(1\.[78]|7\.60)\b": "refused the sender: check from= in VERTEX_MAIL_URL",
    r"^\d+ [45]\.2\.2\b": "reports a full mailbox",
    r"^\d+ 5\.1\.(1|2|3|6|10)\b": "refused the recipient's address",
    r"^535": "refused the user or the password: check both in VERTEX_MAIL_URL, where a % must be written as %25",
}
_OBJECTS = {
    SmtpStep.CONNECTION: "the connection",
    SmtpStep.GREETING: "this vertex's greeting",
    SmtpStep.STARTTLS: "STARTTLS",
    SmtpStep.LOGIN: "the login",
    SmtpStep.SENDER: "the sender",
    SmtpStep.RECIPIENT: "mail for this recipient",
    SmtpStep.MESSAGE: "the message",
}


def refusal(step: SmtpStep, code: int, words: bytes | str) -> str:
    """Return the sentence for a reply that has ended the dialogue. It omits the words, which can repeat the login."""
    if not 400 <= code < 600:
        return "the mail server's response is not valid SMTP: check its host and port"
    text = (words if isinstance(words, str) else words.decode("ascii", "replace"))[:1_000]
    codes = f"{code} {status[1]}" if (status := _STATUS.match(text)) else str(code)
    reply = " ".join([codes, *(word for word in text.lower().split() if "@" not in word)])  # an address names no cause
    is_temporary = code < 500
    general = f"{'deferred' if is_temporary else 'refused'} {_OBJECTS[step]}"
    cause = next((cause for pattern, cause in _CAUSES.items() if re.search(pattern, reply)), general)
    return f"the mail server {cause} ({codes}{', temporary' if is_temporary else ''})"


class _Connection(smtplib.SMTP):
    """A connection whose `timeout` limits all replies together. In smtplib, each received byte renews it."""

    def __init__(self, *args: Any, **options: Any) -> None:
        self._deadline = time.monotonic() + options["timeout"]
        self.refusals: list[tuple[int, bytes]] = []  # the negative replies in the present step
        self.step = SmtpStep.CONNECTION
        super().__init__(*args, **options)

    def begin(self, step: SmtpStep) -> None:
        self.step, self.refusals = step, []

    def getreply(self) -> tuple[int, bytes]:
        timer = Timer(self._deadline - time.monotonic(), self._interrupt)
        timer.start()
        try:
            code, words = super().getreply()
        finally:
            timer.cancel()
        if code >= 400:
            self.refusals.append((code, words))
        return code, words

    def _interrupt(self) -> None:
        if (connected := self.sock) is not None:
            with suppress(OSError):
                socket.socket.shutdown(connected, socket.SHUT_RDWR)  # SSLSocket's own method would first drop TLS


class _TlsConnection(_Connection, smtplib.SMTP_SSL):
    """Such a connection that begins with TLS."""


def send_mail(address: str, subject: str, text: str, *, timeout: float) -> str:
    """Send a mail to one address. Return "" if the server has accepted it, and otherwise the reason."""
    if not settings.VERTEX_MAIL_URL:
        return "the workers don't have VERTEX_MAIL_URL set"
    server, deadline = mail_server(settings.VERTEX_MAIL_URL), time.monotonic() + timeout
    headers = {"Auto-Submitted": "auto-generated", "Message-ID": make_msgid(domain=server.sender.partition("@")[2])}
    smtp = None
    try:
        smtp = _connect(server, timeout)
        _send(smtp, server, EmailMessage(subject, text, server.sender, [address], headers=headers))
    except (OSError, ValueError) as error:
        if smtp is not None and smtp.refusals:
            # The first one has the cause. smtplib then tries HELO or another kind of login, and servers hang up.
            return refusal(smtp.step, *smtp.refusals[0])
        if time.monotonic() >= deadline:
            return f"no response within {timeout:.0f} s" + (f": {_CHECK_ROUTE}" if smtp is None else "")
        return _reason(error)
    finally:
        if smtp is not None:
            with closing(smtp), suppress(OSError):  # a failed QUIT doesn't undo an accepted mail
                smtp.quit()
    return ""


def _connect(server: MailServer, timeout: float) -> _Connection:
    options = {"timeout": timeout, "local_hostname": ""}  # smtplib would look up this host's name, without a deadline
    if server.tls == "implicit":
        return _TlsConnection(server.host, server.port, context=outbound.trust(), **options)
    return _Connection(server.host, server.port, **options)


def _send(smtp: _Connection, server: MailServer, mail: EmailMessage) -> None:
    smtp.local_hostname = _own_name(smtp, server)
    smtp.begin(SmtpStep.GREETING)
    smtp.ehlo_or_helo_if_needed()
    if server.tls == "starttls":
        smtp.begin(SmtpStep.STARTTLS)
        smtp.starttls(context=outbound.trust())
        smtp.begin(SmtpStep.GREETING)
        smtp.ehlo_or_helo_if_needed()
    if server.user:
        smtp.begin(SmtpStep.LOGIN)
        smtp.login(server.user, server.password)
    smtp.begin(SmtpStep.SENDER)
    _expect_success(*smtp.mail(server.sender))
    smtp.begin(SmtpStep.RECIPIENT)
    _expect_success(*smtp.rcpt(mail.to[0]))
    smtp.begin(SmtpStep.MESSAGE)
    _expect_success(*smtp.data(mail.message().as_bytes(linesep="\r\n")))  # type: ignore[call-arg]


def _expect_success(code: int, words: bytes) -> None:
    if not 200 <= code < 300:
        raise smtplib.SMTPResponseException(code, words)


def _own_name(smtp: _Connection, server: MailServer) -> str:
    """Return a full host name for the greeting, or else an address literal (RFC 5321, section 4.1.4)."""
    for name in (server.helo, urlsplit(settings.VERTEX_PUBLIC_URL).hostname or "", server.sender.partition("@")[2]):
        if is_full_name(name):
            return name
    assert smtp.sock is not None
    address = smtp.sock.getsockname()[0]
    return f"[IPv6:{address}]" if ":" in address else f"[{address}]"


def _reason(error: Exception) -> str:
    """Return the cause of a failure without the server's words, which could repeat the login."""
    if problem := certificate_faults.problem_in(error):
        return f"the mail server's {problem}"
    match error:
        case smtplib.SMTPResponseException():
            return refusal(SmtpStep.CONNECTION, error.smtp_code, error.smtp_error)
        case smtplib.SMTPNotSupportedError():
            return f"the mail server doesn't support {'STARTTLS' if 'STARTTLS' in str(error) else 'login'}"
        case smtplib.SMTPException() if "authentication method" in str(error):
            return "the mail server doesn't support password authentication: use the provider's relay host"
        case ssl.SSLError():
            return "TLS with the mail server failed: smtps:// is for port 465, and smtp:// for port 587"
        case ConnectionRefusedError() | socket.gaierror() | OSError(errno=errno.ENETUNREACH | errno.EHOSTUNREACH):
            return f"the mail server can't be reached: {_CHECK_ROUTE}"
    return f"the connection to the mail server failed ({type(error).__name__})"
