"""Tests of the mail server's URL, of operators' addresses, and of chat channels in the console."""

import json
from string import punctuation
from unittest.mock import patch
from urllib.parse import quote

import pytest
from django.core.management import CommandError, call_command

from audit.models import Event
from console.pages import account
from keys.models import Operator, Recipient
from node.server_checks import message_advice
from server.settings.addresses import ENCODE
from tests.keys.notifications.messages.outbox import browser_of, deliver, person, queued
from vertex import environment
from vertex.mail_settings import mail_server

pytestmark = pytest.mark.check
FROM, LIST = "?from=v+1@a.test", "/console/keys/recipient/"


@pytest.mark.parametrize(
    ("url", "port", "tls"),
    [
        (f"smtp://mail.test{FROM}", 587, "starttls"),
        (f"smtp://localhost:25/{FROM}", 25, "starttls"),
        ("SMTPS://v+1%40a.test:s3cret@mail.test", 465, "implicit"),
        (f"smtp://[::1]{FROM}&tls=off", 25, "off"),
    ],
)
def test_url_names_port_encryption_and_sender(url, port, tls):
    server = mail_server(url)
    assert (server.port, server.tls, server.sender, "s3cret" in repr(server)) == (port, tls, "v+1@a.test", False)


@pytest.mark.parametrize(
    ("url", "cause"),
    [
        (f"https://u:s3cret@mail.test{FROM}", "needs a URL such as"),
        (f"smtp://u:s3cret/x@mail.test{FROM}", "%2F"),
        (f"smtp://u:25/s3cret@mail.test{FROM}", "%2F"),
        (f"smtp://u:s3cret x@mail.test{FROM}", "%20"),
        (f"smtp://u:s3cret%de9@mail.test{FROM}", "invalid % escape"),
        (f"smtp://mail.test{FROM}&helo=a.test%0D%0AQUIT", "qualified host name"),
        (f"smtp://mail.test{FROM}&daily_limit=2,000", "such as daily_limit=2000"),
        (f"smtp://s3cret@mail.test{FROM}", "both a user and a password"),
        ("smtp://u:s3cret@mail.test", "sender's address"),
        (f"smtp://mail.test{FROM}%0ABcc:x", "sender's address"),
        (f"smtp://u:s3cret@mail.test{FROM}&tls=off", "loopback"),
        (f"smtp://mail.test{FROM}&verify=s3cret", "unknown or repeated option"),
        (f"smtp://u:s3cret@mail.test{FROM}", "VERTEX_PUBLIC_URL is not"),
    ],
)
def test_bad_url_is_refused_without_its_password(url, cause):
    problem = environment.read({"VERTEX_MAIL_URL": url}).problems["VERTEX_MAIL_URL"]
    assert cause in problem
    assert "s3cret" not in problem


URLS = {
    "VERTEX_MAIL_URL": f"smtp://u:{{}}@mail.test{FROM}",
    "DATABASE_URL": "postgresql://u:{}@db.test/vertex",
    "REDIS_URL": "redis://:{}@redis.test",
    "VERTEX_SIEM_URL": "https://u:{}@siem.test",
    "VERTEX_ETHEREUM_NODES": "1=https://u:{}@node.test",
}


@pytest.mark.parametrize("name", URLS)
def test_each_url_with_a_password_gets_advice_that_works(name):
    def problem(password):
        variables = {name: URLS[name].format(password), "VERTEX_PUBLIC_URL": "https://a.test"}
        return environment.read(variables).problems.get(name, "")

    assert ENCODE in problem("s3cret%de9")
    assert ENCODE in problem("12?s3cret")
    for password in (f"{start}{each}s3cret" for start in ("x", "12") for each in f" {punctuation}"):
        found = problem(password)
        assert not found or (ENCODE in found and "s3cret" not in found), password
        assert problem(quote(password, safe="")) == ""


def test_ensure_operators_sets_keeps_and_removes_an_address(db, tmp_path, settings):
    def ensure(*options, **fields):
        (file := tmp_path / "people").write_text(json.dumps([{"username": "ann", "groups": ["approver"], **fields}]))
        call_command("ensure_operators", file, *options)
        return Operator.objects.get().email, Recipient.objects.count(), message_advice()

    settings.VERTEX_MAIL_URL = f"smtp://mail.test{FROM}"
    assert ensure(email=" ann@a.test ") == ensure() == ensure(email="ann@a.test") == ("ann@a.test", 1, "")
    for bad in ("ann", "Ann <ann@a.test>", "a@a.test,b@a.test", "a@a.test\nBcc: b@a.test", "a" * 250 + "@a.test"):
        with pytest.raises(CommandError, match="operator 1: email must"):
            ensure(email=bad)
    assert ensure(email="") == ("ann@a.test", 1, "")
    assert ensure("--reset-account", "ann", email="") == ("", 0, "these approvers have no mail address: ann")
    events = Event.objects.filter(action="operator.ensured").order_by("seq")
    assert [each.data["email"] for each in events] == ["ann@a.test", ""]


def test_operator_changes_and_tests_the_own_address_only_after_a_recent_sign_in(transactional_db, smtp, monkeypatch):
    client = browser_of(person("ann", "approver"))
    assert "single ASCII address" in client.post("/console/account/", {"email": "a\0"}, follow=True).text
    client.post("/console/account/", {"email": "new@alpha.test", "test": ""})
    monkeypatch.setattr(account, "signed_in_recently", lambda request: False)
    client.post("/console/account/", {"email": "thief@alpha.test"})
    deliver(after_pause=False)
    assert ["This is a test" in text for text in smtp.texts_to("new@alpha.test")] == [True]
    assert "accepted your last mail" in client.get("/console/account/").text


def test_only_operators_manage_channels_and_no_page_or_row_shows_a_url(transactional_db, receiver):
    olga, vic = browser_of(person("olga", "operator")), browser_of(person("vic", "viewer"))
    form = {"name": "<b>ops", "format": "mattermost", "url": f"{receiver.url}/s3cret"}
    assert vic.post(f"{LIST}add/", form).status_code == 403
    with patch("console.pages.recipients.signed_in_recently", return_value=False):
        assert olga.post(f"{LIST}add/", form).status_code == 403
    shown = olga.post(f"{LIST}add/", form | {"url": f"{receiver.url}/s3cret#x"}).text
    assert "without user, fragment" in shown
    shown += olga.post(f"{LIST}add/", form, follow=True).text + olga.post(f"{LIST}add/", form).text
    receiver.answers = [404]
    deliver(after_pause=False)
    assert [each.path for each in receiver.requests] == ["/hooks/s3cret"]
    channel = Recipient.objects.get(operator=None)
    shown += vic.get(LIST).text + vic.get(f"{LIST}{channel.id}/change/").text
    shown += str([*Event.objects.values(), vars(channel), bytes(channel.sealed_url)]).replace("<b>", "")
    assert [each in shown for each in ("HTTP 404", "s3cret", "<b>ops")] == [True, False, False]

    chosen = {"_selected_action": list(Recipient.objects.values_list("id", flat=True))}
    for client, tested, left in ((vic, 0, 3), (olga, 2, 2)):
        for action in ("send_test", "remove"):
            client.post(LIST, chosen | {"action": action})
        assert Recipient.objects.filter(format="mail", messages__isnull=False).count() == tested
        assert Recipient.objects.count() == left
    assert [text.split()[-5] for name, text in queued() if name == "vic"] == ["added", "removed"]
