"""Compose files and their variables, read as Docker Compose reads them."""

import re
from collections.abc import Callable, Mapping
from typing import Any

import yaml

from server.settings.env_files import expand


class _Loader(yaml.CSafeLoader):
    """A reader of YAML for which `off`, `0123` and `22:22` are texts. PyYAML's own makes other types of them."""

    yaml_implicit_resolvers: dict[Any, Any] = {}


for _tag, _pattern in {"null": "~|null|", "merge": "<<", "bool": "true|false", "int": "0|-?[1-9][0-9]*"}.items():
    _Loader.add_implicit_resolver(f"tag:yaml.org,2002:{_tag}", re.compile(f"(?:{_pattern})$"), None)


def read_yaml(text: str) -> Any:
    """Return the contents of a compose file. Raise YAMLError if it is invalid."""
    return yaml.load(text, _Loader)  # noqa: S506  it is a safe loader


def substitute(document: Any, variables: Mapping[str, str]) -> Any:
    """Replace `${NAME}` in all values of a compose file. Raise UnclearValue if a variable has no value or default."""
    return _map_texts(document, lambda text: expand(text, variables))


def escape(document: Any) -> Any:
    """Protect each `$` in the values of a compose file."""
    return _map_texts(document, lambda text: text.replace("$", "$$"))


def _map_texts(document: Any, change: Callable[[str], str]) -> Any:
    if isinstance(document, dict):
        return {key: _map_texts(value, change) for key, value in document.items()}
    if isinstance(document, list):
        return [_map_texts(value, change) for value in document]
    return change(document) if isinstance(document, str) else document
