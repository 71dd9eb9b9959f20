"""Tests of the scripts in deploy/bin, which run commands in containers. A script stands in for the engine."""

import os
import subprocess

import pytest

from deploy.directory import PACKAGES
from vertex.command import STANDALONE

ENGINE = """#!/bin/sh
case "$NO_WORKER $*" in 1*" exec "*) exit 1 ;; esac
case $1 in
    info) echo "$INFO"; test "$(basename "$0")" = "$RUNNING" ;;
    image) test "$3" = vertex ;;
    *) echo "$(basename "$0") $*"; cat ;;
esac
"""


@pytest.fixture
def run(tmp_path):
    """A function that runs a command line in an empty directory, with these variables."""
    (tmp_path / "bin").mkdir()
    for name in ("docker", "podman", "podman-compose"):
        (tmp_path / "bin" / name).write_text(ENGINE)
        (tmp_path / "bin" / name).chmod(0o755)
    defaults = {"PATH": f"{PACKAGES}/deploy/bin:{tmp_path}/bin:{os.defpath}", "RUNNING": "docker"}

    def run(line, stdin=subprocess.DEVNULL, **variables):
        how = {"cwd": tmp_path, "env": defaults | variables, "stdin": stdin}
        return subprocess.run(["sh", "-c", line], capture_output=True, text=True, check=False, **how)

    return run


@pytest.mark.parametrize("command", STANDALONE)
def test_standalone_command_runs_in_the_image_or_names_its_replacement(run, command):
    done = run(f"touch vertex.env; vertex {command} argument")
    if command in ("init", "kit", "backup_open", "verify_moves"):
        assert done.stdout.startswith("docker run ")
        assert done.stdout.endswith(f" vertex vertex {command} argument\n")
    else:
        assert (done.returncode, done.stdout) == (1, "")
        assert f"`make {command}`" in done.stderr or "`docker compose up -d`" in done.stderr


@pytest.mark.parametrize(("engine", "compose"), [("docker", "docker compose"), ("podman", "podman-compose")])
def test_other_commands_run_in_the_worker_or_else_in_a_new_one(run, engine, compose):
    assert run("touch vertex.env; vertex doctor", RUNNING=engine).stdout == f"{compose} exec -T worker vertex doctor\n"
    without_worker = run("vertex stop", RUNNING=engine, NO_WORKER="1")
    assert without_worker.stdout == f"{compose} run --rm --no-deps -T worker vertex stop\n"


@pytest.mark.parametrize(
    ("engine", "info", "is_rootless"),
    [
        ("docker", " Security Options:\n  seccomp", False),
        ("docker", " Security Options:\n  rootless", True),
        ("podman", "    rootless: false", False),
        ("podman", "    rootless: true", True),
    ],
)
def test_files_belong_to_the_caller(run, engine, info, is_rootless):
    program, *words = run("vertex init", RUNNING=engine, INFO=info).stdout.split()
    user = "0" if is_rootless else f"{os.getuid()}:{os.getgid()}"
    assert (program, words[words.index("--user") + 1]) == (engine, user)


@pytest.mark.parametrize("engine", ["docker", "podman"])
@pytest.mark.parametrize("line", ["vertex init", "vertex-client keys"])
def test_output_reaches_no_log(run, engine, line):
    assert " --log-driver none " in run(line, RUNNING=engine).stdout


@pytest.mark.parametrize("line", ["vertex-client import", "vertex ensure_operators"])
def test_command_with_redirected_output_reads_a_pipe_but_not_the_terminal(run, line):
    keyboard, terminal = os.openpty()
    with open(keyboard, "wb", buffering=0) as typed, open(terminal, "rb"):
        typed.write(b"secret\n\x04\x04")
        done = run(f"touch vertex.env; {line}", stdin=terminal)
    assert (done.returncode, "secret" in done.stdout) == (0, False)
    assert run(f"echo secret | {line}").stdout.endswith("secret\n")


def test_selinux_lets_a_command_read_the_directory(run):
    assert " --security-opt label=disable " in run("vertex init", RUNNING="podman").stdout


def test_client_uses_the_directorys_configuration_unless_a_variable_names_a_vertex(run):
    assert "--env VERTEX_CLIENT_CONFIG " in run("vertex-client keys").stdout
    words = run("vertex-client keys", VERTEX_CLIENT_URL="https://a.test", VERTEX_CLIENT_TOKEN="secret").stdout.split()
    assert {word for word in words if "VERTEX" in word} == {"VERTEX_CLIENT_URL", "VERTEX_CLIENT_TOKEN"}


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("RUNNING=none vertex init", "install or start one"),
        ("VERTEX_IMAGE=missing vertex init", "make image"),
        ("vertex doctor", "change to the directory"),
    ],
)
def test_failure_says_what_to_do(run, line, advice):
    done = run(line)
    assert (done.returncode, done.stdout, advice in done.stderr) == (1, "", True)
