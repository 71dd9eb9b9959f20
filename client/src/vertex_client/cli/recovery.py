"""The advice for a command that failed or was interrupted after it may have taken effect.

Following the advice must never perform the action twice. Every command that changes state needs a row in `RECOVERY`.
"""

import shlex
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from vertex_client._effects import Effects

_UNKNOWN = "the command may have taken effect"


@dataclass(frozen=True)
class Recovery:
    """The advice for one command.

    `check` is the command that shows the outcome, and may use the failed command's parameters. `with_key` replaces
    `advice` if the request had an Idempotency-Key that `--idempotency-key` can send again.
    """

    advice: str
    check: str = ""
    with_key: str = "the vertex may have received the request: {resume}"


def _check_first(check: str, condition: str) -> Recovery:
    wait = "or may still do so: wait two minutes, run `{check}`"  # twice the default time limit of a vertex
    return Recovery(f"{_UNKNOWN}, {wait}, and rerun the command only {condition}", check)


_REPEAT = Recovery(f"{_UNKNOWN}: it is safe to retry, but the vertex may then report that nothing is left to do")
_SIGN = Recovery(
    "the vertices may have signed, or may still sign: rerun exactly this command, and don't sign a replacement",
    with_key="the vertex may have signed, or may still sign: {resume}, and don't sign a replacement",
)
_PAYMENT = Recovery(
    "don't make a new payment; " + _check_first("", "if the payment has no new version").advice,
    "payments show {payment}",
    "don't make a new payment; the vertex may have signed the new version: {resume}",
)
_NEW_KEY = _check_first("keys", "if the new key is not listed")
_NEW_SHARES = _check_first("keys", "if the key has no new generation. The `status` command lists open reshares")
_DECISION = _check_first("decisions list --all", "if no new decision is listed for it")

RECOVERY = {
    "abort": _REPEAT,
    "backup agree": _REPEAT,
    "backup restore": Recovery(
        f"{_UNKNOWN}: it is safe to retry. If the vertex already has the share, attach its policy, "
        "and pass its public key to the `backup agree` command"
    ),
    "backup save": Recovery(
        "the vertex may have exported the share, and its ledger then lists a backup even if you have no file. "
        "A lost backup can't be fetched again: rerun the command to export another copy of the same share"
    ),
    "cancel": _REPEAT,
    "carry": _REPEAT,
    "confirm": _REPEAT,
    "continue": _REPEAT,
    "custodians enrol": _DECISION,
    "custodians remove": _REPEAT,
    "decisions approve": _REPEAT,
    "decisions reject": _REPEAT,
    "import": _NEW_KEY,
    "keygen": _NEW_KEY,
    "kits add-drills": _REPEAT,
    "kits make": _DECISION,
    "move": _check_first("keys", "for the keys that have no new generation"),
    "payments cancel": _PAYMENT,
    "payments speed-up": _PAYMENT,
    "peers accept": _DECISION,
    "peers found": _DECISION,
    "peers limit": _REPEAT,
    "peers lost": _DECISION,
    "peers refuses": _DECISION,
    "peers relay-revoked": _REPEAT,
    "peers remove": _REPEAT,
    "peers resume": _DECISION,
    "peers stolen": _DECISION,
    "peers suspend": _REPEAT,
    "psbt": _SIGN,
    "refresh": _NEW_SHARES,
    "renewal continue": _REPEAT,
    "renewal prepare": _REPEAT,
    "renewal switch": _DECISION,
    "rename": _REPEAT,
    "reshare": _NEW_SHARES,
    "sign": _SIGN,
    "standing-approvals end": _REPEAT,
    "users create": Recovery(
        f"{_UNKNOWN}: it is safe to retry with --at for the vertices that have no token file. "
        "Where the user already exists, issue a new API key in the console, and revoke the lost one"
    ),
    "waive": _REPEAT,
}


@dataclass
class RunningCommand:
    """A command that changes state. `command_line` formats another command with the same configuration."""

    recovery: Recovery
    parameters: Mapping[str, Any]
    command_line: Callable[..., str]
    effects: Effects = field(default_factory=Effects)
    failure_printed: bool = False

    @property
    def may_have_acted(self) -> bool:
        return self.effects.any_unknown or self.effects.any_accepted

    @property
    def idempotency_key(self) -> str | None:
        return self.effects.calls[-1].idempotency_key if self.effects.calls else None

    def advice(self) -> str:
        """Return how to learn the command's outcome without acting twice."""
        if key := self.idempotency_key:
            return self.recovery.with_key.format(resume=resume_with(key))
        words = [word.format_map(self.parameters) for word in self.recovery.check.split()]
        at = self.parameters.get("at")  # a list, for commands that call several vertices
        return self.recovery.advice.format(check=self.command_line(*words, at=at if isinstance(at, str) else None))


running: ContextVar[RunningCommand | None] = ContextVar("running_command", default=None)


def resume_with(idempotency_key: str) -> str:
    """Return the advice to send the same request again."""
    return f"rerun the command with --idempotency-key {shlex.quote(idempotency_key)}"
