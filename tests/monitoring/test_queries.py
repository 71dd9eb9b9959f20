"""Tests that the rules and the dashboard agree with the metrics of running vertices and their relay."""

import re

import pytest

from cluster.peers import VertexShare
from tests.monitoring import shipped
from tests.monitoring.prometheus import Prometheus
from tests.vertices.outside import Caller, until

OWN = '{__name__=~"(vertex|relay)_.*"}'
PANELS = [
    target | {"expr": target["expr"].replace("$vertex", "b").replace("$__rate_interval", "1m")}
    for target in shipped.PANEL_QUERIES
]
# A key, an address or an id in any encoding, or an IP address.
IDENTIFIER = re.compile(r"[0-9a-fA-F]{8}|[0-9a-zA-Z]{26}|\d+\.\d+\.\d+\.\d+")


@pytest.fixture(scope="module", autouse=True)
def used(backups: None, shares: list[VertexShare], prometheus: Prometheus) -> None:
    """Use the vertex `b`, also with keys in its paths, and wait until each panel has data."""
    share = shares[1]
    user = Caller(share.vertex.url, share.api_key)
    user.ok(f"GET /keys/{share.key_id}")
    assert user.call(f"GET /no-such-route/{share.public_key}").status >= 400
    until(lambda: bool(prometheus.query('vertex_request_seconds_count{vertex="b", route=""}')), True)
    until(lambda: [panel["expr"] for panel in PANELS if not prometheus.query(panel["expr"])], [])


def test_each_legend_names_labels_of_its_query(prometheus: Prometheus) -> None:
    def unknown(panel: dict[str, str]) -> set[str]:
        present = {label for labels, _ in prometheus.query(panel["expr"]) for label in labels}
        return set(re.findall(r"\{\{(\w+)\}\}", panel["legendFormat"])) - present

    until(lambda: {panel["expr"]: names for panel in PANELS if (names := unknown(panel))}, {})


def test_dashboard_offers_each_vertex(prometheus: Prometheus) -> None:
    [query] = [each["query"] for each in shipped.DASHBOARD["templating"]["list"] if each["name"] == "vertex"]
    [(selector, label)] = re.findall(r"^label_values\((.*), (\w+)\)$", query)
    assert prometheus.get(f"/label/{label}/values", {"match[]": selector}) == ["a", "b", "c"]


def test_prometheus_evaluates_each_rule_without_an_error(prometheus: Prometheus) -> None:
    def health() -> dict[str, str]:
        rules = [rule for group in prometheus.get("/rules")["groups"] for rule in group["rules"]]
        return {rule["name"]: rule.get("lastError") or rule["health"] for rule in rules}

    until(health, {rule.get("alert") or rule["record"]: "ok" for rule in shipped.RULES})


def test_queries_name_only_metrics_and_labels_that_exist(prometheus: Prometheus) -> None:
    """No request gets the status 500, so the test looks for 200 instead, and can't expect the record of errors."""
    faults = []
    for query in (each["expr"].replace('status="500"', 'status="200"') for each in (*shipped.RULES, *PANELS)):
        if "vertex:server_errors:" in query:
            continue
        selectors = shipped.selectors(query)
        assert selectors, query
        found = {selector: prometheus.series(selector) for selector in selectors}
        faults += [f"no series: {selector}" for selector, series in found.items() if not series]
        present = {label for series in found.values() for labels in series for label in labels}
        matched = {label for selector in selectors for label in re.findall(r"(\w+)[=!][=~]?\"", selector)}
        faults += [f"no label {label}: {query}" for label in (shipped.grouping_labels(query) | matched) - present]
    assert faults == []


def test_no_label_names_a_key_or_an_address(prometheus: Prometheus) -> None:
    servers = ("instance", "relay")
    values = {value for labels in prometheus.series(OWN) for name, value in labels.items() if name not in servers}
    assert any("keys/<" in value for value in values)
    assert [value for value in values if IDENTIFIER.search(value)] == []


def test_each_metric_explains_itself(prometheus: Prometheus) -> None:
    metadata = prometheus.get("/metadata")
    explanations = {name: each["help"] for name, [each, *_] in metadata.items() if re.match("vertex_|relay_", name)}
    assert {"vertex_ready", "relay_ready"} <= explanations.keys()
    assert [name for name, text in explanations.items() if not text] == []
