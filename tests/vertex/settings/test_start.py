"""Tests of the start of a vertex and a relay with settings as people write them."""

import os
import re
import subprocess
import sys

import pytest
from django.http import HttpResponse

from deploy.credentials import self_signed
from tests.vertex.settings.loading import CHECKOUT, REQUIRED, load, refusal
from vertex import outbound
from vertex.command import main

SECRET, KEY = "s3cr3t-" * 5, "0a" * 32


def test_quoted_switch_and_times_with_units_keep_their_meaning():
    loaded = load(
        VERTEX_TWO_PERSON="'1'", VERTEX_SYNC_TIMEOUT="2min", VERTEX_ASYNC_TIMEOUT="24h", VERTEX_RULE_TIMEOUT="500ms"
    )
    assert loaded["VERTEX_TWO_PERSON"] is True
    assert [loaded[f"VERTEX_{name}_TIMEOUT"] for name in ("SYNC", "ASYNC", "RULE")] == [120, 86_400, 0.5]


def test_secret_that_begins_with_a_dollar_is_taken_literally():
    loaded = load(VERTEX_PKCS11_PIN="$ecret", VERTEX_SECRET_KEY=f"${SECRET}")
    assert (loaded["VERTEX_PKCS11_PIN"], loaded["SECRET_KEY"]) == ("$ecret", f"${SECRET}")


def test_files_from_windows_give_the_same_settings(tmp_path):
    saved = {"VERTEX_TWO_PERSON": "1", "VERTEX_ADMIN_TOKEN": f'"{SECRET}"', "DATABASE_URL": REQUIRED["DATABASE_URL"]}
    for name, text in saved.items():
        (tmp_path / name).write_text(f"{text}\r\n", "utf-8-sig")
    loaded = load(**{f"{name}_FILE": str(tmp_path / name) for name in saved})
    assert (loaded["VERTEX_TWO_PERSON"], loaded["VERTEX_ADMIN_TOKEN"]) == (True, SECRET)
    assert loaded["DATABASES"]["default"]["HOST"] == "/nonexistent"


def test_node_without_tls_is_accepted_only_on_this_machine_or_with_insecure_http():
    local = {1: "http://127.0.0.1:8545", 2: "http://localhost", 3: "http://[::1]", 4: "https://a.example"}
    loaded = load(VERTEX_ETHEREUM_NODES=",".join(f"{chain}={url}" for chain, url in local.items()))
    assert (loaded["VERTEX_ETHEREUM_NODES"], loaded["VERTEX_ETHEREUM_MAX_FEE"]) == (local, 5 * 10**16)
    remote = f"1=http://localhost.example/{SECRET}"
    assert load(VERTEX_ETHEREUM_NODES=remote, VERTEX_INSECURE_HTTP="1")["VERTEX_ETHEREUM_NODES"] == {1: remote[2:]}
    refused = refusal(VERTEX_ETHEREUM_NODES=remote)
    assert "chain 1 on another host without TLS" in refused
    assert SECRET not in refused


def test_siem_without_tls_is_accepted_only_on_this_machine():
    for url in ("http://127.0.0.1:8088/raw?channel=1", "https://a.example"):
        assert load(VERTEX_SIEM_URL=url)["VERTEX_SIEM_URL"] == url
    refused = refusal(VERTEX_SIEM_URL=f"http://a.example/{SECRET}")
    assert "VERTEX_SIEM_URL would send events" in refused
    assert SECRET not in refused


REFUSED = {
    "a header without a SIEM": ({"VERTEX_SIEM_HEADER": f"X-Key: {SECRET}"}, "but VERTEX_SIEM_URL is not"),
    "an unknown word": ({"VERTEX_PASSKEYS": "required"}, "VERTEX_PASSKEYS must be 1"),
    "an empty guard": ({"VERTEX_TWO_PERSON": ""}, "VERTEX_TWO_PERSON is empty"),
    "thousands": ({"VERTEX_ASYNC_TIMEOUT": "86,400"}, "VERTEX_ASYNC_TIMEOUT must be a number"),
    "too few parties": ({"VERTEX_MAX_PARTIES": "1"}, "VERTEX_MAX_PARTIES must be from 2 to 10000"),
    "a short token": ({"VERTEX_ADMIN_TOKEN": "x" * 31}, "VERTEX_ADMIN_TOKEN must have at least 32 characters"),
    "a short metrics token": ({"VERTEX_METRICS_TOKEN": "a"}, "VERTEX_METRICS_TOKEN must have at least 32"),
    "a short secret key": ({"VERTEX_SECRET_KEY": "a"}, "VERTEX_SECRET_KEY must have at least 32"),
    "a missing file": ({"VERTEX_MASTER_KEY_FILE": "/nonexistent"}, "_KEY_FILE names a file that can't be read"),
    "a singular": ({"VERTEX_PASSKEY": "1"}, "'VERTEX_PASSKEY' is not a setting: rename it to VERTEX_PASSKEYS"),
    "a longer word": ({"VERTEX_APPROVAL_LIFETIME": "60"}, "is not a setting: rename it to VERTEX_APPROVAL_LIFE,"),
    "a further word": (
        {"VERTEX_RATE_LIMIT": "10/min"},
        "'VERTEX_RATE_LIMIT' is not a setting: rename it to VERTEX_RATE,",
    ),
    "a # beside an escape": ({"DATABASE_URL": "postgresql://u:a#b%40@h/x"}, "DATABASE_URL must have the form"),
    "a # after the password": ({"DATABASE_URL": "postgresql://u:a@h/x#y"}, "DATABASE_URL must have the form"),
    "a marked name": ({"\ufeffVERTEX_NAME": "a"}, "'\\ufeffVERTEX_NAME' is not a setting: rename it to VERTEX_NAME"),
    "a mistyped file": ({"VERTEX_PASSKEYS_FLIE": "/a"}, "to VERTEX_PASSKEYS_FILE"),
    "a name that was replaced by the default": ({"VERTEX_NAME": "$HOST"}, "another variable"),
    "a key that was replaced": ({"VERTEX_SECRET_KEY": f"$A{KEY}", f"A{KEY}": KEY}, "another variable"),
    "a command": ({"VERTEX_ADMIN_TOKEN": "$(cat /run/secrets/vertex_admin_token)"}, "in VERTEX_ADMIN_TOKEN_FILE"),
    "a redirection": ({"VERTEX_ADMIN_TOKEN": "$(</run/secrets/vertex_admin_token)"}, "shell command"),
    "backticks": ({"VERTEX_ADMIN_TOKEN": "`cat /run/secrets/vertex_admin_token`"}, "shell command"),
    "a command in a URL": ({"DATABASE_URL": "postgresql://u:$(cat password)@h/x"}, "shell command"),
    "only a comment": ({"VERTEX_ADMIN_TOKEN": "# generate this with openssl rand -hex 32"}, "contains a comment"),
    "a sentinel": ({"REDIS_URL": "sentinel://a:26379"}, "Sentinel"),
    "backups without a key": ({"VERTEX_BACKUP": "encrypted", "VERTEX_MASTER_KEY": KEY}, "_PUBLIC_KEY is not set"),
    "a directory without encryption": ({"VERTEX_BACKUP_DIRECTORY": "/backups"}, "must be encrypted"),
    "the keystore among the backups": (
        {"VERTEX_BACKUP": "encrypted", "VERTEX_BACKUP_PUBLIC_KEY": KEY}
        | {"VERTEX_BACKUP_DIRECTORY": "/data", "VERTEX_KEYSTORE": "/data/keystore"},
        "must be on another disk",
    ),
    "too few connections for backups": (
        {"VERTEX_BACKUP": "encrypted", "VERTEX_BACKUP_PUBLIC_KEY": KEY, "VERTEX_MASTER_KEY": KEY}
        | {"VERTEX_BACKUP_DIRECTORY": "/backups", "VERTEX_DB_POOL": "2"},
        "VERTEX_DB_POOL must be at least 3",
    ),
    "plain backups with a key": ({"VERTEX_BACKUP": "plaintext", "VERTEX_BACKUP_PUBLIC_KEY": KEY}, "nothing is encr"),
    "one token for both": ({"VERTEX_ADMIN_TOKEN": SECRET, "VERTEX_METRICS_TOKEN": SECRET}, "is the same as"),
    "an unused HSM": ({"VERTEX_PKCS11_MODULE": "/a.so", "VERTEX_MASTER_KEY": KEY}, "VERTEX_KEYSTORE_KIND is not"),
    "no way to sign in": ({"VERTEX_PASSWORDS": "0"}, "operators could not sign in"),
    "a provider without a client": ({"VERTEX_OIDC_URL": "https://a.example"}, "VERTEX_OIDC_CLIENT is not"),
    "a literal switch": ({"VERTEX_LITERAL": "VERTEX_TWO_PERSON"}, "VERTEX_LITERAL must list"),
}


@pytest.mark.parametrize(("variables", "message"), REFUSED.values(), ids=REFUSED)
def test_start_is_refused_with_the_cause(variables, message):
    assert message in refusal(**variables)


@pytest.mark.parametrize("secret", [f"#{SECRET}", f"$({SECRET}!*)", f"a`{SECRET}`"])
def test_random_secret_may_contain_characters_of_the_shell(secret):
    assert load(VERTEX_SECRET_KEY=secret)["SECRET_KEY"] == secret


def test_file_past_the_limit_is_refused(tmp_path):
    (tmp_path / "large").write_bytes(b"a" * ((4 << 20) + 1))
    assert "limit of 4,194,304 bytes" in refusal(VERTEX_ADMIN_TOKEN_FILE=str(tmp_path / "large"))


def test_variables_of_other_programs_are_ignored():
    links = ("VERTEX_PORT", "VERTEX_RELAY_PORT", "VERTEX_PORT_8000_TCP", "VERTEX_SERVICE_HOST", "REDIS_PORT")
    others = ("DATABASE_URI", "VERTEX_IMAGE", "VERTEX_CLIENT_CONFIG", "VERTEX_APP_PASSWORD", "VERTEX_A_ADMIN_TOKEN")
    assert load(**dict.fromkeys((*links, *others), "tcp://192.0.2.1:8000"))["VERTEX_TWO_PERSON"] is True


def test_longer_name_is_refused_only_for_a_safeguard_that_is_not_set():
    scripts = ("VERTEX_NAMESPACE", "VERTEX_BACKUP_DIR", "VERTEX_ADMIN_TOKEN_ALPHA", "VERTEX_RATE_PORT_80_TCP")
    assert load(**dict.fromkeys(scripts, "a"), VERTEX_PASSKEYS="1", VERTEX_PASSKEYS_ONLY="a")["VERTEX_PASSKEYS"]
    for name in ("PASSKEYS", "PASSWORDS", "TWO_PERSON", "ETHEREUM_MAX_FEE", "TPM", "VOTE_BY", "RELAY_CA", "SIEM_URL"):
        assert f"rename it to VERTEX_{name}," in refusal(**{f"VERTEX_{name}_ONLY": "1"})


def test_line_of_an_env_file_is_no_value(tmp_path):
    for start in ("VERTEX_ADMIN_TOKEN=", "export VERTEX_ADMIN_TOKEN=", "VERTEX_ADMIN_TOKEN = "):
        (tmp_path / "token").write_text(f"{start}{SECRET}\n")
        message = refusal(VERTEX_ADMIN_TOKEN_FILE=str(tmp_path / "token"))
        assert ("begins with its own name" in message, SECRET in message) == (True, False)


@pytest.mark.parametrize("value", [f"\ufeff{SECRET}", f"{SECRET}\x1a", f"“{SECRET}” # é"])
def test_literal_setting_keeps_each_character_of_its_file(tmp_path, value):
    (tmp_path / "secret").write_bytes(f"{value}\r\n".encode())
    given = {"VERTEX_SECRET_KEY": "", "VERTEX_SECRET_KEY_FILE": str(tmp_path / "secret")}
    assert "VERTEX_LITERAL" in refusal(**given)
    assert load(**given, VERTEX_LITERAL="VERTEX_SECRET_KEY")["SECRET_KEY"] == value


def test_database_password_may_contain_a_number_sign():
    database = load(DATABASE_URL="postgresql://u:SEK#RET@127.0.0.1:1/x")["DATABASES"]["default"]
    assert [database[part] for part in ("PASSWORD", "HOST", "PORT", "NAME")] == ["SEK#RET", "127.0.0.1", 1, "x"]


def test_value_that_stored_data_depends_on_changes_only_by_the_operators_decision(tmp_path):
    (tmp_path / "key").write_text(f"{SECRET}\r\n", "utf-8-sig")
    odd = {"VERTEX_NAME": "'alpha'\r", "VERTEX_PKCS11_PIN": '"1234"', "VERTEX_KEYSTORE": "/keystore "}
    given = odd | {"VERTEX_SECRET_KEY": "", "VERTEX_SECRET_KEY_FILE": str(tmp_path / "key")}
    assert refusal(**given).count("setting in VERTEX_LITERAL") == 4
    loaded = load(**given, VERTEX_LITERAL=",".join([*odd, "VERTEX_SECRET_KEY"]))
    assert {name: loaded[name] for name in odd} == odd
    assert loaded["SECRET_KEY"] == f"\ufeff{SECRET}"
    assert load(VERTEX_NAME="", VERTEX_LITERAL="VERTEX_NAME")["VERTEX_NAME"] == ""


def test_variable_and_its_file_must_agree_unless_the_file_has_a_secret(tmp_path, caplog):
    for name, text in {"off": "0", "token": SECRET, "empty": ""}.items():
        (tmp_path / name).write_text(text)
    assert "have different values" in refusal(VERTEX_TWO_PERSON="1", VERTEX_TWO_PERSON_FILE=f"{tmp_path}/off")
    assert "have different" in refusal(VERTEX_MASTER_KEY_OTHER=KEY, VERTEX_MASTER_KEY_OTHER_FILE=f"{tmp_path}/empty")
    assert load(VERTEX_TWO_PERSON="0", VERTEX_TWO_PERSON_FILE=f"{tmp_path}/off")["VERTEX_TWO_PERSON"] is False
    assert load(VERTEX_TWO_PERSON="0", VERTEX_TWO_PERSON_FILE="")["VERTEX_TWO_PERSON"] is False
    assert load(VERTEX_ADMIN_TOKEN=KEY, VERTEX_ADMIN_TOKEN_FILE=f"{tmp_path}/token")["VERTEX_ADMIN_TOKEN"] == SECRET
    assert "VERTEX_ADMIN_TOKEN is ignored, because VERTEX_ADMIN_TOKEN_FILE takes precedence" in caplog.text


@pytest.mark.parametrize(("name", "suffix"), [("Acme Corp", "Acme%20Corp"), ("Zoë", "Zo%C3%AB"), ("a.b-1", "a.b-1")])
def test_cookies_have_legal_names(name, suffix):
    loaded, response = load(VERTEX_NAME=name), HttpResponse()
    response.set_cookie(loaded["SESSION_COOKIE_NAME"])
    response.set_cookie(loaded["CSRF_COOKIE_NAME"])
    assert list(response.cookies) == [f"vertex_session_{suffix}", f"vertex_csrf_{suffix}"]
    assert loaded["VERTEX_NAME"] == name


def test_localhost_is_not_bound_to_https():
    assert load(VERTEX_PUBLIC_URL="https://localhost:8441")["SECURE_HSTS_SECONDS"] == 0


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_relays_certificate_from_windows_is_trusted(tmp_path, settings, encoding):
    certificate, _ = self_signed("relay.test", 1)
    (tmp_path / "ca").write_text(certificate.replace("\n", "\r\n\r\n"), encoding)
    settings.VERTEX_RELAY_CA = load(VERTEX_RELAY_CA=str(tmp_path / "ca"))["VERTEX_RELAY_CA"]
    assert outbound.relay_authorities.__wrapped__(settings.VERTEX_RELAY_URL).endswith(certificate)


def test_certificate_without_a_label_is_trusted_only_for_the_default_relay(tmp_path, settings):
    certificate, _ = self_signed("first.test", 1)
    (tmp_path / "ca").write_text(certificate)
    settings.VERTEX_RELAY_URL, settings.VERTEX_RELAY_CA = "https://First.test:443/", str(tmp_path / "ca")
    trusted = [outbound.relay_authorities.__wrapped__(f"https://{name}.test") for name in ("first", "second")]
    assert [certificate in each for each in trusted] == [True, False]


@pytest.mark.parametrize(
    ("name", "form"),
    [
        ("VERTEX_RELAY_URL", "http://{}:8900"),
        ("VERTEX_PUBLIC_URL", "http://{}"),
        ("VERTEX_OIDC_URL", "http://{}/realm"),
        ("VERTEX_RELAY_ALLOWED", "{}:8901=key"),  # it takes the scheme of the default relay
    ],
)
def test_credentials_go_without_tls_only_to_this_machine_or_with_insecure_http(name, form):
    load(VERTEX_OIDC_CLIENT="vertex", **{name: form.format("localhost")})
    remote = {"VERTEX_OIDC_CLIENT": "vertex", name: form.format("remote.test")}
    load(VERTEX_INSECURE_HTTP="1", **remote)
    assert re.search(f"{name} would .* without TLS", refusal(**remote))


def test_only_a_relay_that_is_declared_as_bundled_needs_no_tls():
    load(VERTEX_RELAY_URL="http://relay:8900", VERTEX_BUNDLED_RELAY="1")
    assert "without TLS" in refusal(VERTEX_RELAY_URL="http://relay:8900")
    assert "without TLS" in refusal(VERTEX_RELAY_URL="http://relay.test:8900", VERTEX_BUNDLED_RELAY="1")


def test_error_about_a_settings_file_names_the_line_but_not_the_path(tmp_path):
    (tmp_path / "ca").write_bytes(b"\n\xff")
    message = refusal(VERTEX_PRIVATE_CA=str(tmp_path / "ca"))
    assert ("names a file whose line 2 " in message, str(tmp_path) in message) == (True, False)


@pytest.mark.parametrize("content", [None, "", " \n", "no certificate"], ids=["missing", "empty", "blank", "text"])
def test_private_authority_without_a_certificate_is_refused(tmp_path, content):
    if content is not None:
        (tmp_path / "ca").write_text(content)
    assert "VERTEX_PRIVATE_CA names a file that" in refusal(VERTEX_PRIVATE_CA=str(tmp_path / "ca"))


def test_private_authority_is_trusted_besides_the_usual_ones(tmp_path, settings):
    usual = outbound.trust().cert_store_stats()["x509"]
    (tmp_path / "ca").write_text(self_signed("company.test", 1)[0], "utf-16")
    settings.VERTEX_PRIVATE_CA = load(VERTEX_PRIVATE_CA=str(tmp_path / "ca"))["VERTEX_PRIVATE_CA"]
    assert outbound.trust().cert_store_stats()["x509"] == usual + 1 > 1


def test_listed_host_is_allowed_in_any_spelling(settings):
    settings.VERTEX_RULE_HOSTS = load(VERTEX_RULE_HOSTS="A.example, [::1]:8443")["VERTEX_RULE_HOSTS"]
    urls = ("https://a.example/", "https://[::1]:8443/", "https://[::1]/", "https://a.example:8443/")
    assert [outbound.url_problem(url, hosts="VERTEX_RULE_HOSTS") is None for url in urls] == [True, True, False, False]


@pytest.mark.long
@pytest.mark.parametrize(
    ("command", "code"),
    [
        ("manage.py doctor", 1),
        ("-m vertex audit_verify", 2),
        ("-m server web", 1),
        ("-m celery -A vertex worker", 1),
        ("-m server relay", 3),
    ],
)
def test_process_ends_with_all_bad_variables_and_no_traceback(command, code):
    of_relay = {"RELAY_API_KEYS": "s3cr3t", "RELAY_REDIS_URL": "redis://:s3cr3t/1@h", "RELAY_MAX_BODY": "2M"}
    of_vertex = {"VERTEX_TWO_PERSON": "enabled", "DATABASE_URL": "postgresql://u:s3cr3t/1@h/v", "VERTEX_RATE": "1/M"}
    env = of_relay | of_vertex | {name: value for name, value in os.environ.items() if name.startswith("PYTHON")}
    env["VERTEX_DOTENV"] = ""
    ended = subprocess.run([sys.executable, *command.split()], cwd=CHECKOUT, env=env, capture_output=True, text=True)
    assert ended.returncode == code
    assert [name for name in (of_relay if "relay" in command else of_vertex) if name not in ended.stderr] == []
    assert "Traceback" not in ended.stderr
    assert "s3cr3t" not in ended.stderr + ended.stdout


@pytest.mark.parametrize("command", ["verify_moves", "backup_open", "kit"])
def test_offline_command_needs_no_settings(command, monkeypatch, capsys):
    monkeypatch.setenv("VERTEX_TWO_PERSON", "enabled")
    monkeypatch.setattr("vertex.command._load_settings", lambda *_: pytest.fail("the settings were loaded"))
    monkeypatch.setattr(sys, "argv", ["vertex", command, "--unknown"])
    with pytest.raises(SystemExit, match="2"):
        main()
    assert f"usage: vertex {command}" in capsys.readouterr().err
