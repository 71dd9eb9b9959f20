"""The management command of `reshare.verify_moves`. It uses no setting."""

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand, CommandError

from reshare import verify_moves
from vertex.standalone import Failed


class Command(BaseCommand):
    help = verify_moves.HELP
    requires_system_checks = ()

    def add_arguments(self, parser: ArgumentParser) -> None:
        verify_moves.add_arguments(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            for line in verify_moves.check(**options):
                self.stdout.write(line)
        except Failed as error:
            raise CommandError(str(error), returncode=error.code) from error
