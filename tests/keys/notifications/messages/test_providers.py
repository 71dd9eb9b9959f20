"""Tests of mail with servers that greylist, refuse, or limit a day's mails."""

from datetime import timedelta
from html import unescape

import pytest
from django.db.models import F

from keys.models import Message, Recipient
from keys.notifications.messages.daily_limit import PACED
from keys.notifications.messages.recipients import recipient_test
from node.server_checks import message_advice
from tests.keys.notifications.messages.mail_server import QUOTED
from tests.keys.notifications.messages.outbox import browser_of, deliver, faults, person
from tests.keys.notifications.messages.test_sending import attempt

pytestmark = pytest.mark.check
# Each case has a command, the server's reply to it, and the words for its cause.
REFUSALS = [
    ("EHLO", "421 4.7.0 Try again later, closing connection. (EHLO)", "helo=NAME"),
    ("STARTTLS", "454 4.7.0 TLS not available", "deferred STARTTLS"),
    ("AUTH", "454 4.7.0 Temporary authentication failure", "deferred the login"),
    ("AUTH", "550 5.7.30 Basic authentication is not supported", "password authentication"),
    ("AUTH", "535 5.7.139 Authentication unsuccessful", "password authentication"),
    ("AUTH", "534 5.7.9 Application-specific password required", "app password"),
    ("MAIL", "530 5.7.0 Authentication required", "requires a login"),
    ("MAIL", "550 5.7.1 Invalid credentials for relay", "doesn't relay"),
    ("MAIL", "550 5.7.1 No", "refused the sender"),
    ("RCPT", "451 4.7.1 Try again later", "deferred mail for this recipient"),
    ("RCPT", "554 5.7.1 Relay access denied", "doesn't relay"),
    ("RCPT", "550 5.7.1 Relaying denied", "doesn't relay"),
    ("RCPT", "553 5.7.1 Sender address rejected: not owned by user", "refused the sender"),
    ("RCPT", "550 5.1.1 <helo@alpha.test>: User unknown in relay recipient table", "the recipient's address"),
    ("RCPT", "452 4.2.2 Over quota", "full mailbox"),
    ("DATA", "550 5.4.5 Daily SMTP relay limit exceeded for user", "sending limit"),
]


def test_each_refusal_shows_its_cause_and_codes_but_not_the_servers_words(smtp):
    for command, reply, cause in REFUSALS:
        smtp.last_words = {command: f"{reply} s3cret"}
        error, codes = attempt(), " ".join(reply.split()[:2]) + (", temporary" if reply[0] == "4" else "")
        assert (cause in error, error.endswith(f"({codes})"), "s3cret" in error) == (True, True, False), error


def test_vertex_greets_with_a_full_name_or_its_address(smtp, settings):
    for public, options, name in (
        ("https://console.test:8443", "v@sender.test&helo=out.test", "out.test"),
        ("https://console.test:8443", "v@sender.test", "console.test"),
        ("http://127.0.0.1:8000", "v@sender.test", "sender.test"),
        ("http://localhost", "v@localhost", "[127.0.0.1]"),
    ):
        settings.VERTEX_PUBLIC_URL, settings.VERTEX_MAIL_URL = public, smtp.url.replace("vertex@alpha.test", options)
        assert (attempt(), smtp.mails[-1]["X-Helo"]) == ("", name)


def test_console_and_doctor_show_each_cause_and_greylisted_mail_arrives(transactional_db, smtp, settings):
    recipient_test(ann := person("ann", "approver"))
    client, smtp.is_strict, settings.VERTEX_PUBLIC_URL = browser_of(ann), True, "http://localhost"
    for url, cause in (
        (smtp.url.replace(QUOTED, "Xy%41z9"), "a % must be written as %25 (535 5.7.8)"),
        (smtp.url.replace("alpha.test", "localhost"), "host name to VERTEX_MAIL_URL (504 5.5.2)"),
        (smtp.url, "greylisted this message (450 4.2.0, temporary)"),
    ):
        settings.VERTEX_MAIL_URL = url
        deliver()
        pages = [unescape(client.get(f"/console/{page}/").text) for page in ("account", "keys/recipient")]
        assert [cause in text for text in (*faults(), *pages)] == [True] * 3, faults()
    deliver()
    assert (len(smtp.texts_to("ann@alpha.test")), faults()) == (1, [])


def test_busy_approvers_get_mail_all_day_and_leave_half_of_the_limit_to_alarms(transactional_db, smtp, settings):
    settings.VERTEX_MAIL_URL += "&daily_limit=24"
    approvers, hours = [person("ann", "approver"), person("ben", "approver")], []
    for hour in range(0, 24, 2):
        for model in (Message, Recipient):
            model.objects.update(sent_at=F("sent_at") - timedelta(hours=2, minutes=1))
        for each in approvers:
            each.messages.create(kind=Message.Kind.WAITS, sentence="A decision is pending.", page=str(hour))
        deliver()
        hours += [hour] * (len(smtp.mails) - len(hours))
    assert hours == [0, 0, 2, 2, 4, 4, 12, 12, 20, 20]
    assert (smtp.mails[-1]["Subject"], faults(), message_advice()) == ("[alpha] 4 decisions are pending.", [], PACED)
    approvers[0].messages.create(kind=Message.Kind.ALARM, sentence="Alarm.", page="")
    deliver()
    assert [mail["Subject"] for mail in smtp.mails[10:]] == ["[alpha] 1 critical alarm, 1 decision is pending."]
