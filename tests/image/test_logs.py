"""Tests that the logs of containers contain no secret, and can be kept after the containers' removal."""

import os
import secrets
import subprocess
from contextlib import suppress
from urllib.parse import urlsplit

import pytest

from tests.image.engine import CHECKOUT, EngineError, as_docker, call, engine, inspect
from tests.image.installation import Installation
from tests.logs.collector import Collector

IMAGE = "docker.io/library/redis:8"  # the installations need it too


def test_engine_keeps_nothing_that_a_script_prints(image, tmp_path):
    """`init` prints passwords. A container's log may outlive it in the system's journal, so look while it runs."""
    password = secrets.token_hex()
    (tmp_path / "printed").write_text(f"{password}\n")
    command = [CHECKOUT / "deploy/bin/in-image", "cat", "printed", "-"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, cwd=tmp_path, env=os.environ | as_docker(tmp_path), text=True, **pipes) as script:
        assert script.stdout.readline().strip() == password
        running = call("ps", "--quiet").split()
        [container] = (each for each in running if str(tmp_path) in str(inspect(each)["Mounts"]))
        with suppress(EngineError):  # the engine refuses if there is no log
            assert password not in call("logs", container, errors_too=True)


def test_no_service_logs_a_password_or_another_secret(relay, companies):
    for installation in (relay, *companies):
        names = [file.name for file in (installation.directory / "secrets").iterdir() if "certificate" not in file.name]
        known = {name: text for name in names if len(text := installation.secret(name)) >= 32}
        known |= {name: urlsplit(text).password for name, text in known.items() if name.endswith("_url")}
        if installation is not relay:
            assert {"master_key", "database_url"} < known.keys()
            assert len(installation.passwords) == 2
            known |= installation.passwords
        logs = "".join(call("logs", each, errors_too=True) for each in installation.containers(stopped_too=True))
        assert logs
        assert [name for name, secret in known.items() if secret in logs] == []


def test_log_of_a_container_is_kept_before_and_after_its_removal(tmp_path, monkeypatch):
    if engine() is None:
        pytest.skip("neither docker nor podman answers")
    monkeypatch.setattr("tests.image.installation.LOGS", logs := Collector())
    installation = Installation(tmp_path / f"logs{secrets.token_hex(4)}")
    installation.directory.mkdir()
    (installation.directory / ".env").write_text("PASSWORD=secret\n")
    (installation.directory / "compose.yaml").write_text(f"services: {{web: {{image: '{IMAGE}'}}}}\n")
    options = (f"--name={installation.name}", f"--label=com.docker.compose.project={installation.name}")

    def kept(name):
        logs.folder = tmp_path / name
        [file] = (each for each in logs.keep().rglob("*") if each.is_file())
        assert file.name.startswith(installation.name)
        return sorted(line.split()[1] for line in file.read_text().splitlines())

    try:
        call("run", *options, "--network=none", "--entrypoint=sh", IMAGE, "-c", "echo output; echo error >&2")
        assert kept("before") == ["error", "output"]
        logs.forget_ended()
    finally:
        installation.remove()
    assert (installation.containers(stopped_too=True), kept("after")) == ([], ["error", "output"])
