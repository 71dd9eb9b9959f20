"""Recent trouble: parties that were missing or slow, signatures that have failed, and events that the SIEM lacks."""

import re
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

import redis
from django.template.defaultfilters import pluralize
from django.utils.html import format_html

from audit import siem
from audit.names import TypedName
from console.toolkit.wording.labels import Text
from keys.sessions import lateness
from keys.sessions.lateness import Late
from keys.signing.outcomes import FAILURES_KEPT, Failure, recent_failures
from node.siem_check import BEHIND

_SHOWN, _NAMED = 5, 3  # the failures that a page shows, and the parties that a line of its health names
_KEYGEN_ID = re.compile(r"\b(vtx1[0-9a-z]{6})[0-9a-z]{20,}([0-9a-z]{6})\b")
Health = tuple[str, str, str]  # a part of the vertex, its state in words, and the tone


@dataclass(frozen=True)
class Trouble:
    """The late parties and the failed signatures, the latest first. They are not `known` while Redis is down."""

    late: list[Late] = field(default_factory=list)
    failures: list[Failure] = field(default_factory=list)
    known: bool = True

    @classmethod
    def read(cls) -> "Trouble":
        try:
            return cls(lateness.recent(), recent_failures())
        except redis.RedisError:
            return cls(known=False)

    def of_peer(self, name: str) -> "Trouble":
        """Return a peer's part. A name that operators have typed for a party is not the peer's."""
        late = [party for party in self.late if party.name == name and not isinstance(party.name, TypedName)]
        return Trouble(
            late, [failure for failure in self.failures if name in (failure.caller, *failure.signers)], self.known
        )

    @property
    def late_lines(self) -> list[dict[str, Any]]:
        """A line for each party and each way in which it was late."""
        return [
            {"name": _name(party), "how": party.how, "count": party.count, "last": party.last} for party in self.late
        ]

    @property
    def failure_lines(self) -> list[dict[str, Any]]:
        """A line for each of the last failures. The equal failures of a batch share one."""
        distinct = {(failure.message, failure.request_id): failure for failure in reversed(self.failures)}
        return [
            {
                "time": datetime.fromtimestamp(failure.time, UTC),
                "message": _KEYGEN_ID.sub(r"\1…\2", failure.message),
                "request_id": failure.request_id,
                "caller": failure.caller,
            }
            for failure in sorted(distinct.values(), key=lambda failure: -failure.time)[:_SHOWN]
        ]

    @property
    def has_earlier_failures(self) -> bool:
        """True if `failure_lines` leaves some out."""
        return len({(failure.message, failure.request_id) for failure in self.failures}) > _SHOWN

    @property
    def failed(self) -> str:
        """The number of failures in words."""
        number = len(self.failures)
        return f"{number}{' or more' if number >= FAILURES_KEPT else ''} signature{pluralize(number)} failed"

    def health(self, *, stopped: bool, silent: Text = "") -> list[Health]:
        """Return the states of signing and of the other holders. Those that are `silent` now precede earlier delays."""
        unknown = ("unknown without Redis", "warn")
        if stopped:
            signing = ("stopped: this vertex signs nothing", "bad")
        elif self.failures:
            signing = (f"{self.failed} in the last hour", "bad")
        else:
            signing = ("none failed in the last hour", "good") if self.known else unknown
        if silent:
            holders: tuple[str, str] = (format_html("not responding: {}", silent), "bad")
        else:
            holders = self._parties() if self.known else unknown
        return [("Signatures", *signing), ("Other holders", *holders)]

    def _parties(self) -> tuple[str, str]:
        for how, tone in (("missing", "bad"), ("slow", "warn")):
            if names := [_name(party) for party in self.late if party.how == how]:
                more = f" and {len(names) - _NAMED} more" if len(names) > _NAMED else ""
                return f"{how} in the last hour: {', '.join(names[:_NAMED])}{more}", tone
        return "none was late in the last hour", "good"


def siem_health() -> list[Health]:
    """Return the state of the SIEM, if there is one."""
    if (backlog := siem.backlog()) is None:
        return []
    if backlog.error:
        return [("SIEM", f"is failing because {backlog.error}", "bad")]
    if backlog.seconds > BEHIND:
        return [("SIEM", f"is behind by {backlog.events:,} event{pluralize(backlog.events)}", "warn")]
    return [("SIEM", "works", "good")]


def _name(late: Late) -> str:
    """Return a party's name. A typed one is in quotes, so that it can't pass for the name of a peer."""
    return f"“{late.name}”" if isinstance(late.name, TypedName) else late.name
