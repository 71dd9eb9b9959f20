"""The Debian packages that some tests need in addition to Python packages.

`python -m tests.packages SUITE…` installs those of some suites if it runs as root, and otherwise prints the command.
Tests that need a missing package are skipped. `make test` needs none.
"""

import ctypes
import os
import shutil
import subprocess
import sys
from collections.abc import Collection
from dataclasses import dataclass

INSTALL = ("apt-get", "install", "--yes", "--no-install-recommends")


@dataclass(frozen=True, slots=True)
class Package:
    """A Debian package. `file` is a program or shared library in it. `tests` describes the tests that need it.

    `service` is the service that Debian starts with the package, and that the tests don't use.
    `only_suite` keeps a large package out of the other suites.
    """

    name: str
    file: str
    tests: str
    service: str = ""
    only_suite: str = ""

    @property
    def installed(self) -> bool:
        if ".so" not in self.file:
            return shutil.which(self.file) is not None
        try:
            ctypes.CDLL(self.file)
        except OSError:
            return False
        return True


PACKAGES = (
    Package("softhsm2", "softhsm2-util", "the PKCS#11 keystore"),
    Package("pgbouncer", "/usr/sbin/pgbouncer", "the pooler PgBouncer", service="pgbouncer"),
    Package("chromium", "chromium", "the pages in a browser"),
    Package("libatomic1", "libatomic.so.1", "the pages in a browser"),  # Playwright's driver needs this
    Package("prometheus", "promtool", "the alerts", service="prometheus", only_suite="monitoring"),
    Package("curl", "curl", "the commands of the guides"),
    Package("jq", "jq", "the commands of the guides"),
    Package("swtpm", "swtpm", "the root key in a TPM", only_suite="tpm"),
    Package("tpm2-tools", "tpm2_nvread", "the root key in a TPM", only_suite="tpm"),
    Package("podman", "podman", "the charts' pods", only_suite="image"),
    Package("catatonit", "catatonit", "the charts' pods", only_suite="image"),
    Package("aardvark-dns", "/usr/lib/podman/aardvark-dns", "the charts' pods", only_suite="image"),
    Package("nftables", "nft", "the silent network faults", only_suite="network"),
    Package("iproute2", "ip", "the silent network faults", only_suite="network"),
    Package("vde-wirefilter", "wirefilter", "the silent network faults", only_suite="network"),
    Package("vdeplug", "vde_plug", "the silent network faults", only_suite="network"),
    Package("haproxy", "haproxy", "the silent network faults", service="haproxy", only_suite="network"),
    Package("electrum", "electrum", "the Bitcoin wallet Electrum", only_suite="chains"),
    Package("libreoffice-calc-nogui", "soffice", "the CSV files in a spreadsheet", only_suite="browser"),
)


def need(*names: str) -> None:
    """Skip the current test if one of these packages is not installed."""
    import pytest  # the command runs before any Python package is installed

    from tests.suites.selection import not_in_make_test

    not_in_make_test(" and ".join(names))
    for package in PACKAGES:
        if package.name in names and not package.installed:
            pytest.skip(f"{package.name} is not installed")


def missing(suites: Collection[str]) -> list[Package]:
    """Return the packages that tests of these suites need and that are not installed."""
    return [package for package in PACKAGES if package.only_suite in ("", *suites) and not package.installed]


def install(suites: Collection[str]) -> None:
    """Install the packages that these suites need, if this process is root on Debian. Print an error if it fails."""
    packages = missing(suites)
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


def left_out(suites: Collection[str]) -> str:
    """Return a line with the skipped tests and the command that installs their packages, or "" if none is missing."""
    found = missing(suites)
    if not found:
        return ""
    tests = "; ".join(dict.fromkeys(package.tests for package in found))
    command = " ".join((*INSTALL, *(each.name for each in found)))
    return f"Left out: {tests}. To run these tests too: sudo apt-get update && sudo {command}"


if __name__ == "__main__":
    install(sys.argv[1:])
    if notice := left_out(sys.argv[1:]):
        print(notice)
