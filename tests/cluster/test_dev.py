"""Tests of `make dev`. The long one follows CONTRIBUTING.md in a copy of the checkout."""

import json
import os
import pty
import re
import shutil
import socket
import subprocess
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace

import pytest

from cluster.cluster import CHECKOUT
from cluster.demo.console import confirm
from cluster.embedded import until as until_started
from cluster.process import StartError, python, spawn
from cluster.relay import ready
from server.settings.env_files import read_env
from tests.image.engine import free_ports
from tests.tools.dev.cluster import DevCluster
from tests.tools.dev.state import State
from tests.vertices.outside import Caller, keygen, new_party, reshare_of, reshared, sign, states, until, vote

SHELL = {name: os.environ[name] for name in ("PATH", "HOME", "VERTEX_SERVERS", "XDG_CACHE_HOME") if name in os.environ}
PASSWORD = "a long enough password"


@pytest.fixture
def state(tmp_path, monkeypatch):
    monkeypatch.setattr("tests.tools.dev.state.ROOT_DATABASES", tmp_path / "outside")
    (tmp_path / "dev").mkdir()
    state = State(tmp_path / "dev")
    state.open(free_ports(7))
    return state


@pytest.mark.parametrize("is_finished", [True, False])
def test_data_is_kept_unless_the_first_start_was_interrupted(state, is_finished):
    data = state.postgres_folder / "data"
    data.touch()
    if is_finished:
        state.finish_setup(None)
    again = State(state.folder)
    again.open(None)
    assert [data.exists(), again.secret("a") == state.secret("a"), again.port("a") == state.port("a")] == [
        is_finished
    ] * 3


def test_folder_with_other_files_is_rejected(tmp_path):
    (tmp_path / "notes").touch()
    with pytest.raises(StartError, match="no development cluster"):
        State(tmp_path)


def test_other_port_or_damaged_state_deletes_nothing(state):
    state.finish_setup(None)
    with pytest.raises(StartError, match=f"--port {state.saved.port}"):
        State(state.folder).open(9100)
    (state.folder / "dev-cluster.json").write_text("{")
    with pytest.raises(StartError, match="damaged"):
        State(state.folder).open(None)
    assert state.postgres_folder.exists()


def test_busy_port_is_named(state, monkeypatch):
    monkeypatch.setattr("tests.tools.dev.cluster.SHUTDOWN_TIMEOUT", 0)
    with socket.create_server(("127.0.0.1", state.port("c"))), pytest.raises(StartError, match=str(state.port("c"))):
        DevCluster(state, {}, print).__enter__()


@pytest.fixture
def checkout(tmp_path):
    copy = tmp_path / "My checkout"
    shutil.copytree(CHECKOUT, copy, symlinks=True, ignore=shutil.ignore_patterns(".*", "test_*", "docs", "build"))
    shutil.copy(CHECKOUT / ".env.example", copy)
    yield copy
    run(checkout=copy, command=python("-m", "tests.tools.dev", "--reset"))
    assert [path.name for path in (copy / ".dev").iterdir()] == ["lock"]


def run(checkout, command, **variables):
    return subprocess.check_output(command, cwd=checkout, env=SHELL | variables, text=True)


@contextmanager
def running(checkout, name, arguments):
    child = spawn(name, python(*arguments.split()), log=checkout / f"{name}.log", env=SHELL, cwd=checkout)
    try:
        yield child
    finally:
        child.terminate()
        child.wait(60)


def wait_for(child, text):
    until_started(lambda: text in child.tail(1), child, timeout=600)


def documented(heading):
    """Return the first block of commands in a section of CONTRIBUTING.md."""
    section = (CHECKOUT / "CONTRIBUTING.md").read_text().partition(f"# {heading}\n")[2]
    return ["bash", "-ec", re.search(r"```sh\n(.*?)```", section, re.DOTALL)[1]]


@pytest.mark.long
def test_cluster_reshares_reloads_and_keeps_its_keys(checkout):
    port = free_ports(7)
    (checkout / ".env").write_text("this line would stop any process that reads it")
    with running(checkout, "first", f"-m tests.tools.dev --port {port}") as dev:
        wait_for(dev, "Ready.")
        key = json.loads(run(checkout, [".dev/client", "--json", "keygen", "-t", "2", "a", "b", "c"]))["public_key"]
        rid = run(checkout, f".dev/client reshare {key} --to a b d -t 2 --approve --no-watch".split()).split()[-1]
        assert "name:   b" in run(checkout, [".dev/manage", "b", "card"], DATABASE_URL="another project's")
        assert "No migrations to apply" in run(checkout, [".dev/manage", "b", "migrate"])

        view = checkout / "node/health.py"
        source = view.read_text()
        view.write_text(f"{source}\nnot Python at all")
        wait_for(dev, "The reload failed")
        assert "SyntaxError" in dev.tail()
        view.write_text(source.replace('"status": "live"', '"status": "edited"'))
        wait_for(dev, "Reloaded.")
        assert Caller(f"http://127.0.0.1:{port + 1}", None).ok("GET /health/live") == {"status": "edited"}
        dev.kill()

    with running(checkout, "second", "-m tests.tools.dev") as dev:
        wait_for(dev, "Ready.")
        run(checkout, [".dev/client", "confirm", rid, "a", "c", "--reason", "c leaves", "--yes"])
        run(checkout, [".dev/client", "status", rid, "--watch", "--timeout", "300"])
        assert "der" in run(checkout, [".dev/client", "sign", key, "--message", "hello", "--by", "a", "d"])
        assert run(checkout, [".dev/client", "sign", "example:ed25519", "--message", "hello"])


def create_operator_in_a_terminal(checkout):
    terminal, child = pty.openpty()
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), child)
    command = python("manage.py", "ensure_operators")
    with subprocess.Popen(command, cwd=checkout, env=SHELL, start_new_session=True, **streams) as process:
        os.close(child)
        for prompt, answer in {"Username: ": "ann", "]: ": "", "Password: ": PASSWORD, "again): ": PASSWORD}.items():
            shown = ""
            while not shown.endswith(prompt):
                shown += os.read(terminal, 1000).decode()
            os.write(terminal, f"{answer}\n".encode())
    os.close(terminal)
    assert process.returncode == 0


@pytest.mark.long
def test_vertex_started_with_the_usual_commands_takes_part_in_a_reshare(checkout):
    port = free_ports(8)
    url = f"http://127.0.0.1:{port + 7}"
    with ExitStack() as stack:
        wait_for(stack.enter_context(running(checkout, "dev", f"-m tests.tools.dev --port {port}")), "Ready.")
        settings = (checkout / ".dev/example.env").read_text().replace("http://127.0.0.1:8000", url)
        (checkout / ".env").write_text(settings)
        run(checkout, python("manage.py", "migrate"))
        create_operator_in_a_terminal(checkout)
        stack.enter_context(running(checkout, "web", f"manage.py runserver {port + 7}"))
        stack.enter_context(running(checkout, "listen", "manage.py listen"))
        stack.enter_context(running(checkout, "worker", "-m celery -A vertex worker"))
        until(lambda: ready(url), True)

        mine = new_party(url, read_env(settings, ".env")["VERTEX_ADMIN_TOKEN"])
        others = json.loads((checkout / ".dev/cluster.json").read_text())["vertices"]
        a, b, d = (new_party(vertex["url"], vertex["admin_token"]) for vertex in others[:3])
        public_key = keygen([mine, a, b], 2)
        new = reshared([mine, a, b], 2, [d])
        confirm(
            SimpleNamespace(name="mine", url=url, admin_user="ann", admin_password=PASSWORD),
            reshare_of(mine)["reshare_id"],
        )
        vote(a, "confirm-deletion")
        until(lambda: states([mine, a, b]), ["clean"] * 3)
        until(lambda: new[-1].key["state"], "active")
        sign([new[0], new[-1]])
        assert new[0].key["public_key"] == public_key
