"""``vertex audit_heads PARTY > heads.jsonl`` writes the heads of a peer's audit log that this vertex has received.

PARTY is the peer's keygen id. A head is the number and hash of the log's last event at some time. The command signs
each line, so it needs the environment variables of a worker. The peer's operator then checks the log against the file:
``audit_verify --against heads.jsonl --witness-key this-vertex.pem``.
"""

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand, CommandError

from keys.receipts.audit_heads import countersign_heads
from keystore import KeystoreError
from mpc.identity import decode_keygen_id
from vertex_input.values import unquoted


class Command(BaseCommand):
    help = "Write the heads of one party's audit log that came with its receipts, countersigned, as JSON lines."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("party", help="keygen id of the party whose log is to be checked")

    def handle(self, *args: Any, party: str, **options: Any) -> None:
        try:
            lines = list(countersign_heads(decode_keygen_id(unquoted(party).lower())))
        except ValueError as error:
            raise CommandError(f"not a keygen id: {error}") from error
        except KeystoreError as error:
            raise CommandError(str(error)) from error
        if not lines:
            raise CommandError("this vertex has received no head of this party's audit log")
        for line in lines:
            self.stdout.write(line)
