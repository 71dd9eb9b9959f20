"""The parts of a period's report that are about all keys and their current shares. They are only claims."""

from collections.abc import Callable, Collection, Iterator, Sequence

from reshare.proofs.lines import KeyInPeriod, Start
from reshare.proofs.words import Block, Section, claimed

_COLUMNS = ("Key", "Refreshes", "Longest without one", "Current backups", "Old shares or copies")
_EXPLANATION = (
    "This table lists every key of the period, and is only the writer's claim. Any reshare counts as a refresh, and a "
    "time without one may have begun before the period. Backups and copies are those at the time of writing."
)
_NAMED = 10  # keys in one warning


def headline(starts: Sequence[Start]) -> str:
    """Return the verdict's sentence about the current shares, or empty text if no proof is about a period."""
    if not any(start.keys for start in starts):
        return ""
    in_use = len(_keys(starts, lambda key: key.threshold is not None))
    facts = [
        f"{in_use} {'key' if in_use == 1 else 'keys'} in use",
        f"{len(_keys(starts, _is_unrefreshed))} without a refresh in this period",
        f"{len(_keys(starts, _is_unrecoverable))} without enough backups or a drilled kit",
    ]
    if stolen := _keys(starts, lambda key: key.stolen > 0):
        facts.append(f"{len(stolen)} with a STOLEN share")
    if missing := _keys(starts, lambda key: key.missing > 0):
        facts.append(f"{len(missing)} with a MISSING share")
    return f"Current shares: {claimed(', '.join(facts))}"


def warnings(starts: Sequence[Start], proven: Collection[str]) -> Iterator[str]:
    """Yield the keys that an auditor must not miss. `proven` are the public keys that have their own findings."""
    groups = {
        "With a current share that is recorded as STOLEN": _keys(starts, lambda key: key.stolen > 0),
        "With a current share that is reported as MISSING": _keys(starts, lambda key: key.missing > 0),
        "Not refreshed in this period": _keys(starts, _is_unrefreshed),
        "Not recoverable if the vertices are lost": _keys(starts, _is_unrecoverable),
        "With old shares or copies from outside this period": _keys(
            starts, lambda key: key.old_entries > 0 and key.public_key not in proven
        ),
    }
    for text, found in groups.items():
        if found:
            more = f" and {len(found) - _NAMED} more" if len(found) > _NAMED else ""
            yield f"{text}: {', '.join(map(_title, found[:_NAMED]))}{more}."


def sections(starts: Sequence[Start]) -> Iterator[Section]:
    """Yield the table of all keys, with one block for each writer. The longest time without a refresh comes first."""
    blocks = []
    for start in (start for start in starts if start.keys):
        keys = sorted(start.keys, key=lambda key: -key.longest_seconds)
        blocks.append(Block(f"At {claimed(start.vertex)}", (), _COLUMNS, list(map(_row, keys))))
    if blocks:
        yield Section("All keys", [_EXPLANATION], blocks)


def _keys(starts: Sequence[Start], holds: Callable[[KeyInPeriod], bool]) -> list[KeyInPeriod]:
    """Return each key once of which any writer states something, so that no proof hides another's warning."""
    return list({key.public_key: key for start in starts for key in start.keys if holds(key)}.values())


def _is_unrefreshed(key: KeyInPeriod) -> bool:
    return key.threshold is not None and not key.refreshes


def _is_unrecoverable(key: KeyInPeriod) -> bool:
    return len(key.backups) < (key.threshold or 0) and not key.has_drilled_kit


def _row(key: KeyInPeriod) -> tuple[str, ...]:
    return (
        _title(key),
        str(key.refreshes),
        _duration(key.longest_seconds),
        _backups(key),
        str(key.old_entries or "none"),
    )


def _title(key: KeyInPeriod) -> str:
    return f"{claimed(key.name)} {key.public_key[:12]}"


def _duration(seconds: int) -> str:
    days, hours = divmod(seconds // 3_600, 24)
    return f"{days} d {hours} h"


def _backups(key: KeyInPeriod) -> str:
    if key.threshold is None:
        return "no longer held here"
    holders = f" {claimed(', '.join(name or 'an unverified holder' for name in key.backups))}" if key.backups else ""
    return f"{len(key.backups)}{holders}, {key.threshold} needed" + ("; a drilled kit" if key.has_drilled_kit else "")
