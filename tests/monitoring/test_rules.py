"""Tests of the shipped files without a cluster: promtool's checks, and each alert's cases."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests import packages
from tests.monitoring import shipped
from tests.monitoring.cases import CASES, DENIED, Case


def promtool(*arguments: str | Path) -> None:
    packages.need("prometheus")
    done = subprocess.run(["promtool", *arguments], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def selector(name: str, labels: dict[str, str]) -> str:
    return name + "{" + ", ".join(f"{label}={json.dumps(value)}" for label, value in labels.items()) + "}"


def scraped(case: Case) -> list[dict[str, str]]:
    """Return a case's series with the labels that Prometheus adds to those of a target."""
    series = []
    for given, values in ({DENIED: "0x30"} | case.series).items():
        labels = dict(re.findall(r'(\w+)="([^"]*)"', given))
        target = {} if "job" in labels else {"job": "vertex", "vertex": "a"}
        for instance in [labels["instance"]] if "instance" in labels else ["one", "two"]:
            whole = selector(given.partition("{")[0], labels | target | {"instance": instance})
            series.append({"series": whole, "values": values})
    return series


def unit_test(case: Case) -> dict[str, object]:
    """Return a case in promtool's form. The annotations must name only labels that the alert has."""
    rule, expected = shipped.ALERTS[case.alert], []
    if labels := case.fires:
        texts = {
            name: re.sub(r"\{\{ \$labels\.(\w+) \}\}", lambda found: labels[found[1]], text)
            for name, text in rule["annotations"].items()
        }
        expected.append({"exp_labels": labels | rule["labels"], "exp_annotations": texts})
    check = {"eval_time": "30m", "alertname": case.alert, "exp_alerts": expected}
    return {"name": case.name, "interval": "1m", "input_series": scraped(case), "alert_rule_test": [check]}


def test_promtool_accepts_the_rules() -> None:
    promtool("check", "rules", "--lint-fatal", shipped.RULE_FILE)


def test_promtool_accepts_the_example_configuration(tmp_path: Path) -> None:
    shutil.copytree(shipped.FOLDER, tmp_path, dirs_exist_ok=True)
    for job in shipped.example_configuration()["scrape_configs"]:
        (tmp_path / job["authorization"]["credentials_file"]).touch()
    promtool("check", "config", tmp_path / "prometheus.yaml")


@pytest.mark.parametrize("alert", shipped.ALERTS)
def test_alert_fires_only_when_it_must(alert: str, tmp_path: Path) -> None:
    cases = [case for case in CASES if case.alert == alert]
    assert {case.fires is None for case in cases} == {True, False}, "add a firing and a quiet case"
    tests = {
        "rule_files": [str(shipped.RULE_FILE)],
        "group_eval_order": [group["name"] for group in shipped.GROUPS],
        "tests": [unit_test(case) for case in cases],
    }
    promtool("test", "rules", shipped.write(tmp_path / "tests.yaml", tests))


def test_no_alert_advises_restarting_workers_because_they_may_have_the_only_root_key() -> None:
    texts = {name: rule["annotations"]["description"] for name, rule in shipped.ALERTS.items()}
    assert {
        name for name, text in texts.items() if re.search(r"(?<!Don't )\b[Rr]estart(?! only that web)", text)
    } == set()
    assert shipped.ALERTS["VertexRootKeyLost"]["labels"] == {"severity": "critical"}


def test_each_case_belongs_to_an_alert() -> None:
    assert {case.alert for case in CASES} == shipped.ALERTS.keys()


def test_each_panel_follows_the_dashboards_variables() -> None:
    variables = {variable["name"]: variable["type"] for variable in shipped.DASHBOARD["templating"]["list"]}
    assert variables == {"datasource": "datasource", "vertex": "query"}
    panels = [panel for panel in shipped.DASHBOARD["panels"] if panel["type"] != "row"]
    assert {panel["datasource"]["uid"] for panel in panels} == {"${datasource}"}
    read = {each for target in shipped.PANEL_QUERIES for each in shipped.selectors(target["expr"])}
    assert len(read) > 20
    assert [each for each in read if 'vertex="$vertex"' not in each and 'job="relay"' not in each] == []
