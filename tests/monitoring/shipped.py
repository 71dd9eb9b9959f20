"""The files of deploy/monitoring, and the queries in them."""

import json
import re
from pathlib import Path
from typing import Any

import yaml

from cluster.cluster import CHECKOUT

FOLDER = CHECKOUT / "deploy/monitoring"
RULE_FILE = FOLDER / "alerts.yaml"
GROUPS: list[dict[str, Any]] = yaml.safe_load(RULE_FILE.read_text())["groups"]
RULES = [rule for group in GROUPS for rule in group["rules"]]
ALERTS = {rule["alert"]: rule for rule in RULES if "alert" in rule}
DASHBOARD: dict[str, Any] = json.loads((FOLDER / "dashboard.json").read_text())
PANEL_QUERIES = [target for panel in DASHBOARD["panels"] for target in panel.get("targets", ())]

_GROUPING = re.compile(r"\b(?:by|on) \(([^)]*)\)")
_SELECTOR = re.compile(r"(?<![\w:$])([a-zA-Z_][\w:]*+)(?!\s*\()(\{[^}]*\})?")
_OPERATORS = {"and", "or", "unless", "group_left"}


def example_configuration() -> dict[str, Any]:
    found: dict[str, Any] = yaml.safe_load((FOLDER / "prometheus.yaml").read_text())
    return found


def write(path: Path, content: object) -> Path:
    path.write_text(yaml.safe_dump(content))
    return path


def selectors(query: str) -> set[str]:
    """Return each metric that a query reads, with its matchers: `up{job="relay"}`."""
    plain = re.sub(r"\b(?:and|or|unless)\b", "+", _GROUPING.sub("()", query))
    return {name + matchers for name, matchers in _SELECTOR.findall(plain) if name not in _OPERATORS}


def grouping_labels(query: str) -> set[str]:
    """Return the labels by which a query groups or joins."""
    return {label.strip() for labels in _GROUPING.findall(query) for label in labels.split(",")}
