"""The rendering of a chart with the real Helm, and named sets of values."""

import json
import os
import subprocess
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pytest
import yaml

from cluster.process import StartError
from tests.deploy.programs import HELM

CHECKOUT = Path(__file__).resolve().parents[3]
CHARTS = CHECKOUT / "deploy/charts"
VALUES = Path(__file__).resolve().parent / "values"
# Each set is a chart, and the files in values/ that are added to the chart's least values.
SETS = {
    "least": ("vertex",),
    "shared": ("vertex", "shared"),
    "pkcs11": ("vertex", "pkcs11"),
    "vault": ("vertex", "vault", "extras"),
    "kms": ("vertex", "kms"),
    "relay": ("relay",),
    "relays": ("relay", "relays", "extras"),
}


def helm(*arguments, given="", cwd=None):
    """Run Helm without a cluster's address and without the user's configuration. Skip the test if it is missing."""
    try:
        program = HELM.folder() / "helm"
    except StartError as error:
        pytest.skip(str(error))
    environment = {"KUBECONFIG": os.devnull, "HOME": "/nonexistent"}
    return subprocess.run(
        [program, *arguments], input=given, env=environment, cwd=cwd, capture_output=True, text=True, check=False
    )


def chart_and_values(name):
    """Return Helm's arguments for one of SETS."""
    return [CHARTS / SETS[name][0], *(f"--values={VALUES / file}.yaml" for file in SETS[name])]


def template(name, changes="", *options, release="alpha"):
    """Run `helm template` for one of SETS. `changes` are further values, in YAML."""
    return helm("template", release, *chart_and_values(name), "--values=-", *options, given=changes)


def unique_keys(loader, node):
    """Build a mapping, and fail if a key appears twice. PyYAML would keep the last one."""
    keys = [key.value for key, _ in node.value]
    assert len(keys) == len(set(keys)), keys
    return loader.construct_mapping(node, deep=True)


class StrictLoader(yaml.SafeLoader):
    """A loader that refuses repeated keys."""


StrictLoader.add_constructor("tag:yaml.org,2002:map", unique_keys)


@dataclass(frozen=True)
class Release:
    """The objects of a rendered chart."""

    objects: list[dict]

    @classmethod
    def of(cls, done):
        assert done.returncode == 0, done.stderr
        return cls([each for each in yaml.load_all(done.stdout, StrictLoader) if each])

    def by_process(self, *kinds):
        """Return the objects of these kinds, each under the name of its process."""
        found = [each for each in self.objects if each["kind"] in kinds]
        named = {each["metadata"]["labels"]["app.kubernetes.io/component"]: each for each in found}
        assert len(named) == len(found)
        return named

    @property
    def workloads(self):
        return self.by_process("Deployment", "StatefulSet", "Job")

    @property
    def pods(self):
        return {process: each["spec"]["template"] for process, each in self.workloads.items()}

    def container(self, process):
        [container] = self.pods[process]["spec"]["containers"]
        return container

    def files(self, process):
        """Return the Secret's name and key for each file in a process's /run/secrets."""
        [volume] = [each for each in self.pods[process]["spec"]["volumes"] if each["name"] == "secrets"]
        secrets = [source["secret"] for source in volume["projected"]["sources"]]
        assert not any(secret.get("optional") for secret in secrets)
        return {item["path"]: (secret["name"], item["key"]) for secret in secrets for item in secret["items"]}

    def environment(self, process):
        """Return a process's variables as Kubernetes passes them on. Fail if it would replace a `$(NAME)`."""
        variables = {each["name"]: each["value"] for each in self.container(process)["env"]}
        assert not any("$" in value.replace("$$", "") for value in variables.values())
        return {name: value.replace("$$", "$") for name, value in variables.items()}


@cache
def render(name, changes=""):
    """Return the release for one of SETS and further values."""
    return Release.of(template(name, changes))


def schema_of(chart):
    return json.loads((CHARTS / chart / "values.schema.json").read_text())
