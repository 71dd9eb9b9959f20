"""Tests of the command `vertex`, which run it from the unpacked wheel, outside the checkout."""

import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from secrets import token_hex
from urllib.parse import urlsplit
from zipfile import ZipFile

import psycopg
import pytest

from tests.package.wheel import CHECKOUT, Installed, files_below
from tests.vertex.kits.offline import CUSTODIANS, frozen
from vertex.version import VERSION

pytestmark = pytest.mark.long


@pytest.fixture
def empty_database() -> Iterator[dict[str, str]]:
    """The settings of a vertex with a new database."""
    server, name = os.environ["DATABASE_URL"], f"package_{token_hex(4)}"
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
        yield {
            "DATABASE_URL": urlsplit(server)._replace(path=f"/{name}").geturl(),
            "REDIS_URL": os.environ["REDIS_URL"],
            "VERTEX_SECRET_KEY": token_hex(32),
        }
        connection.execute(f"DROP DATABASE {name} WITH (FORCE)")


def test_help_lists_the_commands_without_settings(installed: Installed) -> None:
    text = installed.ok("vertex")
    described = re.findall(r"^  (\w+)  +\w", text, re.MULTILINE)
    assert {"init", "image", "demo", "cluster", "migrate", "doctor", "listen", "web", "relay"} <= set(described)
    assert "collectstatic" in installed.ok("vertex help --commands")
    assert "createsuperuser" not in text
    assert installed.ok("vertex --help", {"VERTEX_SECRET_KEY": "too short"}) == text


@pytest.mark.parametrize(
    ("line", "beginning"),
    [
        ("vertex --version", f"{VERSION}\n"),
        ("vertex help audit_verify", "usage: vertex audit_verify"),
        ("vertex migrate -h", "usage: vertex migrate"),
        ("vertex init --help", "usage: vertex init"),
        ("vertex help demo", "usage: vertex demo"),
        ("vertex cluster --help", "usage: vertex cluster"),
        ("vertex help web", "usage: vertex web [-h] [--host HOST]"),
    ],
)
def test_command_describes_itself_without_settings(installed: Installed, line: str, beginning: str) -> None:
    assert installed.ok(line).startswith(beginning)
    assert files_below(installed.folder) == set()


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("vertex docter", "Unknown command: 'docter'. Did you mean doctor?"),
        ("vertex help clutser", "Unknown command: 'clutser'. Did you mean cluster?"),
        ("vertex doctor", "VERTEX_SECRET_KEY is not set"),
        ("vertex createsuperuser", "createsuperuser is disabled: use vertex ensure_operators instead"),
        ("vertex demo", "`vertex demo` needs the `demo` extra"),
        ("vertex cluster", "pip install 'vertex-mpc[demo]'"),
    ],
)
def test_command_that_can_not_run_gives_the_reason(installed: Installed, line: str, message: str) -> None:
    done = installed.run(line, before="import sys; sys.modules['rattler'] = None")
    assert done.returncode == 1
    assert message in done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.parametrize(("name", "code", "missing"), [("web", 1, "VERTEX_SECRET_KEY"), ("relay", 3, "RELAY_API_KEYS")])
def test_server_needs_only_its_own_settings(installed: Installed, name: str, code: int, missing: str) -> None:
    done = installed.run(f"vertex {name}")
    assert done.returncode == code
    assert set(re.findall("VERTEX_SECRET_KEY|RELAY_API_KEYS|Traceback", done.stderr)) == {missing}


def test_command_of_the_client_is_installed_too(installed: Installed) -> None:
    assert "Usage: vertex-client" in installed.ok("vertex-client --help")


def test_kit_is_drilled_without_settings(installed: Installed) -> None:
    assert "drill passed" in installed.ok(f"vertex kit drill {frozen('ecdsa').kit} --key {CUSTODIANS[0]}")


def test_init_writes_an_installation(installed: Installed) -> None:
    installed.ok("vertex init relay relay --url https://relay.test --vertex alpha")
    options = "--name alpha --url https://alpha.test --relay relay/vertices/alpha.json --operator ann --operator ben"
    assert "vertex image" in installed.ok(f"vertex init vertex alpha --copied {options}")
    for copy, original in {"alpha": "deploy", "relay": "relay"}.items():
        assert (installed.folder / copy / "compose.yaml").read_text() == (
            CHECKOUT / original / "compose.yaml"
        ).read_text()


@pytest.mark.parametrize(("folder", "rules"), [("monitoring", "alerts.yaml"), ("charts", "relay/alerts.yaml")])
def test_init_copies_the_rules_the_dashboard_and_the_charts(installed: Installed, folder: str, rules: str) -> None:
    installed.ok(f"vertex init {folder} copy")
    source, copy = CHECKOUT / "deploy" / folder, installed.folder / "copy"
    assert files_below(copy) == {*files_below(source), rules, f".vertex-{folder}.json"}
    for name in files_below(source):
        assert (copy / name).read_text().rstrip() == (source / name).read_text().rstrip(), name


def test_migrate_creates_the_tables(installed: Installed, empty_database: dict[str, str]) -> None:
    assert "Applying reshare.0001_initial... OK" in installed.ok("vertex migrate", empty_database)
    with psycopg.connect(empty_database["DATABASE_URL"]) as connection:
        assert connection.execute("SELECT count(*) FROM keys_keyshare").fetchone() == (0,)


def test_static_files_are_collected_in_the_current_folder(installed: Installed, empty_database: dict[str, str]) -> None:
    installed.ok("vertex collectstatic --no-input", empty_database)
    assert "console/console.css" in files_below(installed.folder / "staticfiles")


def test_image_is_built_from_the_same_wheel_without_a_checkout(
    installed: Installed, wheel: ZipFile, tmp_path: Path
) -> None:
    """An engine that only copies its context stands in for Docker. `python -m tests.package` uses the real one."""
    engine = tmp_path / "podman"
    engine.write_text(
        f"#!{sys.executable}\nimport shutil, sys\nif sys.argv[1] == 'build':\n"
        "    print(*sys.argv)\n    shutil.copytree(sys.argv[-1], 'context')\n"
    )
    engine.chmod(0o755)
    assert f"--tag vertex:{VERSION} " in installed.ok("vertex image", {"PATH": str(tmp_path)})
    packed = ZipFile(tmp_path / "context" / Path(wheel.filename).name)
    assert sorted(packed.namelist()) == sorted(wheel.namelist())
    for name in wheel.namelist():
        assert sorted(packed.read(name).splitlines()) == sorted(wheel.read(name).splitlines()), name
    assert (tmp_path / "context/Dockerfile").read_text() == (CHECKOUT / "Dockerfile").read_text()


def test_image_needs_an_engine(installed: Installed, tmp_path: Path) -> None:
    done = installed.run("vertex image", {"PATH": str(tmp_path)})
    assert (done.returncode, done.stderr.startswith("image: docker or podman")) == (1, True)
