"""``python -m audit.verify log.jsonl``: check an exported log, without a database, settings or Django.

Sealed segments (`vertex audit_seal`) are parts of the log. Name them in order, before the export.

The exit status is 0 for a correct log and 1 for a bad one. It is 2 if the log was not checked, because a key, a file or
an argument can't be read, because a segment was left out, or because neither a key nor a head was given.
"""

import sys
from argparse import ArgumentParser, Namespace
from pathlib import Path

try:
    from audit import chain
    from audit.exported import (
        BEGINNING,
        Checks,
        Report,
        UnreadableInput,
        parse_claim,
        read_heads,
        read_key,
        verify_files,
    )
except ImportError as missing:  # Python would exit with 1, which means a bad log
    if __name__ != "__main__":
        raise
    needs = "the folders audit and vertex_input, and `pip install cryptography fido2 msgspec`"
    sys.stderr.write(f"the audit log was not checked: {missing}. The check needs {needs}\n")
    sys.exit(2)

UNVERIFIED = "nothing was verified: don't rely on this log"


def add_checks(parser: ArgumentParser, *, key: str) -> None:
    """Add the options for public keys and signed heads.

    `key` is the name of the option for the vertex's public key, such as ``--key``.
    """
    parser.add_argument(key, dest="key", type=Path, help="the vertex's public key (GET /identity-pubkey)")
    parser.add_argument(
        "--after", help="SEQ:HASH of the event just before the first one to check; use it to skip older events"
    )
    parser.add_argument("--head", action="append", default=[], help="SEQ:HASH that the log must contain; repeatable")
    parser.add_argument(
        "--against",
        type=Path,
        action="append",
        default=[],
        help="file of signed heads that the log must contain: a peer's audit_heads, or an earlier export; repeatable",
    )
    parser.add_argument(
        "--witness-key",
        type=Path,
        action="append",
        default=[],
        help="public key of a peer whose heads are in --against; repeatable",
    )


def checks_of(
    *,
    key: Path | None,
    after: str | None,
    head: list[str],
    against: list[Path],
    witness_key: list[Path],
    key_option: str = "--key",
) -> Checks:
    """Return the keys and heads that the command's options name. Raise UnreadableInput if one of them can't be read."""
    for option, paths in {key_option: [key] if key else [], "--against": against, "--witness-key": witness_key}.items():
        if Path() in paths:  # an empty argument becomes the current directory
            raise UnreadableInput(f"{option} has no file name: check whether a variable in the command is empty")
    return Checks(
        key=read_key(key) if key else None,
        witness_keys=tuple(read_key(path) for path in witness_key),
        claims=tuple(parse_claim(text) for text in head),
        against=tuple(found for path in against for found in read_heads(path)),
        after=parse_claim(after, "--after") if after else BEGINNING,
    )


def verify_export(paths: list[Path], checks: Checks) -> Report:
    """Do `verify_files`, but raise UnreadableInput unless a key or a given head ties the log to its vertex."""
    report = verify_files(paths, checks)
    if checks.key is None and all(claim.seq <= checks.after.seq for claim in checks.claims):
        raise UnreadableInput(
            "its hash chain is intact, but anyone could have written it: pass the vertex's public key. "
            "For a copy without signed heads, pass a head that you trust with --head"
        )
    return report


def main(arguments: list[str] | None = None) -> int:
    parser = ArgumentParser(prog="python -m audit.verify", description="Check an exported audit log.")
    parser.add_argument(
        "file",
        type=Path,
        nargs="+",
        help="segment files in order, then the output of audit_export; use - for standard input",
    )
    add_checks(parser, key="--key")
    options: Namespace = parser.parse_args(arguments)
    try:
        named = {name: getattr(options, name) for name in ("key", "after", "head", "against", "witness_key")}
        report = verify_export(options.file, checks_of(**named))
    except chain.Broken as broken:
        sys.stderr.write(f"the audit log failed the check: {broken}\n")
        return 1
    except UnreadableInput as error:
        sys.stdout.write(f"{UNVERIFIED}\n")
        sys.stderr.write(f"the audit log was not checked: {error}\n")
        return 2
    sys.stdout.writelines(f"{line}\n" for line in report.lines())
    return 0


if __name__ == "__main__":
    sys.exit(main())
