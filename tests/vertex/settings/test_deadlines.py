"""Tests that timeouts which depend on each other fit together, or get a warning at startup."""

import re

import pytest
from vertex_client import access, exchange

from keys.sessions import runner
from peers.plans import pacing
from peers.signing.received_invitations import FILLS_WITHIN
from tests.suites.table import CHECKOUT
from tests.vertex.settings.loading import REQUIRED
from vertex import deadlines, environment
from vertex.variables import LONGEST_PEER_TIMEOUT, SETTINGS

CASES = {
    "defaults": ({}, []),
    "longest peer timeout": ({"VERTEX_PEER_TIMEOUT": "10"}, []),
    "just below the limits": ({"VERTEX_SYNC_TIMEOUT": "74", "VERTEX_RULE_TIMEOUT": "9"}, []),
    "longer than the proxy waits": ({"VERTEX_SYNC_TIMEOUT": "75"}, ["VERTEX_SYNC_TIMEOUT"]),
    "longer than a round": ({"VERTEX_RULE_TIMEOUT": "10"}, ["VERTEX_RULE_TIMEOUT"]),
    "short lease": ({"VERTEX_LEASE": "2"}, ["VERTEX_RULE_TIMEOUT", "VERTEX_PEER_TIMEOUT"]),
}


@pytest.mark.parametrize(("variables", "named"), CASES.values(), ids=CASES)
def test_timeout_that_outlasts_its_limit_gets_a_warning_but_is_accepted(variables, named):
    env = environment.read(REQUIRED | variables)
    assert (env.problems, [warning.split()[0] for warning in env.warnings]) == ({}, named)


def test_limits_are_those_of_the_proxy_the_runner_and_the_client():
    [proxy] = re.findall(r"timeout server (\d+)s", (CHECKOUT / "deploy/proxy.cfg").read_text())
    assert (int(proxy), runner.ROUND_WAIT) == (deadlines.PROXY_WAIT, deadlines.ROUND_WAIT)
    assert exchange.ROOM_RETRY_FOR < SETTINGS["VERTEX_SYNC_TIMEOUT"].default < deadlines.PROXY_WAIT < access.TIMEOUT
    assert FILLS_WITHIN.total_seconds() > LONGEST_PEER_TIMEOUT


@pytest.mark.parametrize(("sweep", "pause"), [(0.5, 75), (2, 300), (60, 300)])
def test_driver_asks_about_a_queued_plan_before_the_others_miss_it(settings, sweep, pause):
    settings.VERTEX_SWEEP = sweep
    assert pacing.queued_pause() == pause <= pacing.ASKS_WITHIN
