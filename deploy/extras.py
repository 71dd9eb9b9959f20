"""Copies of the release's folders that other programs read: the files for monitoring, and the Helm charts.

A copy lists the hashes of the files as they were written. So a later release can replace those that nobody has changed.
"""

import argparse
import hashlib
import json
from pathlib import Path

import msgspec
from vertex_input.files import read_text

from deploy.directory import PACKAGES, check_is_below, put
from deploy.questions import InvalidAnswer
from vertex.version import VERSION


def copy_folder(options: argparse.Namespace) -> list[str]:
    """Write or update a copy of `deploy/FOLDER`. Keep each file that the operator has changed, and name it."""
    directory: Path = options.directory
    check_is_below(directory)
    if directory.exists() and not directory.is_dir():
        raise InvalidAnswer(f"{directory} is not a directory: specify a new directory or an earlier copy")
    files = _released(PACKAGES / "deploy" / options.folder)
    record = directory / f".vertex-{options.folder}.json"
    written, released = _read_hashes(record), {name: _hash(text.encode()) for name, text in files.items()}
    present = {name: _hash((directory / name).read_bytes()) for name in _names(directory) & {*written, *released}}
    changed = sorted(name for name, found in present.items() if found not in (written.get(name), released.get(name)))

    for name in files.keys() - changed:
        if present.get(name) != released[name]:
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            put(directory, {name: files[name]})
    for name in present.keys() - files.keys() - set(changed):  # Helm would still render an earlier release's template
        (directory / name).unlink()
    # The record comes last, so that an interrupted update is repeated.
    hashes = released | {name: written[name] for name in changed if name in written}
    put(directory, {record.name: json.dumps(hashes, indent=2, sort_keys=True)})
    lines = [f"{directory} now contains the {options.what} for vertex {VERSION}. See {options.page}."]
    if changed:
        lines += [
            "These files were kept because you changed them. To get this release's versions, "
            "move them away and rerun the command:"
        ]
    return [*lines, *(f"  {directory / name}" for name in changed)]


def _released(folder: Path) -> dict[str, str]:
    """Return the names and texts of a folder's files, as `put` writes them. A link is read as the file it names."""
    return {name: (folder / name).read_text("utf-8").removesuffix("\n") + "\n" for name in _names(folder)}


def _names(folder: Path) -> set[str]:
    return {path.relative_to(folder).as_posix() for path in folder.rglob("*") if path.is_file()}


def _read_hashes(record: Path) -> dict[str, str]:
    try:
        return msgspec.json.decode(read_text(record), type=dict[str, str]) if record.exists() else {}
    except msgspec.DecodeError:
        raise InvalidAnswer(f"{record} is damaged: delete it, and rerun the command") from None


def _hash(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()
