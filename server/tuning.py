"""Settings of the interpreter for the processes that serve calls."""

import faulthandler
import gc

from server.core_dumps import forbid_core_dumps


def collect_rarely() -> None:
    """Run the garbage collector less often. Neither imports nor the calls in flight leave much for it to free."""
    gc.set_threshold(20_000)


def keep_loaded_objects() -> None:
    """Let the garbage collector skip all present objects, such as the loaded modules.

    Visiting them would take 0.1 s in the middle of a signature, and several times as long when a command exits.
    """
    gc.freeze()


def tune_process() -> None:
    """Forbid core dumps, log crashes, and keep garbage collections short. Call this once all modules are loaded."""
    forbid_core_dumps()
    faulthandler.enable(file=2)  # otherwise a crash in compiled code leaves no line in the log; it prints no values
    keep_loaded_objects()
    collect_rarely()
