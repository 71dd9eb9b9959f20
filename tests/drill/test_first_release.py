"""Drill of the update from the first release: its containers make a key, and today's sign with it."""

from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from deploy.update import ADD_BACKUP_ROLE
from tests.deploy.first_release import VARIABLES, write
from tests.image.engine import as_docker, call, free_ports, keep_bridges, run
from tests.image.installation import Installation, until_holds
from tests.vertices.outside import keygen, new_party, sign

COMMIT = "24741f1"
IMAGE = f"vertex:{COMMIT}"
ROLES = "CREATE ROLE vertex_app LOGIN PASSWORD '{VERTEX_APP_PASSWORD}'".format(**VARIABLES)


def is_ready(url: str) -> bool:
    try:
        return httpx.get(f"{url}/health/ready", timeout=10).status_code == 200
    except httpx.HTTPError:
        return False


@pytest.fixture
def port() -> int:
    return free_ports(2)


@pytest.fixture
def old(image: None, tmp_path: Path, port: int, monkeypatch: pytest.MonkeyPatch) -> Iterator[Installation]:
    """An installation of the first release that is not started yet. Its volumes are named after its directory."""
    for name in VARIABLES:  # compose prefers the environment of the tests to `.env`
        monkeypatch.delenv(name, raising=False)
    (tmp_path / "source").mkdir()
    run("git", "archive", "--output", tmp_path / "source.tar", COMMIT)
    run("tar", "-xf", tmp_path / "source.tar", "-C", tmp_path / "source")
    dockerfile = tmp_path / "source/Dockerfile"  # the lock of that commit lacks a package that its worker needs
    dockerfile.write_text(dockerfile.read_text().replace("USER vertex", "RUN pip install packaging\nUSER vertex"))
    call("build", "--network", "host", "--tag", IMAGE, tmp_path / "source", timeout=1800)
    edits = {
        "  build: .\n  image: vertex\n": f"  image: {IMAGE}\n",
        "[-c, max_connections": "[postgres, -c, max_connections",  # only the official image adds this word itself
        "    depends_on: *after-migration\n": "",
        "    depends_on:\n      postgres: { condition: service_healthy }\n": "",
        "    depends_on:\n      redis: { condition: service_healthy }\n": "",
        "127.0.0.1:8000:": f"127.0.0.1:{port}:",
        "127.0.0.1:8900:": f"127.0.0.1:{port + 1}:",
    }
    installation = Installation(write(tmp_path / f"first-{port}", edits))
    yield installation
    installation.remove()


def test_key_of_the_first_release_signs_after_the_update(old: Installation, port: int) -> None:
    url = f"http://127.0.0.1:{port}"
    # podman-compose knows neither inline `configs` nor the conditions of `depends_on`, so do their work here.
    old.compose("up", "-d", "postgres", "redis")
    keep_bridges()
    psql = ("exec", old.containers("postgres")[0], "sh", "-c")
    call(*psql, "until pg_isready -h 127.0.0.1; do sleep 1; done")
    call(*psql, f'psql -U vertex_owner vertex -c "\\du" | grep vertex_app || psql -U vertex_owner vertex -c "{ROLES}"')
    old.compose("up", "-d", "migrate")
    assert call("wait", *old.containers("migrate", stopped_too=True)).strip() == "0"
    old.compose("up", "-d", "relay", "web", "worker", "listen")
    until_holds(lambda: is_ready(url), 600)
    parties = [new_party(url, VARIABLES["VERTEX_ADMIN_TOKEN"]) for _ in range(2)]
    public_key = keygen(parties, 2)

    old.compose("down")
    here = ("-v", f"{old.directory}:/here", "-w", "/here")
    init = 'docker run --rm --user "$(id -u):$(id -g)" "$@" vertex vertex init update .'
    printed = run("bash", "-c", init, "init", *here, env=as_docker(old.directory.parent))
    assert ADD_BACKUP_ROLE in printed
    old.compose("up", "-d", "--force-recreate")
    keep_bridges()
    until_holds(lambda: is_ready(url), 600)
    assert {party.key["public_key"] for party in parties} == {public_key}
    sign(parties)
    assert is_ready(f"http://127.0.0.1:{port + 1}"), "the relay has kept its port"
    assert old.containers("proxy") == []

    [postgres] = old.containers("postgres")
    for _ in range(2):
        call("exec", postgres, *ADD_BACKUP_ROLE.split()[-2:])
    call("exec", old.containers("backup")[0], "bash", "-c", "until bash /backup.sh check; do sleep 1; done")
