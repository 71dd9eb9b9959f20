"""A test that the logs of containers can be kept, both while they exist and after their removal."""

import secrets

import pytest

from tests.image.engine import call, engine
from tests.image.installation import Installation
from tests.logs.collector import Collector

IMAGE = "docker.io/library/redis:8"  # the installations need it too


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
