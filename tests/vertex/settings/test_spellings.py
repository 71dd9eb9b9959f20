"""Tests of one table of spellings against every setting of vertex and relay."""

import re

import pytest

import relay.settings
from keys.accounts.operators import EMERGENCY, GROUPS
from server.settings.environment import mistyped
from tests.vertex.settings.loading import CHECKOUT, load, refusal
from tests.vertex.settings.spellings import NEVER, NO, SETTINGS, kind_of, meaning, spellings
from vertex import variables

AROUND = ("'{}'", '"{}"', " {} ", "{}\r", "'{}'\r", "{}\n", "\t{}")
SAVED = {
    "plain": lambda text: text.encode(),
    "CRLF": lambda text: f"{text}\n".replace("\n", "\r\n").encode(),
    "blank lines": lambda text: f"\n\n  {text} \n\n".encode(),
    "UTF-16": lambda text: f"{text}\r\n".encode("utf-16"),
    "UTF-16 without a byte-order mark": lambda text: f"{text}\r\n".encode("utf-16-le"),
    "UTF-16, big-endian": lambda text: f"\ufeff{text}\r\n".encode("utf-16-be"),
}
# Quotes and white space could be part of these values. Stored data depends on the first three.
BOUND = ("VERTEX_NAME", "VERTEX_SECRET_KEY", "VERTEX_KEYSTORE")
EXACT = (*BOUND, "VERTEX_PKCS11_PIN")


def valid(name):
    return next((text, meant) for text, meant in spellings(name).items() if meant is not NO)


@pytest.mark.parametrize("name", SETTINGS)
def test_spelling_has_its_meaning_or_is_refused(name, tmp_path):
    table = spellings(name) | dict.fromkeys(NEVER, NO)
    assert {text: meaning(name, {name: text}) for text in table} == table

    for text, meant in table.items():
        if "'" not in text:
            expected = NO if name in EXACT else meant
            assert [meaning(name, {name: form.format(text)}) for form in AROUND] == [expected] * len(AROUND), text

    def from_file(data):
        (tmp_path / "value").write_bytes(data)
        return meaning(name, {f"{name}_FILE": f"'{tmp_path}/value'\r"})

    text, meant = valid(name)
    assert {form: from_file(save(text)) for form, save in SAVED.items()} == dict.fromkeys(SAVED, meant)
    assert from_file(f"{text}\r\n".encode("utf-8-sig")) == (NO if name in BOUND else meant)
    assert from_file(f'"{text}"\n'.encode()) == (NO if name in EXACT else meant)
    assert from_file(f"{text}\r\n\x1a".encode()) is NO
    assert from_file(b"s3cr3t\xff") is NO
    assert meaning(name, {f"{name}_FILE": "s3cr3t"}) is NO


def test_comment_or_curly_quotes_never_become_part_of_a_value():
    for name in SETTINGS:
        text, _ = valid(name)
        for written in (f"{text} # set by Ann", "# generate this with openssl rand -hex 32", f"“{text}”"):
            assert meaning(name, {name: written}) is NO, (name, written)


def test_empty_value_is_refused_or_changes_nothing(tmp_path):
    (tmp_path / "empty").write_text("\n")
    changed = {}
    for name in SETTINGS:
        results = [meaning(name, {name: text}) for text in ("", " ", "''", "\r")]
        assert results == [results[0]] * 4, name
        if results[0] not in (NO, SETTINGS[name].default):
            changed[name] = results[0]
        assert meaning(name, {f"{name}_FILE": str(tmp_path / "empty")}) in (NO, SETTINGS[name].default), name
    assert changed == {"VERTEX_RATE": None, "VERTEX_ALLOWED_HOSTS": [], "VERTEX_APP_ROLE": ""}
    for guard in ("VERTEX_TWO_PERSON", "VERTEX_PASSKEYS", "VERTEX_PASSWORDS", "VERTEX_GUESS_RATE"):
        assert meaning(guard, {guard: ""}) is NO


def test_mistyped_name_of_each_setting_is_recognised():
    for name in variables.SETTINGS:
        slips = (name.lower(), f"\ufeff{name}", f"{name} ", name.replace("_", "-"), f"{name}_ENABLED", name + name[-1])
        assert dict(mistyped(variables.SETTINGS, dict.fromkeys(slips, "1"))) == dict.fromkeys(slips, name)


def test_each_variable_reaches_its_setting():
    given = {name: valid(name) for name in variables.SETTINGS if name != "VERTEX_METRICS_TOKEN"}
    for name in ("VERTEX_MASTER_KEY_COMMAND", "VERTEX_MASTER_KEY_OTHER_COMMAND"):  # they exclude the plain keys
        text, meant = given.pop(name)
        assert load(**{name: text})[name] == meant
    directory, meant = given.pop("VERTEX_BACKUP_DIRECTORY")  # it needs encryption, and can't contain the keystore
    backups = {"VERTEX_BACKUP": "encrypted", "VERTEX_BACKUP_PUBLIC_KEY": given["VERTEX_BACKUP_PUBLIC_KEY"][0]}
    assert load(**backups, VERTEX_BACKUP_DIRECTORY=directory)["VERTEX_BACKUP_DIRECTORY"] == meant
    loaded = load(**{name: text for name, (text, _) in given.items()})
    assert loaded["DATABASES"]["default"]["NAME"] == given.pop("DATABASE_URL")[1]["NAME"]
    for name, (_, meant) in given.items():
        assert loaded.get(name, loaded.get(name.removeprefix("VERTEX_"))) == meant, name

    given = {name: valid(name) for name in relay.settings.SETTINGS if name != "RELAY_METRICS_TOKEN"}
    of_relay = relay.settings.Settings.from_env({name: text for name, (text, _) in given.items()})
    del given["RELAY_API_KEYS"]
    for name, (_, meant) in given.items():
        assert getattr(of_relay, name.removeprefix("RELAY_").lower()) == meant


def test_one_message_names_all_bad_variables():
    message = refusal(**dict.fromkeys(variables.SETTINGS, "$(echo s3cr3t)"))
    assert sorted(line.split()[1] for line in message.splitlines()[1:]) == sorted(variables.SETTINGS)
    assert "s3cr3t" not in message


def test_defaults_of_numbers_are_within_their_ranges():
    for name, setting in SETTINGS.items():
        if kind_of(name) in ("Whole", "Size", "Duration", "Seconds"):
            assert meaning(name, {name: str(setting.default)}) == setting.default


def test_bitcoin_network_takes_the_names_that_wallets_use():
    name = "VERTEX_BITCOIN_NETWORK"
    table = {"Mainnet": "main", "testnet": "test", "testnet3": "test", "testnet4": "test", "liquid": NO}
    assert {text: meaning(name, {name: text}) for text in table} == table


def test_provider_can_grant_all_groups_except_emergency():
    assert set(variables.PROVIDED_GROUPS) == GROUPS.keys() - {EMERGENCY}


def test_no_setting_bypasses_the_reader():
    folders = ("audit", "deploy", "keys", "keystore", "mpc", "relay", "reshare", "server", "vertex")
    folders += ("console", "node", "peers", "wallets", "transactions")
    reading = {
        f"{path.relative_to(CHECKOUT)}: {found}"
        for folder in folders
        for path in (CHECKOUT / folder).rglob("*.py")
        if path not in (CHECKOUT / "vertex/command.py", CHECKOUT / "vertex/dotenv.py")  # they only fill the environment
        if path != CHECKOUT / "server/settings/environment.py"  # the reader itself
        for found in re.findall(r"\w*\(?os\.(?:environ|getenv)[.\w]*(?:[(\[]\"\w+)?|from os import", path.read_text())
        if "DJANGO_SETTINGS_MODULE" not in found
    }
    assert reading == {
        "vertex/settings.py: load(os.environ",
        "relay/asgi.py: Application(os.environ",
        'vertex/outbound.py: Path(os.environ.get("SSL_CERT_FILE',
        'vertex/celery.py: os.environ.setdefault("CELERY_SKIP_CHECKS',  # only Celery reads it
        # These concern the environments of child processes.
        'keystore/tpm.py: os.environ.get("PATH',
        "node/replacement.py: os.environ.pop",
        "vertex/supervisor.py: os.environ",
        "vertex/supervisor.py: overwriting_allocator(os.environ",
    }
