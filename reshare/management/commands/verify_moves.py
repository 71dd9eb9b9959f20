"""`manage.py verify_moves FILE`: check a file that `vertex-client proof` has written. This needs no database.

The exit status is 0 if every approved key has moved and every old share is erased, and 1 otherwise. It is 2 if the
file was not checked, because it has a newer format.
"""

from argparse import ArgumentParser
from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError

from reshare.services.verify_moves import NewerProof, verify


class Command(BaseCommand):
    help = "Check the decisions and receipts of moved keys. Name each key with an old share that may still exist."
    requires_system_checks = ()

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("file", type=Path)

    def handle(self, *args: Any, file: Path, **options: Any) -> None:
        try:
            with file.open() as lines:
                decisions, keys = verify(lines)
        except NewerProof as error:
            raise CommandError(f"the file was not checked: {error}", returncode=2) from error
        except (ValueError, OSError) as error:  # ValueError includes text that is not UTF-8
            raise CommandError(f"the file is not correct: {error}") from error
        left = [key for key in keys if not key.moved or key.missing]
        for key in left:
            state = "has moved" if key.moved else "has not moved"
            self.stdout.write(f"{key.name} {state}. Old shares may exist at {', '.join(key.missing)}")
        self.stdout.write(
            f"{len(keys) - len(left)} of {len(keys)} keys have moved, and all their old shares are erased"
        )
        self.stdout.write("Decisions are not signed. Compare them with the event log (`decision.taken`):")
        for each in decisions:
            state = f"{each.state} by {each.decided_by}" if each.decided_by else each.state
            self.stdout.write(f"move {each.move}: {state}, statement {each.statement_hash}")
        if left:
            raise SystemExit(1)
