"""`vertex keystore_tpm on|off` turns the keystore's root key in a TPM on or off, while workers run.

The command needs a worker's environment. If it is interrupted, run it again.
"""

from contextlib import suppress
from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand, CommandError, CommandParser

from keys.erasures import snapshots
from keys.vertex_identity import known_node
from keystore import KeystoreError
from reshare.ledger.unrecoverable import unrecoverable_shares

ON_WARNING = """\
The root key in a TPM is EXPERIMENTAL and not for real funds yet: it was tested only with a simulated TPM.
* Replacing the instance, clearing the TPM or restoring a snapshot loses ALL of this vertex's shares.
* The same failure at several holders loses the key. Keep a recovery kit or current backups for every key.
* A virtual TPM must flush its state to disk, or a power cut can lose the root key. By default, swtpm doesn't.
* Afterwards, set both the TPM's owner and lockout passwords. Firmware can still clear the TPM.
* Every worker must already have VERTEX_TPM and access to the TPM. A worker without them stops signing.
* Existing shares stay readable in earlier snapshots, so refresh them afterwards."""
OFF_WARNING = "Without the TPM, every later snapshot keeps this vertex's shares readable, even after they are erased."
MOVED_WARNING = "Every other copy of this keystore becomes unreadable, including the original."
WAITING = (
    f"Waiting about {snapshots.FLUSH_WAIT / 60:g} minutes, so that the TPM can save the new root key before it is used."
)
LEFT = (
    "The TPM's indices {indices} were left unchanged, because a copy of this keystore may use them. They can keep "
    "earlier snapshots readable, so remove them with tpm2_nvundefine once you are sure that no copy is in use."
)
UNDECLARED = "No share counts as covered yet. If no snapshot includes the TPM's state, set VERTEX_TPM_UNCOPIED=1."


class Command(BaseCommand):
    help = (
        "Turn experimental TPM storage of the root key on or off. It makes erased shares unreadable in disk snapshots."
    )

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("mode", choices=("on", "off"), help="if the TPM is already on, `on` rotates the root key")
        parser.add_argument("--confirm", metavar="NAME", help="accept the warnings by giving this vertex's name")
        parser.add_argument("--moved", action="store_true", help="confirm that no other copy of the keystore is in use")

    def handle(self, *args: Any, **options: Any) -> None:
        use_tpm = options["mode"] == "on"
        try:
            store = snapshots.file_keystore()
            if known_node() is None:
                raise CommandError("no worker has started with this keystore yet: start the vertex first")
            if use_tpm and (exposed := list(unrecoverable_shares())):
                raise CommandError(
                    "losing the TPM would destroy this vertex's shares, so first create and drill a recovery kit, or "
                    f"back up the shares (docs/run/recovery.md). Keys with neither: {len(exposed)}, such as "
                    f"{exposed[0].id}"
                )
            self.stdout.write(ON_WARNING if use_tpm else OFF_WARNING)
            if options["moved"]:
                self.stdout.write(MOVED_WARNING)
            _confirm(options["confirm"])
            if use_tpm:
                self.stdout.write(WAITING)
                self.stdout.flush()
            indices = store.root.state().indices
            snapshots.switch(use_tpm=use_tpm, is_moved=options["moved"])
            left = store.root.tpm.defined().intersection(indices) if indices and not use_tpm else set()
        except KeystoreError as error:
            raise CommandError(f"not finished; fix this and run the command again: {error}") from error
        self.stdout.write(f"keystore {store.id}: the TPM is {options['mode']}")
        if left:
            self.stdout.write(LEFT.format(indices=" and ".join(map(hex, sorted(left)))))
        if use_tpm and not settings.VERTEX_TPM_UNCOPIED:
            self.stdout.write(UNDECLARED)


def _confirm(name: str | None) -> None:
    if name is None:
        with suppress(EOFError):
            name = input(f"To continue, type this vertex's name ({settings.VERTEX_NAME}): ").strip()
    if name != settings.VERTEX_NAME:
        raise CommandError("nothing was changed: type this vertex's name, or pass it with --confirm")
