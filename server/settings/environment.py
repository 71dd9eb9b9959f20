"""The reader of settings in environment variables. If `X_FILE` is set, it names the file with the value of `X`."""

import os
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass
from pathlib import Path
from typing import Any

from vertex_input import files, values
from vertex_input.errors import InputError
from vertex_input.names import near_miss

REFUSED: Any = object()
# The setting that lists other settings whose values are taken exactly as they are written.
LITERAL = "VERTEX_LITERAL"

_CURLY_QUOTES = tuple("‘’‚“”„«»")
_PLACEHOLDER = re.compile(r"\$\{[A-Za-z_][^{}]*\}|\$\([A-Za-z_]\w*\)")
# Random secrets can contain `$(` and backticks, but no spaces.
_COMMAND = re.compile(r"\$\([^\s()]+ .*\)|\A\$\(<?[\w./-]+\)\Z|\A`[^`]+`\Z")
# Words that people add to the name of a setting.
_ADDED_WORDS = re.compile(r"_(ENABLED?|REQUIRED?|SECONDS)(?=_|$)", re.IGNORECASE)
# Scripts that call several vertices have variables such as VERTEX_A_ADMIN_TOKEN.
_ONE_OF_SEVERAL = re.compile(r"[A-Z]+(_[A-Z0-9]|[0-9])_")
# Safeguards that would silently keep a weaker default under a longer name, such as VERTEX_RATE_LIMIT.
_SAFEGUARD = re.compile(
    r"VERTEX_(TWO_PERSON|PASSKEYS|PASSWORDS|OIDC_GROUPS|APPROVAL_LIFE|ETHEREUM_MAX_FEE|(GUESS_|PASSWORD_)?RATE"
    r"|TPM|KEYSTORE_KIND|STORE_BY|VOTE_BY|RELAY_CA|VAULT_CA|PROXIES|BITCOIN_NETWORK|SIEM_URL|MAIL_URL)"
    r"(?!.*_(PORT|SERVICE_HOST))"  # Kubernetes' service links
)


@dataclass(frozen=True)
class Setting:
    """The declaration of one variable.

    * `kind` returns the value of a text, or raises InputError (`server.settings.kinds`).
    * `default` and `empty` are the values of a missing and of an empty variable, or REFUSED.
    * `secret`: the value is or contains a secret.
    * `exact`: quotes and white space could be part of the value, so they are refused instead of removed.
    * `binds`: stored data depends on each character. So even a byte-order mark is refused.
    """

    kind: Callable[[str], Any]
    default: Any = REFUSED
    _: KW_ONLY
    empty: Any = REFUSED
    secret: bool = False
    exact: bool = False
    binds: bool = False


def optional(kind: Callable[[str], Any], default: Any = "", **more: bool) -> Setting:
    """Declare a setting for which an empty variable is the same as none."""
    return Setting(kind, default, empty=default, **more)


class Environment:
    """The values of all `settings` in `variables`. A call with a setting's name returns its value.

    `problems` has one sentence for each variable that can't be used. Use no value unless it is empty.
    """

    def __init__(self, settings: Mapping[str, Setting], variables: Mapping[str, str]) -> None:
        self.values: dict[str, Any] = {}
        self.problems: dict[str, str] = {}
        self.warnings: list[str] = []
        self._variables = variables
        for name in sorted(settings, key=lambda name: name != LITERAL):
            try:
                self.values[name] = self._read(name, settings[name])
            except InputError as error:
                self.problems[name] = str(error)
        for name, meant in mistyped(settings, variables):
            self.problems[name] = f"{name!a} is not a setting: rename it to {meant}, or remove it"

    def __call__(self, name: str) -> Any:
        return self.values[name]

    def is_set(self, name: str) -> bool:
        """Return whether a variable or a file sets a setting, so that it has not just its default."""
        return name in self._variables or _file_of(name, self._variables) is not None

    def report(self) -> str:
        """Return the message that names all problems."""
        lines = list(self.problems.values())
        return "the settings can't be used:" + (f" {lines[0]}" if len(lines) == 1 else "\n* ".join(["", *lines]))

    def _read(self, name: str, setting: Setting) -> Any:
        is_literal = name in self.values.get(LITERAL, ())
        written = self._variables.get(name)
        path = _file_of(name, self._variables)
        if path is None:
            if written is not None:
                return _value(name, setting, written, self._variables, is_literal=is_literal)
            if setting.default is REFUSED:
                raise InputError(f"{name} is not set")
            return setting.default
        saved = _saved(name, path, keep_mark=setting.binds or is_literal)
        is_empty = not values.unquoted(saved)
        if is_empty and setting.empty is not REFUSED and setting.empty != setting.default:
            raise InputError(f"{name}_FILE names an empty file: write the value into it")
        if written and values.unquoted(written) not in ("", values.unquoted(saved)):
            if is_empty or not setting.secret:
                raise InputError(f"{name} and {name}_FILE have different values: keep only one of them")
            self.warnings.append(f"{name} is ignored, because {name}_FILE takes precedence: keep only one of them")
        return _value(f"{name} (in {name}_FILE)", setting, saved, self._variables, is_literal=is_literal)


def reread(name: str, known: str, *, exact: bool = False) -> str:
    """Return the secret that the file of a setting contains now, or `known` if the setting has no file.

    Raise InputError if the file can't be used. `exact` has the same meaning as in `Setting`.
    """
    if _file_of(name, os.environ) is None:
        return known
    settings = {LITERAL: optional(values.items, []), name: Setting(one_line, secret=True, exact=exact)}
    env = Environment(settings, os.environ)
    if name in env.problems:
        raise InputError(env.problems[name])
    return str(env(name))


def one_line(text: str) -> str:
    """Return a text that has one line. This is the kind of all settings that have no form of their own."""
    if "\n" in text.strip() or "\r" in text.strip():
        raise InputError("has several lines: keep only the value")
    return text


def mistyped(settings: Mapping[str, Setting], variables: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield each variable whose name is a near miss of a setting's, or extends a safeguard's, with that name."""
    known = {*settings, *(f"{name}_FILE" for name in settings)}
    for name in sorted(variables.keys() - known):
        shortened = _ADDED_WORDS.sub("", name)
        meant = (
            shortened if shortened in known else near_miss(shortened, known) or _unset_safeguard(name, known, variables)
        )
        if meant is None or _ONE_OF_SEVERAL.match(name):
            continue
        # A required setting that is set was not mistyped. So DATABASE_URI then belongs to another program.
        base = meant.removesuffix("_FILE")
        if settings[base].default is not REFUSED or not variables.keys() & {base, f"{base}_FILE"}:
            yield name, meant


def _unset_safeguard(name: str, known: set[str], variables: Mapping[str, str]) -> str | None:
    """Return the safeguard whose name begins this variable's name, unless it is set too."""
    found = _SAFEGUARD.match(name)
    if found is None or found[0] not in known or variables.keys() & {found[0], f"{found[0]}_FILE"}:
        return None
    return found[0]


def about_file(path: Path, error: InputError) -> str:
    """Return an error about a setting's file without the path, because people put the secret there by mistake."""
    return "names a file " + re.sub(r"^that, line", "whose line", str(error).replace(str(path), "that", 1))


def _file_of(name: str, variables: Mapping[str, str]) -> Path | None:
    path = values.unquoted(variables.get(f"{name}_FILE", ""))
    return Path(path) if path else None


def _saved(name: str, path: Path, *, keep_mark: bool) -> str:
    """Return the text in a setting's file. With `keep_mark`, the byte-order mark of UTF-8 and Ctrl-Z stay."""
    try:
        data = files.read_bytes(path)
        text = files.decode(data, str(path), is_exact=keep_mark)
    except InputError as error:
        raise InputError(f"{name}_FILE {about_file(path, error)}") from None
    mark = "\ufeff" if keep_mark and data.startswith("\ufeff".encode()) else ""
    return (mark + text).strip()


def _value(name: str, setting: Setting, written: str, variables: Mapping[str, str], *, is_literal: bool) -> Any:
    if re.search("[\ud800-\udfff]", written):
        raise InputError(f"{name} is not valid UTF-8")
    text = written if is_literal else values.unquoted(written)
    if not is_literal and (flaw := _flaw(name.partition(" ")[0], setting, written, variables)):
        remedy = f". If this exact value is already in use, list the setting in {LITERAL} instead"
        raise InputError(f"{name} {flaw}{remedy if written and (setting.exact or setting.binds) else ''}")
    if not text and setting.empty is not REFUSED:
        return setting.empty
    try:
        return setting.kind(text)
    except InputError as error:
        raise InputError(f"{name} {error}") from None


def _flaw(name: str, setting: Setting, written: str, variables: Mapping[str, str]) -> str | None:
    """Return the reason why a text is no value of any kind, and the remedy. Return None if there is none."""
    text = values.unquoted(written)
    if not text:
        return "is empty: give it a value" if setting.empty is REFUSED else None
    if re.match(rf"(export\s+)?{name}\s*=", text):
        return "begins with its own name and `=`: keep only the value"
    if setting.binds and "\ufeff" in written:
        return "has a byte-order mark: save it as UTF-8 without one"
    if (setting.exact or setting.binds) and text != written.removeprefix("\ufeff"):
        return "has quotes, spaces or a line break (CR) around it, which could be part of it: remove them"
    # Data may be stored under the value that django-environ gives `$X`: the variable X, or the setting's default.
    was_replaced = text.lstrip("$") in variables or (setting.binds and setting.default is not REFUSED)
    if _PLACEHOLDER.fullmatch(text) or (text.startswith("$") and was_replaced):
        return "looks like the name of another variable: write the value itself"
    if _COMMAND.search(text):
        return f"looks like a shell command, which is never run: write the value itself, or name a file in {name}_FILE"
    # A comment would be a guessable secret, a wrong PIN can lock the HSM, and a wrong path hides the keystore.
    if text.startswith(_CURLY_QUOTES) and text.endswith(_CURLY_QUOTES):
        return "has curly quotes around it: remove them"
    if re.search(r"\s#|^#.*\s", text):
        return "contains a comment (#), which would be part of the value: remove it"
    if not re.sub(r"[\t\r\n]", "", text).isprintable():
        return "contains an invisible character: type it again"
    return None
