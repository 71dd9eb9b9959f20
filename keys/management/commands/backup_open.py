"""The management command of `vertex.kits.backup_open`. It uses no setting."""

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand, CommandError

from vertex.kits import backup_open
from vertex.standalone import Failed


class Command(BaseCommand):
    help = backup_open.HELP
    requires_system_checks = ()

    def add_arguments(self, parser: ArgumentParser) -> None:
        backup_open.add_arguments(parser)

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            for line in backup_open.perform(**options):
                self.stdout.write(line)
        except Failed as error:
            raise CommandError(str(error), returncode=error.code) from error
