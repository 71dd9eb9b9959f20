"""The update of an existing installation to this release.

The settings and secrets stay the same, except the version of the image and a self-signed certificate that expires soon.
"""

import argparse
import re
import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509

from deploy import relay, vertex
from deploy.credentials import self_signed
from deploy.directory import PACKAGES, url_of
from deploy.questions import InvalidAnswer, host_of
from vertex.version import VERSION

RENEW_BEFORE = timedelta(days=200)


def update(options: argparse.Namespace) -> list[str]:
    """Replace the files that belong to a release, such as compose.yaml.

    Renew a vertex's self-signed certificate if it expires soon."""
    directory: Path = options.directory
    is_vertex = (directory / "vertex.env").exists()
    if not is_vertex and not (directory / "relay.env").exists():
        raise InvalidAnswer(f"{directory} was not made by `vertex init`; name the directory of an installation")
    for copy in vertex.COPIES if is_vertex else relay.COPIES:
        shutil.copyfile(PACKAGES / copy, directory / Path(copy).name)
    settings = directory / ".env"
    settings.write_text(re.sub("(?m)^VERTEX_IMAGE=.*$", f"VERTEX_IMAGE='vertex:{VERSION}'", settings.read_text()))
    renewed = is_vertex and _renew_certificate(directory)
    return [
        f"{directory} is ready for vertex {VERSION}. Start it there: docker compose up -d --force-recreate",
        *(["It has a new self-signed certificate."] if renewed else []),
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
    path.write_text(certificate)
    (directory / "secrets/certificate_key").write_text(key)
    return True
