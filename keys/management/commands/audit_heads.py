"""``vertex audit_heads PARTY > heads.jsonl`` writes the heads of a peer's audit log that this vertex has received.

PARTY is the peer's keygen id. A head is the number and hash of the log's last event at some time. The command signs
each line, so it needs the environment variables of a worker. The peer's operator then checks the log against the file:
``audit_verify --against heads.jsonl --witness-key this-vertex.pem``.

A party that was restored from a backup has had several logs. ``--log`` chooses one.
"""

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.db.models import Min, QuerySet
from vertex_input.values import unquoted

from keys.models import PeerHead
from keys.receipts.audit_heads import countersign_heads
from keystore import KeystoreError
from mpc.identity import decode_keygen_id

FIRST = "first"  # the name of the log at a party's first vertex


class Command(BaseCommand):
    help = "Print the audit log heads received with one party's receipts, as countersigned JSON lines."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("party", help="keygen id of the party whose log you want to check")
        parser.add_argument(
            "--log", help=f"which log to use if the party was restored: `{FIRST}`, or the id in audit.log_replaced"
        )

    def handle(self, *args: Any, party: str, log: str | None, **options: Any) -> None:
        try:
            received = PeerHead.objects.filter(party=decode_keygen_id(unquoted(party).lower()))
            lines = list(countersign_heads(self._of_log(received, log)))
        except ValueError as error:
            raise CommandError(f"not a keygen id: {error}") from error
        except KeystoreError as error:
            raise CommandError(str(error)) from error
        if not lines:
            raise CommandError("this vertex has not received any audit log heads from this party")
        for line in lines:
            self.stdout.write(line)

    def _of_log(self, received: QuerySet[PeerHead], chosen: str | None) -> QuerySet[PeerHead]:
        """Return the heads of the chosen log, or else all. Name the logs if there are several."""
        first_seen = received.values_list("log").annotate(since=Min("received_at")).order_by("since")
        logs = {bytes(log).hex() or FIRST: (bytes(log), since) for log, since in first_seen}
        listed = ", ".join(f"{name} (since {since:%Y-%m-%d %H:%M} UTC)" for name, (_, since) in logs.items())
        if len(logs) > 1:
            self.stderr.write(
                f"This party reports that it was restored, so it has several logs. Select one with --log: {listed}"
            )
        if chosen is None or not logs:
            return received
        if (name := unquoted(chosen).lower()) not in logs:
            raise CommandError(f"--log: this party has no such log. Choose from {listed}")
        return received.filter(log=logs[name][0])
