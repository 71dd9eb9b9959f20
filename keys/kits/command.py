"""The arguments of `vertex kit`, which needs no settings, database or network (docs/reference/kit-commands.md)."""

from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from keys.kits import backups, key_files, outputs, pieces, signing, verifying
from mpc.schemes import SCHEMES
from server.core_dumps import forbid_core_dumps
from transactions.bitcoin.addresses import NETWORKS
from vertex.standalone import Failed, run
from vertex_input.errors import InputError
from vertex_input.inputs import STANDARD_INPUT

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

    subparser = add("new", key_files.new, "Make the key of a custodian or of a recovering machine.", _own_key)
    subparser.add_argument("--no-passphrase", action="store_true", help="don't ask for a passphrase at a terminal")
    subparser = add("encrypt", key_files.encrypt, "Copy a key with a first or another passphrase.", _own_key)
    subparser.add_argument("--out", **_FILE, required=True, help="new file for the key")
    subparser.add_argument("--new-passphrase-file", **_FILE, help="passphrase of that file, instead of typing it")
    add("show", key_files.show, "Print a key's public half and fingerprint.", _own_key)
    subparser = add(
        "answer", key_files.answer, "Print the code in a vertex's challenge, to enrol a custodian.", _own_key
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
    subparser.add_argument("--out", **_FILE, help="new file for the proofs, which an operator adds at a vertex")
    subparser.add_argument("--undated", action="store_true", help="write proofs without a date, for a vertex of 0.3.0")

    subparser = add(
        "open", pieces.open_pieces, "Seal a custodian's pieces to the recovering machine.", _kits, _own_key, _to
    )
    subparser.add_argument("--out", **_FILE, help="new file for the sealed pieces")
    subparser.add_argument("--drill", action="store_true", help="do what the command `drill` does")
    subparser.set_defaults(undated=False, custodian=[], threshold=None)

    subparser = add(
        "recover", pieces.recover, "Combine custodians' pieces, and write the keys.", _kits, _own_key, _output
    )
    subparser.add_argument("--piece", **_FILE, **_REPEATED, required=True, help="result of `open`; repeat it for each")

    subparser = add("sign", signing.sign, "Sign a Solana transaction with a recovered or exported key.")
    subparser.add_argument(
        "message", type=Path, help="file with the transaction's message in base64; - for standard input"
    )
    subparser.add_argument("--key", **_FILE, required=True, help="key.json, or the answer of an export")
    subparser.add_argument("--path", default="m", help="derivation path of the account (default: m)")

    subparser = add(
        "convert", outputs.convert, "Write the files of `recover` for an export, or for more paths.", _output
    )
    subparser.add_argument("file", type=Path, help="key.json, or the answer of an export")
    subparser.add_argument("--scheme", choices=list(SCHEMES), help="scheme of an exported key")

    add("check-backup", backups.check, "Check backups of shares, and print what each is of.", _backups)
    subparser = add(
        "open-backup", backups.open_backups, "Seal backups' shares to the recovering machine.", _backups, _to
    )
    subparser.add_argument("--out", **_FILE, required=True, help="new file for the sealed shares")

    subparser = add(
        "recover-backups", backups.recover, "Combine backups of shares, and write the keys.", _backups, _output
    )
    subparser.add_argument("--key", **_FILE, help="this machine's key, for files from `open-backup`")
    _passphrase(subparser)
    return parser


def _own_key(parser: ArgumentParser) -> None:
    parser.add_argument("--key", **_FILE, required=True, help="secret key of this custodian or machine")
    _passphrase(parser)


def _passphrase(parser: ArgumentParser) -> None:
    parser.add_argument("--passphrase-file", **_FILE, help="passphrase of --key, instead of typing it")


def _kits(parser: ArgumentParser) -> None:
    parser.add_argument("kits", type=Path, nargs="+", help="files with kits")
    parser.add_argument("--public-key", **_REPEATED, metavar="HEX", help="only this key; can be repeated")
    parser.add_argument("--public-keys", **_FILE, help="only these keys, one on each line")


def _expected(parser: ArgumentParser, *, required: bool) -> None:
    parser.add_argument("--custodian", **_REPEATED, required=required, help="fingerprint or public key; one for each")
    parser.add_argument("--threshold", type=int, required=required, help="number of custodians that can recover")


def _to(parser: ArgumentParser) -> None:
    parser.add_argument("--to", help="the recovering machine's public key, or a file with it")
    parser.add_argument("--fingerprint", help="that machine's fingerprint, as a person whom you know reads it to you")


def _backups(parser: ArgumentParser) -> None:
    parser.add_argument("backups", type=Path, nargs="+", help="files, each with a backup or the API's whole answer")
    parser.add_argument("--backup-key", **_FILE, **_REPEATED, help="key of encrypted backups; can be repeated")


def _output(parser: ArgumentParser) -> None:
    parser.add_argument("--out", type=Path, required=True, metavar="FOLDER", help="new folder for the keys")
    parser.add_argument("--path", **_REPEATED, help="also write the account at a path such as m/0/7; can be repeated")
    parser.add_argument("--network", choices=list(NETWORKS), default="main", help="Bitcoin's network (default: main)")
    parser.add_argument("--password-file", **_FILE, help="also write Ethereum keystores, with this password")
