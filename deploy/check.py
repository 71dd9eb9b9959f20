"""The check of an installation's settings before an update, by the rules with which its processes will read them."""

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from vertex_input.files import read_text
from vertex_input.values import unquoted

import relay.settings
from deploy.compose_files import read_yaml
from deploy.first_release import OVERRIDE, PROCESSES, environment_of, load_compose, merge
from deploy.questions import InvalidAnswer
from server.settings.env_files import UnclearValue, read_env
from server.settings.kinds import authority_file, certificate_file
from vertex import environment, variables

SERVICES = (*PROCESSES, "migrate", "relay")
_FILE_KINDS = (authority_file, certificate_file)


@dataclass
class Findings:
    """The problems, each with the name of its variable, and the warnings of all services. Each is listed once."""

    problems: list[tuple[str, str]] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


def refuse(problems: list[str]) -> None:
    """Raise InvalidAnswer, which lists the problems, if there is one."""
    if problems:
        raise InvalidAnswer(
            "\n* ".join(["nothing was changed. Fix these problems, then rerun the command:", *problems])
        )


def installation(directory: Path, compose_file: str, added: Mapping[str, str]) -> list[str]:
    """Raise InvalidAnswer if a process of this compose file would refuse its settings. Return warnings.

    `added` are the settings that the update will add to vertex.env.
    """
    compose = read_yaml(compose_file)
    dot_env = read_env(read_text(directory / ".env"), ".env")
    try:
        if (directory / OVERRIDE).exists():
            compose = merge(compose, load_compose(directory / OVERRIDE))
        environments = {
            name: {**added, **environment_of(service, dot_env, directory)}
            for name, service in compose["services"].items()
            if name in SERVICES
        }
    except (InvalidAnswer, UnclearValue) as error:  # compose reads more forms, and the shell's variables too
        return [f"The settings were not checked, because {error}."]
    found = services(environments, _mounted(compose, directory))
    refuse([problem for _, problem in found.problems])
    return found.warnings


def services(environments: Mapping[str, Mapping[str, str]], mounted: Mapping[str, Path]) -> Findings:
    """Read the environment of each service. `mounted` has the host's files by their paths in the containers."""
    found = Findings()
    for service, given in environments.items():
        settings = relay.settings.SETTINGS if service == "relay" else variables.SETTINGS
        on_host, unknown = dict(given), []
        for name, path in given.items():
            names_file = name.endswith("_FILE") or (name in settings and settings[name].kind in _FILE_KINDS)
            if names_file and unquoted(path) in mounted:
                on_host[name] = str(mounted[unquoted(path)])
            elif names_file and unquoted(path) and name.removesuffix("_FILE") in settings:
                del on_host[name]  # only the container has this file
                unknown.append(name.removesuffix("_FILE"))
        env = relay.settings.read(on_host) if service == "relay" else environment.read(on_host)
        certain = [each for each in env.problems.items() if not any(name in each[1] for name in unknown)]
        found.problems += [each for each in certain if each not in found.problems]
        found.warnings += [f"{each}." for each in env.warnings if f"{each}." not in found.warnings]
    return found


def _mounted(compose: Mapping[str, Any], directory: Path) -> dict[str, Path]:
    secrets = {name: each["file"] for name, each in compose["secrets"].items() if "file" in (each or {})}
    return {
        f"/run/secrets/{name}": path for name, file in secrets.items() if os.access(path := directory / file, os.R_OK)
    }
