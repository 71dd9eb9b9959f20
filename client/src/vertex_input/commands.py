"""Programs that an option or setting names. They run without a shell, and errors never repeat their output."""

import os
import selectors
import shlex
import signal
import subprocess
import time
from contextlib import suppress
from typing import IO, cast

from vertex_input.errors import InputError

MAX_OUTPUT = 65_536  # bytes


class CommandFailed(InputError):
    """A program has started, but gave no usable output. The message begins with the program's name."""


def words_of(command: str) -> list[str]:
    """Split a command as a POSIX shell does. Raise InputError, whose message lacks the option's name."""
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise InputError(f"can't be parsed: {error}") from None
    if not words:
        raise InputError("is empty: specify a program, or remove the option")
    return words


def output_of(words: list[str], stdin: bytes = b"", *, timeout: float | None = None) -> bytes:
    """Run a program, and return what it prints. Its standard error goes to ours. `stdin` must fit into a pipe.

    With a `timeout` in seconds, which needs POSIX, the program has no terminal and is killed with its children.
    Raise InputError if it can't start, and CommandFailed if it fails, takes too long or prints too much.
    """
    has_timeout = timeout is not None
    try:
        process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=has_timeout)
    except OSError as error:
        raise InputError(f"can't start {words[0]}: {error.strerror}") from None
    with process:
        try:
            with suppress(BrokenPipeError), cast("IO[bytes]", process.stdin) as pipe:
                pipe.write(stdin)
            stdout = cast("IO[bytes]", process.stdout)
            output = stdout.read(MAX_OUTPUT + 1) if timeout is None else _read_within(process, stdout, timeout)
            if len(output) > MAX_OUTPUT:
                raise CommandFailed(f"{words[0]} printed more than {MAX_OUTPUT:,} bytes")
        except BaseException as error:
            if has_timeout:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
            process.kill()
            if isinstance(error, subprocess.TimeoutExpired):
                raise CommandFailed(f"{words[0]} did not finish within {timeout:g} seconds") from None
            raise
    if process.returncode:
        raise CommandFailed(f"{words[0]} exited with status {process.returncode}")
    return output


def _read_within(process: "subprocess.Popen[bytes]", stdout: IO[bytes], timeout: float) -> bytes:
    """Read until the process has ended or has printed too much. Raise TimeoutExpired."""
    deadline, output = time.monotonic() + timeout, b""
    with selectors.DefaultSelector() as selector:
        selector.register(stdout, selectors.EVENT_READ)
        while len(output) <= MAX_OUTPUT:
            if (left := deadline - time.monotonic()) <= 0 or not selector.select(left):
                raise subprocess.TimeoutExpired("", timeout)
            if not (piece := os.read(stdout.fileno(), MAX_OUTPUT + 1)):
                process.wait(deadline - time.monotonic())
                break
            output += piece
    return output
