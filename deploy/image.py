"""Build the container image that the Compose files use, with Docker or Podman."""

import argparse
import hashlib
import re
import shutil
import subprocess
import sys
import tempfile
from base64 import urlsafe_b64encode
from importlib.metadata import distribution
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

from deploy.directory import PACKAGES
from vertex.version import VERSION

IMAGE = f"vertex:{VERSION}"
# The Dockerfile and the files that it copies. Only the wheel has this folder (pyproject.toml).
CONTEXT = PACKAGES / "deploy/context"
ENGINES = ("docker", "podman")
# Files of the package's metadata that the installer has written.
_INSTALLERS_FILES = ("RECORD", "INSTALLER", "REQUESTED", "direct_url.json")


def main(arguments: list[str], prog: str = "vertex image") -> int:
    """Run the command. Return its exit code."""
    parser = argparse.ArgumentParser(prog=prog, description=__doc__)
    parser.add_argument("--engine", choices=ENGINES, help="container engine (default: the first one that is running)")
    parser.add_argument("--no-pull", action="store_true", help="use the local base image without updating it")
    parser.add_argument("--base", metavar="IMAGE", help="base image, such as python:3.12-slim@sha256:… to pin it")
    given = parser.parse_args(arguments)
    candidates = [given.engine] if given.engine else ENGINES
    engine = next(filter(_runs, candidates), None)
    if engine is None:
        print(f"image: {' or '.join(candidates)} must be running: install or start it", file=sys.stderr)
        return 1
    with tempfile.TemporaryDirectory(prefix="vertex-image-") as temporary:
        context = write_context(Path(temporary)) if CONTEXT.is_dir() else PACKAGES
        options = ["--network", "host", "--tag", IMAGE, "--tag", "vertex", "--build-arg", f"VERSION={VERSION}"]
        base = given.base or re.findall(r"(?m)^ARG BASE_IMAGE=(\S+)", (context / "Dockerfile").read_text("utf-8"))[0]
        options += ["--build-arg", f"BASE_IMAGE={base}"]
        # `build --pull` would fail on a host that reaches no registry.
        pull_failed = not given.no_pull and subprocess.run([engine, "pull", base], check=False).returncode != 0
        status = subprocess.run([engine, "build", *options, context], check=False).returncode
    if pull_failed:
        print(f"image: could not pull {base}, so the image may lack security updates", file=sys.stderr)
    return status


def about_image() -> list[str]:
    """Return a line that tells the operator how to get the image."""
    return [f"The containers need the image {IMAGE}, which `make image` or `vertex image` builds."]


def _runs(engine: str) -> bool:
    if shutil.which(engine) is None:
        return False
    return subprocess.run([engine, "info"], capture_output=True, check=False).returncode == 0


def write_context(directory: Path) -> Path:
    """Write all that the Dockerfile needs into a directory, and return it. The package must be installed."""
    shutil.copytree(CONTEXT, directory, dirs_exist_ok=True, ignore=shutil.ignore_patterns("__pycache__"))
    _pack_wheel(directory / f"vertex_mpc-{VERSION}-py3-none-any.whl")
    return directory


def _pack_wheel(wheel: Path) -> None:
    """Pack the installed package as a wheel again, because pip doesn't keep the wheel that it has installed."""
    record = f"vertex_mpc-{VERSION}.dist-info/RECORD"
    lines = [f"{record},,"]
    with ZipFile(wheel, "w") as archive:
        for file in sorted(distribution("vertex-mpc").files or ()):
            if file.parts[0] == ".." or file.suffix == ".pyc" or file.name in _INSTALLERS_FILES:
                continue
            content = file.read_binary()
            archive.writestr(ZipInfo(str(file)), content, ZIP_DEFLATED)  # without a date, so that builds are cached
            digest = urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
            lines.append(f"{file},sha256={digest},{len(content)}")
        archive.writestr(ZipInfo(record), "\n".join(lines))
