"""Interruptions of a keystore operation at each of its steps, to test that the keystore survives them.

With files and PKCS#11 tokens, the process is killed before the step. With Vault, a request or its answer is lost.
"""

import itertools
import os
import signal
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from keystore import Keystore, KeystoreUnavailable
from keystore.token import Token
from tests.keystore.providers import Provider, Vault
from tests.keystore.vault_proxy import Fault

Work = Callable[[Provider], object]
# System calls that write data to disk or change names in a directory. The process can be killed before each of them.
_SYSTEM_CALLS = ("fsync", "link", "rename", "unlink", "pwrite")
_MOST_STEPS = 200


def interrupted_runs(provider: Provider, work: Work) -> Iterator[bool]:
    """Interrupt `work` at its first step, then run it again and interrupt it at its second step, and so on.

    Yield after each run whether `work` was completed, and stop after the first completed run. With Vault, do this
    twice: first lose requests, then lose answers.
    """
    runs: list[Callable[[int], bool]] = [lambda step: _killed(provider, work, step)]
    if isinstance(provider, Vault):
        runs = [partial(_lost, provider, work, fault) for fault in (Fault.LOST, Fault.UNANSWERED)]
    for run in runs:
        for step in range(_MOST_STEPS):
            completed = run(step)
            assert not (completed and step == 0), "nothing was interrupted"
            yield completed
            if completed:
                break
        else:
            raise AssertionError("the operation was interrupted in every run")


def _lost(provider: Vault, work: Work, fault: str, step: int) -> bool:
    seen = itertools.count()

    def plan(request: str) -> str | None:
        changes = request.startswith(("POST vertex-transit/keys", "DELETE", "POST vertex-kv"))
        return fault if changes and next(seen) == step else None

    provider.server.fault = plan
    try:
        work(provider)
    except KeystoreUnavailable:
        return False
    finally:
        provider.server.fault = lambda request: None
    return True


def _killed(provider: Provider, work: Work, step: int) -> bool:
    child = os.fork()
    if child == 0:  # the child process, which must not continue with the tests
        try:
            _kill_before(step)
            work(provider)
            os._exit(0)
        finally:
            os._exit(1)
    _, status = os.waitpid(child, 0)
    if os.WIFSIGNALED(status):
        assert os.WTERMSIG(status) == signal.SIGKILL
        return False
    assert os.waitstatus_to_exitcode(status) == 0, "the child process failed for another reason"
    return True


def _kill_before(step: int) -> None:
    """Make this process kill itself just before the step with this number, counted from 0."""
    seen = itertools.count()

    def before(call: Callable[..., Any]) -> Callable[..., Any]:
        def counted(*args: Any, **kwargs: Any) -> Any:
            if next(seen) == step:
                os.kill(os.getpid(), signal.SIGKILL)
            return call(*args, **kwargs)

        return counted

    for name in _SYSTEM_CALLS:
        setattr(os, name, before(getattr(os, name)))
    for name in ("make", "destroy"):
        setattr(Token, name, before(getattr(Token, name)))


def after_opening(work: Callable[[Keystore], object]) -> Work:
    """Return a function for `interrupted_runs` that opens the keystore and then calls `work` with it."""
    return lambda provider: work(provider.open())
