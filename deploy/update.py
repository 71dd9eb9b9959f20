"""The update of an existing installation to this release.

The settings and secrets stay the same, except the version of the image, `BUNDLED_RELAY`, and a self-signed certificate
that expires soon.
An update can be interrupted at any point, and repeated.
"""

import argparse
import re
import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from vertex_input.files import read_bytes, read_text

from deploy import check, first_release, relay, vertex
from deploy.compose_files import read_yaml
from deploy.conversion import BUNDLED_RELAY, convert
from deploy.credentials import new_secret, self_signed
from deploy.directory import (
    FORMAT,
    FORMAT_FILE,
    check_format,
    flush,
    ignore_file,
    locked,
    put,
    release_files,
    url_of,
    with_variables,
)
from deploy.questions import InvalidAnswer, host_of
from server.settings.env_files import read_env
from server.settings.kinds import certificates
from vertex.version import VERSION

RENEW_BEFORE = timedelta(days=200)
ORIGINALS = "first-release"  # the folder in which a converted directory keeps its old files
ADD_BACKUP_ROLE = "docker compose exec postgres bash /docker-entrypoint-initdb.d/roles.sh"


def update(options: argparse.Namespace) -> list[str]:
    """Bring a directory to this release. Return instructions for the operator."""
    directory: Path = options.directory
    with locked(directory):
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
    return InvalidAnswer(f"{directory} was not created by `vertex init`, and has no .env from the first release")


def _replace_release(directory: Path) -> list[str]:
    """Replace the files that belong to a release, such as compose.yaml. Renew a certificate that expires soon."""
    is_vertex = (directory / "vertex.env").exists()
    if not is_vertex and not (directory / "relay.env").exists():
        raise _not_an_installation(directory)
    files = release_files(vertex.COPIES if is_vertex else relay.COPIES)
    secrets = [each["file"] for each in read_yaml(files["compose.yaml"])["secrets"].values()]
    added = _added_secrets(directory, is_vertex=is_vertex)
    if missing := [name for name in secrets if name not in added and not (directory / name).exists()]:
        raise InvalidAnswer(f"{directory} lacks {', '.join(missing)}: restore it. Nothing was changed")
    renewed = _renewed_certificate(directory) if is_vertex else {}
    declared = BUNDLED_RELAY if (directory / "secrets/relay_api_keys").exists() else {}
    warnings = check.installation(directory, files["compose.yaml"], declared)
    if declared:
        added["vertex.env"] = with_variables(read_text(directory / "vertex.env"), declared)
    settings, image = _with_new_image(read_text(directory / ".env"))
    present = {name: read_text(directory / name) for name in files if (directory / name).exists()}
    previous = {f"{name}.previous": text for name, text in present.items() if text != files[name]}
    put(directory, _recoded(directory) | added)
    put(directory, ignore_file(directory) | previous | files | renewed | {".env": settings, FORMAT_FILE: str(FORMAT)})
    notes = [f"It uses the image {image}, set by VERTEX_IMAGE in .env.", *warnings]
    if previous:
        notes.append(
            f"Replaced files are kept as {', '.join(previous)}. Your changes belong in {first_release.OVERRIDE}."
        )
    return [*notes, "It has a new self-signed certificate."] if renewed else notes


def _added_secrets(directory: Path, *, is_vertex: bool) -> dict[str, str]:
    """Return the secret files that a directory lacks. A file that is in use must be restored."""
    # Each file with its first content, and with the file that names it if it is in use.
    later = (
        {
            "secrets/private_ca": ("", "vertex.env"),
            "secrets/relay_allowed": ("", "vertex.env"),
            "secrets/siem_header": ("", "compose.yaml"),
            "secrets/mail_url": ("", "compose.yaml"),
        }
        if is_vertex
        else {"secrets/metrics_token": (new_secret(), "compose.yaml")}
    )
    return {
        name: content
        for name, (content, user) in later.items()
        if not (directory / name).exists()
        and not ((directory / user).exists() and f"/run/{name}" in read_text(directory / user))
    }


def _recoded(directory: Path) -> dict[str, str]:
    """Return the texts of the files in UTF-16 that compose and the proxy read. These programs need UTF-8."""
    names = ("vertex.env", "worker.env", "relay.env", "secrets/certificate", "secrets/certificate_key")
    paths = {name: directory / name for name in (*names, first_release.OVERRIDE)}
    return {name: read_text(path) for name, path in paths.items() if path.is_file() and b"\0" in read_bytes(path)}


def _with_new_image(settings: str) -> tuple[str, str]:
    """Return the text of `.env` with this release's image, and that image. It keeps its registry and its name."""
    old = read_env(settings, ".env").get("VERTEX_IMAGE") or "vertex"
    image = f"{re.sub(r'(:[^:/@]+)?(@.*)?$', '', old, count=1)}:{VERSION}"
    return with_variables(settings, {"VERTEX_IMAGE": image}), image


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
            raise InvalidAnswer(f"the update would overwrite your {', '.join(taken)}: rename them first")
        directory.chmod(0o700)  # the files in it are readable for all
        put(directory, ignore_file(directory))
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
        f"Then run this once, so that the new `backup` service can read the database: {ADD_BACKUP_ROLE}",
        f"The volumes, ports and relay are the same as in the first release: see {first_release.OVERRIDE}.",
        f"{directory / ORIGINALS} contains the old files, including the master key. Delete it once the vertex works.",
    ]


def _renewed_certificate(directory: Path) -> dict[str, str]:
    """Return the files of a new certificate if the present one is self-signed and expires soon.

    A relay's certificate is renewed by hand, because each vertex has a copy of it.
    """
    path = directory / "secrets/certificate"
    if "PRIVATE KEY-----" in read_text(path):
        raise InvalidAnswer(
            f"{path} contains a private key, which `web` must not have access to: keep it only in certificate_key. "
            "Nothing was changed"
        )
    try:
        known = x509.load_pem_x509_certificate(certificates(path).encode())
    except ValueError:
        raise InvalidAnswer(f"{path} is not a PEM certificate: replace it. Nothing was changed") from None
    if known.issuer != known.subject or known.not_valid_after_utc - datetime.now(UTC) > RENEW_BEFORE:
        return {}
    certificate, key = self_signed(host_of(url_of(directory)), vertex.CERTIFICATE_DAYS)
    # The certificate comes last, so that an interrupted renewal is repeated.
    return {"secrets/certificate_key": key, "secrets/certificate": certificate}
