"""`python -m tests.house.advisories PIP_AUDIT`: asks PyPI for security advisories about the packages of the image.

Exit status: 0 if there is none, 1 if there is one or a package can't be checked, 2 if the index serves no advisories.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from itertools import zip_longest
from pathlib import Path

from tests.suites.table import CHECKOUT

# pip-audit takes a mirror that omits the advisories for good news. So it must first find those of this version.
KNOWN_VULNERABLE = "django==5.2"


def lists_of_pins(lock: str) -> list[list[str]]:
    """Return the pins of a lock without their markers, in lists that name each package only once.

    pip-audit would leave out the pins for other versions of Python, and the image's can be one of those.
    """
    by_package: dict[str, list[str]] = {}
    for pin, name in re.findall(r"^(([\w.-]+)==\S+)", lock, re.MULTILINE):
        by_package.setdefault(name, []).append(pin)
    return [list(filter(None, pins)) for pins in zip_longest(*by_package.values())]


def audit(program: str, pins: Iterable[str], *options: str) -> subprocess.CompletedProcess[str]:
    with tempfile.NamedTemporaryFile("w", suffix=".txt") as file:
        print(*pins, sep="\n", file=file, flush=True)
        command = [program, "--strict", "--no-deps", "--disable-pip", "--progress-spinner=off", *options]
        return subprocess.run([*command, "--requirement", file.name], capture_output=True, text=True, check=False)


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.house.advisories", description=__doc__)
    parser.add_argument("program", metavar="PIP_AUDIT", help="the path of pip-audit")
    parser.add_argument("--lock", type=Path, default=CHECKOUT / "requirements.lock")
    given = parser.parse_args(arguments)
    control = audit(given.program, [KNOWN_VULNERABLE], "--format=json")
    if not any(each.get("vulns") for each in json.loads(control.stdout or "{}").get("dependencies", ())):
        print(*control.stderr.splitlines()[-1:])
        print(f"Nothing was checked: no advisory came even for {KNOWN_VULNERABLE}. Run this with access to pypi.org.")
        return 2
    lists = lists_of_pins(given.lock.read_text())
    if failed := [done for pins in lists if (done := audit(given.program, pins)).returncode]:
        print(*(done.stderr + done.stdout for done in failed))
        print('Upgrade a package with an advisory: make lock ARGS="--upgrade-package NAME"')
        return 1
    print(f"PyPI has no advisory about the {sum(map(len, lists))} pins of {given.lock.name}")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
