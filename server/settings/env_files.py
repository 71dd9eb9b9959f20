"""Files such as `.env`, and `${NAME}` in their values, read as Docker Compose reads them.

The dotenv libraries would silently give a secret or `VERTEX_NAME` another value than the containers get. python-dotenv
1.2 expands `${B}` even in single quotes, and halves the backslashes there. django-environ 0.14 keeps a comment as part
of the value, and skips `A = 1`. Neither expands `$B` or `$$`, or refuses a line whose quote is not closed.
"""

import re
from collections.abc import Mapping

from vertex_input.errors import InputError

_LINE = re.compile(
    r"""(?:export\s+)?(?P<name>[A-Za-z_]\w*)\s*=
    (?: \s*'(?P<single>[^']*)'\s* | \s*"(?P<double>[^"\\]*)"\s* | (?P<bare>(?!\s*['"]).*?)(?=\s\#|$)\s* )
    (?:\#.*)?""",
    re.VERBOSE,
)
_VARIABLE = re.compile(
    r"\$(?:(?P<dollar>\$)|(?P<plain>[A-Za-z_]\w*)|\{(?P<name>\w+)(?:(?P<colon>:?)(?P<kind>[-?])(?P<word>[^${}]*))?\}|\{)"
)


class UnclearValue(InputError):
    """A line or a variable whose value could only be guessed."""


def read_env(text: str, file: str, known: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return the variables in the text of a file. Raise UnclearValue for a line whose value is not certain.

    The values can name earlier variables of the file, and `known` ones.
    """
    variables: dict[str, str] = {}
    for number, line in enumerate(map(str.strip, text.splitlines()), start=1):
        if not line or line.startswith("#"):
            continue
        found = _LINE.fullmatch(line)
        if found is None:
            raise UnclearValue(f"line {number} of {file} can't be parsed: write it as NAME='value'")
        if found["single"] is not None:
            variables[found["name"]] = found["single"]
            continue
        try:
            value = found["double"] or (found["bare"] or "").strip()
            variables[found["name"]] = expand(value, {**variables, **(known or {})})
        except UnclearValue:  # its message would show the part of a secret that follows a `$`
            raise UnclearValue(
                f"line {number} of {file} has a $ that refers to an unknown variable: write it as NAME='value'"
            ) from None
    return variables


def expand(text: str, variables: Mapping[str, str]) -> str:
    """Replace the variables in a text. Raise UnclearValue if one has neither a value nor a default."""

    def value_of(found: re.Match[str]) -> str:
        if found["dollar"]:
            return "$"
        name = found["plain"] or found["name"]
        if name is None:
            raise UnclearValue("a variable uses unsupported syntax: write it as ${NAME} or ${NAME:-default}")
        if name in variables and (variables[name] or not found["colon"]):
            return variables[name]
        if found["kind"] == "-":
            return found["word"]
        # Compose may have taken the value from the shell, so an empty one would be a guess.
        raise UnclearValue(f"{name} has no value in .env: add the value that the installation currently uses")

    return _VARIABLE.sub(value_of, text)
