"""Tests that `vertex image` and `make image` refresh the base image. A script stands in for the engine."""

import os
import re
import subprocess
import sys

import pytest

from deploy.directory import PACKAGES

PULL = "pull python:3.12-slim"
VERTEX = [
    sys.executable,
    "-c",
    "import sys, deploy.image; sys.exit(deploy.image.main(sys.argv[1:]))",
    "--engine=podman",
]
MAKE = ["make", "--silent", "image", "ENGINE=podman"]


@pytest.mark.parametrize(("command", "opt_out"), [(VERTEX, "--no-pull"), (MAKE, "PULL=0")], ids=["vertex", "make"])
@pytest.mark.parametrize("case", ["online", "offline", "opted out"])
def test_base_image_is_pulled_before_the_build(tmp_path, command, opt_out, case):
    engine = tmp_path / "podman"
    engine.write_text(f'#!/bin/sh\necho "$1 $2"\ntest "$1 {case}" != "pull offline"\n')
    engine.chmod(0o755)
    options = [opt_out] if case == "opted out" else []
    environment = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}", "MAKEFLAGS": ""}
    done = subprocess.run(command + options, cwd=PACKAGES, env=environment, capture_output=True, text=True, check=True)
    assert done.stdout.splitlines() == [*([] if options else [PULL]), "build --network"]
    assert ("security updates" in done.stderr) == (case == "offline")


PINNED = f"python:3.12-slim@sha256:{'0' * 64}"


@pytest.mark.parametrize(
    "command", [[*VERTEX, f"--base={PINNED}"], [*MAKE, f"BASE_IMAGE={PINNED}"]], ids=["vertex", "make"]
)
def test_base_image_can_be_pinned_by_its_digest(tmp_path, command):
    engine = tmp_path / "podman"
    engine.write_text('#!/bin/sh\necho "$@"\n')
    engine.chmod(0o755)
    environment = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}", "MAKEFLAGS": ""}
    done = subprocess.run(command, cwd=PACKAGES, env=environment, capture_output=True, text=True, check=True)
    pull, build = done.stdout.splitlines()
    assert (pull, f"--build-arg BASE_IMAGE={PINNED} " in build) == (f"pull {PINNED}", True)
    bases = re.findall(r"(?m)^FROM (\S+)", (PACKAGES / "Dockerfile").read_text())
    assert set(bases) == {"$BASE_IMAGE", "dependencies"}
