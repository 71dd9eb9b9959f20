"""Tests of `vertex init vertex` with several relays, and of changing the relays of an existing vertex."""

import json
import re
import shutil
from itertools import count
from pathlib import Path

import pytest

from deploy import check, directory
from deploy.compose_files import read_yaml
from deploy.first_release import environment_of
from deploy.init import main
from server.settings.env_files import read_env
from tests.deploy.test_init import here, read
from tests.deploy.test_saved_files import append, save_on_windows
from vertex import environment

__all__ = ["here"]

URLS = {"one": "https://one.test", "two": "https://two.test:8443", "three": "https://three.test:443"}
NEW = "--url https://alpha.test --name alpha --operator ann --operator ben --copied"
ALPHA = Path("alpha")


def file(relay, vertex="alpha"):
    return f"{relay}/vertices/{vertex}.json"


def init(options):
    return main(["vertex", "alpha", *options.split()])


@pytest.fixture(autouse=True)
def relays(here, monkeypatch):
    monkeypatch.setattr("deploy.vertex.django_password", lambda password: "hash")
    monkeypatch.setattr(directory, "flush", lambda path: None)
    for name, url in URLS.items():
        assert main(["relay", name, "--url", url, "--vertex", "alpha", "--vertex", "beta"]) == 0


@pytest.fixture
def alpha(relays):
    assert init(f"{NEW} --relay {file('one')} --relay {file('two')}") == 0


def in_containers(service="worker"):
    """Return the keys by URL and the certificates, as a service reads them from the files that it gets."""
    described = read_yaml((ALPHA / "compose.yaml").read_text())["services"][service]
    variables = environment_of(described, {}, ALPHA)
    for name in described["secrets"]:
        path = f"/run/secrets/{name}"
        variables |= {each: f"alpha/secrets/{name}" for each, value in variables.items() if value == path}
    env = environment.read(variables)
    assert env.problems == {}
    default = {env("VERTEX_RELAY_URL"): env("VERTEX_RELAY_API_KEY")}
    keys = default | {f"https://{host}": key for host, key in env("VERTEX_RELAY_ALLOWED").items()} | default
    return keys, set(
        re.findall(r"(?s)-----BEGIN.*?-----END CERTIFICATE-----\n", Path(env("VERTEX_RELAY_CA")).read_text())
    )


def assert_uses(*names):
    accesses = [json.loads(Path(file(name)).read_text()) for name in names]
    keys, trusted = in_containers()
    assert list(keys.items()) == [(each["relay_url"], each["api_key"]) for each in accesses]
    assert trusted == {each["certificate"] for each in accesses}
    assert check.installation(ALPHA, (ALPHA / "compose.yaml").read_text(), {}) == []


def test_new_vertex_gets_each_relays_key_and_certificate(alpha):
    assert_uses("one", "two")
    assert in_containers("web") == in_containers("listen") == in_containers()
    assert in_containers("migrate")[0] == {URLS["one"]: ""}


def test_questions_take_further_relays_until_the_answer_is_empty(monkeypatch, capsys):
    answers = iter(["", file("one"), file("one", "beta"), "one/.env", f'"{file("two")}"', "", "", ""])
    monkeypatch.setattr("builtins.input", lambda _question: next(answers))
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    assert init(NEW) == 0
    assert "a second file for the relay one.test" in capsys.readouterr().out
    assert_uses("one", "two")


CHANGES = {
    "add": (f"--relay {file('three')}", ["one", "two", "three"]),
    "add again": (f"--relay {file('two')}", ["one", "two"]),
    "remove a further relay": ("--remove-relay two.test:8443", ["one"]),
    "remove the default": ("--remove-relay HTTPS://one.test:443/", ["two"]),
    "replace the default": (f"--remove-relay one.test --relay {file('three')}", ["two", "three"]),
    "replace all": (f"--remove-relay one.test --remove-relay two.test:8443 --relay {file('three')}", ["three"]),
    "new default": (f"--relay {file('three')} --default-relay three.test", ["three", "one", "two"]),
}


@pytest.mark.parametrize(("options", "names"), CHANGES.values(), ids=CHANGES)
def test_change_leaves_exactly_the_keys_and_certificates_of_the_relays_in_use(alpha, options, names):
    before = read(ALPHA)
    assert init(options) == 0
    assert_uses(*names)
    changed = {name for name, text in read(ALPHA).items() if text != before[name]}
    assert changed <= {"vertex.env", "secrets/relay_api_key", "secrets/relay_allowed", "secrets/relay_certificate"}


@pytest.mark.parametrize("change", ["remove the default", "replace all", "new default"])
def test_interrupted_change_gives_no_relay_a_foreign_key_and_can_be_repeated(alpha, monkeypatch, change):
    options, names = CHANGES[change]
    own = {URLS[name]: json.loads(Path(file(name)).read_text())["api_key"] for name in URLS}
    shutil.copytree(ALPHA, "before")
    replace = Path.replace

    def interrupt(path, target):
        if next(written) == allowed:
            raise KeyboardInterrupt
        return replace(path, target)

    for allowed in count():  # noqa: B007
        shutil.copytree("before", ALPHA, dirs_exist_ok=True)
        written = count()
        with monkeypatch.context() as patch:
            patch.setattr(Path, "replace", interrupt)
            if init(options) == 0:
                break
        assert all(key in ("", own[url]) for url, key in in_containers()[0].items())
        assert init(options) == 0
        assert_uses(*names)
    assert allowed > 3


def test_new_key_replaces_the_old_one_only_on_request_and_keeps_the_default(alpha, capsys):
    assert main(["relay", "one", "--vertex", "alpha"]) == 0
    assert init(f"--relay {file('one')}") == 1
    assert "add --remove-relay one.test" in capsys.readouterr().err
    assert init(f"--relay {file('one')} --remove-relay one.test") == 0
    assert_uses("one", "two")


def test_file_of_another_vertex_is_pointed_out(alpha, capsys):
    assert init(f"--relay {file('three', 'beta')}") == 0
    assert "three.test created it for beta" in capsys.readouterr().out


def test_comment_in_a_file_can_not_assign_its_certificate_to_another_relay(alpha):
    access = json.loads(Path(file("three")).read_text())
    Path("edited.json").write_text(json.dumps(access | {"certificate": f"# relay one.test\n{access['certificate']}"}))
    assert init("--relay edited.json") == init("--remove-relay three.test") == 0
    assert_uses("one", "two")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_from_windows_work_like_clean_ones(alpha, encoding):
    shutil.copy(file("three"), "saved.json")
    for path in (Path("saved.json"), ALPHA / "vertex.env", *ALPHA.glob("secrets/relay_*")):
        save_on_windows(path, encoding)
    assert init("--relay saved.json --remove-relay one.test") == 0
    assert_uses("two", "three")


def test_earlier_release_is_updated_first_and_keeps_the_relay_in_its_settings(capsys):
    assert init(f"{NEW} --relay {file('one')}") == 0
    assert "VERTEX_RELAY_ALLOWED" not in (ALPHA / "vertex.env").read_text()
    append(ALPHA / "vertex.env", "VERTEX_RELAY_ALLOWED=by-hand.test=key")
    (ALPHA / "secrets/relay_allowed").unlink()
    (ALPHA / "compose.yaml").write_text("# of an earlier release")
    assert init(f"--relay {file('two')}") == 1
    assert "first run `vertex init update alpha`" in capsys.readouterr().err
    assert main(["update", "alpha"]) == init(f"--relay {file('two')}") == 0
    assert list(in_containers()[0]) == [URLS["one"], "https://by-hand.test", URLS["two"]]
    assert "VERTEX_RELAY_ALLOWED" not in read_env((ALPHA / "vertex.env").read_text(), "vertex.env")


ADD = f"--relay {file('three')}"
# The options, a line that the operator has added to a file, and a part of the error.
REFUSALS = {
    "no option": ("", None, "give only --relay"),
    "options of a new vertex": (f"{ADD} --name beta", None, "give only --relay"),
    "same relay twice": (f"{ADD} --relay {file('three', 'beta')}", None, "a second file for the relay three.test"),
    "wrong file": ("--relay three/secrets/certificate", None, "relay access file"),
    "unknown relay": ("--remove-relay two.test", None, "Relays: one.test (default), two.test:8443."),
    "last relay": ("--remove-relay one.test --remove-relay two.test:8443", None, "a vertex needs a relay"),
    "removed default": ("--remove-relay one.test --default-relay one.test", None, "one of: two.test:8443"),
    "default without TLS": (ADD, ("vertex.env", "VERTEX_RELAY_URL=http://relay:8900"), "relay:8900 does not"),
    "own file": (ADD, ("vertex.env", "VERTEX_RELAY_CA=/mounted/ca"), "VERTEX_RELAY_CA in vertex.env is not"),
    "override": (ADD, ("worker.env", "VERTEX_RELAY_URL=https://one.test"), "worker.env contains relay settings"),
    "damaged list": (ADD, ("secrets/relay_allowed", "four.test"), "relay_allowed must have the form host=key"),
}


@pytest.mark.parametrize(("options", "line", "message"), REFUSALS.values(), ids=REFUSALS)
def test_wrong_change_is_refused_and_nothing_is_written(alpha, capsys, options, line, message):
    if line:
        append(ALPHA / line[0], line[1])
    before = read(ALPHA)
    assert init(options) == 1
    assert message in capsys.readouterr().err
    assert read(ALPHA) == before


def test_relay_can_not_be_removed_from_a_directory_without_a_vertex(capsys):
    assert init("--remove-relay one.test") == 1
    assert "has no vertex.env" in capsys.readouterr().err
    assert not ALPHA.exists()
