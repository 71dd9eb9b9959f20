"""Tests of what the wheel and the sdist contain, and of the dependencies that they declare."""

import ast
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tomllib
from fnmatch import fnmatch
from hashlib import sha256
from importlib.metadata import Distribution, packages_distributions
from itertools import chain
from pathlib import Path
from zipfile import ZipFile

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

from deploy.init import main as init
from tests.package.wheel import CHECKOUT, build
from vertex.version import VERSION

METADATA = f"vertex_mpc-{VERSION}.dist-info"
NOT_PRODUCT = (
    ".devcontainer/",
    ".github/",
    "tests/",
    "docs/",
    "client/",
    ".ci/",
    "requirements/",
    "cluster/bootstrap.py",
    "cluster/vault.py",
)
# Packages that the code needs, but only names in a string, or that another package imports for it.
NOT_IMPORTED = {"whitenoise", "httptools", "uvloop"}


def contents(wheel: ZipFile) -> dict[str, bytes]:
    return {name: wheel.read(name) for name in wheel.namelist()}


def locked(name: str) -> set[tuple[str, str]]:
    return set(re.findall(r"^([\w.-]+)==(\S+)", (CHECKOUT / name).read_text(), re.MULTILINE))


@pytest.fixture
def declared(packages: Path) -> dict[str, Requirement]:
    requirements = map(Requirement, Distribution.at(packages / METADATA).requires)
    return {canonicalize_name(each.name): each for each in requirements}


def test_wheel_has_every_file_of_the_product_and_no_other(wheel: ZipFile, tmp_path: Path) -> None:
    # An empty repository lists all files that aren't ignored, also in a checkout that has no repository of its own.
    subprocess.run(["git", "init", "--quiet", "--bare", tmp_path], check=True)
    command = ["git", f"--git-dir={tmp_path}", "--work-tree=.", "ls-files", "--others", "--exclude-standard"]
    listed = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, check=True).stdout.splitlines()
    names = {name.removeprefix("client/src/") for name in listed if (CHECKOUT / name).is_file()}
    product = {name for name in names if "/" in name and not name.startswith(NOT_PRODUCT)}
    assert {".html", ".css", ".lua", ".yaml", ".json", ".sh", ".cfg"} <= {Path(name).suffix for name in product}
    assert {name for name in wheel.namelist() if not name.startswith((METADATA, "deploy/context/"))} == product


def test_sdist_builds_the_same_wheel(wheel: ZipFile, tmp_path: Path) -> None:
    with tarfile.open(build(CHECKOUT, "sdist", tmp_path)) as sdist:
        for member in sdist:
            (tmp_path / member.name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / member.name).write_bytes(sdist.extractfile(member).read())
    again = build(tmp_path / f"vertex_mpc-{VERSION}", "wheel", tmp_path)
    assert contents(ZipFile(again)) == contents(wheel)


def test_own_wheel_of_the_client_has_the_same_code(wheel: ZipFile, tmp_path: Path) -> None:
    def code(archive: ZipFile) -> dict[str, bytes]:
        packages = ("vertex_client/", "vertex_input/")
        return {name: data for name, data in contents(archive).items() if name.startswith(packages)}

    assert code(ZipFile(build(CHECKOUT / "client", "wheel", tmp_path))) == code(wheel) != {}


def test_client_has_the_version_of_the_release() -> None:
    assert tomllib.loads((CHECKOUT / "client/pyproject.toml").read_text())["project"]["version"] == VERSION


def test_declared_dependencies_are_the_imported_packages(wheel: ZipFile, declared: dict[str, Requirement]) -> None:
    modules = set()
    for name in wheel.namelist():
        for node in ast.walk(ast.parse(wheel.read(name))) if name.endswith(".py") else ():
            if isinstance(node, ast.Import):
                modules |= {alias.name.partition(".")[0] for alias in node.names}
            elif isinstance(node, ast.ImportFrom) and not node.level:
                modules.add(node.module.partition(".")[0])
    foreign = modules - sys.stdlib_module_names - {name.partition("/")[0] for name in wheel.namelist()}
    providers = packages_distributions()
    imported = {canonicalize_name(package) for module in foreign for package in providers.get(module, [module])}
    assert imported | NOT_IMPORTED == declared.keys()


def test_lock_of_the_image_has_the_tested_version_of_each_dependency(declared: dict[str, Requirement]) -> None:
    pins = locked("requirements.lock")
    assert pins <= locked("requirements/dev.lock")
    assert {name for name, each in declared.items() if not each.marker} <= {name for name, _ in pins}
    assert [pin for pin in pins if pin[0] in declared and pin[1] not in declared[pin[0]].specifier] == []


def test_ranges_of_vertex_and_client_allow_the_tested_version_and_no_later_major_one(
    declared: dict[str, Requirement],
) -> None:
    client = tomllib.loads((CHECKOUT / "client/pyproject.toml").read_text())["project"]
    of_client = map(Requirement, chain(client["dependencies"], *client["optional-dependencies"].values()))
    pins = locked("requirements/dev.lock")
    for each in (*declared.values(), *of_client):
        tested = max(Version(version) for name, version in pins if name == canonicalize_name(each.name))
        assert tested in each.specifier, each
        assert f"{tested.major + 1}" not in each.specifier or each.name == "certifi", each  # its versions are dates


def test_packages_whose_internals_are_used_allow_only_tested_minor_versions(declared: dict[str, Requirement]) -> None:
    marked = re.findall(r"^([\w-]+).*# .*Internals:", (CHECKOUT / "requirements.txt").read_text(), re.MULTILINE)
    assert {"Django", "psycopg", "uvicorn"} <= set(marked)
    for name in map(canonicalize_name, marked):
        tested = sorted(Version(version) for package, version in locked("requirements.lock") if package == name)
        oldest, newest = tested[0], tested[-1]
        untested = [f"{newest.major}.{newest.minor + 1}", f"{oldest.major}.{max(oldest.minor - 1, 0)}.dev0"]
        assert list(declared[name].specifier.filter(untested, prereleases=True)) == [], name


def copy_checkout(into: Path) -> Path:
    listed = subprocess.check_output(["git", "ls-files", "-z", "-co", "--exclude-standard"], cwd=CHECKOUT, text=True)
    for name in filter(lambda name: (CHECKOUT / name).is_file(), listed.split("\0")):
        (copy := into / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(CHECKOUT / name, copy, follow_symlinks=False)
        os.utime(copy, (1e9, 1e9), follow_symlinks=False)
    return into


def test_wheel_is_the_same_from_another_directory_and_date(wheel: ZipFile, tmp_path: Path) -> None:
    again = build(copy_checkout(tmp_path / "elsewhere"), "wheel", tmp_path)
    assert sha256(again.read_bytes()).hexdigest() == sha256(Path(wheel.filename).read_bytes()).hexdigest()


def test_no_build_packs_the_secrets_of_an_installation_in_a_package(tmp_path, monkeypatch):
    checkout = copy_checkout(tmp_path / "checkout")
    monkeypatch.chdir(tmp_path)
    assert init(["relay", "site/relay", "--url", "https://relay.test", "--vertex", "alpha"]) == 0
    options = ["--url", "https://alpha.test", "--name", "alpha", "--operator", "ann ben", "--copied"]
    assert init(["vertex", "site/alpha", *options, "--relay", "site/relay/vertices/alpha.json"]) == 0
    site = Path("site").rename(checkout / "deploy/site")
    with (
        tarfile.open(build(checkout, "sdist", tmp_path)) as sdist,
        ZipFile(build(checkout, "wheel", tmp_path)) as wheel,
    ):
        packed = {Path(name).name for name in (*sdist.getnames(), *wheel.namelist()) if "deploy/site/" in name}
    ignored = re.findall(r"(?m)^\*\*/(.+)", (checkout / ".dockerignore").read_text())
    for file in filter(Path.is_file, site.rglob("*")):
        if not any(fnmatch(part, pattern) for part in file.relative_to(site).parts for pattern in ignored):
            packed.add(file.name)
    assert packed <= {".gitignore", "backup.sh", "client.toml", "compose.yaml", "format", "proxy.cfg", "roles.sh"}
