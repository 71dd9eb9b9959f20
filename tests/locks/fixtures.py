"""The fixtures that fail a test in which a statement has broken the order of locks, or has gone around a guard."""

from pathlib import Path

import pytest

from cluster import vertex
from tests.locks import watching


@pytest.fixture(scope="session", autouse=True)
def lock_faults(tmp_path_factory):
    """The open file to which this process and its real vertices append their faults."""
    path, base_env = tmp_path_factory.mktemp("locks") / "faults", vertex.base_env
    path.touch()
    watching.watch(path)
    watched = {watching.VARIABLE: str(path), "PYTHONPATH": str(Path(__file__).parent / "site")}
    with pytest.MonkeyPatch.context() as patch, path.open() as file:
        patch.setattr(vertex, "base_env", lambda: base_env() | watched)
        yield file


@pytest.fixture(autouse=True)
def locks_are_in_order(lock_faults):
    yield
    faults = "".join(sorted(set(lock_faults.readlines())))
    assert not faults, f"These statements break order.py or protected.py in tests/locks:\n{faults}"
