"""The arguments of `vertex kit`, which needs no settings, database or network (docs/run/kits.md)."""

from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from vertex_input.errors import InputError
from vertex_input.inputs import STANDARD_INPUT

from mpc.schemes import SCHEMES
from server.core_dumps import forbid_core_dumps
from transactions.bitcoin.addresses import NETWORKS
from vertex.kits import backups, directory_check, key_files, outputs, pieces, signing, verifying
from vertex.standalone import Failed, run

Action = Callable[[Namespace], Iterator[str]]
_REPEATED: dict[str, Any] = {"action": "append", "default": []}
_FILE: dict[str, Any] = {"type": Path, "metavar": "FILE"}


def main(arguments: list[str] | None = None, prog: str = "vertex kit") -> int:
    """Run a subcommand. Return 0, or 1 after a message about the cause."""
    forbid_core_dumps()
    return run(_perform, _parser(prog), arguments)


def _perform(*, action: Action, **options: Any) -> Iterator[str]:
    try:
        yield from action(Namespace(**options))
    except InputError as error:
        raise Failed(str(error)) from None
    except KeyboardInterrupt:
        raise Failed("interrupted", 130) from None


def _parser(prog: str) -> ArgumentParser:
    parser = ArgumentParser(prog=prog, description="Check recovery kits and backups, and recover keys offline.")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")

    def add(name: str, action: Action, summary: str, *groups: Callable[[ArgumentParser], None]) -> ArgumentParser:
        command = commands.add_parser(name, help=summary, description=summary, allow_abbrev=False)
        command.set_defaults(action=action)
        for group in groups:
            group(command)
        return command

    subparser = add("new", key_files.new, "Create a key for a custodian or a recovering machine.", _own_key)
    subparser.add_argument("--no-passphrase", action="store_true", help="store the key unencrypted")
    subparser = add("encrypt", key_files.encrypt, "Write a copy of a key, protected by a new passphrase.", _own_key)
    subparser.add_argument("--out", **_FILE, required=True, help="new file for the key")
    subparser.add_argument(
        "--new-passphrase-file", **_FILE, help="read the new passphrase from this file instead of prompting"
    )
    add("show", key_files.show, "Print a key file's public key and fingerprint.", _own_key)
    subparser = add(
        "answer", key_files.answer, "Decrypt a vertex's challenge and print the code that enrols a custodian.", _own_key
    )
    subparser.add_argument(
        "challenge", type=Path, nargs="?", default=STANDARD_INPUT, help="file (default: standard input)"
    )

    subparser = add(
        "verify", verifying.verify, "Check that the expected custodians can recover the expected keys.", _kits
    )
    _expected(subparser, required=True)

    subparser = add("drill", pieces.drill, "Verify kits, and prove that a custodian can open them.", _kits, _own_key)
    _expected(subparser, required=False)
    subparser.add_argument("--out", **_FILE, help="new file for the proofs, which an operator then submits to a vertex")

    subparser = add(
        "open", pieces.open_pieces, "Seal a custodian's pieces to the recovering machine.", _kits, _own_key, _to
    )
    subparser.add_argument("--out", **_FILE, help="new file for the sealed pieces")
    subparser.add_argument("--drill", action="store_true", help="run a drill instead, like the `drill` command")
    subparser.set_defaults(custodian=[], threshold=None)

    subparser = add(
        "recover", pieces.recover, "Combine custodians' pieces, and write the keys.", _kits, _own_key, _output
    )
    subparser.add_argument(
        "--piece", **_FILE, **_REPEATED, required=True, help="file written by `open`; repeat for each custodian"
    )

    subparser = add("sign", signing.sign, "Sign a Solana transaction with a recovered or exported key.")
    subparser.add_argument(
        "message", type=Path, help="file containing the transaction message in base64, or - for standard input"
    )
    subparser.add_argument("--key", **_FILE, required=True, help="key.json, or a saved export response")
    subparser.add_argument("--path", default="m", help="derivation path of the account (default: m)")

    subparser = add(
        "convert", outputs.convert, "Write wallet files for an exported key, or for more derivation paths.", _output
    )
    subparser.add_argument("file", type=Path, help="key.json, or a saved export response")
    subparser.add_argument("--scheme", choices=list(SCHEMES), help="scheme of an exported key")

    add("check-backup", backups.check, "Check share backups, and print the key and party of each.", _backups)
    subparser = add(
        "check-directory", directory_check.check, "Check a vertex's automatic backups, without assembling any key."
    )
    subparser.add_argument("directory", type=Path, help="the backup directory")
    _backup_keys(subparser)
    subparser.add_argument("--list", **_FILE, help="output of `vertex backup_list`, to find missing and outdated files")
    subparser = add(
        "open-backup", backups.open_backups, "Seal the shares in backups to the recovering machine.", _backups, _to
    )
    subparser.add_argument("--out", **_FILE, required=True, help="new file for the sealed shares")

    subparser = add(
        "recover-backups", backups.recover, "Combine share backups, and write the recovered keys.", _backups, _output
    )
    subparser.add_argument("--key", **_FILE, help="this machine's key, for files from `open-backup`")
    _passphrase(subparser)
    return parser


def _own_key(parser: ArgumentParser) -> None:
    parser.add_argument("--key", **_FILE, required=True, help="secret key of this custodian or machine")
    _passphrase(parser)


def _passphrase(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--passphrase-file", **_FILE, help="read the passphrase for --key from this file instead of prompting"
    )


def _kits(parser: ArgumentParser) -> None:
    parser.add_argument("kits", type=Path, nargs="+", help="recovery kit files")
    parser.add_argument("--public-key", **_REPEATED, metavar="HEX", help="only this key; can be repeated")
    parser.add_argument("--public-keys", **_FILE, help="only the keys listed in this file, one per line")


def _expected(parser: ArgumentParser, *, required: bool) -> None:
    parser.add_argument(
        "--custodian",
        **_REPEATED,
        required=required,
        help="a custodian's fingerprint or public key; repeat for each custodian",
    )
    parser.add_argument("--threshold", type=int, required=required, help="number of custodians needed to recover a key")


def _to(parser: ArgumentParser) -> None:
    parser.add_argument("--to", help="the recovering machine's public key, or a file containing it")
    parser.add_argument("--fingerprint", help="that machine's fingerprint, read out to you by someone you know")


def _backups(parser: ArgumentParser) -> None:
    parser.add_argument(
        "backups", type=Path, nargs="+", help="backup directories, or files with a backup or the full API response"
    )
    _backup_keys(parser)


def _backup_keys(parser: ArgumentParser) -> None:
    parser.add_argument("--backup-key", **_FILE, **_REPEATED, help="key for decrypting the backups; can be repeated")
    parser.add_argument(
        "--backup-passphrase-file",
        **_FILE,
        help="read the passphrase for --backup-key from this file instead of prompting",
    )


def _output(parser: ArgumentParser) -> None:
    parser.add_argument("--out", type=Path, required=True, metavar="FOLDER", help="new folder for the keys")
    parser.add_argument("--path", **_REPEATED, help="also write the account at a path such as m/0/7; can be repeated")
    parser.add_argument("--network", choices=list(NETWORKS), default="main", help="Bitcoin network (default: main)")
    parser.add_argument("--password-file", **_FILE, help="also write Ethereum keystores, with this password")
