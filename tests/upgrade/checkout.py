"""The source of an earlier commit, and a virtual environment with the packages that it has locked."""

import fcntl
import hashlib
import os
import re
import subprocess
import sys
import sysconfig
from dataclasses import dataclass
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parent.parent.parent


class Unavailable(Exception):
    """The error for a commit that can't be tested. The message says what to do."""


@dataclass(frozen=True)
class Checkout:
    """The files of a commit, and the Python that runs them."""

    source: Path
    python: Path

    def command(self, *arguments):
        """Return a command line that runs Python in the commit's folder, without access to today's code."""
        return ["env", "-u", "PYTHONPATH", "-C", self.source, self.python, *arguments]


def git(*arguments, repository=CHECKOUT):
    try:
        return subprocess.run(["git", *arguments], cwd=repository, capture_output=True, check=False)
    except FileNotFoundError:
        raise Unavailable("git is not installed: install it, because earlier releases come from git") from None


def resolve(commit, repository=CHECKOUT):
    """Return the full hash of a commit. Raise Unavailable if the repository doesn't have it."""
    found = git("rev-parse", "--verify", "--quiet", "--end-of-options", f"{commit}^{{commit}}", repository=repository)
    if found.returncode == 0:
        return found.stdout.decode().strip()
    shallow = git("rev-parse", "--is-shallow-repository", repository=repository)
    if shallow.returncode:
        raise Unavailable(f"git can't read {repository}: run this in a clone. {shallow.stderr.decode().strip()}")
    if shallow.stdout.strip() == b"true":
        raise Unavailable(f"this clone is shallow and lacks the commit {commit}: run `git fetch --unshallow`")
    raise Unavailable(f"there is no commit {commit}: check the name, or run `git fetch`")


def export(commit, source, unlocked=""):
    """Write the files of a commit into the new folder `source`, and install the packages that differ from today's.

    `unlocked` has lines that the commit's lock file lacks.
    """
    archive = git("archive", commit)
    if archive.returncode:
        raise Unavailable(f"git can't export {commit}: {archive.stderr.decode().strip()}")
    source.mkdir()
    subprocess.run(["tar", "-x", "-C", source], input=archive.stdout, check=True)
    today = _entries((CHECKOUT / "requirements.lock").read_text())
    other = [each for each in _entries((source / "requirements.lock").read_text() + unlocked) if each not in today]
    return Checkout(source, _environment("".join(other)) / "bin" / "python" if other else Path(sys.executable))


def _entries(lock):
    """Return the pins of a lock file, each with the lines of its hashes."""
    return re.findall(r"^\w.*\n(?: .*\n)*", lock, re.MULTILINE)


def _environment(pins):
    """Return a virtual environment from the user's cache folder, with these packages in front of today's."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "vertex" / "upgrade-test"
    cache.mkdir(parents=True, exist_ok=True)
    venv = cache / hashlib.sha256(f"{sys.version} {sys.prefix} {pins}".encode()).hexdigest()[:16]
    with venv.with_suffix(".lock").open("w") as guard:
        fcntl.flock(guard, fcntl.LOCK_EX)
        if not (venv / ".installed").exists():
            print(f"installing the packages of this commit into {venv}", flush=True)
            _install(venv, pins)
            (venv / ".installed").touch()
    return venv


def _install(venv, pins):
    log, wanted = venv.with_suffix(".log"), venv.with_suffix(".txt")
    wanted.write_text(pins)
    create = [sys.executable, "-m", "venv", "--clear", "--without-pip", venv]
    pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "--python", venv / "bin" / "python"]
    install = [*pip, "install", "--no-compile", "--no-deps", "--require-hashes", "-r", wanted]
    with log.open("w") as output:
        for command in (create, install):
            if subprocess.run(command, stdout=output, stderr=output, check=False).returncode:
                raise Unavailable(f"the packages of this commit were not installed: read {log}")
    # Only now, so that pip doesn't see today's packages.
    [packages] = venv.glob("lib/*/site-packages")
    (packages / "today.pth").write_text(sysconfig.get_path("purelib"))
