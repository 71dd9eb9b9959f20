"""Fixtures with the wheel, which is built once."""

from collections.abc import Iterator
from pathlib import Path
from zipfile import ZipFile

import pytest

from tests.package.wheel import CHECKOUT, Installed, build, files_below


@pytest.fixture(scope="session")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> ZipFile:
    return ZipFile(build(CHECKOUT, "wheel", tmp_path_factory.mktemp("dist")))


@pytest.fixture(scope="session")
def packages(wheel: ZipFile, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("site-packages")
    wheel.extractall(folder)
    return folder


@pytest.fixture
def installed(wheel: ZipFile, packages: Path, tmp_path: Path) -> Iterator[Installed]:
    """The unpacked wheel. A test fails if its commands write a file among the packages."""
    yield Installed(packages, tmp_path)
    assert {name for name in files_below(packages) if "__pycache__" not in name} == set(wheel.namelist())
