"""A short run of the benchmark that counts network trips."""

from unittest.mock import patch

import pytest

from cluster.distant import DistantCluster
from tests.tools.bench import delay


def test_trips_are_the_slope_of_time_against_delay(tmp_path):
    shorter = patch.multiple(delay, ROUNDS=1, IDLE=0, LONG_IDLE=1)
    with shorter, DistantCluster(delay.PARTIES, tmp_path, operators=False) as cluster:
        figures = list(delay.measure(cluster))
    assert [figure.bar for figure in figures] == [9, 11, 17] * 2 + [None] * 3
    for figure in figures:
        assert figure.value * delay.DELAY / 1000 == pytest.approx(figure.more["s"] - figure.more["near s"])
        assert figure.more["s"] > 6 * delay.DELAY / 1000, "the protocol's rounds must all pass the delay"
