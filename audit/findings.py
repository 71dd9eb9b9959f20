"""The faults after which the check of a log continues, so that an old and known fault can't hide a new one."""

from collections.abc import Iterable, Iterator
from itertools import chain as joined
from types import TracebackType
from typing import Self

from audit import chain
from audit.files import UnreadableInput
from audit.heads import RENEWED, KeyChange
from audit.passkey_proofs import SignatureCheck

SEALED = "audit.sealed"
MAX_GAPS = 100  # the check ends at a further one
MAX_LISTED = 100  # further faults of passkeys are only counted


class Findings:
    """A context manager around the whole check of a log. At its end, it raises what `verify` has passed over.

    That is Broken, which lists the faults, or UnreadableInput if the only faults are archived segments that were not
    given. A gap counts as archived if the log's own `audit.sealed` events name its start and the hash at its end.
    """

    def __init__(self) -> None:
        self._faults: list[chain.Broken] = []
        self.key_changes: list[KeyChange] = []  # those that the log states, in order
        self._unlisted = 0
        self._starts: set[str] = set()  # the numbers of the check's and of each segment's first event
        self._sealed: set[tuple[str, str]] = set()  # the number and hash of each segment's last event

    def verify(
        self, entries: Iterable[chain.Entry], claims: list[chain.Claim], *, after: tuple[int, bytes], passkeys: bool
    ) -> tuple[int, bytes]:
        """Do what `chain.verify` does, but continue after gaps and, if `passkeys` are checked, after their faults."""
        signatures = SignatureCheck(whole=after[0] == 0)
        self._starts.add(str(after[0] + 1))

        def check(entry: chain.Entry) -> None:
            if entry.action == SEALED:
                self._starts.add(str(entry.data.get("first")))
                self._sealed.add((str(entry.data.get("last")), str(entry.data.get("hash"))))
            if entry.action == RENEWED:
                self.key_changes.append(KeyChange.stated_in(entry))
            try:
                if passkeys:
                    signatures(entry)
            except chain.Broken as fault:
                if len(self._faults) < MAX_LISTED:
                    self._faults.append(fault)
                else:
                    self._unlisted += 1

        rest: Iterator[chain.Entry] = iter(entries)
        first: list[chain.Entry] = []
        for _ in range(MAX_GAPS):
            try:
                return chain.verify(joined(first, rest), claims, after=after, check=check)
            except chain.Gap as gap:
                self._faults.append(gap)
                first, after = [gap.found], (gap.found.seq - 1, gap.found.previous)
                signatures = SignatureCheck(whole=False)
        return chain.verify(joined(first, rest), claims, after=after, check=check)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        if error is not None and not isinstance(error, Exception):
            return
        archived = [fault for fault in self._faults if isinstance(fault, chain.Gap) and self._is_archived(fault)]
        if faults := [fault for fault in self._faults if fault not in archived]:
            lines = [faults[0].reason, *map(str, faults[1:])]
            if self._unlisted:
                lines.append(f"{self._unlisted} more events have no valid signature by a passkey")
            lines += map(_describe, archived)
            lines.append("The rest of the log passed the check" if error is None else f"The check ended early: {error}")
            raise chain.Broken(faults[0].seq, "\n".join(lines)) from error
        if archived and error is None:
            last = archived[-1].found
            raise UnreadableInput(
                f"{'; '.join(map(_describe, archived))}. Pass the segment files in order, or check only the later "
                f"events with --after {last.seq - 1}:{last.previous.hex()}"
            )

    def _is_archived(self, gap: chain.Gap) -> bool:
        return str(gap.seq) in self._starts and (str(gap.found.seq - 1), gap.found.previous.hex()) in self._sealed


def _describe(gap: chain.Gap) -> str:
    return f"events {gap.seq} to {gap.found.seq - 1} are archived, and their segment files were not given"
