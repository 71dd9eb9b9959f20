"""Settings of the interpreter for the processes that serve calls.

Huge pages and batch scheduling each save about 5 % on a virtual machine, which is close to the noise there.
"""

import ctypes
import faulthandler
import gc
import os
from contextlib import suppress
from pathlib import Path

from server.core_dumps import forbid_core_dumps

_HUGE_PAGE, _MADV_COLLAPSE = 2 << 20, 25


def collect_rarely() -> None:
    """Run the garbage collector less often. Neither imports nor the calls in flight leave much for it to free."""
    gc.set_threshold(20_000)


def tune_process() -> None:
    """Let threads work with few interruptions. Call this once all modules are loaded, and before threads start."""
    forbid_core_dumps()
    faulthandler.enable(file=2)  # otherwise a crash in compiled code leaves no line in the log; it prints no values
    gc.freeze()  # a collection of all loaded modules would take 0.1 s in the middle of a signature
    collect_rarely()
    # Otherwise a thread that wakes takes the core from the one with the interpreter's lock, and then waits for it.
    with suppress(OSError):  # a sandbox may forbid it
        os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    with suppress(OSError):
        _use_huge_pages()


def _use_huge_pages() -> None:
    """Ask Linux (6.1 or newer) to keep the loaded modules in huge pages, unless the host has turned them off.

    A call touches objects in thousands of small pages, and a virtual machine is slow to look each of them up.
    """
    if "[never]" in Path("/sys/kernel/mm/transparent_hugepage/enabled").read_text():
        return
    madvise = ctypes.CDLL(None).madvise
    for line in Path("/proc/self/maps").read_bytes().splitlines():
        addresses, rights, _, _, _, *name = line.split()
        if rights == b"rw-p" and name in ([], [b"[heap]"]):
            start, end = (int(address, 16) for address in addresses.split(b"-"))
            for page in range(start + -start % _HUGE_PAGE, end - _HUGE_PAGE + 1, _HUGE_PAGE):
                madvise(ctypes.c_void_p(page), ctypes.c_size_t(_HUGE_PAGE), _MADV_COLLAPSE)
