"""The Debian packages that some tests need in addition to Python packages.

`make check` installs them if it runs as root. Otherwise it skips the tests that need a missing one.
`make test` needs none.
"""

import ctypes
import os
import shutil
import subprocess
import sys
from collections.abc import Collection
from dataclasses import dataclass

import pytest

from tests.stages.targets import not_in_make_test

INSTALL = ("apt-get", "install", "--yes", "--no-install-recommends")


@dataclass(frozen=True, slots=True)
class Package:
    """A Debian package. `file` is a program or shared library in it. `tests` describes the tests that need it.

    `service` is the service that Debian starts with the package, and that the tests don't use.
    """

    name: str
    file: str
    stages: frozenset[str]
    tests: str
    service: str = ""

    @property
    def installed(self) -> bool:
        if ".so" not in self.file:
            return shutil.which(self.file) is not None
        try:
            ctypes.CDLL(self.file)
        except OSError:
            return False
        return True


BROWSER = frozenset({"browser", "image"})
PACKAGES = (
    Package("softhsm2", "softhsm2-util", frozenset({"console", "keys", "reshare"}), "the PKCS#11 keystore"),
    Package("pgbouncer", "/usr/sbin/pgbouncer", frozenset({"console"}), "the pooler PgBouncer", service="pgbouncer"),
    Package("chromium", "chromium", BROWSER, "the pages in a browser"),
    Package("libatomic1", "libatomic.so.1", BROWSER, "the pages in a browser"),  # Playwright's driver needs this
    Package("prometheus", "promtool", frozenset({"monitoring"}), "the alerts", service="prometheus"),
    Package(
        "curl", "curl", frozenset({"vertices", "image", "chains", "ethereum"}), "the documents' commands with curl"
    ),
    Package("electrum", "electrum", frozenset({"chains"}), "the Bitcoin wallet Electrum"),
    Package("libreoffice-calc-nogui", "soffice", frozenset({"spreadsheet"}), "the CSV files in a spreadsheet"),
    Package("jq", "jq", frozenset({"vertices", "chains", "ethereum"}), "the commands of the guides"),
)


def need(*names: str) -> None:
    """Skip the current test if one of these packages is not installed."""
    not_in_make_test(" and ".join(names))
    for package in PACKAGES:
        if package.name in names and not package.installed:
            pytest.skip(f"{package.name} is not installed")


def missing(stages: Collection[str]) -> list[Package]:
    """Return the packages that tests of these stages need and that are not installed."""
    return [package for package in PACKAGES if package.stages & set(stages) and not package.installed]


def install(stages: Collection[str]) -> None:
    """Install the packages that these stages need, if this process is root on Debian. Print an error if it fails."""
    packages = missing(stages)
    names = [package.name for package in packages]
    if not names or os.geteuid() != 0 or shutil.which("apt-get") is None:
        return
    print(f"installing {', '.join(names)}", flush=True)
    environment = os.environ | {"DEBIAN_FRONTEND": "noninteractive"}
    commands: list[tuple[str, ...]] = [("apt-get", "update", "-qq"), (*INSTALL, *names, "-qq")]
    for service in (package.service for package in packages if package.service):
        commands += [("/usr/sbin/service", service, "stop"), ("/usr/sbin/update-rc.d", service, "disable")]
    for command in commands:
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        if done.returncode:
            print(done.stderr, file=sys.stderr)


def left_out(stages: Collection[str]) -> str:
    """Return a line with the skipped tests and the command that installs their packages, or "" if none is missing."""
    found = missing(stages)
    if not found:
        return ""
    tests = "; ".join(dict.fromkeys(package.tests for package in found))
    return f"Left out: {tests}. To run these tests too: sudo {' '.join((*INSTALL, *(each.name for each in found)))}"
