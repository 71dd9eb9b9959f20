"""Clients that sign without a pause during the drill, and record the result of each call."""

import time
from collections.abc import Sequence
from dataclasses import dataclass
from threading import Event, Thread

import httpx

from tests.vertices.outside import Party, in_parallel, room, sign_body

# A vertex that is down can't tell the room, so its partner would wait for a minute, and the client with it.
WAIT = "wait=5"


@dataclass(frozen=True, slots=True)
class Call:
    """A party's request for a signature. `error` is empty if the request succeeded."""

    party: str
    begun: float
    seconds: float
    error: str


class Signing:
    """A context manager that runs one client for each quorum. Each client signs repeatedly until the `with` block
    ends.
    """

    def __init__(self, quorums: Sequence[Sequence[tuple[str, Party]]]) -> None:
        self.calls: list[Call] = []
        self.clients = len(quorums)
        self._stop = Event()
        self._threads = [Thread(target=self._sign, args=(quorum,)) for quorum in quorums]

    def __enter__(self) -> "Signing":
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def _sign(self, quorum: Sequence[tuple[str, Party]]) -> None:
        while not self._stop.is_set():
            begun = time.monotonic()
            try:
                name = room(quorum[0][1], len(quorum))
            except (AssertionError, httpx.HTTPError) as error:
                self._record(quorum[0][0], begun, str(error))
                time.sleep(0.2)
                continue
            in_parallel(*(lambda each=each, name=name: self._ask(*each, name) for each in quorum))

    def _ask(self, company: str, party: Party, name: str) -> None:
        begun, error = time.monotonic(), ""
        try:
            answer = party.user.call(f"POST /{party.scheme}/sign", sign_body(party, name), prefer=WAIT)
            if answer.status != 200:
                error = f"{answer.status} {answer.body}"
        except httpx.HTTPError as failure:
            error = repr(failure)
        self._record(company, begun, error)

    def _record(self, company: str, begun: float, error: str) -> None:
        self.calls.append(Call(company, begun, time.monotonic() - begun, error))

    def failed(self, since: float, until: float = float("inf")) -> list[Call]:
        """Return the failed calls that began at the time `since` or later, and before the time `until`."""
        return [call for call in self.calls if call.error and since <= call.begun < until]

    def signed(self, since: float) -> int:
        """Return the number of calls that began at the time `since` or later and returned a signature."""
        return sum(not call.error for call in self.calls if call.begun >= since)
