"""The parts of a period's report that are about all keys and their current shares. They are only claims."""

from collections.abc import Collection, Iterator, Sequence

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
    if not (keys := _keys(starts)):
        return ""
    in_use = [key for key in keys if key.threshold is not None]
    facts = [
        f"{len(in_use)} {'key' if len(in_use) == 1 else 'keys'} in use",
        f"{len(_unrefreshed(keys))} without a refresh in this period",
        f"{len(_unrecoverable(keys))} without enough backups or a drilled kit",
    ]
    return f"Current shares: {claimed(', '.join(facts))}"


def warnings(starts: Sequence[Start], proven: Collection[str]) -> Iterator[str]:
    """Yield the keys that an auditor must not miss. `proven` are the public keys that have their own findings."""
    keys = _keys(starts)
    groups = {
        "Not refreshed in this period": _unrefreshed(keys),
        "Not recoverable if the vertices are lost": _unrecoverable(keys),
        "With old shares or copies from outside this period": [
            key for key in keys if key.old_entries and key.public_key not in proven
        ],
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
        rows = [
            (_title(key), str(key.refreshes), _duration(key.longest_seconds), _backups(key), _old_entries(key))
            for key in keys
        ]
        blocks.append(Block(f"At {claimed(start.vertex)}", (), _COLUMNS, rows))
    if blocks:
        yield Section("All keys", [_EXPLANATION], blocks)


def _keys(starts: Sequence[Start]) -> list[KeyInPeriod]:
    """Return each key once. Of several writers, the last one that still holds it counts."""
    listed = sorted((key for start in starts for key in start.keys), key=lambda key: key.threshold is not None)
    return list({key.public_key: key for key in listed}.values())


def _unrefreshed(keys: Sequence[KeyInPeriod]) -> list[KeyInPeriod]:
    return [key for key in keys if key.threshold is not None and not key.refreshes]


def _unrecoverable(keys: Sequence[KeyInPeriod]) -> list[KeyInPeriod]:
    return [key for key in keys if len(key.backups) < (key.threshold or 0) and not key.has_drilled_kit]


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


def _old_entries(key: KeyInPeriod) -> str:
    return "" if key.threshold is None else str(key.old_entries or "none")
