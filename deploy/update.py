"""The update of an existing installation to this release.

The settings and secrets stay the same, except the version of the image and a self-signed certificate that expires soon.
An update can be interrupted at any point, and repeated.
"""

import argparse
import fcntl
import os
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509

from deploy import first_release, relay, vertex
from deploy.conversion import convert
from deploy.credentials import self_signed
from deploy.directory import FORMAT, FORMAT_FILE, check_format, flush, put, release_files, url_of
from deploy.questions import InvalidAnswer, host_of
from vertex.version import VERSION

RENEW_BEFORE = timedelta(days=200)
ORIGINALS = "first-release"  # the folder in which a converted directory keeps its old files
ADD_BACKUP_ROLE = "docker compose exec postgres bash /docker-entrypoint-initdb.d/roles.sh"


def update(options: argparse.Namespace) -> list[str]:
    """Bring a directory to this release. Return instructions for the operator."""
    directory: Path = options.directory
    with _locked(directory):
        check_format(directory)
        was_interrupted = (directory / ORIGINALS).exists() and not (directory / FORMAT_FILE).exists()
        if was_interrupted or first_release.is_first_release(directory):
            notes = _convert(directory)
        else:
            notes = _replace_release(directory)
    return [
        f"{directory} is ready for vertex {VERSION}. Start it there: docker compose up -d --force-recreate",
        *notes,
        *(_after_conversion(directory) if (directory / ORIGINALS).exists() else []),
    ]


def _not_an_installation(directory: Path) -> InvalidAnswer:
    return InvalidAnswer(f"{directory} was not made by `vertex init`; name the directory of an installation")


@contextmanager
def _locked(directory: Path) -> Iterator[None]:
    if not directory.is_dir():
        raise _not_an_installation(directory)
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise InvalidAnswer(f"another update of {directory} is running: wait for its end") from None
        yield
    finally:
        os.close(descriptor)


def _replace_release(directory: Path) -> list[str]:
    """Replace the files that belong to a release, such as compose.yaml. Renew a certificate that expires soon."""
    is_vertex = (directory / "vertex.env").exists()
    if not is_vertex and not (directory / "relay.env").exists():
        raise _not_an_installation(directory)
    settings = re.sub("(?m)^VERTEX_IMAGE=.*$", f"VERTEX_IMAGE='vertex:{VERSION}'", (directory / ".env").read_text())
    files = release_files(vertex.COPIES if is_vertex else relay.COPIES)
    put(directory, files | {".env": settings, FORMAT_FILE: str(FORMAT)})
    return ["It has a new self-signed certificate."] if is_vertex and _renew_certificate(directory) else []


def _convert(directory: Path) -> list[str]:
    """Convert a directory of the first release.

    The old files are copied first, and an interrupted conversion starts again from the copies. FORMAT_FILE marks the
    end.
    """
    originals = directory / ORIGINALS
    is_repeated = originals.exists()
    converted = convert(first_release.read(originals if is_repeated else directory, directory))
    files = converted.files | release_files(vertex.COPIES)
    if not is_repeated:
        taken = [name for name in files if name not in first_release.FILES and (directory / name).exists()]
        if taken:
            raise InvalidAnswer(f"the update would replace your {', '.join(taken)}: use another name for each")
        directory.chmod(0o700)  # the files in it are readable for all
        _copy_originals(directory)
    # Compose must not find the new compose.yaml before the files that name the installation's volumes and secrets.
    last = {name: files.pop(name) for name in (first_release.OVERRIDE, ".env", "compose.yaml")}
    put(directory, files | last | {FORMAT_FILE: str(FORMAT)})
    return converted.notes


def _copy_originals(directory: Path) -> None:
    unfinished = directory / f".{ORIGINALS}.unfinished"
    shutil.rmtree(unfinished, ignore_errors=True)
    unfinished.mkdir(mode=0o700)
    for name in first_release.FILES:
        if (directory / name).exists():
            flush(shutil.copyfile(directory / name, unfinished / name))
    flush(unfinished)
    unfinished.replace(directory / ORIGINALS)
    flush(directory)


def _after_conversion(directory: Path) -> list[str]:
    return [
        f"Then let the new service `backup` read the database, once: {ADD_BACKUP_ROLE}",
        f"The volumes, ports and relay are the same as in the first release: see {first_release.OVERRIDE}.",
        f"{directory / ORIGINALS} has the old files, with the master key. Delete it when the vertex works.",
    ]


def _renew_certificate(directory: Path) -> bool:
    """Renew the certificate if it is self-signed and expires soon. Return whether it was renewed.

    A relay's certificate is renewed by hand, because each vertex has a copy of it.
    """
    path = directory / "secrets/certificate"
    known = x509.load_pem_x509_certificate(path.read_bytes())
    if known.issuer != known.subject or known.not_valid_after_utc - datetime.now(UTC) > RENEW_BEFORE:
        return False
    certificate, key = self_signed(host_of(url_of(directory)), vertex.CERTIFICATE_DAYS)
    # The certificate comes last, so that an interrupted renewal is repeated.
    put(directory, {"secrets/certificate_key": key, "secrets/certificate": certificate})
    return True
