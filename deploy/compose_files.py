"""Compose files, their variables, and files such as `.env`, read as Docker Compose reads them."""

import re
from collections.abc import Callable, Mapping
from typing import Any

import yaml

from deploy.questions import InvalidAnswer

_LINE = re.compile(
    r"""(?:export\s+)?(?P<name>[A-Za-z_]\w*)\s*=
    (?: \s*'(?P<single>[^']*)'\s* | \s*"(?P<double>[^"\\]*)"\s* | (?P<bare>(?!\s*['"]).*?)(?=\s\#|$)\s* )
    (?:\#.*)?""",
    re.VERBOSE,
)
_VARIABLE = re.compile(
    r"\$(?:(?P<dollar>\$)|(?P<plain>[A-Za-z_]\w*)|\{(?P<name>\w+)(?:(?P<colon>:?)(?P<kind>[-?])(?P<word>[^${}]*))?\}|\{)"
)


class _Loader(yaml.CSafeLoader):
    """A reader of YAML for which `off`, `0123` and `22:22` are texts. PyYAML's own makes other types of them."""

    yaml_implicit_resolvers: dict[Any, Any] = {}


for _tag, _pattern in {"null": "~|null|", "merge": "<<", "bool": "true|false", "int": "0|-?[1-9][0-9]*"}.items():
    _Loader.add_implicit_resolver(f"tag:yaml.org,2002:{_tag}", re.compile(f"(?:{_pattern})$"), None)


def read_yaml(text: str) -> Any:
    """Return the contents of a compose file. Raise YAMLError if it is invalid."""
    return yaml.load(text, _Loader)  # noqa: S506  it is a safe loader


def read_env(text: str, file: str, known: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return the variables in the text of a file. Raise InvalidAnswer for a line whose value is not certain.

    The values can name earlier variables of the file, and `known` ones.
    """
    variables: dict[str, str] = {}
    for number, line in enumerate(map(str.strip, text.splitlines()), start=1):
        if not line or line.startswith("#"):
            continue
        found = _LINE.fullmatch(line)
        if found is None:
            raise InvalidAnswer(f"line {number} of {file} can't be read: write it as NAME='value'")
        if found["single"] is not None:
            variables[found["name"]] = found["single"]
            continue
        try:
            value = found["double"] or (found["bare"] or "").strip()
            variables[found["name"]] = _substitute(value, {**variables, **(known or {})})
        except InvalidAnswer:  # its message would show the part of a secret that follows a `$`
            raise InvalidAnswer(
                f"line {number} of {file} has a $ that names no known variable: write it as NAME='value'"
            ) from None
    return variables


def substitute(document: Any, variables: Mapping[str, str]) -> Any:
    """Replace `${NAME}` in all values of a compose file. Raise InvalidAnswer if a variable has no value or default."""
    return _map_texts(document, lambda text: _substitute(text, variables))


def escape(document: Any) -> Any:
    """Protect each `$` in the values of a compose file."""
    return _map_texts(document, lambda text: text.replace("$", "$$"))


def _map_texts(document: Any, change: Callable[[str], str]) -> Any:
    if isinstance(document, dict):
        return {key: _map_texts(value, change) for key, value in document.items()}
    if isinstance(document, list):
        return [_map_texts(value, change) for value in document]
    return change(document) if isinstance(document, str) else document


def _substitute(text: str, variables: Mapping[str, str]) -> str:
    def value_of(found: re.Match[str]) -> str:
        if found["dollar"]:
            return "$"
        name = found["plain"] or found["name"]
        if name is None:
            raise InvalidAnswer("a variable has an unusual form: write it as ${NAME} or ${NAME:-default}")
        if name in variables and (variables[name] or not found["colon"]):
            return variables[name]
        if found["kind"] == "-":
            return found["word"]
        # Compose may have taken the value from the shell, so an empty one would be a guess.
        raise InvalidAnswer(f"{name} has no value in .env: add the one with which the installation runs")

    return _VARIABLE.sub(value_of, text)
