"""The stages that a change concerns."""

import re
from collections.abc import Iterable
from fnmatch import fnmatch
from functools import cache
from pathlib import Path

from tests.stages.table import CHECKOUT, STAGES, Stage, stage_of
from tests.upgrade.checkout import Unavailable, git, resolve

# All tests depend on the packages, on pytest's settings, and on the code that starts servers and vertices.
EVERYTHING = re.compile(r"requirements|pyproject|tests/(conftest|servers|logs/plugin)\.py|cluster/(locks/|\w+\.py)")
# The folder with the results of `make release-check`. They can be committed, and never count as a change.
RESULTS = ".release"
_DIFF = ("diff", "--name-only", "--no-renames", "-z")
_IMPORT = re.compile(r"^ *from (tests[\w.]*) import (\([^)]*\)|.*)", re.MULTILINE)


def changed_files(base: str, repository: Path = CHECKOUT) -> list[str]:
    """Return the files that differ from where the work tree has left the commit `base`. Raises Unavailable."""
    differing = _names(repository, *_DIFF, "--merge-base", resolve(base, repository))
    return differing + _names(repository, "ls-files", "--others", "--exclude-standard", "-z")


def between(first: str, second: str, repository: Path) -> list[str]:
    """Return the files in which two commits differ. Raises Unavailable."""
    return _names(repository, *_DIFF, first, second)


def _names(repository: Path, *command: str) -> list[str]:
    done = git(*command, repository=repository)
    if done.returncode:
        raise Unavailable(f"git can't compare the files: {done.stderr.decode().strip()}")
    names = done.stdout.decode(errors="replace").split("\0")[:-1]
    return [name for name in names if not name.startswith(f"{RESULTS}/")]


def concerned(names: Iterable[str]) -> dict[Stage, str]:
    """Return the stages that these files concern, each with the first such file."""
    found: dict[Stage, str] = {}
    for name in names:
        found = dict.fromkeys(_stages_of(name), name) | found
    return {stage: found[stage] for stage in STAGES if stage in found}


def _stages_of(name: str) -> Iterable[Stage]:
    if EVERYTHING.match(name):
        return STAGES
    if not name.startswith("tests/"):
        return [stage for stage in STAGES if any(fnmatch(name, f"{each}*") for each in stage.concerns.split())]
    users = {CHECKOUT / name}
    while more := {file for file, used in _dependencies().items() if used & users} - users:
        users |= more
    return map(stage_of, users)


@cache
def _dependencies() -> dict[Path, set[Path]]:
    """Return for each module in tests/ the files there that it may import, and the conftest.py above a test file."""
    found = {}
    for file in CHECKOUT.glob("tests/**/*.py"):
        found[file] = {folder / "conftest.py" for folder in file.parents if file.name.startswith("test_")}
        for module, names in _IMPORT.findall(file.read_text()):
            path = CHECKOUT / module.replace(".", "/")
            for each in (path, *(path / name for name in re.findall(r"\w+", names))):
                found[file] |= {each.with_suffix(".py"), each / "__init__.py"}
    return found
