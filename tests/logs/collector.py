"""The collector, which knows the logs that exist, and copies them into one folder after a failure.

It holds each log open, because a fixture whose setup fails deletes its folders before the failure is reported. It
copies nothing but logs, so no keystore or file of secrets stays behind.
"""

import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO
from unittest.mock import patch

from cluster.process import Child


@dataclass
class _Log:
    """An open log. `owner` stands for the fixture that started its processes, and `copy` has what was read of it."""

    path: Path
    file: BinaryIO
    owner: object
    writers: list[Child] = field(default_factory=list)
    copy: Path | None = None


class Collector:
    """The logs of one process of the tests.

    * `folder`: where copies go. By default the first failure makes a temporary folder.
    * `owner`: the fixture that is being set up, if any.
    * `readers`: functions that call `add_text` for logs that are not files, by any key.
    """

    def __init__(self, folder: Path | None = None) -> None:
        self.folder = folder
        self.owner: object = None
        self.readers: dict[object, Callable[[], None]] = {}
        self._logs: dict[tuple[int, int], _Log] = {}
        self._texts: dict[str, str] = {}

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Collect the log of each process that `cluster.process.spawn` starts during the block."""
        initialise = Child.__init__

        def started(child: Child, *arguments: object, **named: object) -> None:
            initialise(child, *arguments, **named)
            if log := self._open(child.log):
                log.writers.append(child)

        with patch.object(Child, "__init__", started), closing(self):
            yield

    def add_folder(self, folder: Path, since: float = 0) -> None:
        """Collect the files `*.log` below a folder that were written since a time. Subprocesses of tests make such."""
        with suppress(OSError):  # a process can delete a folder meanwhile
            for path in folder.rglob("*.log"):
                if not path.is_symlink() and path.stat().st_mtime >= since:
                    self._open(path)

    def add_text(self, name: str, text: str) -> None:
        """Collect a log that is not a file. It replaces an earlier text of that name."""
        self._texts[name] = text

    def keep(self, root: Path | None = None) -> Path | None:
        """Bring the copies of all logs up to date. Return their folder, or None if there are no logs.

        A copy has its log's path below `root`, or else below the temporary folder that contains it.
        """
        for read in list(self.readers.values()):
            read()
        for name, text in self._texts.items():
            self._place(Path(name)).write_text(text)
        for log in self._logs.values():
            log.copy = log.copy or _unused(self._place(_name(log.path, root)))
            with log.copy.open("ab") as copy:
                shutil.copyfileobj(log.file, copy)
        return self.folder if self._logs or self._texts else None

    def forget_ended(self) -> None:
        """Forget all logs except those of running processes, and of processes that the same fixture has started."""
        running = {key for key, log in self._logs.items() if any(child.running for child in log.writers)}
        owners = {self._logs[key].owner for key in running} - {None}
        self._forget(running | {key for key, log in self._logs.items() if log.owner in owners})

    def close(self) -> None:
        self.readers.clear()
        self._forget(set())

    def _forget(self, but: set[tuple[int, int]]) -> None:
        self._texts.clear()
        for key in self._logs.keys() - but:
            self._logs.pop(key).file.close()

    def _open(self, path: Path) -> _Log | None:
        try:
            status = path.stat()
            if (key := (status.st_dev, status.st_ino)) not in self._logs and path.is_file():
                self._logs[key] = _Log(path.absolute(), path.open("rb"), self.owner)
        except OSError:
            return None
        return self._logs.get(key)

    def _place(self, name: Path) -> Path:
        self.folder = self.folder or Path(tempfile.mkdtemp(prefix="vertex-logs-"))
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        return self.folder / name


def _name(path: Path, root: Path | None) -> Path:
    for folder in (root, Path(tempfile.gettempdir())):
        if folder and path.is_relative_to(folder):
            return path.relative_to(folder)
    return Path(*path.parts[-2:])


def _unused(path: Path) -> Path:
    """Return a path that doesn't exist yet, because a test can delete a log and start another of the same name."""
    found, number = path, 1
    while found.exists():
        number += 1
        found = path.with_stem(f"{path.stem}-{number}")
    return found


LOGS = Collector()


def keeping_logs(main: Callable[[], int | None]) -> int | None:
    """Run a test that doesn't use pytest, and return its exit status. If it fails, keep its logs and print where."""
    status: int | None = 1
    with LOGS.watching():
        try:
            status = main()
        except KeyboardInterrupt:
            status = None
            raise
        finally:
            if status and (folder := LOGS.keep()):
                print(f"The logs are kept in {folder}", file=sys.stderr)
    return status
