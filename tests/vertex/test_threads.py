"""Tests of what the threads of a newly started process do at the same moment."""

import subprocess
import sys

# msgspec builds a table when it first decodes a type. Before 0.23, a second thread could read it too early, and crash.
FIRST_DECODING = """
import sys, threading
import msgspec
from mpc.wire import Hash

sys.setswitchinterval(1e-6)
for _ in range(1000):
    fields = [(name, tuple[Hash, ...] | None) for name in "abcdefgh"]
    kind, together = msgspec.defstruct("Kind", fields, array_like=True), threading.Barrier(4)

    def decode():
        together.wait()
        msgspec.msgpack.decode(msgspec.msgpack.encode([None] * len(fields)), type=kind)

    threads = [threading.Thread(target=decode) for _ in range(together.parties)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
"""
CRASH = """
import ctypes
from server.tuning import tune_process

tune_process()
ctypes.string_at(0)
"""


def run(program: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)


def test_threads_can_decode_their_first_messages_at_the_same_moment() -> None:
    ended = run(FIRST_DECODING)
    assert (ended.returncode, ended.stderr) == (0, "")


def test_crash_in_compiled_code_is_logged_with_its_place() -> None:
    assert "in string_at" in run(CRASH).stderr
