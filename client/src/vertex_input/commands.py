"""Programs that an option or setting names. They run without a shell, and errors never repeat their output."""

import os
import re
import selectors
import shlex
import signal
import string
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Thread
from typing import IO, cast

from vertex_input.errors import InputError

MAX_OUTPUT = 65_536  # bytes
KEY_DIGITS = "[0-9a-fA-F]{48,}"  # a key of 32 bytes, even if some digits are missing, but no GPG fingerprint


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


def output_of(
    words: list[str], stdin: bytes = b"", *, timeout: float | None = None, stderr: int | None = None
) -> bytes:
    """Run a program, and return what it prints. `stdin` must fit into a pipe.

    Its standard error goes to the file descriptor `stderr`, or else to ours.
    With a `timeout` in seconds, which needs POSIX, the program has no terminal and is killed with its children.
    Raise InputError if it can't start, and CommandFailed if it fails, takes too long or prints too much.
    """
    has_timeout = timeout is not None
    try:
        process = subprocess.Popen(
            words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stderr, start_new_session=has_timeout
        )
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


@contextmanager
def masked_stderr() -> Iterator[int]:
    """Yield a file descriptor whose data goes to our standard error, without anything that looks like a key."""
    source, sink = os.pipe()
    thread = Thread(target=_forward_masked, args=[source], name="stderr", daemon=True)
    thread.start()
    try:
        yield sink
    finally:
        os.close(sink)
        thread.join(1)  # the program may have left an agent running that keeps the pipe open


def _forward_masked(source: int) -> None:
    def write(text: bytes) -> None:
        with suppress(OSError):
            os.write(2, re.sub(KEY_DIGITS.encode(), b"[hidden]", text))

    held = b""  # digits at the end of a piece, which may be the beginning of a key
    with open(source, "rb", buffering=0) as pipe:
        while piece := pipe.read(MAX_OUTPUT):
            text = held + piece
            end = len(text.rstrip(string.hexdigits.encode()))
            write(text[:end])
            held = text[end:][-MAX_OUTPUT:]
    write(held)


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
