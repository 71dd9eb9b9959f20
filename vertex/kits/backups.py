"""Backups of shares without a vertex: `check-backup`, `open-backup` and `recover-backups` of `vertex kit`.

`check-backup` can't detect a damaged chain code in a plaintext backup; only a recovery reveals that.
"""

from argparse import Namespace
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cache, partial
from pathlib import Path
from typing import NamedTuple

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from vertex_input.errors import InputError
from vertex_input.inputs import name_of, read_input

from mpc.identity import Identity, encode_keygen_id
from mpc.sealing import SealError, seal, unseal
from mpc.secret import Secret
from mpc.shares import Share, UncheckedShare
from mpc.sharing import lagrange
from mpc.wire import Count, SecretMessage, decode, encode
from vertex.kits.backup_container import BACKUP, RESCUE, Container, Content, RescueContent, parse_content
from vertex.kits.backup_open import backup_in, read_backup_key
from vertex.kits.custodians import fingerprint
from vertex.kits.files import SHARE, block, blocks_or_faults_in
from vertex.kits.key_files import confirmed_machine, read_key, unsealed
from vertex.kits.outputs import Output, left_out
from vertex.kits.verifying import faults_of, key_title
from vertex.kits.whole_key import WholeKey
from vertex.kits.writing import write_new

_PURPOSE = "share to a recovering machine"


class SentShare(SecretMessage):
    """The part of a backup that a recovering machine gets. The party's identity key stays with its company."""

    generation: Count
    share: UncheckedShare


class Backup(NamedTuple):
    """A checked share, and the name of its file."""

    name: str
    generation: int
    share: Share

    def __str__(self) -> str:
        share = self.share
        return (
            f"{self.name}: {key_title(share.scheme, share.public_key)}, "
            f"generation {self.generation} ({share.gid.hex()[:16]}), "
            f"party {encode_keygen_id(share.identity)}, threshold {share.t} of {share.n}"
        )


class BackupKeys:
    """The keys of `--backup-key`. Each is read at its first use, so that its passphrase is asked for only once."""

    def __init__(self, options: Namespace) -> None:
        self.paths: list[Path] = options.backup_key
        file = options.backup_passphrase_file
        self.read = cache(partial(read_backup_key, passphrase_file=file, option="--backup-passphrase-file"))

    def read_all(self) -> None:
        """Read the keys now, so that a wrong passphrase isn't asked for again with each file. Raise InputError."""
        for path in self.paths:
            self.read(path)


def files_in(directory: Path) -> list[Path]:
    """Return the backups in a directory. Hidden files are its marker and unfinished writes. Raise InputError."""
    try:
        return sorted(path for path in directory.iterdir() if path.suffix == ".backup" and path.name[0] != ".")
    except OSError as error:
        raise InputError(f"{directory} can't be read as a directory: {error.strerror}") from error


def _given_files(options: Namespace) -> list[Path]:
    """Return the files that the arguments name, with those in their directories."""
    found = [file for path in options.backups for file in (files_in(path) if path.is_dir() else [path])]
    if not found:
        raise InputError(f"{options.backups[0]} has no backups")
    return found


def read_backup(path: Path, keys: BackupKeys, *, encrypted_only: bool = False) -> Backup:
    """Return the checked share in a file. Raise InputError."""
    text, name = read_input(path), name_of(path)
    backup = _opened(text, name, keys)[1]
    if encrypted_only and Container.parse(backup_in(text, name)).kind == "plaintext":
        raise InputError(f"{name} is not encrypted")
    return backup


def check(options: Namespace) -> Iterator[str]:
    """Check each backup's share against its public key, and yield its public facts."""
    backup_keys = BackupKeys(options)
    for path in _given_files(options):
        content, backup = _opened(read_input(path), name_of(path), backup_keys)
        yield f"{backup}, made {content.time:%Y-%m-%d %H:%M} UTC"


def open_backups(options: Namespace) -> Iterator[str]:
    """Write the shares of backups, sealed to the recovering machine. One damaged file doesn't hold up the others."""
    machine, backup_keys, blocks = confirmed_machine(options), BackupKeys(options), []
    unreadable: list[str] = []
    backup_keys.read_all()
    for path in _given_files(options):
        with _faults_into(unreadable):
            content, backup = _opened(read_input(path), name_of(path), backup_keys)
            sealed = seal(machine, encode(SentShare(content.generation, content.share)), _PURPOSE)
            blocks.append(block(SHARE, sealed, backup=str(backup), machine=fingerprint(machine)))
            yield str(backup)
    if not blocks:
        raise InputError("\n".join(unreadable))
    write_new(options.out, "".join(blocks), secret=False)
    yield from (f"NOT included: {cause}" for cause in unreadable)
    yield f"Take {options.out} to the machine {fingerprint(machine)}. Only that machine can read it."


def recover(options: Namespace) -> Iterator[str]:
    """Write each key of which the files have enough shares of one generation. Then raise InputError for the others."""
    output, by_key, keys = Output.of(options), defaultdict(list), []
    machine = read_key(options.key, options.passphrase_file) if options.key else None
    backup_keys = BackupKeys(options)
    unreadable: list[str] = []
    refusals: list[str] = []
    backup_keys.read_all()
    for path in _given_files(options):
        with _faults_into(unreadable):
            for backup in _backups_at(path, machine, backup_keys, unreadable):
                by_key[backup.share.scheme, backup.share.public_key].append(backup)
    for backups in by_key.values():
        with _faults_into(refusals):
            used = _one_generation(backups)
            keys.append(_combined(used))
            others = (backup for backup in backups if backup not in used)
            yield from (f"Not used, because it is from a different generation: {backup}" for backup in others)
    if not keys:
        raise InputError("\n".join(["no key was written", *refusals, *unreadable]))
    yield from output.write(keys)
    yield from left_out(unreadable)
    if refusals:
        raise InputError("\n".join([f"only {len(keys)} of {len(by_key)} keys were written", *refusals]))


def _one_generation(backups: Sequence[Backup]) -> list[Backup]:
    generations = defaultdict(list)
    for backup in backups:
        generations[backup.share.gid, *(point.to_bytes() for point in backup.share.feldman)].append(backup)
    for same in generations.values():
        if len({backup.share.x for backup in same}) >= same[0].share.t:
            return same
    if len(generations) > 1:
        raise _refusal(
            "these backups are from different generations, and no generation has enough to reach its threshold", backups
        )
    raise _refusal(f"this key needs backups from {backups[0].share.t} different parties", backups)


def _combined(backups: Sequence[Backup]) -> WholeKey:
    """Interpolate checked shares of one polynomial."""
    if len({backup.share.chain_code for backup in backups}) > 1:
        raise _refusal("one of these backups is damaged: their chain codes differ", backups)
    first, values = backups[0].share, {backup.share.x: backup.share.scalar for backup in backups}
    group = first.group
    secret = group.sum_scalars(group.mul_add(lagrange(group, x, values), value) for x, value in values.items())
    return WholeKey(first.scheme, Secret(group.encode_scalar(secret)), first.chain_code)


def _refusal(cause: str, backups: Sequence[Backup]) -> InputError:
    return InputError("\n".join([f"{cause}:", *map(str, backups)]))


@contextmanager
def _faults_into(causes: list[str]) -> Iterator[None]:
    """Note an InputError and go on, because the other backups may be enough."""
    try:
        yield
    except InputError as error:
        causes.append(str(error))


def _backups_at(
    path: Path, machine: X25519PrivateKey | None, backup_keys: BackupKeys, unreadable: list[str]
) -> Iterator[Backup]:
    text, name = read_input(path), name_of(path)
    if "-----" not in text:
        yield _opened(text, name, backup_keys)[1]
        return
    for sealed in blocks_or_faults_in(text, SHARE, name):
        if isinstance(sealed, InputError):
            unreadable.append(str(sealed))
            continue
        if machine is None:
            raise InputError(f"{name} is sealed to a recovering machine: pass that machine's key with --key")
        with _faults_into(unreadable), faults_of(f"{name} is damaged"):
            sent = decode(SentShare, unsealed(machine, sealed, _PURPOSE, name))
            yield Backup(name, sent.generation, sent.share.check())


def _opened(text: str, name: str, keys: BackupKeys) -> tuple[Content | RescueContent, Backup]:
    with faults_of(name):
        container = Container.parse(backup_in(text, name))
    with faults_of(f"{name} is damaged"):
        body = _decrypted(container, name, keys)
        if container.kind == "rescue":
            rescued = decode(RescueContent, body)
            return rescued, Backup(name, rescued.generation, rescued.share.check())
        content, share = parse_content(body)
    if Identity(content.identity).public != share.identity:
        raise InputError(f"{name} is damaged: its identity key does not belong to its share")
    return content, Backup(name, content.generation, share)


def _decrypted(container: Container, name: str, keys: BackupKeys) -> bytes:
    if container.kind == "plaintext":
        return container.body
    if container.kind == "vertex":
        raise InputError(
            f"{name} is sealed to one vertex: use the original backup that was passed to `vertex backup_open`"
        )
    for path in keys.paths:
        with suppress(SealError):
            return unseal(keys.read(path), container.body, RESCUE if container.kind == "rescue" else BACKUP)
    cause = "is damaged, or is encrypted to another backup key" if keys.paths else "is encrypted"
    raise InputError(
        f"{name} {cause}: pass its key with --backup-key, or ask the company that owns it to run `vertex kit "
        "open-backup`"
    )
