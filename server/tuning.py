"""Settings of the interpreter for the processes that serve calls. docs/performance.md says what they save."""

import gc
import os
from contextlib import suppress


def tune_process() -> None:
    """Let threads work with few interruptions. Call this once all modules are loaded, and before threads start."""
    gc.freeze()  # a collection of all loaded modules would take 0.1 s in the middle of a signature
    gc.set_threshold(20_000)  # the objects of the calls in flight are freed without a collection
    # Otherwise a thread that wakes takes the core from the one with the interpreter's lock, and then waits for it.
    with suppress(OSError):  # a sandbox may forbid it
        os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
