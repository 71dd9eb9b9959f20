"""Tests of the backup that operators make, of a share whose user has no API key and whose policy has no grants."""

import time
from unittest.mock import Mock

import pytest
from django.contrib.auth.models import Group
from django.db import transaction
from django.test import override_settings

from audit.models import Decision, Event, Holding
from keys.calls import worker_calls
from keys.exports.backup import backup_export
from keys.models import KeyShare, Operation, Operator, Rule, ShareExport
from keys.policies import editing
from keys.policies.external import NoServerApproval
from keys.safeguards import stopping
from keys.shares.storage import share_open
from mpc.sealing import unseal
from tests.api import error_of
from tests.audit.console import PASSWORD, client_of
from tests.backups import new_backup_key
from tests.console.pages import buttons, visible
from tests.decided import decide, question_hash
from tests.keys.policed import bind, passes, rule
from vertex.errors import ApiError
from vertex.kits.backup_container import BACKUP, Container, parse_content
from vertex.kits.backup_open import read_backup_key

pytestmark = pytest.mark.long

KIND, OTHER_KEY = "share_backup", "5c" * 32


@pytest.fixture
def share(vertex, operators, settings, tmp_path, monkeypatch):
    share = vertex.keygen("ab", 2, "ed25519")[1].share
    bind(share, rule("message_prefix", prefixes=["00"]))
    settings.VERTEX_BACKUP, settings.VERTEX_BACKUP_PUBLIC_KEY = "encrypted", new_backup_key(tmp_path / "key")
    settings.VERTEX_TWO_PERSON = True
    monkeypatch.setattr(worker_calls, "queue_task", lambda operation_id, task: backup_export(str(operation_id)))
    return share


def page(share):
    return f"/console/audit/decision/about/{KIND}/{share.id}/"


def approve(share):
    assert [decide(KIND, share.id, f"operator:{name}") for name in ("operator", "approver")] == [False, True]


def download(share, name="operator"):
    return client_of(name).post(page(share), {"download": "1"}, follow=True)


def recorded():
    """Return the numbers of exports, of their holdings and events, and of used approvals."""
    rows = ShareExport.objects, Holding.objects.filter(kind="backup"), Event.objects.filter(action="share.exported")
    return [each.count() for each in (*rows, Decision.objects.filter(kind=KIND, state="used"))]


def test_one_decision_gives_one_encrypted_backup_to_one_of_its_operators(share, tmp_path):
    share.policy.rules.add(rule("operator_approval"))
    key_page = f"/console/keys/keyshare/{share.id}/change/"
    assert f'{page(share)}">Back up this share<' in client_of("operator").get(key_page).text
    answer = {"decision": "confirm", "reason": "new", "statement_hash": question_hash(KIND, share.id).hex()}
    for name in ("operator", "approver"):
        assert "approval is missing" in download(share).text
        shown = client_of(name).post(page(share), answer | {"password": PASSWORD}, follow=True)
    repeated = client_of("approver").post(page(share), answer | {"password": PASSWORD}, follow=True)
    assert "already approved" in repeated.text
    assert ("Download the backup" in visible(shown), buttons(shown)) == (True, set())
    assert "Download the backup" in visible(client_of("operator").get(key_page))
    assert visible(shown, "h1") == "The backup is approved."
    assert shown.text.index('id="download"') < shown.text.index("<h2>Facts")
    third = Operator.objects.create_user(username="third", password=PASSWORD, is_staff=True)
    third.groups.add(Group.objects.get(name="approver"))
    assert "approval is missing" in download(share, "third").text
    assert download(share, "viewer").status_code == 403
    assert not passes(share, "backup"), "the API user still needs the permission"
    assert recorded() == [0] * 4

    saved = download(share).json()
    content = unseal(read_backup_key(tmp_path / "key"), Container.parse(saved["key_share"]).body, BACKUP)
    assert (saved["scheme"], parse_content(content)[1].encode()) == ("ed25519", share_open(share).encode())
    assert Operation.objects.get(action="share.backup").result == {"export_type": "encrypted"}
    assert Event.objects.get(action="share.exported").actor == "operator:operator"
    assert "approval is missing" in download(share, "approver").text
    assert (recorded(), Decision.objects.exclude(kind="policy_of_key").count()) == ([1] * 4, 1)


def update(**fields):
    return lambda share: KeyShare.objects.filter(id=share.id).update(**fields)


def add_rule(kind, **parameters):
    return lambda share: share.policy.rules.add(rule(kind, **parameters))


# Each change as settings or a function, with the words that refuse the approval, and those of the worker.
CHANGES = {
    "stop": (lambda share: stopping.stop(actor="system", reason=""), "is stopped", "is stopped"),
    "suspension": (update(suspended=KeyShare.RESTORED), "is suspended", "is suspended"),
    "reshare": (update(state="retiring"), "in progress", "in progress"),
    "next generation": (update(state="superseded"), "superseded", "superseded"),
    "refusing rule": (add_rule("allowed_actions", actions=["sign"]), "allowed actions", "allowed actions"),
    "unseen rule": (add_rule("hash_algorithms", algorithms=["sha256"]), "facts have changed", "differ from"),
    "off": ({"VERTEX_BACKUP": "off"}, "VERTEX_BACKUP=encrypted", "backups are disabled"),
    "plaintext": ({"VERTEX_BACKUP": "plaintext"}, "VERTEX_BACKUP=encrypted", "VERTEX_BACKUP=encrypted"),
    "no backup key": ({"VERTEX_BACKUP_PUBLIC_KEY": ""}, "VERTEX_BACKUP=encrypted", "VERTEX_BACKUP=encrypted"),
    "other backup key": ({"VERTEX_BACKUP_PUBLIC_KEY": OTHER_KEY}, "facts have changed", "differ from"),
}


@pytest.mark.parametrize("name", CHANGES)
def test_change_at_the_last_moment_refuses_download_and_approval(share, name, settings, monkeypatch):
    change, at_approval, in_worker = CHANGES[name]

    def work(operation_id, task):
        if callable(change):
            change(share)
        else:
            for setting, value in change.items():
                setattr(settings, setting, value)
        backup_export(str(operation_id))

    monkeypatch.setattr(worker_calls, "queue_task", work)
    shown = question_hash(KIND, share.id)
    approve(share)
    refused = download(share)
    assert in_worker in Operation.objects.get(action="share.backup").result["err_msg"]
    assert ("Nothing was downloaded" in refused.text, "Download the backup" in refused.text) == (True, False)
    assert recorded() == [0] * 4
    with pytest.raises(ApiError, match=at_approval):
        decide(KIND, share.id, "operator:approver", statement_hash=shown)


def test_expiry_rule_server_and_rate_apply(share, monkeypatch):
    with transaction.atomic():
        external = {"url": "https://rules.example", "pubkey": "", "jwt_alg": "EdDSA"}
        share.policy.rules.add(editing.rule_store("server", Rule.EXTERNAL, external, "admin"))
    share.policy.rules.add(rule("rate", calls=1, seconds=10**7))
    server = Mock(side_effect=[NoServerApproval("not today"), int(time.time()) + 3_600])
    monkeypatch.setattr("keys.policies.check.ask_server", server)
    approve(share)
    with override_settings(VERTEX_APPROVAL_LIFE=0):
        assert "approval is missing" in download(share).text
    assert "rule server: not today" in download(share).text
    assert "key_share" in download(share).json()
    assert server.call_args.args[1].origin == {"asked_by": "operator:operator"}
    approve(share)
    assert "rule rate: " in download(share, "approver").text
    assert recorded() == [1] * 4


def test_token_proposes_and_downloads_but_cannot_approve(share, new_operator, admin, alice, settings):
    route, ann = f"POST /keys/{share.id}/backup", new_operator("ann", "operator")[1]
    assert len({ann.call(route, {}).json()["decision_id"] for _ in range(2)}) == 1
    for other in (admin, new_operator("eve", "approver")[1]):
        assert error_of(other.call(route, {}))[1] == "policy_validation_failed"
    assert decide(KIND, share.id, "operator:approver")
    assert error_of(alice.call(route, {}))[1] == "you_have_to_be_admin"
    assert Container.parse(ann.call(route, {}).json()["key_share"]).kind == "encrypted"
    settings.VERTEX_TWO_PERSON = False
    assert "key_share" in admin.call(route, {}).json()


def test_page_names_the_missing_settings_and_refuses_unknown_shares(share, settings):
    settings.VERTEX_BACKUP, client = "off", client_of("operator")
    shown = client.get(page(share))
    assert ("VERTEX_BACKUP=encrypted" in visible(shown), buttons(shown)) == (True, set())
    for subject in ("x", share.user_id):
        assert client.get(f"/console/audit/decision/about/{KIND}/{subject}/").status_code == 404
