"""The writing of new files with mode 0600. Nothing is overwritten, and a failure removes what was written."""

import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

from vertex_input.errors import InputError


def check_new(path: Path) -> None:
    """Raise InputError if the path is taken or lacks its folder, so that a command can fail before its long work."""
    if str(path) == "-":
        raise InputError("this result is never written to standard output: specify a file")
    if os.path.lexists(path):
        raise InputError(f"{path} can't be created: File exists. Choose a new name")
    if not os.path.isdir(path.parent):
        raise InputError(f"{path} can't be created: No such file or directory. Create the parent folder first")


def write_new(path: Path, text: str, *, secret: bool = True) -> None:
    """Write a file to the disk. Raise InputError, also for a secret on a file system without modes, such as FAT."""
    with (
        _creating(path) as undo,
        open(path, "x", encoding="utf-8", opener=lambda name, flags: os.open(name, flags, 0o600)) as file,
    ):
        undo.callback(path.unlink)
        if secret and os.fstat(file.fileno()).st_mode & 0o077:
            raise InputError(f"{path} is on a file system that doesn't support mode 0600: choose another disk")
        file.write(text)
        file.flush()
        os.fsync(file.fileno())


def write_folders(path: Path, folders: Mapping[str, Mapping[str, str]]) -> None:
    """Write a new folder with subfolders, which map names to secret texts. Raise InputError."""
    with _creating(path) as undo:
        path.mkdir(0o700)
        undo.callback(shutil.rmtree, path)
        for folder, files in folders.items():
            (path / folder).mkdir(0o700)
            for name, text in files.items():
                write_new(path / folder / name, text)


@contextmanager
def _creating(path: Path) -> Iterator[ExitStack]:
    """Yield a stack whose callbacks run only after a failure or an interruption."""
    check_new(path)
    try:
        with ExitStack() as undo:
            yield undo
            undo.pop_all()
    except OSError as error:
        raise InputError(f"{path} can't be created: {error.strerror}") from error
