"""A real SMTP server on loopback, which requires a login and keeps what it receives."""

import asyncio
import ssl
from email import message_from_bytes, policy
from email.message import EmailMessage
from functools import partial
from threading import Event, Thread

from aiosmtpd.smtp import SMTP, AuthResult

PASSWORD, QUOTED = "s3cret/p@ss", "s3cret%2Fp%40ss"


class MailServer:
    """A server with STARTTLS, or with `implicit` TLS. Without a context, it accepts logins and mail in plaintext.

    With `conduct`, it stays `silent`, or `drips` an endless greeting. If it `is_strict`, it demands a full host name
    and greylists. It answers the commands in `last_words` with those, and hangs up.
    """

    def __init__(self, context: ssl.SSLContext | None, *, implicit: bool = False) -> None:
        self.mails: list[EmailMessage] = []
        self.logins: list[bool] = []  # whether each came through TLS
        self.conduct, self.stalls = "", Event()
        self.is_strict = False
        self.last_words: dict[str, str] = {}
        self._seen: set[str] = set()
        self._context, self._implicit, self._ready = context, implicit, Event()
        self._thread = Thread(target=asyncio.run, args=[self._serve()])
        self._thread.start()
        assert self._ready.wait(60)

    @property
    def url(self) -> str:
        return f"smtp{'s' * self._implicit}://vertex:{QUOTED}@127.0.0.1:{self._port}?from=vertex@alpha.test"

    def texts_to(self, address: str) -> list[str]:
        return [mail.get_content() for mail in self.mails if mail["X-Envelope-To"] == address]

    def close(self) -> None:
        self._loop.call_soon_threadsafe(self._ended.set)
        self._thread.join()

    async def handle_RCPT(self, server, session, envelope, address, options) -> str:
        if self.is_strict and ("." not in session.host_name or session.host_name.startswith("[")):
            return f"504 5.5.2 <{session.host_name}>: Helo command rejected: need fully-qualified hostname"
        if self.is_strict and address not in self._seen:
            self._seen.add(address)
            return f"450 4.2.0 <{address}>: Recipient address rejected: Greylisted"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope) -> str:
        if "unknown@alpha.test" in envelope.rcpt_tos:
            return "550 No such mailbox"
        mail = message_from_bytes(envelope.content, policy=policy.default)
        mail["X-Envelope-To"] = ",".join(envelope.rcpt_tos)
        mail["X-Helo"] = session.host_name
        self.mails.append(mail)
        return "250 OK"

    async def _serve(self) -> None:
        self._loop, self._ended = asyncio.get_running_loop(), asyncio.Event()
        tls = self._context if self._implicit else None
        server = await self._loop.create_server(self._protocol, "127.0.0.1", 0, ssl=tls)
        self._port = server.sockets[0].getsockname()[1]
        self._ready.set()
        await self._ended.wait()
        server.close()

    def _protocol(self) -> asyncio.Protocol:
        if self.conduct:
            return asyncio.StreamReaderProtocol(asyncio.StreamReader(), self._stall)
        tls = None if self._implicit else self._context
        smtp = SMTP(self, hostname="mail.test", tls_context=tls, authenticator=self._login, auth_require_tls=False)
        smtp._smtp_methods |= {name: partial(self._hang_up, smtp, reply) for name, reply in self.last_words.items()}
        return smtp

    async def _hang_up(self, smtp, reply, argument) -> None:
        await smtp.push(reply)
        smtp.transport.close()

    async def _stall(self, reader, writer) -> None:
        self.stalls.set()
        try:
            while self.conduct and not writer.is_closing():
                writer.write(b"220-wait\r\n" * (self.conduct == "drips"))
                await asyncio.sleep(0.02)
        finally:
            writer.close()

    def _login(self, server, session, envelope, mechanism, data) -> AuthResult:
        self.logins.append(self._implicit or session.ssl is not None)
        return AuthResult(success=data.password == PASSWORD.encode(), handled=False)
