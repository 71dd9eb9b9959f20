"""Tests that the charts refuse mistakes in their values, and that no mistake turns a guard off."""

import pytest

from tests.deploy.charts.helm import CHARTS, chart_and_values, helm, template

pytestmark = pytest.mark.long

SEVERAL = "set worker.replicas to 1"
# Each case has a set of values, the change, and a part of the refusal.
REFUSED = {
    "two workers on files": ("least", "worker: {replicas: 2}", SEVERAL),
    "two workers on an HSM's journal": ("pkcs11", "worker: {replicas: 2}", SEVERAL),
    "two workers on an existing claim": ("shared", "keystore: {volume: {shared: false}}", SEVERAL),
    "sharing as a word": ("shared", "keystore: {volume: {shared: 'false'}}", "/keystore/volume/shared"),
    "replicas as a word": ("least", "worker: {replicas: two}", "/worker/replicas"),
    "no worker": ("least", "worker: {replicas: 0}", "/worker/replicas"),
    "misspelt kind": ("least", "keystore: {kind: Vault}", "/keystore/kind"),
    "backups without a key": ("least", "shareBackupsClaim: offsite", "backups need a key"),
    "backups on the keystore's volume": (
        "least",
        "{shareBackupsClaim: alpha-keystore, settings: {VERTEX_BACKUP: encrypted, VERTEX_BACKUP_PUBLIC_KEY: 5c}}",
        "lost with the keystore",
    ),
    "no volume": ("least", "keystore: {volume: {storageClass: ''}}", "needs one volume"),
    "two volumes": ("least", "keystore: {volume: {existingClaim: disk}}", "needs one volume"),
    "volume beside Vault": ("vault", "keystore: {volume: {existingClaim: disk}}", "would not use keystore.volume"),
    "Vault's address beside files": ("least", "keystore: {settings: {VERTEX_VAULT_URL: x}}", "kind is not vault"),
    "PIN beside files": ("least", "files: {pkcs11_pin: true}", "kind is not pkcs11"),
    "HSM without PIN": ("pkcs11", "files: {pkcs11_pin: false}", "HSM token"),
    "Vault without address": ("least", "keystore: {kind: vault, volume: {storageClass: ''}}", "Vault has no address"),
    "half a login": ("vault", "files: {vault_secret_id: false}", "Vault needs one login"),
    "two logins": ("vault", "files: {vault_token: true}", "Vault needs one login"),
    "no way to Vault": ("vault", "networkPolicy: {keystore: []}", "could not reach Vault"),
    "misspelt section": ("least", "networkpolicy: {enabled: true}", "networkpolicy"),
    "misspelt guard": ("least", "settings: {VERTEX_PASSKEY: 'on'}", "VERTEX_PASSKEY"),
    "empty guard": ("least", "settings: {VERTEX_RATE: ''}", "/settings/VERTEX_RATE"),
    "guard without value": ("least", "settings: {VERTEX_PASSKEYS: }", "/settings/VERTEX_PASSKEYS"),
    "number that YAML changes": ("least", "settings: {VERTEX_OIDC_CLIENT: 0123}", "want string"),
    "secret as a setting": ("least", "settings: {VERTEX_ADMIN_TOKEN: x}", "VERTEX_ADMIN_TOKEN"),
    "kind as a setting": ("least", "keystore: {settings: {VERTEX_KEYSTORE_KIND: vault}}", "VERTEX_KEYSTORE_KIND"),
    "setting for tests": ("least", "settings: {VERTEX_INSECURE_HTTP: '1'}", "VERTEX_INSECURE_HTTP"),
    "misspelt file": ("least", "files: {siem_uri: true}", "siem_uri"),
    "secret as a file's value": ("least", "files: {admin_token: abc}", "/files/admin_token"),
    "no master key": ("least", "files: {master_key: false}", "need one master key"),
    "plain master key beside its command": ("kms", "files: {master_key: true}", "need one master key"),
    "command for all processes": ("least", "settings: {VERTEX_MASTER_KEY_COMMAND: a}", "VERTEX_MASTER_KEY_COMMAND"),
    "no way to the KMS": ("kms", "networkPolicy: {keystore: []}", "could not reach the KMS"),
    "header without SIEM": ("least", "files: {siem_header: true}", "set files.siem_url"),
    "address without TLS": ("least", "url: http://vertex.example.org", "/url"),
    "path prefix": ("least", "url: https://example.org/mpc", "/url"),
    "SELinux without a level": ("shared", "worker: {seLinuxOptions: {type: container_t}}", "/worker/seLinuxOptions"),
    "SELinux level cut at its comma": ("shared", "worker: {seLinuxOptions: {level: s0:c1,c2}}", "'c2'"),
    "relay without TLS": ("least", "relayUrl: http://relay.example.org", "/relayUrl"),
    "ingress without TLS": ("least", "ingress: {enabled: true}", "set ingress.tlsSecret"),
    "ingress at an address": ("vault", "url: https://192.0.2.1", "can't serve an IP address"),
    "scraping without token": ("relay", "serviceMonitor: {enabled: true}", "set files.metrics_token"),
    "policy without value": ("least", "networkPolicy: {enabled: }", "enabled"),
    "no callers, which means all": ("least", "networkPolicy: {from: []}", "networkPolicy.from is empty"),
    "empty peer": ("least", "networkPolicy: {from: [{}]}", "/networkPolicy/from/0"),
    "misspelt selector": ("least", "networkPolicy: {from: [{podSelector: {matchLabel: {a: b}}}]}", "matchLabel"),
    "empty selector": ("least", "networkPolicy: {from: [{podSelector: {matchLabels: }}]}", "/networkPolicy/from/0"),
    "rule without peers": ("least", "networkPolicy: {outside: [{ports: [{port: 443}]}]}", "/networkPolicy/outside/0"),
    "label that evades the policy": ("least", "podLabels: {app.kubernetes.io/component: x}", "component"),
    "millibytes": ("least", "web: {resources: {limits: {memory: 512m}}}", "/web/resources/limits/memory"),
    "two relays behind any proxy": ("relay", "relay: {replicas: 2}", "set relay.replicas to 1"),
    "misspelt limit of the relay": ("relay", "settings: {RELAY_MAX_ROOM: '5'}", "RELAY_MAX_ROOM"),
    "relay without callers": ("relay", "networkPolicy: {from: []}", "networkPolicy.from is empty"),
}


@pytest.mark.parametrize(("name", "changes", "reason"), REFUSED.values(), ids=REFUSED)
def test_mistake_is_refused(name, changes, reason):
    done = template(name, changes)
    assert (done.returncode, done.stdout) == (1, "")
    assert reason in done.stderr.partition("Error: ")[2]


@pytest.mark.parametrize(("name", "warns"), [("least", True), ("vault", False)])
def test_mail_without_a_network_rule_gets_a_warning(name, warns):
    done = helm("install", "alpha", *chart_and_values(name), "--set=files.mail_url=true", "--dry-run=client")
    assert (done.returncode, "blocks mail" in done.stdout) == (0, warns), done.stderr


def test_several_workers_are_refused_without_the_schema_too():
    done = template("shared", "keystore: {volume: {shared: 'false'}}", "--skip-schema-validation")
    assert SEVERAL in done.stderr


@pytest.mark.parametrize("release", ["1st", "a.b", "a" * 41])
def test_release_whose_name_kubernetes_would_refuse_is_refused_before_the_migration(release):
    assert "the release's name" in template("least", release=release).stderr


def test_chart_without_values_names_the_required_ones():
    done = helm("template", "alpha", CHARTS / "vertex")
    required = ("/name", "/url", "/relayUrl", "/image/repository", "/secret", "/keystore/kind")
    assert [name for name in required if f"'{name}'" not in done.stderr] == []
