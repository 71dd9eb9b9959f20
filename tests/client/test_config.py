"""Tests of the client's configuration file, which must not contain tokens."""

import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import httpx
import pytest
from typer.testing import CliRunner
from vertex_client import Vertex
from vertex_client.cli.app import app
from vertex_client.config import ConfigError, load, write_private

from deploy import init
from tests.client.vertices import ADMIN_TOKEN, API_KEY, Memory, ok, refusal

GOOD = """
[vertices.a]
url = "https://a.example"
token_env = "A_TOKEN"
[vertices.b]
url = "https://b.example"
token_file = "b.token"
admin_token_file = "b.admin"
timeout = 5.0
"""


@pytest.fixture
def open_folder() -> Iterator[Path]:
    """A folder that other users can enter, unlike `tmp_path`."""
    with TemporaryDirectory(dir="/tmp") as name:
        Path(name).chmod(0o755)
        yield Path(name)


@pytest.fixture
def folder(open_folder: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("A_TOKEN", "from-the-environment")
    write_private(open_folder / "b.token", "from-a-file")
    write_private(open_folder / "b.admin", "admin-from-a-file")
    (open_folder / "good.toml").write_text(GOOD)
    return open_folder


def test_tokens_come_from_the_environment_and_from_files(folder: Path) -> None:
    vertices = load(folder / "good.toml")
    assert list(vertices) == ["a", "b"]
    a, b = (vertices[name].access for name in "ab")
    assert (a.api_key, a.admin_token) == ("from-the-environment", None)
    assert (b.api_key, b.admin_token, b.timeout) == ("from-a-file", "admin-from-a-file", 5.0)


A = "[vertices.a]\nurl = 'https://a'\n"
SECRET = "ab12" * 16

# For each case: the text of the configuration file, and the expected error.
BAD = {
    "no TOML": ("[", "bad.toml: "),
    "no vertices": ("x = 1", r"has no \[vertices.NAME\] table"),
    "no url": ("[vertices.a]\ntoken_env = 'A_TOKEN'", r"\[vertices.a\] has no url"),
    "a token in the file": ("[vertices.a]\nurl = 'https://a'\ntoken = 's'", "unknown fields: token$"),
    "an empty variable": (
        "[vertices.a]\nurl = 'https://a'\ntoken_env = 'NO_SUCH'",
        "NO_SUCH.* not set",
    ),
    "no such file": (
        "[vertices.a]\nurl = 'https://a'\ntoken_file = 'none'",
        "none does not exist.*users create",
    ),
    "others can read it": (A + "token_file = 'open'", r"can read .*open: .*install -m 600 "),
    "a link to an open file": (A + "token_file = 'private/link'", "other users can read"),
    "an empty file": (A + "token_file = 'empty'\nadmin_token_file = 'b.admin'", "token_file: .*empty is empty"),
    "an empty setting": (A + "token_file = ''\nadmin_token_file = 'b.admin'", "token_file must be"),
    "two sources": (A + "token_env = 'A_TOKEN'\ntoken_file = 'b.token'", "both token_env and token_file"),
    "a number for a file": (A + "token_file = 5", "token_file must be"),
    "a token for a variable": (A + f"token_env = '{SECRET}'", "token_env must be the name of"),
    "a token for a file": (A + f"token_file = '{SECRET}'", "token_file must be the name of"),
    "a near miss": (A + "tokenFile = 'b.token'", "tokenFile: write token_file"),
    "a near miss of the table": (A + "[vertexes.b]\nurl = 'https://b'", "vertexes: write vertices"),
    "a setting above the tables": ("ca_file = 'ca'\n" + A, r"move ca_file into each \[vertices.NAME\]"),
    "a table without a name": ("[vertices]\nurl = 'https://a'", r"move url into each \[vertices.NAME\]"),
    "a vertex outside vertices": (A + "[b]\nurl = 'https://b'", r"use \[vertices.b\]"),
    "a switch in quotes": ("[vertices.a]\nurl = 'http://a.example'\nallow_http = 'false'", "unencrypted"),
    "no duration": (A + "timeout = 'soon'", r"\[vertices.a\]: timeout must be"),
    "no such ca_file": (A + "ca_file = 'none'", "ca_file: .*none can't be read"),
    "in the clear": ("[vertices.a]\nurl = 'http://a.example'", r"\[vertices.a\]: .* unencrypted"),
}


@pytest.mark.parametrize("name", BAD)
def test_bad_configuration_is_refused(name: str, folder: Path) -> None:
    text, message = BAD[name]
    (folder / "bad.toml").write_text(text)
    (folder / "open").write_text("token")
    (folder / "open").chmod(0o640)
    (folder / "private").mkdir(mode=0o700)
    (folder / "private" / "link").symlink_to(folder / "open")
    write_private(folder / "empty", "")
    with pytest.raises(ConfigError, match=message) as raised:
        load(folder / "bad.toml")
    assert SECRET not in str(raised.value)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_files_saved_on_windows_mean_the_same(encoding: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("A_TOKEN", "from-the-environment\r\n")
    (folder / "good.toml").write_text(GOOD.replace("5.0", '"2min"'), encoding, newline="\r\n")
    (folder / "b.token").write_text("\nfrom-a-file \n\n", encoding, newline="\r\n")
    a, b = (vertex.access for vertex in load(folder / "good.toml").values())
    assert (a.api_key, b.api_key, b.timeout) == ("from-the-environment", "from-a-file", 120)


def test_admin_token_that_init_wrote_is_accepted(open_folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(open_folder)
    assert init.main(["relay", "relay", "--url", "https://relay.test", "--vertex", "a"]) == 0
    options = [
        "--url",
        "https://a.test",
        "--name",
        "a",
        "--relay",
        "relay/vertices/a.json",
        "--operator",
        "ann ben",
        "--copied",
    ]
    assert init.main(["vertex", "a", *options]) == 0
    Path("client.toml").write_text(A + "admin_token_file = 'a/secrets/admin_token'\nca_file = 'a/secrets/certificate'")
    assert load(Path("client.toml"))["a"].access.admin_token == Path("a/secrets/admin_token").read_text().strip()


def test_users_create_writes_the_token_files_that_the_configuration_names(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    memory = Memory([ok({"user_id": "u", "api_key": "new-key"})])
    monkeypatch.setattr(Vertex, "asynchronous", lambda _: memory.async_client())
    (folder / "new.toml").write_text(A + "token_file = 'tokens/a.token'\nadmin_token_file = 'b.admin'")
    words = ["--config", str(folder / "new.toml"), "users", "create", "bob"]
    for more in (["--tokens", str(folder / "tokens")], []):
        (folder / "tokens" / "a.token").unlink(missing_ok=True)
        assert CliRunner().invoke(app, words + more).exit_code == 0
        assert load(folder / "new.toml")["a"].access.api_key == "new-key"
    again = CliRunner().invoke(app, words)
    assert (again.exit_code, len(memory.requests)) == (2, 2)
    assert "a.token already exists" in again.stderr


def test_missing_configuration_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VERTEX_CLIENT_CONFIG", str(tmp_path / "none.toml"))
    with pytest.raises(ConfigError, match=r"--config, or .* --cluster"):
        load()
    with pytest.raises(ConfigError, match="vertex cluster"):
        load(cluster=tmp_path)
    (tmp_path / "cluster.json").write_text("[]")
    with pytest.raises(ConfigError, match="does not describe a cluster"):
        load(cluster=tmp_path)


def test_private_files_are_private_and_never_replaced(tmp_path: Path) -> None:
    write_private(tmp_path / "new", "token")
    assert (tmp_path / "new").stat().st_mode & 0o777 == 0o600
    assert (tmp_path / "new").read_text() == "token\n"
    with pytest.raises(ConfigError, match="File exists"):
        write_private(tmp_path / "new", "other")
    assert (tmp_path / "new").read_text() == "token\n"


@pytest.mark.parametrize(
    "command",
    ["moves --at b", "peers list --at b", "decisions list --at b", "cancel 1 --at b", "keygen -t 2 a b --through b"],
)
def test_first_use_of_a_cluster_calls_only_the_chosen_vertex(tmp_path, monkeypatch, command):
    memory = Memory([ok({"user_id": "u", "api_key": API_KEY}), refusal(400, "bad_request_params")])
    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", lambda _, request: memory(request))
    described = [{"name": name, "url": f"https://{name}.example", "admin_token": ADMIN_TOKEN + name} for name in "ab"]
    (tmp_path / "cluster.json").write_text(json.dumps({"vertices": described}))
    CliRunner().invoke(app, ["--cluster", str(tmp_path), *command.split()], catch_exceptions=False)
    assert [request.url.host for request in memory.requests] == ["b.example", "b.example"]


def test_two_first_uses_of_a_cluster_create_one_user(tmp_path, monkeypatch):
    def create_user(vertex, name):
        made.append(name)
        time.sleep(0.05)
        return SimpleNamespace(api_key=API_KEY)

    made, described = [], {"name": "a", "url": "https://a.example", "admin_token": ADMIN_TOKEN}
    (tmp_path / "cluster.json").write_text(json.dumps({"vertices": [described]}))
    monkeypatch.setattr(Vertex, "create_user", create_user)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda _: load(cluster=tmp_path), range(2)))
    assert len(made) == 1
