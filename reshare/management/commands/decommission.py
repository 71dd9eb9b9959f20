"""`vertex decommission <key id>`: destroy a party's identity key once no other party needs it.

The command opens the keystore, so it must run where workers run.
"""

from argparse import ArgumentParser
from typing import Any
from uuid import UUID

from django.core.management.base import BaseCommand, CommandError
from vertex_input.values import unquoted

from reshare.services.decommission import decommission
from vertex.errors import ApiError


def key_id(text: str) -> UUID:
    return UUID(unquoted(text))


class Command(BaseCommand):
    help = (
        "Destroy the identity key of a party that no longer holds any shares. All parties must first know that the "
        "reshares replacing those shares are complete."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("key_id", type=key_id)
        parser.add_argument(
            "--abandon",
            action="store_true",
            help="destroy the identity key even if other parties may still need its signature. Their reshare may then "
            "never become active, which loses the key. Use this only if every other party has deleted its share "
            "or is permanently gone.",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            done = decommission(key_id=options["key_id"], actor="system", abandon=options["abandon"])
        except ApiError as error:
            raise CommandError(f"the identity key was not destroyed: {error.message}") from error
        self.stdout.write("identity key destroyed" if done else "the identity key was already destroyed")
