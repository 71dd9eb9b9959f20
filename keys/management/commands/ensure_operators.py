"""``vertex ensure_operators < operators.json`` creates or updates operators. It can be run again at any time.

The file has the form ``[{"username", "password", "groups": [...]}]``. The command applies all of it or nothing.
"""

from pathlib import Path
from typing import Any

import msgspec
from django.core.exceptions import ValidationError
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import DataError, transaction

from audit import services as audit
from keys.accounts.operators import OperatorEntry, groups_ensure, operator_ensure
from keys.models import Operator
from vertex_input.inputs import STANDARD_INPUT, name_of, parse_json, read_input


class Command(BaseCommand):
    help = "Make the operators' groups and the operators given as JSON in a file or on standard input."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("file", type=Path, nargs="?", default=STANDARD_INPUT, help="default: standard input")
        parser.add_argument("--first", action="store_true", help="do nothing if there is an operator already")

    def handle(self, *args: Any, file: Path, first: bool, **options: Any) -> None:
        groups_ensure()
        if first and Operator.objects.exists():
            return
        try:
            entries = _read(file)
            changed = _apply(entries)
        except ValueError as error:
            raise CommandError(f"stopped without a change; correct the input and repeat: {error}") from error
        self.stdout.write(f"{len(entries)} operators, changed: {', '.join(changed) or 'none'}")


def _read(file: Path) -> list[OperatorEntry]:
    data = parse_json(read_input(file), name_of(file))
    try:
        entries = msgspec.convert(data, list[OperatorEntry])
    except msgspec.ValidationError as error:
        raise ValueError(f'{error}. The form is [{{"username", "groups", "password", "account", "email"}}]') from error
    return [
        msgspec.structs.replace(
            entry,
            username=Operator.normalize_username(entry.username.strip()),
            groups=sorted({group.strip().lower() for group in entry.groups}),
            account=" ".join(entry.account.strip().split(maxsplit=1)),
        )
        for entry in entries
    ]


@transaction.atomic
@audit.recorded_last()  # hashing passwords is slow, and an event locks the log
def _apply(entries: list[OperatorEntry]) -> list[str]:
    """Make the operators match the entries, and return the changed ones' names. A ValueError names the bad entry."""
    changed = []
    earlier: dict[str, OperatorEntry] = {}
    for number, entry in enumerate(entries, 1):
        try:
            if earlier.setdefault(entry.username, entry) != entry:
                raise ValueError("an earlier entry has the same username: keep one of them")
            _check_account(entry)
            if operator_ensure(entry=entry, actor="system"):
                changed.append(entry.username)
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
