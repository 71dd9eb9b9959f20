"""``vertex ensure_operators < operators.json`` creates or updates operators. It can be run again at any time.

The file has the form ``[{"username", "password", "groups": [...]}]``. The command applies all of it or nothing.
A file may be outdated, so it never enables an operator, or replaces a password, OpenID account or mail address,
unless an option names that operator.
"""

import sys
from collections.abc import Iterator
from getpass import getpass
from pathlib import Path
from typing import Any

import msgspec
from django.contrib.auth.password_validation import validate_password
from django.core.exceptions import ValidationError
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import DataError, transaction
from django.template.defaultfilters import pluralize
from vertex_input.inputs import STANDARD_INPUT, name_of, parse_json, read_input

from audit import services as audit
from keys.accounts.operators import GROUPS, OperatorEntry, groups_ensure, operator_ensure
from keys.models import Operator


class Command(BaseCommand):
    help = (
        "Create or update operators, who sign in to the console. In a terminal, it asks for one operator. Otherwise it "
        'reads JSON such as [{"username": "ann", "password": "...", "groups": ["operator", "approver"]}].'
    )

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("file", type=Path, nargs="?", help="a JSON file, or - for standard input")
        parser.add_argument("--first", action="store_true", help="do nothing if an operator already exists")
        named: dict[str, Any] = {"action": "append", "default": [], "metavar": "USERNAME", "type": _username}
        parser.add_argument("--enable", help="enable this disabled operator of the file again; repeatable", **named)
        parser.add_argument(
            "--reset-password", help="replace this operator's password by the one in the file; repeatable", **named
        )
        parser.add_argument(
            "--reset-account", help="replace this operator's OpenID account and mail address; repeatable", **named
        )

    def handle(
        self,
        *args: Any,
        file: Path | None,
        first: bool,
        enable: list[str],
        reset_password: list[str],
        reset_account: list[str],
        **options: Any,
    ) -> None:
        groups_ensure()
        if first and Operator.objects.exists():
            return
        try:
            given = _ask() if file is None and sys.stdin.isatty() else _read(file or STANDARD_INPUT)
            if isinstance(given, OperatorEntry):  # the prompt has asked about both
                entries, enable = [given], [*enable, given.username]
                reset_password = [*reset_password, given.username] if given.password else reset_password
            else:
                entries = _entries(given)
            known = set(Operator.objects.values_list("username", "groups__name"))
            without_address = set(Operator.objects.filter(email="").values_list("username", flat=True))
            changed = _apply(entries, enable, reset_password, reset_account)
        except (EOFError, KeyboardInterrupt):
            raise CommandError("cancelled") from None
        except ValueError as error:
            raise CommandError(f"nothing was changed; correct the input and try again: {error}") from error
        self.stdout.write(f"{len(entries)} operator{pluralize(entries)}, changed: {', '.join(changed) or 'none'}")
        for note in _notes(entries, known, without_address, changed_passwords=reset_password):
            self.stderr.write(note, style_func=self.style.WARNING)


def _username(text: str) -> str:
    return Operator.normalize_username(text.strip())


def _notes(
    entries: list[OperatorEntry],
    known: set[tuple[str, str]],
    without_address: set[str],
    *,
    changed_passwords: list[str],
) -> Iterator[str]:
    """Yield what an outdated file would get wrong.

    `known` (usernames and their groups) and `without_address` (usernames) describe the operators before the change.
    """
    names = {name for name, _ in known}
    for entry in (entry for entry in entries if entry.username in names):
        name, operator = entry.username, Operator.objects.get(username=entry.username)
        if gained := [group for group in entry.groups if (name, group) not in known]:
            yield f"{name} was added to {', '.join(gained)}: if the file is outdated, correct it and load it again"
        if name in without_address and operator.email:  # the operator may have removed it
            yield f"{name} now gets mail at {operator.email}: if the file is outdated, {name} can remove the address"
        if entry.account not in ("", operator.provider_id):
            yield f"{name} keeps the current OpenID account: to use the file's, pass --reset-account {name}"
        if entry.email is not None and entry.email.strip() != operator.email:
            yield f"{name} keeps the current mail address: to use the file's, pass --reset-account {name}"
        if not operator.is_active:
            yield f"{name} stays disabled: remove the entry, or pass --enable {name}"
        elif name not in changed_passwords and entry.differs_from(operator):
            yield f"{name} keeps the current password: to use the file's, pass --reset-password {name}"
        elif name in changed_passwords and operator.passkeys.exists():
            yield f"{name} still needs a passkey to sign in: two other operators can remove lost ones in the console"


def _read(file: Path) -> object:
    return parse_json(read_input(file), name_of(file))


def _ask() -> object:
    """Ask for one operator in the terminal, and return its entry. If JSON is pasted instead, return it parsed."""
    username = ""
    while not username:
        username = input("Username: ").strip()
    if username.startswith("["):  # JSON that was pasted, or piped through `ssh -t`
        return parse_json(f"{username}\n{sys.stdin.read()}", name_of(STANDARD_INPUT))
    operator = Operator.objects.filter(username=_username(username)).first()
    is_disabled = operator is not None and not operator.is_active
    if is_disabled and input("This operator is disabled. Enable it again? [y/N] ").strip().lower() not in ("y", "yes"):
        raise CommandError("cancelled")
    default = ", ".join(sorted(operator.groups.values_list("name", flat=True))) if operator else "operator, approver"
    groups, password = _ask_groups(default), _ask_password(is_new=operator is None)
    return OperatorEntry(username=_username(username), groups=sorted(set(groups)), password=password)


def _ask_groups(default: str) -> list[str]:
    while True:
        answer = input(f"Groups ({', '.join(GROUPS)}) [{default}]: ").strip() or default
        groups = answer.lower().replace(",", " ").split()
        if set(groups) <= GROUPS.keys():
            return groups
        sys.stderr.write("Choose from the listed groups.\n")


def _ask_password(*, is_new: bool) -> str:
    while True:
        password = getpass("Password: " if is_new else "New password (leave empty to keep it): ")
        if not (password or is_new):
            return ""
        try:
            validate_password(password)
        except ValidationError as error:
            sys.stderr.write(f"{' '.join(error.messages)}\n")
            continue
        if password == getpass("Password (again): "):
            return password
        sys.stderr.write("The passwords don't match.\n")


def _entries(data: object) -> list[OperatorEntry]:
    try:
        entries = msgspec.convert(data, list[OperatorEntry])
    except msgspec.ValidationError as error:
        raise ValueError(f'{error}. The form is [{{"username", "groups", "password", "account", "email"}}]') from error
    return [
        msgspec.structs.replace(
            entry,
            username=_username(entry.username),
            groups=sorted({group.strip().lower() for group in entry.groups}),
            account=" ".join(entry.account.strip().split(maxsplit=1)),
        )
        for entry in entries
    ]


@transaction.atomic
@audit.recorded_last()  # hashing passwords is slow, and an event locks the log
def _apply(
    entries: list[OperatorEntry], enable: list[str], reset_password: list[str], reset_account: list[str]
) -> list[str]:
    """Make the operators match the entries, and return the changed ones' names. A ValueError names the bad entry."""
    for option, names in ("--enable", enable), ("--reset-account", reset_account):
        if unknown := set(names) - {entry.username for entry in entries}:
            raise ValueError(f"{option}: the input has no entry for {', '.join(sorted(unknown))}")
    if unknown := set(reset_password) - {entry.username for entry in entries if entry.password}:
        raise ValueError(f"--reset-password: the input has no password for {', '.join(sorted(unknown))}")
    changed = []
    earlier: dict[str, OperatorEntry] = {}
    for number, entry in enumerate(entries, 1):
        try:
            if earlier.setdefault(entry.username, entry) != entry:
                raise ValueError("an earlier entry has the same username: keep one of them")
            _check_account(entry)
            name = entry.username
            if operator_ensure(
                entry=entry,
                actor="system",
                enable=name in enable,
                reset_password=name in reset_password,
                reset_account=name in reset_account,
            ):
                changed.append(name)
        except (ValueError, ValidationError, DataError) as error:
            text = " ".join(error.messages) if isinstance(error, ValidationError) else error
            raise ValueError(f"operator {number}: {text}") from error
    return changed


def _check_account(entry: OperatorEntry) -> None:
    if not entry.account:
        return
    if " " not in entry.account or not entry.account.isprintable():
        raise ValueError("account must have the form `<issuer> <subject>`")
    if other := Operator.objects.filter(provider_id=entry.account).exclude(username=entry.username).first():
        raise ValueError(f"this account belongs to the operator {other.username}")
