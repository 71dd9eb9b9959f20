"""Tests of the test network itself."""

import sys
from contextlib import ExitStack

import pytest

from cluster.hosts import Network
from cluster.ports import reserve_port
from cluster.process import StartError

CONNECT = "import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=3)"


@pytest.fixture(scope="module")
def network(tmp_path_factory):
    with ExitStack() as stack:
        yield Network(tmp_path_factory.mktemp("network"), stack)


def test_router_has_no_route_out(network):
    assert network.router.run("ip", "route", "show", "default") == ""


def test_cut_drops_packets_silently_until_it_ends(network):
    near, far, port = network.add_host("near"), network.add_host("far", is_distant=True), reserve_port()
    network.name(far.address, "far.test")
    command = sys.executable, "-c", CONNECT, "far.test", str(port)
    with network.cut(near, far.address, port), pytest.raises(StartError, match="timed out"):
        near.run(*command)
    with pytest.raises(StartError, match="refused"):
        near.run(*command)
