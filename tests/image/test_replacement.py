"""Test of a change of quorum between four companies that run from the image, in a browser and behind TLS."""

import hashlib
import shutil
import ssl
from base64 import b64encode
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from playwright.sync_api import Browser

from tests.browser.chromium import QUIET
from tests.browser.companies import Access, Mail, Program, company, run
from tests.image.conftest import FOURTH
from tests.image.installation import Installation, until_holds

NAMES = ("alpha", "beta", FOURTH, "gamma")  # the third leaves all its keys, so it must have none from other tests


def key_hash(certificate: str) -> str:
    """Return the hash by which Chromium knows the key of a certificate."""
    key = x509.load_pem_x509_certificate(certificate.encode()).public_key()
    encoded = key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    return b64encode(hashlib.sha256(encoded).digest()).decode()


@pytest.fixture
def installations(directory: Path) -> list[Installation]:
    found = [Installation(directory / name) for name in NAMES]
    until_holds(lambda: not any(each.containers("migrate") for each in found), 300)  # it creates the operators last
    return found


@pytest.fixture
def trusting(browser: Browser, installations: list[Installation]) -> Iterator[Browser]:
    """A Chromium that accepts a self-signed certificate only if it has the key of one of the companies."""
    hashes = ",".join(key_hash(each.secret("certificate")) for each in installations)
    arguments = [*QUIET, f"--ignore-certificate-errors-spki-list={hashes}"]
    with browser.browser_type.launch(executable_path=shutil.which("chromium"), args=arguments) as started:
        yield started


def program(installation: Installation, browser: Browser, mail: Mail) -> Program:
    """Return one company's program. It first removes the peers that another test has left at its own vertex."""
    verify = ssl.create_default_context(cadata=installation.secret("certificate"))
    api = {"base_url": installation.url, "verify": verify}
    with httpx.Client(**api, timeout=60, headers={"Authorization": installation.secret("admin_token")}) as admin:
        for peer in admin.get("/peers").raise_for_status().json()["results"]:
            admin.delete(f"/peers/{peer['name']}").raise_for_status()
    operator, approver = installation.passwords.items()
    yield from company(Access(installation.name, installation.url, operator, approver, api), browser.new_context, mail)


def test_companies_replace_one_of_them_behind_tls(trusting: Browser, installations: list[Installation]) -> None:
    mail = Mail(NAMES)
    run([program(each, trusting, mail) for each in installations])
    assert mail.signers == [FOURTH, "gamma"]
    assert (set(mail.public_keys), len(set(mail.public_keys.values()))) == (set(NAMES), 1)
    assert mail.problems == []
