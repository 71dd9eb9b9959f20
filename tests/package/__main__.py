"""`python -m tests.package [SOURCE…]`: installs the package as a new user would, and uses it in an empty folder.

Each source gets a new virtual environment, so this needs a package index and takes minutes. `git` installs the last
commit. If Docker or Podman runs, the installation that `vertex init` writes is started too.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.image.engine import engine, ensure_proxy_image, free_ports, host_address, keep_bridges, run
from tests.image.installation import Installation
from tests.logs.collector import keeping_logs
from tests.package.wheel import CHECKOUT, build, files_below

SOURCES = ("wheel", "git", "sdist", "folder")


def requirements(source: str, folder: Path) -> list[str]:
    """Return what a user passes to `pip install`, one after the other."""
    if source == "git":
        return [f"git+{CHECKOUT.as_uri()}@{run('git', 'rev-parse', 'HEAD').strip()}", "vertex-mpc[demo]"]
    return [f"{CHECKOUT if source == 'folder' else build(CHECKOUT, source, folder / 'dist')}[demo]"]


def try_out(source: str, folder: Path, *, demo: bool, containers: bool) -> None:
    """Install from one source, and run the commands. Raise an error if one of them fails."""
    venv, empty = folder / "venv", folder / "empty"
    empty.mkdir()
    env = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}

    def step(program: str, *arguments: str) -> None:
        begun = time.monotonic()
        done = subprocess.run([venv / "bin" / program, *arguments], cwd=empty, env=env, capture_output=True, text=True)
        line = f"{source}: {program} {' '.join(arguments[:2])}"
        if done.returncode:
            sys.exit(f"{line} ended with {done.returncode}:\n{done.stdout[-3000:]}{done.stderr[-3000:]}")
        print(f"{line}: ok in {time.monotonic() - begun:.0f} s", flush=True)

    run(sys.executable, "-m", "venv", venv)
    for requirement in requirements(source, folder):
        step("pip", "install", requirement)
    step("pip", "check")
    installed = files_below(venv)
    step("vertex", "--help")
    step("vertex-client", "--help")
    if demo:
        step("vertex", "demo")
    host, port = host_address() if containers else "vertex.test", free_ports(2)
    step("vertex", "init", "relay", "relay", f"--url=https://{host}:{port}", "--vertex=pip")
    options = ["--name=pip", "--relay=relay/vertices/pip.json", "--operator=ann", "--operator=ben", "--uncopied"]
    step("vertex", "init", "vertex", "pip", f"--url=https://{host}:{port + 1}", *options)
    if containers:
        step("vertex", "image", "--no-pull")
        start([Installation(empty / "relay"), Installation(empty / "pip")])
        print(f"{source}: the relay and the vertex are ready", flush=True)
    written = [name for name in files_below(venv) - installed if "__pycache__" not in name]
    assert written == [], f"files were written into the virtual environment: {written}"


def start(installations: list[Installation]) -> None:
    """Start the installations, wait until they are ready, and remove them."""
    ensure_proxy_image()
    trusted = installations[0].directory.parent / "certificates"
    trusted.write_text("".join(f"{each.secret('certificate')}\n" for each in installations))
    try:
        for each in installations:
            each.compose("up", "-d")
        keep_bridges()
        for each in installations:
            each.wait_ready(trust=trusted)
    finally:
        for each in installations:
            each.remove()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.package", description=__doc__)
    parser.add_argument("sources", nargs="*", default=SOURCES[:2], metavar="|".join(SOURCES), help="default: wheel git")
    parser.add_argument("--no-demo", action="store_true", help="leave `vertex demo` out")
    parser.add_argument("--no-containers", action="store_true", help="don't build the image or start the installation")
    options = parser.parse_args()
    if unknown := set(options.sources) - set(SOURCES):
        parser.error(f"no such source: {', '.join(sorted(unknown))}")
    containers = not options.no_containers and engine() is not None
    for source in options.sources:
        with tempfile.TemporaryDirectory(prefix="vertex-package-") as folder:
            try_out(source, Path(folder), demo=not options.no_demo, containers=containers)
    if not containers:
        print("Left out: the image, and the start of the installation. They need Docker or Podman.")


if __name__ == "__main__":
    keeping_logs(main)
