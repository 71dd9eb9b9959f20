"""``vertex audit_verify``: check the audit log's hash chain and its signed heads.

If events were sealed (`audit_seal`), name the segments' files in order, or the last sealed event with `--after`.

The exit status is 0 for a correct log, 1 for a bad one, and 2 if the log was not checked.
"""

from argparse import ArgumentParser
from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.db import DatabaseError

from audit import chain, log
from audit.exported import UnreadableInput
from audit.verify import UNVERIFIED, add_checks, checks_of, verify_export


class Command(BaseCommand):
    help = (
        "Verify the audit log's hash chain and signed heads. Exit with 1 if an event is invalid, and with 2 if "
        "the log could not be checked, for example without its segment files."
    )
    requires_system_checks = ()  # a failed system check would exit with 1

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("segments", type=Path, nargs="*", help="sealed segment files, in order")
        parser.add_argument(
            "--file", type=Path, help="verify an exported log instead of the database; use - for standard input"
        )
        add_checks(parser, key="--pubkey")

    def handle(
        self,
        *args: Any,
        segments: list[Path],
        file: Path | None,
        key: Path | None,
        after: str | None,
        head: list[str],
        against: list[Path],
        witness_key: list[Path],
        **options: Any,
    ) -> None:
        try:
            checks = checks_of(
                key=key, after=after, head=head, against=against, witness_key=witness_key, key_option="--pubkey"
            )
            report = log.verify_table(checks, segments) if file is None else verify_export([*segments, file], checks)
        except chain.Broken as error:
            raise CommandError(f"the audit log failed the check: {error}") from error
        except (UnreadableInput, DatabaseError) as error:
            self.stdout.write(UNVERIFIED)
            raise CommandError(f"the audit log was not checked: {error}", returncode=2) from error
        for line in report.lines():
            self.stdout.write(line)
