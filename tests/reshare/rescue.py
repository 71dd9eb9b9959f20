"""Helpers that rescue stranded shares as operators do: in the console, and then on an offline machine."""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import mkdtemp
from typing import Any
from unittest.mock import patch
from uuid import UUID

from django.test import Client, override_settings

from console.pages.decisions import decision_url
from keys.calls import worker_calls
from tests.backups import new_backup_key
from tests.decided import decide
from tests.reshare.ledger.sites import Sites
from tests.vertex.kits.offline import MACHINE, run, to
from vertex.celery import app
from vertex.kits.backup_open import read_backup_key


def backup_key(sites: Sites, name: str) -> Path:
    """Return the file of a company's backup key."""
    path = Path(str(sites.folder), f"{name}.backup-key")
    if not path.exists():
        new_backup_key(path)
    return path


@contextmanager
def with_backups(sites: Sites, name: str) -> Iterator[None]:
    """Become a vertex that has encrypted backups, requires two operators, and whose worker responds at once."""
    sites.become(name)
    public = read_backup_key(backup_key(sites, name)).public_key().public_bytes_raw().hex()
    with (
        override_settings(VERTEX_BACKUP="encrypted", VERTEX_BACKUP_PUBLIC_KEY=public, VERTEX_TWO_PERSON=True),
        patch.object(worker_calls, "queue_task", lambda operation_id, task: app.tasks[task].run(str(operation_id))),
    ):
        yield


def download(browser: Client, reshare_id: UUID) -> Any:
    return browser.post(decision_url("rescue", str(reshare_id)), {"download": "1"}, follow=True)


def rescue(sites: Sites, name: str, reshare_id: UUID) -> Path:
    """Let two operators approve the rescue at one vertex, and save the download. Raise ApiError if it isn't offered."""
    browser, _ = sites.console(name), sites.console(name, "approver")
    with with_backups(sites, name):
        assert [decide("rescue", reshare_id, f"operator:{who}") for who in ("operator", "approver")] == [False, True]
        response = download(browser, reshare_id)
    assert "Content-Disposition" in response, list(map(str, response.context["messages"]))
    path = Path(mkdtemp(dir=str(sites.folder)), f"{name}.rescue")
    path.write_bytes(response.content)
    return path


def recover_key(sites: Sites, files: Sequence[Path]) -> dict[str, Any]:
    """Let each company open its file of `rescue` for one machine. Return the `key.json` that is recovered there."""
    folder = Path(mkdtemp(dir=str(sites.folder)))
    sealed = [folder / f"{number}.share" for number in range(len(files))]
    for file, out in zip(files, sealed, strict=True):
        run("open-backup", file, "--backup-key", backup_key(sites, file.stem), *to(), "--out", out)
    run("recover-backups", *sealed, "--key", MACHINE, "--out", folder / "keys")
    [written] = folder.glob("keys/*/key.json")
    return dict(json.loads(written.read_text()))
