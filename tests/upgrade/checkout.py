"""The source of an earlier commit, and a virtual environment with the packages that it has locked."""

import fcntl
import hashlib
import os
import subprocess
import sys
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

    def last_migrations(self):
        """Return the name of the last migration of each app."""
        return {path.parts[-3]: path.stem for path in sorted(self.source.glob("*/migrations/0*.py"))}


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
    """Write the files of a commit into the new folder `source`, and install its packages unless they are cached.

    `unlocked` has lines that the commit's lock file lacks.
    """
    archive = git("archive", commit)
    if archive.returncode:
        raise Unavailable(f"git can't export {commit}: {archive.stderr.decode().strip()}")
    source.mkdir()
    subprocess.run(["tar", "-x", "-C", source], input=archive.stdout, check=True)
    lock = source / "requirements.lock"
    lock.write_text(lock.read_text() + unlocked)
    if lock.read_text() == (CHECKOUT / "requirements.lock").read_text():
        return Checkout(source, Path(sys.executable))
    return Checkout(source, _environment(lock) / "bin" / "python")


def _environment(lock):
    """Return a virtual environment with the packages of a lock file, from the user's cache folder."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "vertex" / "upgrade-test"
    cache.mkdir(parents=True, exist_ok=True)
    interpreter = f"{sys.version} {sys.base_prefix}".encode()
    venv = cache / hashlib.sha256(interpreter + lock.read_bytes()).hexdigest()[:16]
    with venv.with_suffix(".lock").open("w") as guard:
        fcntl.flock(guard, fcntl.LOCK_EX)
        if not (venv / ".installed").exists():
            print(f"installing the packages of this commit into {venv}", flush=True)
            _install(venv, lock)
            (venv / ".installed").touch()
    return venv


def _install(venv, lock):
    log = venv.with_suffix(".log")
    pip = [venv / "bin" / "python", "-m", "pip", "install", "--disable-pip-version-check"]
    with log.open("w") as output:
        for command in ([sys.executable, "-m", "venv", "--clear", venv], [*pip, "--require-hashes", "-r", lock]):
            if subprocess.run(command, stdout=output, stderr=output, check=False).returncode:
                raise Unavailable(f"the packages of this commit were not installed: read {log}")
