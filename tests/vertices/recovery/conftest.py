"""The vertices of docs/run/recovery.md. Each test gets its own, because it destroys some."""

from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from cluster.embedded import open_servers
from tests.servers import without_embedded_servers
from tests.vertices.recovery.companies import Companies
from tests.vertices.recovery.runbook import Reader


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    """The reader, once the peers a, b and c hold `$KEY`, and b has a backup."""
    reader = Reader(tmp_path)
    with ExitStack() as stack:
        servers = stack.enter_context(closing(open_servers(without_embedded_servers(), tmpfs=True)))
        with reader.part("Create a backup key"):
            settings = {"VERTEX_BACKUP": "encrypted", "VERTEX_BACKUP_PUBLIC_KEY": reader.type().strip()}
        with reader.part("Back up a share"):
            reader.cluster = stack.enter_context(Companies(3, tmp_path / "run", servers=servers, settings=settings))
            reader.cluster.accept_cards("ab", "ac", "ba", "bc", "ca", "cb")
            reader.cluster.people("a").set_default_policy()
            reader.cluster.people("b").back_up(reader.new_key(), tmp_path / "b.backup")
            reader.type()
        with reader.part("Keep your card"):
            reader.type()
        yield reader
