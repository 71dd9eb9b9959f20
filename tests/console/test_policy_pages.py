"""Tests of the pages that show, change and attach policies, and of who may use them."""

from typing import Any

import pytest
from django.contrib.auth.models import Group
from django.db import connection, transaction
from django.test import Client
from django.test.utils import CaptureQueriesContext
from pytest_django import Settings

from audit.models import Decision, Event
from console.pages.policy_pages import SHOWN
from keys.models import ApiUser, KeyShare, Operator, Policy, Rule
from keys.policies import editing
from tests.audit.console import PASSWORD, client_of
from tests.console.factories import share
from tests.console.pages import url, visible
from tests.console.test_rule_forms import write
from tests.keys.policed import UUID, policy_of, rule
from tests.keys.policies.called import attach, policy_for
from tests.node.test_growth import MOST, Rows

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]
LIMIT = {"chain_ids": [1], "max_value_per_day": str(66 * 10**16)}
SENTENCE = "at most 0.66 ETH a day"


@pytest.fixture
def key(operators: None) -> KeyShare:
    user = ApiUser.objects.create(name="Treasury")
    return share(user, name="Hot wallet", state="active", sealed_share=b"sealed", data_key="1" * 32)


@pytest.fixture
def policy(operators: None) -> Policy:
    return policy_of(rule("ethereum", "daily limit", **LIMIT), name="payments")


@pytest.fixture
def client(settings: Settings, operators: None) -> Client:
    settings.VERTEX_TWO_PERSON = True
    return client_of("operator")


def attaching(row: KeyShare | ApiUser, policy: Policy | None) -> str:
    page = url(Policy, "of_key" if isinstance(row, KeyShare) else "of_user", row.pk)
    return f"{page}?policy={policy.pk if policy else 'none'}"


def held_by(row: KeyShare | ApiUser) -> Policy | None:
    row.refresh_from_db()
    return row.policy if isinstance(row, KeyShare) else row.default_policy


def confirm(username: str, **more: str) -> None:
    """Confirm the open proposal on its page, with the password."""
    waiting = Decision.objects.get(state="proposed")
    answer = {"decision": "confirm", "reason": "ours", "password": PASSWORD, **more}
    page = f"/console/audit/decision/about/{waiting.kind}/{waiting.subject}/"
    client_of(username).post(page, answer | {"statement_hash": bytes(waiting.statement_hash).hex()})


def is_decision(answer: Any) -> bool:
    return "/audit/decision/about/" in answer.request["PATH_INFO"]


def test_pages_show_a_policy_as_sentences_with_its_holders(key: KeyShare, policy: Policy) -> None:
    attach(key, policy)
    attach(key, policy, default=True)
    client, rule_page = client_of("viewer"), url(Rule, "change", policy.rules.get().pk)
    pages = {
        url(Policy, "change", policy.pk): [SENTENCE, "Hot wallet active", "Treasury It applies to all keys"],
        rule_page: [SENTENCE, "Policies with this rule payments"],
        url(KeyShare, "change", key.pk): [SENTENCE, "both policies"],
        url(ApiUser, "change", key.user_id): [SENTENCE, "Policy payments"],
    }
    for page, parts in pages.items():
        text = visible(client.get(page))
        assert [part for part in parts if part not in text] == [], page
        assert [word for word in ("Remove", "Delete", "Add a", "Attach", "Change") if word in text] == [], page


def test_key_without_a_quorum_shows_its_daily_limit(key: KeyShare, policy: Policy) -> None:
    KeyShare.objects.update(policy=policy, state="created", gid=None, threshold=None, sealed_share=None, data_key=None)
    assert "ETH on Ethereum (chain 1) 0.66 ETH" in visible(client_of("viewer").get(url(KeyShare, "change", key.pk)))


def test_page_of_a_key_shows_received_rules_as_sentences(key: KeyShare) -> None:
    rules = [{"name": "theirs", "kind": "ethereum", "parameters": LIMIT}, {"name": "?", "kind": "x", "parameters": {}}]
    KeyShare.objects.update(received_policies=[{"from": "vtx1", "name": "old", "rules": rules}])
    text = visible(client_of("viewer").get(url(KeyShare, "change", key.pk)))
    assert [
        part
        for part in ("Sent by unverified holder", SENTENCE, """doesn't know rules of kind "x".""")
        if part not in text
    ] == []


def test_page_of_a_policy_reads_few_of_its_keys(key: KeyShare, policy: Policy) -> None:
    attach(key, policy)
    client, page = client_of("viewer"), url(Policy, "change", policy.pk)
    with CaptureQueriesContext(connection) as few:
        client.get(page)
    queries = len(few)
    fields = {"user": key.user, "identity": key.identity, "scheme": "ecdsa", "state": "erased", "policy": policy}
    KeyShare.objects.bulk_create(KeyShare(**fields) for _ in range(MOST + 1))
    with transaction.atomic():
        rows = Rows("keys_keyshare")  # the plans for other tables depend on the statistics of earlier tests
        with CaptureQueriesContext(connection) as many:
            text = visible(client.get(page))
        assert (rows.read < MOST, len(many)) == (True, queries)
    assert (text.count(" erased"), "More than 1,000 shares" in text, "Hot wallet" in text) == (SHOWN - 1, True, True)


def test_lists_find_the_holders_of_a_policy_and_of_a_rule(key: KeyShare, policy: Policy) -> None:
    attach(key, policy)
    attach(key, policy, default=True)
    share(ApiUser.objects.create(name="other"), state="erased", gid=b"2" * 32, policy=policy_of(name="other"))
    client = client_of("viewer")
    for row, held in ((key, policy), (key.user, policy), (policy, policy.rules.get())):
        assert list(client.get(url(type(row)), {"q": held.pk}).context["cl"].result_list) == [row]


@pytest.mark.parametrize("holder", ["key", "user"])
def test_one_operator_attaches_and_two_detach(client: Client, key: KeyShare, policy: Policy, holder: str) -> None:
    row: KeyShare | ApiUser = key if holder == "key" else key.user
    own, choice = url(type(row), "change", row.pk), attaching(row, policy).partition("?")[0]
    assert choice in client.get(own).content.decode()
    assert [str(policy.pk) in client.get(choice, {"q": text}).content.decode() for text in ("pay", "x")] == [
        True,
        False,
    ]
    assert (SENTENCE in visible(client.get(attaching(row, policy))), held_by(row)) == (True, None)
    assert (client.post(attaching(row, policy)).url, held_by(row)) == (own, policy)
    assert (is_decision(client.post(attaching(row, None), follow=True)), held_by(row)) == (True, policy)
    assert "waiting for a second operator" in visible(client.get(own))
    confirm("approver")
    assert held_by(row) is None


def test_form_is_never_an_approval(client: Client, key: KeyShare, policy: Policy) -> None:
    attach(key, policy)
    Operator.objects.get(username="approver").groups.add(Group.objects.get(name="operator"))
    approver = client_of("approver")
    for first, second in ((client, approver), (approver, client), (client, client)):
        Decision.objects.all().delete()
        for each in (first, second):
            assert is_decision(each.post(attaching(key, None), follow=True))
        assert (Decision.objects.get().state, held_by(key)) == ("proposed", policy)
    Decision.objects.all().delete()
    approver.post(attaching(key, None))
    confirm("operator")
    assert held_by(key) == policy


@pytest.mark.parametrize("two_person", [True, False])
def test_waiver_needs_a_tick(client: Client, key: KeyShare, settings: Settings, two_person: bool) -> None:
    settings.VERTEX_TWO_PERSON = two_person
    waived = policy_for("b", waiver=True)
    refused = client.post(attaching(key, waived))
    assert "I confirm that the peer b can have anything signed with this key" in visible(refused)
    assert ("Tick this to confirm" in visible(refused), " checked" in refused.content.decode()) == (True, False)
    assert (Decision.objects.exists(), held_by(key)) == (False, None)
    client.post(attaching(key, waived), {"waiver": "on"})
    if two_person:
        assert held_by(key) is None
        confirm("approver", acknowledged="on")
    assert held_by(key) == waived


def test_ethereum_rule_is_refused_for_an_ed25519_key(client: Client, key: KeyShare, policy: Policy) -> None:
    KeyShare.objects.update(scheme="ed25519")
    why = "could never sign: only ecdsa"
    for row in (key, key.user):
        assert (why in visible(client.post(attaching(row, policy)), "body"), held_by(row)) == (True, None)
    attach(key, empty := policy_of(name="empty"))
    events = Event.objects.count()
    assert why in visible(client.post(f"{url(Policy, 'add_rule', empty.pk)}?rule={policy.rules.get().pk}"), "body")
    assert why in visible(write(client, "ethereum", f"&policy={empty.pk}"))
    assert (empty.rules.count(), Rule.objects.count(), Event.objects.count()) == (0, 1, events)


def test_one_operator_adds_rules_and_two_remove_one_in_use(client: Client, key: KeyShare, policy: Policy) -> None:
    page, adding, spare = (
        url(Policy, "change", policy.pk),
        url(Policy, "add_rule", policy.pk),
        rule("operator_approval"),
    )
    assert client.get(adding).context["found"] == [spare]
    removal = {"change": "remove_rule", "rule": spare.pk}
    assert (client.post(f"{adding}?rule={spare.pk}").url, policy.rules.count()) == (page, 2)
    assert (client.post(page, removal).url, policy.rules.count()) == (page, 1)
    assert "does not have this rule" in visible(client.post(page, removal, follow=True), "body")
    attach(key, policy)
    assert (write(client, "rate", f"&policy={policy.pk}").url, policy.rules.count()) == (page, 2)
    removal["rule"] = Rule.objects.get(kind="rate").pk
    assert (is_decision(client.post(page, removal, follow=True)), policy.rules.count()) == (True, 2)
    confirm("approver")
    assert policy.rules.get().name == "daily limit"


def test_one_operator_removes_grants(client: Client) -> None:
    granting = editing.policy_create(name="p", rules=[], allows=["export"], confirms_deletion=True, actor="admin")
    assert "Remove all permissions" in visible(client.get(page := url(Policy, "change", granting.pk)))
    assert "Remove all permissions" not in visible(client.post(page, {"change": "remove_grants"}, follow=True))
    assert list(Policy.objects.values_list("allows", "confirms_deletion")) == [([], False)]


def test_only_unused_policies_and_rules_are_deleted(client: Client, key: KeyShare, policy: Policy) -> None:
    attach(key, policy)
    pages = [url(Policy, "change", policy.pk), url(Rule, "change", policy.rules.get().pk)]
    for page in pages:
        text = visible(client.post(page, {"change": "delete"}, follow=True), "body")
        assert ("Nothing was changed" in text, "Delete the" in text) == (True, False)
    KeyShare.objects.update(policy=None)
    for page in pages:
        assert "Delete the" in visible(client.get(page))
        client.post(page, {"change": "delete"})
    assert (Policy.objects.count(), Rule.objects.count()) == (0, 0)


@pytest.mark.parametrize("group", ["viewer", "approver", "auditor", "emergency"])
def test_only_the_group_operator_changes_policies(key: KeyShare, policy: Policy, group: str) -> None:
    spare, page, events = rule("operator_approval"), url(Policy, "change", policy.pk), Event.objects.count()
    posts: list[tuple[str, dict[str, Any]]] = [
        (f"{url(Rule, 'add')}?kind=allowed_actions", {"name": "new", "actions": ["sign"]}),
        (url(Rule, "change", spare.pk), {"change": "delete"}),
        (url(Policy, "add"), {"name": "new", "no_rules": "on"}),
        (f"{url(Policy, 'add_rule', policy.pk)}?rule={spare.pk}", {}),
        *(
            (page, {"change": each, "rule": policy.rules.get().pk})
            for each in ("delete", "remove_grants", "remove_rule")
        ),
        *((attaching(row, policy), {}) for row in (key, key.user)),
    ]
    client = client_of(group)
    for address, fields in posts:
        answer = client.post(address, fields)
        assert (answer.status_code, "“operator” group" in answer.content.decode()) == (403, True), address
        assert "/login/" in Client().post(address, fields)["Location"]
    assert Event.objects.count() == events


def test_refusal_promises_no_role_that_does_not_exist(client: Client, key: KeyShare) -> None:
    for page, text in (
        (url(Operator, "add"), "vertex ensure_operators"),
        ("/console/audit/event/add/", "be added in the console"),
        (url(KeyShare, "delete", key.pk), "Nothing can be deleted"),
    ):
        answer = client.get(page)
        assert (answer.status_code, text in answer.content.decode()) == (403, True), page


@pytest.mark.parametrize("wrong", [UUID, "", "abcdef12"])
def test_unknown_row_is_not_found_and_detaches_nothing(
    client: Client, key: KeyShare, policy: Policy, wrong: str
) -> None:
    attach(key, policy)
    for page in (
        f"{url(Policy, 'of_key', key.pk)}?policy={wrong}",
        f"{url(Policy, 'add_rule', policy.pk)}?rule={wrong}",
        f"{url(Rule, 'add')}?kind=rate&policy={wrong}",
        f"{url(Rule, 'add')}?kind={wrong}",
        url(Policy, "of_user", UUID),
    ):
        assert client.post(page).status_code == 404, page
    assert not Decision.objects.exists()
