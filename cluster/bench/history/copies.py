"""A long history of a vertex's only key, made of copies of the rows that one real refresh has left."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import date, timedelta
from hashlib import sha256
from uuid import UUID

from cluster.bench.history import queries
from cluster.bench.queries import Connection

_ID = re.compile(r'[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?<=[x"])[0-9a-f]{64}(?=")')
_DATE = re.compile(r"\d{4}-\d\d-\d\d(?=T)")
# Other rows keep their dates, or else the vertex would delete them during the measurement.
_DATED = ("keys_keyshare", "reshare_reshare", "audit_deletion", "audit_holding")


class History:
    """The database of one vertex. Copies have their own ids and hashes, so their signatures are not valid."""

    def __init__(self, database: Connection) -> None:
        self._database = database

    @contextmanager
    def original_day(self) -> Iterator[None]:
        """Remember which rows the block adds. It must refresh the key once."""
        before, old = queries.all_rows(self._database), queries.active_share(self._database)
        yield
        self._added = queries.all_rows(self._database).keys() - before.keys()
        self._lasting = set(_ID.findall("".join(before.values())))
        self._successors = dict(zip(old, queries.active_share(self._database), strict=True))

    def extend(self, days: int) -> int:
        """Date the real generations a day apart, and add copies of the original day. Return the number of shares."""
        queries.spread_generations(self._database)
        rows = [(name[0], row) for name, row in queries.all_rows(self._database).items() if name in self._added]
        with self._database.transaction():
            for table, row in sorted(rows, key=lambda each: each[0] == "audit_event"):  # an event checks foreign keys
                copies = [json.loads(self._copy(table, row, day, days)) for day in range(days, 0, -1)]
                queries.insert(self._database, table, copies)
        return queries.count_shares(self._database)

    def _copy(self, table: str, row: str, day: int, days: int) -> str:
        def renamed(found: re.Match[str]) -> str:
            if found[0] not in self._successors:
                return found[0] if found[0] in self._lasting else _id_on(day, found[0])
            if day == days and "-" in found[0]:  # the oldest copy follows a real share
                return found[0]
            return _id_on(day + 1, self._successors[found[0]])

        if table in _DATED:
            row = _DATE.sub(lambda found: str(date.fromisoformat(found[0]) - timedelta(days=day)), row)
        return _ID.sub(renamed, row)


def _id_on(day: int, original: str) -> str:
    digest = sha256(f"{day} {original}".encode()).digest()
    return str(UUID(bytes=digest[:16])) if "-" in original else digest.hex()
