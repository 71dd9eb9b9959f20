"""Fixtures with companies and a relay that run from the image, each behind TLS. They are installed with the
commands of docs/run/install.md.
"""

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.browser.conftest import browser
from tests.image.engine import engine, ensure_proxy_image, free_ports, host_address, keep_bridges, run
from tests.image.guide import Shell, adapted, documented
from tests.image.installation import Installation

__all__ = ["browser"]
COMPANIES = ("alpha", "beta", "gamma")  # those of the guide
FOURTH = "delta"


@pytest.fixture(scope="package")
def image() -> None:
    """Build the image from this checkout."""
    if engine() is None:
        pytest.skip("neither docker nor podman answers")
    run("make", "--no-print-directory", "image", "PULL=0")
    ensure_proxy_image()


@pytest.fixture(scope="package")
def names() -> tuple[str, ...]:
    """The names of all companies that are installed."""
    return (*COMPANIES, FOURTH)


@pytest.fixture(scope="package")
def added_settings() -> str:
    """Lines that are added to each company's vertex.env."""
    return ""


@pytest.fixture(scope="package")
def directory(
    image: None, names: tuple[str, ...], added_settings: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Path]:
    """The directory that contains the installations of the relay and of the companies, all of which are running."""
    directory: Path = tmp_path_factory.mktemp("companies")
    guide, relay_port = documented(), free_ports(1 + len(names))
    installations = [Installation(directory / name) for name in ("relay", *names)]
    try:
        relay = {"relay.example.org": f"{host_address()}:{relay_port}"}
        relay[" --vertex ".join(COMPANIES)] = " --vertex ".join(names)
        Shell(directory, "relay").run(adapted(guide.start_relay, relay))
        for port, name in enumerate(names, relay_port + 1):
            shutil.copy(directory / f"relay/vertices/{name}.json", directory)
            own = {"alpha.example.org": f"localhost:{port}", "alpha_": f"alpha-{port}_", "alpha": name}
            init, start = adapted(guide.start_vertex, own).split("\n", 1)
            shell = Shell(directory, name)
            (directory / f"{name}.txt").write_text(shell.run(f"{init} --uncopied"))  # instead of a terminal
            with (directory / name / "vertex.env").open("a") as file:
                file.write(added_settings)
            shell.run(start)
        (directory / "certificates").write_text("".join(f"{each.secret('certificate')}\n" for each in installations))
        os.environ["SSL_CERT_FILE"] = str(directory / "certificates")
        keep_bridges()
        for each in installations:
            each.wait_ready()
        yield directory
    finally:
        os.environ.pop("SSL_CERT_FILE", None)
        for each in installations:
            if (each.directory / "compose.yaml").exists():
                each.remove()


@pytest.fixture(scope="package")
def relay(directory: Path) -> Installation:
    return Installation(directory / "relay")


@pytest.fixture(scope="package")
def companies(directory: Path, names: tuple[str, ...]) -> list[Installation]:
    """The installed companies of the guide."""
    return [Installation(directory / name) for name in COMPANIES if name in names]
