"""Moves of several batches between today's vertices and those of the newest release."""

import pytest

from cluster import peers
from peers.plans.pacing import BATCH
from tests.tools.bench import bulk_moves
from tests.upgrade.checkout import export, resolve
from tests.upgrade.installation import FourCompanies
from tests.upgrade.releases import RELEASES

pytestmark = pytest.mark.long


def test_all_keys_move_whether_the_driver_or_the_joiner_is_older(tmp_path):
    release = RELEASES[-1]
    old = export(resolve(release.commit), tmp_path / "source", release.unlocked)
    with FourCompanies(release, old, tmp_path / "cluster") as installation:
        a, b, c, d = installation.vertices
        peers.introduce(installation)
        keys = bulk_moves.generate([a, b, c], "ed25519", 2 * BATCH + 5)

        installation.upgrade("d")
        bulk_moves.move([a, b, c, d], keys)  # raises unless all keys have moved
        installation.upgrade("a")
        bulk_moves.move([a, b, d, c], keys)

        listed = [peer for vertex in (a, b, c, d) for peer in peers.call(vertex, "GET /peers")["results"]]
        assert [peer["letters_refused"] for peer in listed] == [{}] * 12
