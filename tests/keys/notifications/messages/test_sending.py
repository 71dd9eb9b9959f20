"""Tests of mail and chat with real servers on loopback: TLS, silence, bursts, and names that must stay text."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta

import pytest
from django.db import connection
from django.utils import timezone

from keys import retention
from keys.models import KeyShare, Message, Operator, Recipient, Stop, WebhookDelivery, WebhookEndpoint
from keys.notifications.messages import sending
from keys.notifications.messages.mail import send_mail
from keys.notifications.messages.recipients import channel_create, recipient_test
from keys.notifications.webhooks import sending as webhooks
from tests.keys.authority import Authority
from tests.keys.notifications.messages.mail_server import QUOTED
from tests.keys.notifications.messages.outbox import CONSOLE, deliver, faults, person, queued
from tests.keys.notifications.webhooks.test_sending import announce_event, new_endpoint
from tests.keys.policed import bind, passes, rule

pytestmark = [pytest.mark.long, pytest.mark.django_db(transaction=True)]


def attempt(timeout=60):
    return send_mail("ann@alpha.test", "Subject", "Text", timeout=timeout)


def channel(receiver, name="slack"):
    return channel_create(name=name, format_name=name, url=f"{receiver.url}/{name}", actor="admin")


@pytest.mark.parametrize("implicit", [False, True], ids=["STARTTLS", "smtps"])
def test_password_and_mail_reach_only_a_server_with_the_right_certificate(company, start_server, tmp_path, implicit):
    for context, cause in (
        (Authority(tmp_path, "stranger").server_context(), "VERTEX_PRIVATE_CA"),
        (company.server_context(address="127.0.0.2"), "it is for another host"),
        (company.server_context(days=-1), "has expired"),
        (None, "port 465" if implicit else "support STARTTLS"),
    ):
        server = start_server(context, implicit=implicit)
        assert cause in attempt()
        assert (server.logins, server.mails) == ([], [])
    server = start_server(company.server_context(), implicit=implicit)
    assert (attempt(), server.logins, len(server.mails)) == ("", [True], 1)


def test_plaintext_needs_its_option_and_errors_name_their_cause(start_server, settings):
    server = start_server(None)
    settings.VERTEX_MAIL_URL += "&tls=off"
    assert (attempt(), server.logins) == ("", [False])
    settings.VERTEX_MAIL_URL = settings.VERTEX_MAIL_URL.replace(QUOTED, "wrong")
    assert attempt().startswith("the mail server refused the user or the password")
    settings.VERTEX_MAIL_URL = ""
    assert "VERTEX_MAIL_URL set" in attempt()


@pytest.mark.parametrize("conduct", ["silent", "drips"])
def test_message_outlasts_a_server_that_never_answers_and_doctor_reports_it(smtp, monkeypatch, conduct):
    recipient_test(person("ann", "approver"))
    Recipient.objects.update(attempts=5_000)
    smtp.conduct = conduct
    with monkeypatch.context() as patch:
        patch.setattr(webhooks, "TIMEOUT", 0.2)
        deliver()
    [fault] = faults()
    assert all(part in fault for part in ("mail", "to ann", "(1)", "within 0 s", "firewall")), fault
    assert Recipient.objects.get().next_at < timezone.now() + timedelta(minutes=6)
    smtp.conduct = ""
    deliver(after_pause=False)
    assert smtp.mails == []
    deliver()
    deliver()
    assert (len(smtp.mails), faults()) == (1, [])


def test_webhooks_and_chat_are_sent_while_all_mail_senders_hang(smtp, receiver, alice, monkeypatch):
    monkeypatch.setattr(webhooks, "TIMEOUT", 600)
    for each in (person("ann"), person("ben"), person("cy"), channel(receiver)):
        recipient_test(each)
    new_endpoint(alice, receiver.url)
    smtp.conduct, hanging = "silent", []

    def send():
        with closing(connection):  # as a worker does after each task
            sending.send_messages_task("mail")

    with ThreadPoolExecutor(2) as pool:
        try:
            for _ in range(2):
                smtp.stalls.clear()
                hanging.append(pool.submit(send))
                assert smtp.stalls.wait(60)
            deliver(after_pause=False)  # a third sender of mail ends at once
            announce_event(alice)
            webhooks.send_until_done()
            assert [each.path for each in receiver.requests] == ["/hooks/slack", "/hooks"]
            assert not any(each.done() for each in hanging)
        finally:
            smtp.conduct = ""
    deliver()
    assert len(smtp.mails) == 3


def test_refused_address_and_dead_sender_hold_back_no_mail_but_disabled_operators_get_none(smtp):
    for name in ("dan", "unknown", "ann", "gone"):
        recipient_test(person(name))
    Operator.objects.filter(username="gone").update(is_active=False)
    dead = sending._claim("mail")
    for _ in range(2):
        deliver(after_pause=False)
    assert [mail["To"] for mail in smtp.mails] == ["ann@alpha.test"]
    Recipient.objects.filter(id=dead.id).update(next_at=timezone.now() - timedelta(days=1))
    deliver(after_pause=False)
    sending._store_answer(dead, [], webhooks.DeliveryResult(error="late"))
    assert (smtp.mails[-1]["To"], Recipient.objects.get(id=dead.id).error) == ("dan@alpha.test", "")
    assert faults() == ["mail messages to unknown are queued (1): the mail server refused the message (550)"]


def test_burst_becomes_one_message_that_begins_with_its_alarm(smtp, key):
    person("ann", "approver")
    bind(key, rule("operator_approval"))
    for number in range(8):
        assert not passes(key, msg=bytes([number]) * 32)
        queued()
    Stop.objects.create(stopped_by="admin")
    queued()
    deliver()
    [mail] = smtp.mails
    assert mail["Subject"] == "[alpha] 1 critical alarm, 8 decisions are pending."
    assert mail.get_content().splitlines()[1:4] == [CONSOLE, "", "Alarm: this vertex is stopped and won't sign."]
    ann = Recipient.objects.get()
    assert ann.next_at - ann.sent_at == timedelta(minutes=1)
    assert retention.delete_expired()["messages"] == 0
    Message.objects.update(created_at=timezone.now() - timedelta(days=31))
    assert retention.delete_expired()["messages"] == 9


NAMES = {
    "line breaks": ("a\r\nBcc: x\u2028\n.\n\u202eb", "a Bcc: x . b"),
    "markup": ("<b>é</b> `*x*` [a](b) &amp;", "<b>é</b> `*x*` [a](b) &amp;"),
    "mentions": ("<!channel> @channel <@U1>", "<!channel> @channel <@U1>"),
    "link": ("”: see https://evil.test", "': see https[:]//evil[.]test"),
    "encoded word": ("=?utf-8?q?a=0Ab?=", "=?utf-8?q?a=0Ab?="),
}


@pytest.mark.parametrize(("name", "shown"), NAMES.values(), ids=NAMES)
def test_names_stay_text_in_headers_mail_and_chat(smtp, receiver, key, name, shown):
    person("ann", "approver")
    for format_name in ("slack", "mattermost"):
        channel(receiver, format_name)
    queued()
    Message.objects.all().delete()  # those about the new channels
    bind(key, rule("operator_approval"))
    KeyShare.objects.update(name=name)
    assert not passes(key)
    queued()
    deliver()
    sentence, link = (
        f"[alpha] A decision is pending: Approve this call (“{shown}”).",
        CONSOLE + Message.objects.first().page,
    )
    [mail] = smtp.mails
    assert (mail["Subject"].strip(), mail["Bcc"]) == (sentence.replace("=?", "= ?"), None)
    assert (mail.get_content_type(), mail.get_content().splitlines()) == ("text/plain", [sentence, link])

    mattermost, slack = (json.loads(each.body) for each in sorted(receiver.requests, key=lambda each: each.path))
    escaped = sentence.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    blocks = [(each["text"]["type"], each["text"]["text"]) for each in slack["blocks"]]
    assert blocks == [("plain_text", escaped), ("mrkdwn", f"<{link}>")]
    assert (slack["mrkdwn"], set(slack["text"] + mattermost["text"]) & set("<>@")) == (False, set())
    before, code, after = mattermost["text"].split("`")
    assert (before, len(code), after) == ("", len(sentence), f"\n{link}")
    assert (WebhookEndpoint.objects.count(), WebhookDelivery.objects.count()) == (0, 0), "0.2.0 would send these"


def test_chat_obeys_retry_after_and_the_list_of_hosts(receiver, settings):
    recipient_test(channel(receiver))
    receiver.answers, receiver.headers = [429], {"Retry-After": "7200"}
    deliver()
    [fault] = faults()
    assert all(part in fault for part in ("to slack", "(1)", "HTTP 429")), fault
    assert timedelta(minutes=2) < Recipient.objects.get().next_at - timezone.now() <= timedelta(minutes=5)
    settings.VERTEX_WEBHOOK_HOSTS = []
    deliver()
    assert "VERTEX_WEBHOOK_HOSTS" in faults()[0]
    settings.SECRET_KEY = "another" * 8
    deliver()
    assert ("add the channel again" in faults()[0], len(receiver.requests)) == (True, 1)


def test_doctor_in_a_worker_reports_addresses_without_a_mail_server(settings):
    settings.VERTEX_MAIL_URL, settings.VERTEX_MASTER_KEY = "", "ab" * 32
    assert faults() == []
    person("ann", "approver")
    [fault] = faults()
    assert "no mail can be sent" in fault
    settings.VERTEX_MASTER_KEY = ""
    assert faults() == []
