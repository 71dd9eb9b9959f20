"""An installation of the first release: one compose.yaml for a vertex and its relay, and a `.env` with all secrets."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml
from vertex_input.files import read_text

from deploy.compose_files import read_yaml, substitute
from deploy.directory import PACKAGES
from deploy.questions import InvalidAnswer
from server.settings.env_files import read_env

OVERRIDE = "compose.override.yaml"
FILES = (".env", "compose.yaml", OVERRIDE)
PROCESSES = ("web", "worker", "listen")
# Files that compose reads by itself, and whose contents the conversion would miss.
_OTHER_OVERRIDES = ("compose.override.yml", "docker-compose.override.yaml", "docker-compose.override.yml")
# Variables of `.env` that are no settings of a vertex.
_NO_SETTINGS = re.compile("COMPOSE_.*|POSTGRES_PASSWORD|VERTEX_APP_PASSWORD|REDIS_PASSWORD|RELAY_API_KEYS")


@dataclass(frozen=True, slots=True)
class FirstRelease:
    """The configuration of an installation. All variables are replaced by their values.

    * `variables`: those of `.env`. `unused`: the names of those that reach no container.
    * `environments`: the environment of each service.
    * `changes`: for each service, its ports, and the other keys that the operator has changed or added.
    * `sections`: the changed parts of the compose file besides the services, such as `name` and `volumes`.
    """

    variables: dict[str, str]
    unused: list[str]
    environments: dict[str, dict[str, str]]
    changes: dict[str, dict[str, Any]]
    sections: dict[str, Any]


def is_first_release(directory: Path) -> bool:
    """Return whether a directory has the `.env` of the first release, and no files that `init` writes."""
    if not (directory / ".env").is_file() or (directory / "secrets/redis_url").exists():
        return False
    return any("VERTEX_" in read_text(path) for name in FILES if (path := directory / name).is_file())


def read(originals: Path, directory: Path) -> FirstRelease:
    """Read the FILES in `originals`, and the files in `directory` that they name. Raise InputError if that fails."""
    variables = read_env(read_text(originals / ".env"), ".env")
    compose = _compose(originals)
    others = [name for name in _OTHER_OVERRIDES if (directory / name).exists()]
    if (
        others
        or "COMPOSE_FILE" in variables
        or "include" in compose
        or any("extends" in each for each in compose["services"].values())
    ):
        named = ", ".join(others) or "see COMPOSE_FILE, `include` and `extends`"
        raise InvalidAnswer(f"the installation has additional compose files ({named}): merge them into {OVERRIDE}")
    released = read_yaml((PACKAGES / "deploy/first_compose.yaml").read_text())
    environments, changes = {}, {}
    for name, service in compose["services"].items():
        environments[name] = environment_of(service, variables, directory)
        before = released["services"].get(name, {})
        changed = {key: value for key, value in service.items() if key == "ports" or value != before.get(key)}
        changed = {key: value for key, value in changed.items() if key not in ("environment", "env_file")}
        changes[name] = substitute(changed, variables)
    sections = {
        key: substitute(value, variables)
        for key, value in compose.items()
        if key not in ("services", "version") and not key.startswith("x-") and value != released.get(key)
    }
    used = {*re.findall(r"\$\{?(\w+)", str(compose)), *(name for each in environments.values() for name in each)}
    unused = [name for name in variables if name not in used and not _NO_SETTINGS.fullmatch(name)]
    return FirstRelease(variables, unused, environments, changes, sections)


def load_compose(path: Path) -> dict[str, Any]:
    """Return a compose file, in which each service has `environment` as a mapping."""
    try:
        document: dict[str, Any] = read_yaml(read_text(path)) or {}
        for service in document.setdefault("services", {}).values():
            environment = service.get("environment") or {}
            if isinstance(environment, list):
                pairs = [each.partition("=") for each in environment]
                environment = {name: value if sign else None for name, sign, value in pairs}
            service["environment"] = dict(environment)
    except (yaml.YAMLError, AttributeError, TypeError, ValueError) as error:
        place = f" at line {mark.line + 1}" if (mark := getattr(error, "problem_mark", None)) else ""
        raise InvalidAnswer(f"{path.name} can't be read{place}: correct it, and use no tags such as !reset") from error
    return document


def _compose(originals: Path) -> dict[str, Any]:
    """Return compose.yaml, merged with the operator's override."""
    path = originals / "compose.yaml"
    compose = load_compose(path) if path.exists() else {}
    if not compose or "database_url" in compose.get("secrets", {}):  # a `git pull` has deleted or replaced the file
        raise InvalidAnswer(
            "this installation's compose.yaml is missing, and the update needs it to find all settings. Restore it. "
            "In a checkout, if you never changed it, run: git show 24741f1:compose.yaml > compose.yaml"
        )
    if (originals / OVERRIDE).exists():
        compose = merge(compose, load_compose(originals / OVERRIDE))
    if not {*PROCESSES, "migrate"} <= compose["services"].keys():
        raise InvalidAnswer(
            f"compose.yaml lacks one of the services {', '.join(PROCESSES)} and migrate. If it runs only a relay, "
            "make a new directory with `vertex init relay`, and copy RELAY_API_KEYS into its secrets/api_keys"
        )
    return compose


def merge(base: Any, override: Any, key: str = "") -> Any:
    """Merge two parts of compose files, as compose does. A later volume replaces one with the same target."""
    if isinstance(base, dict) and isinstance(override, dict):
        return base | {name: merge(base.get(name), value, name) for name, value in override.items()}
    if not (isinstance(base, list) and isinstance(override, list)) or key in ("command", "entrypoint", "test"):
        return override
    if key == "volumes":
        return list({_target(volume): volume for volume in base + override}.values())
    return base + [each for each in override if each not in base]


def _target(volume: str | dict[str, str]) -> str:
    return volume["target"] if isinstance(volume, dict) else volume.rpartition(":/")[2].partition(":")[0].lstrip("/")


def environment_of(service: Mapping[str, Any], variables: Mapping[str, str], directory: Path) -> dict[str, str]:
    """Return the environment that compose gives to a service. `variables` are those of `.env`."""
    environment: dict[str, str] = {}
    files = substitute(service.get("env_file", []), variables)
    for entry in [files] if isinstance(files, str) else files:
        name = entry["path"] if isinstance(entry, dict) else entry
        if Path(name) == Path(".env"):
            environment |= {key: value for key, value in variables.items() if not _NO_SETTINGS.fullmatch(key)}
        elif not isinstance(entry, dict) or entry.get("required", True) or (directory / name).exists():
            environment |= read_env(read_text(directory / name), name, variables)
    for name, value in substitute(service["environment"], variables).items():
        given = substitute(f"${{{name}}}", variables) if value is None else value
        environment[name] = str(given).lower() if isinstance(given, bool) else str(given)
    return environment
