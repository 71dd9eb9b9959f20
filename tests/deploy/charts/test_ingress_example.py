"""Tests of the example for an ingress controller."""

import re

import pytest

from tests.deploy.charts.helm import CHARTS, CHECKOUT


@pytest.mark.parametrize(
    "file", [CHARTS / "vertex/values.yaml", CHARTS / "relay/values.yaml", CHECKOUT / "docs/run/kubernetes.md"]
)
def test_ingress_example_waits_as_long_as_the_included_proxy(file):
    [limit] = re.findall(r"timeout server (\w+)", (CHECKOUT / "deploy/proxy.cfg").read_text())
    assert set(re.findall(r"haproxy.org/timeout-server: (\w+)", file.read_text())) == {limit}
