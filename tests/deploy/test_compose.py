"""Tests of the manual's commands and override file, with the real Docker Compose and a mock engine."""

import re
import shlex
import subprocess
from pathlib import Path
from threading import Thread

import pytest

from cluster.process import StartError
from deploy.directory import PACKAGES, with_variables
from deploy.image import IMAGE
from deploy.init import main as init
from tests.deploy import first_release
from tests.deploy.mock_engine import MockEngine, new_image
from tests.deploy.programs import COMPOSE

pytestmark = pytest.mark.long

SERVERS = {"postgres": "postgres:18", "backup": "postgres:18", "redis": "redis:8", "proxy": "haproxy:3.2"}
VOLUMES = {"vertex-alpha_keystore", "vertex-alpha_postgres"}
PROCESSES = {"web", "worker", "listen"}


@pytest.fixture(autouse=True)
def installations(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert init(["relay", "relay", "--url", "https://relay.test", "--vertex", "alpha"]) == 0
    options = ["--url", "https://alpha.test", "--name", "alpha", "--operator", "ann ben", "--copied"]
    assert init(["vertex", "vertex", *options, "--relay", "relay/vertices/alpha.json"]) == 0


@pytest.fixture
def engine():
    """An engine that has built our image, which is in no registry."""
    with MockEngine() as engine:
        engine.images[IMAGE] = new_image()
        publish_servers(engine)
        for volume in (*VOLUMES, "first_keystore", "first_postgres"):
            engine.create_volume(volume)
        Thread(target=engine.serve_forever, args=[0.01], daemon=True).start()
        yield engine
        engine.shutdown()


def publish_servers(engine):
    engine.registry |= {name: new_image() for name in SERVERS.values()}


def run(engine, directory, commands):
    """Run `docker compose` commands, joined by `&&`, without the user's engine and configuration."""
    try:
        program = COMPOSE.folder() / "docker-compose"
    except StartError as error:
        pytest.skip(str(error))
    environment = {"DOCKER_HOST": f"tcp://127.0.0.1:{engine.server_port}", "HOME": str(Path.cwd())}
    for command in commands.split(" && "):
        arguments = shlex.split(command.removeprefix("docker compose "))
        subprocess.run([program, *arguments], cwd=directory, env=environment, timeout=60, check=True)


def documented_update(kind):
    [commands] = re.findall(rf"\| a {kind} \| `(.*)` \|", (PACKAGES / "docs/run/install.md").read_text())
    return commands


def as_written_by_0_4_0(file):
    file.write_text(re.sub(r" *pull_policy:.*\n", "", file.read_text()))


def services_updated_by(commands, engine, directory):
    """Start an installation, publish new server images, and return the services that the commands move to them."""
    run(engine, directory, "docker compose up -d")
    before = engine.running()
    publish_servers(engine)
    run(engine, directory, commands)
    assert engine.running().keys() == before.keys()
    return {service for service, image in engine.running().items() if image in engine.registry.values()}


each_kind = pytest.mark.parametrize(("kind", "servers"), [("vertex", set(SERVERS)), ("relay", {"redis", "proxy"})])


@each_kind
def test_documented_update_restarts_every_server_from_its_new_image(engine, kind, servers):
    assert services_updated_by(documented_update(kind), engine, kind) == servers


@each_kind
def test_plain_pull_works_once_an_old_directory_is_updated(engine, kind, servers):
    as_written_by_0_4_0(Path(kind, "compose.yaml"))
    with pytest.raises(subprocess.CalledProcessError):
        run(engine, kind, "docker compose pull")
    assert init(["update", kind]) == 0
    assert services_updated_by("docker compose pull && docker compose up -d", engine, kind) == servers


def test_documented_update_works_with_the_first_releases_relay_in_the_override_file(engine):
    directory = first_release.write(Path("first"))
    assert init(["update", "first"]) == 0
    as_written_by_0_4_0(directory / "compose.override.yaml")
    assert services_updated_by(documented_update("vertex"), engine, directory) == {"postgres", "backup", "redis"}


def test_down_keeps_the_keystore_and_the_database(engine):
    run(engine, "vertex", "docker compose up -d && docker compose down --volumes")
    assert engine.running() == {}
    assert {volume for volume in engine.volumes() if volume.startswith("vertex-alpha")} == VOLUMES


def test_documented_update_restarts_our_processes_from_a_rebuilt_image(engine):
    run(engine, "vertex", "docker compose up -d")
    engine.images[IMAGE] = rebuilt = new_image()
    run(engine, "vertex", documented_update("vertex"))
    assert {service for service, image in engine.running().items() if image == rebuilt} == PROCESSES


@pytest.mark.parametrize(("kind", "service"), [("vertex", "worker"), ("relay", "relay")])
def test_our_image_is_pulled_from_a_private_registry(engine, kind, service):
    name, settings = f"registry.test/{IMAGE}", Path(kind, ".env")
    engine.registry[name] = new_image()
    settings.write_text(with_variables(settings.read_text(), {"VERTEX_IMAGE": name}))
    run(engine, kind, "docker compose up -d")
    assert engine.running()[service] == engine.registry[name]


@pytest.mark.parametrize("has_run", [False, True])
def test_documented_override_runs_without_the_included_database(engine, capsys, has_run):
    page = (PACKAGES / "docs/run/availability.md").read_text()
    [override] = re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)
    if has_run:
        run(engine, "vertex", "docker compose up -d")
    Path("vertex/compose.override.yaml").write_text(override)
    assert init(["update", "vertex"]) == 0
    assert "not checked" not in capsys.readouterr().out
    [commands] = re.findall(r"`(docker compose rm .*?)`", page)
    run(engine, "vertex", f"{commands} && {documented_update('vertex')}")
    assert engine.running().keys() == PROCESSES | {"redis", "proxy"}
