"""One attempt to send a mail through Django's SMTP back end, with verified TLS and a deadline."""

import smtplib
import socket
import ssl
import time
from contextlib import suppress
from email.utils import make_msgid
from threading import Timer
from typing import Any

from django.conf import settings
from django.core.mail import EmailMessage
from django.core.mail.backends.smtp import EmailBackend

from vertex import certificate_faults, outbound
from vertex.mail_settings import mail_server


class _Connection(smtplib.SMTP):
    """A connection whose `timeout` limits all replies together. In smtplib, each received byte renews it."""

    def __init__(self, *args: Any, **options: Any) -> None:
        self._deadline = time.monotonic() + options["timeout"]
        super().__init__(*args, **options)

    def getreply(self) -> tuple[int, bytes]:
        timer = Timer(self._deadline - time.monotonic(), self._interrupt)
        timer.start()
        try:
            return super().getreply()
        finally:
            timer.cancel()

    def _interrupt(self) -> None:
        if (connected := self.sock) is not None:
            with suppress(OSError):
                socket.socket.shutdown(connected, socket.SHUT_RDWR)  # SSLSocket's own method would first drop TLS


class _TlsConnection(_Connection, smtplib.SMTP_SSL):
    """Such a connection that begins with TLS."""


class _Backend(EmailBackend):
    """Django's back end, with these connections and the vertex's certificate authorities."""

    connection_class: Any = property(lambda self: _TlsConnection if self.use_ssl else _Connection)
    ssl_context: Any = property(lambda self: outbound.trust())


def send_mail(address: str, subject: str, text: str, *, timeout: float) -> str:
    """Send a mail to one address. Return "" if the server has accepted it, and otherwise the reason."""
    if not settings.VERTEX_MAIL_URL:
        return "the workers have no VERTEX_MAIL_URL"
    server, deadline = mail_server(settings.VERTEX_MAIL_URL), time.monotonic() + timeout
    backend = _Backend(
        host=server.host,
        port=server.port,
        username=server.user,
        password=server.password,
        use_tls=server.tls == "starttls",
        use_ssl=server.tls == "implicit",
        timeout=timeout,
    )
    headers = {"Auto-Submitted": "auto-generated", "Message-ID": make_msgid(domain=server.sender.partition("@")[2])}
    try:
        backend.open()
        backend.send_messages([EmailMessage(subject, text, server.sender, [address], headers=headers)])
    except (OSError, ValueError) as error:
        return f"no answer within {timeout:.0f} s" if time.monotonic() >= deadline else _reason(error)
    finally:
        with suppress(OSError):  # a failed QUIT doesn't undo an accepted mail
            backend.close()
    return ""


def _reason(error: Exception) -> str:
    """Return the cause of a failure without the server's words, which could repeat the login."""
    if problem := certificate_faults.problem_in(error):
        return f"the mail server's {problem}"
    match error:
        case smtplib.SMTPNotSupportedError():
            return f"the mail server offers no {'STARTTLS' if 'STARTTLS' in str(error) else 'login'}"
        case smtplib.SMTPAuthenticationError():
            return "the mail server refused the user or the password"
        case smtplib.SMTPRecipientsRefused():
            return "the mail server refused the recipient's address"
        case smtplib.SMTPSenderRefused():
            return f"the mail server refused the sender ({error.smtp_code})"
        case ssl.SSLError():
            return "TLS with the mail server failed: smtps:// is for port 465, and smtp:// for port 587"
        case ConnectionRefusedError() | socket.gaierror():
            return "the mail server can't be reached: check its host and port"
        case smtplib.SMTPResponseException():
            return f"the mail server answered {error.smtp_code}"
    return f"the connection to the mail server failed ({type(error).__name__})"
