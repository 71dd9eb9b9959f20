"""The charts' pods under `podman kube play`.

Podman applies each container's command, variables, mounts, limits and security context. It lacks StatefulSets,
projected volumes, `subPath`, `fsGroup`, readiness probes and `preStop`, so this module does that part of a kubelet's
work, from the rendered values.
"""

import json
import os
import secrets
import stat
import time
from contextlib import ExitStack
from copy import deepcopy
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any

import httpx
import yaml

from tests.deploy.charts.helm import Release
from tests.image.engine import EngineError, free_ports, run
from tests.logs.collector import LOGS

PROBES = ("startupProbe", "readinessProbe", "livenessProbe")


def podman(*arguments: str | Path) -> str:
    return run("podman", *arguments)


def as_root(*command: str | Path) -> None:
    """Run a command as the containers' root user, also with rootless Podman."""
    run(*(("podman", "unshare") if os.geteuid() else ()), *command)


@dataclass(frozen=True)
class Pod:
    """A pod with its rendered `spec`. `ports` maps the names of its ports to their numbers on the host's loopback."""

    name: str
    spec: dict[str, Any]
    ports: dict[str, int]

    @property
    def container(self) -> dict[str, Any]:
        return dict(self.spec["containers"][0])

    @property
    def container_name(self) -> str:
        return f"{self.name}-{self.container['name']}"

    def inspect(self) -> dict[str, Any]:
        return dict(json.loads(podman("inspect", self.container_name))[0])

    def exec(self, *command: str) -> str:
        return podman("exec", self.container_name, *command)

    def passes(self, kind: str) -> bool:
        """Run one of PROBES once."""
        probe = self.container[kind]
        try:
            if "exec" in probe:
                self.exec(*probe["exec"]["command"])
            else:
                url = f"http://127.0.0.1:{self.ports[probe['httpGet']['port']]}{probe['httpGet']['path']}"
                # A kubelet sends the pod's address, which is not among the allowed hosts.
                httpx.get(url, headers={"Host": "192.0.2.1:8000"}, timeout=probe["timeoutSeconds"]).raise_for_status()
        except (EngineError, httpx.HTTPError):
            return False
        return True

    def wait_started(self) -> None:
        """Wait until the pod is ready, for as long as the startup probe allows."""
        probe = self.container["startupProbe"]
        for _ in range(probe["failureThreshold"]):
            if self.passes("startupProbe") and self.passes("readinessProbe"):
                return
            assert self.inspect()["State"]["Running"], f"{self.name} has exited"
            time.sleep(probe["periodSeconds"])
        raise AssertionError(f"{self.name} has failed its startup probe")

    def exit_code(self) -> int:
        return int(podman("wait", self.container_name))

    def stop(self) -> int:
        """Run the `preStop` hook, send SIGTERM, and send SIGKILL after the grace period. Return the exit code."""
        deadline = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
        if hooks := self.container.get("lifecycle"):
            self.exec(*hooks["preStop"]["exec"]["command"])
        podman("stop", f"--time={max(0, round(deadline - time.monotonic()))}", self.container_name)
        return self.exit_code()


class Node:
    """A Podman network with pods, all of which `cleanup` removes. A Secret's keys are in `folder/NAME/secrets`."""

    def __init__(self, folder: Path, cleanup: ExitStack) -> None:
        self.folder, self._cleanup = folder, cleanup
        self.volumes = folder / "volumes"
        self._network = f"vertex-pods-{secrets.token_hex(4)}"
        self._containers: list[str] = []
        self._numbers = count()
        podman("network", "create", self._network)
        cleanup.callback(podman, "network", "rm", self._network)
        cleanup.callback(as_root, "rm", "-rf", self.volumes)
        LOGS.readers[self] = self.collect_logs
        cleanup.callback(LOGS.readers.pop, self, None)

    def run_server(self, host: str, *arguments: str) -> str:
        """Start a container that is no part of the charts, and return its name."""
        name = f"{self._network}-{host}"
        self._cleanup.callback(podman, "rm", "--force", "--ignore", "--volumes", "--time=0", name)
        podman("run", "--detach", f"--name={name}", f"--network={self._network}:alias={host}", *arguments)
        self._containers.append(name)
        return name

    def play(self, release: Release, process: str, **changes: object) -> Pod:
        """Start one pod, with the process's name as its DNS name. `changes` replace fields of its container."""
        template = release.pods[process]
        name = f"{self._network}-{process}-{next(self._numbers)}"
        spec = deepcopy(template["spec"]) | {"restartPolicy": "Never"}  # a restart would hide a crash
        [container] = spec["containers"]
        container |= changes
        for kind in PROBES:
            container.pop(kind, None)  # Podman would need systemd, and curl in the image
        for port in container.setdefault("ports", []):
            port |= {"hostIP": "127.0.0.1", "hostPort": free_ports(1)}
        paths = {each["name"]: self._prepare(name, each, spec["securityContext"]) for each in spec["volumes"]}
        for number, mount in enumerate(container["volumeMounts"]):
            if part := mount.pop("subPath", None):
                paths[f"part-{number}"] = (paths[mount["name"]] / part).resolve()
                mount["name"] = f"part-{number}"
        spec["volumes"] = [{"name": volume, "hostPath": {"path": str(path)}} for volume, path in paths.items()]
        file, metadata = self.folder / f"{name}.yaml", template["metadata"] | {"name": name}
        file.write_text(yaml.safe_dump({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}))
        self._cleanup.callback(podman, "pod", "rm", "--force", "--ignore", "--time=0", name)
        podman("kube", "play", f"--network={self._network}:alias={process}", file)
        pod = Pod(name, template["spec"], {port["name"]: port["hostPort"] for port in container["ports"]})
        self._containers.append(pod.container_name)
        return pod

    def _prepare(self, pod: str, volume: dict[str, Any], context: dict[str, Any]) -> Path:
        """Return a volume's folder, with the contents, owners and modes that a kubelet gives it."""
        claim = volume.get("persistentVolumeClaim", {}).get("claimName")
        path = (self.volumes / (claim or f"{pod}-{volume['name']}")).resolve()
        path.mkdir(parents=True, exist_ok=True)
        if projected := volume.get("projected"):
            (path / "..data").mkdir()
            for secret in (source["secret"] for source in projected["sources"]):
                for item in secret["items"]:
                    file = path / "..data" / item["path"]
                    file.write_bytes((self.folder / secret["name"] / "secrets" / item["key"]).read_bytes())
                    file.chmod(projected["defaultMode"])
                    (path / item["path"]).symlink_to(file.relative_to(path))
        if not (context.get("fsGroupChangePolicy") == "OnRootMismatch" and path.stat().st_mode & stat.S_ISGID):
            as_root("chgrp", "-R", str(context["fsGroup"]), path)
            as_root("chmod", "-R", "ug+rX" if projected else "ug+rwX", path)
            as_root("find", path, "-type", "d", "-exec", "chmod", "g+s", "{}", "+")
        return path

    def collect_logs(self) -> None:
        for name in self._containers:
            try:
                text = run("podman", "logs", name, errors_too=True)
            except EngineError as error:
                text = str(error)
            LOGS.add_text(f"containers/{name}.log", text)
