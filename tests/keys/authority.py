"""A private certificate authority, whose certificates turn the tests' servers into TLS servers."""

import ssl
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from socketserver import TCPServer
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat


class Authority:
    """An authority with its certificate in `file`. It signs that itself, unless it has a `parent`."""

    def __init__(self, folder: Path, name: str = "company", parent: "Authority | None" = None) -> None:
        self.key, self.name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string(f"CN={name}")
        signs_certificates = x509.KeyUsage(False, False, False, False, False, True, False, False, False)
        extensions = [x509.BasicConstraints(ca=True, path_length=None), signs_certificates]
        self.file = folder / f"{name}.pem"
        self.file.write_bytes((parent or self).sign(self.name, self.key, extensions))

    def sign(self, name: x509.Name, key: ec.EllipticCurvePrivateKey, extensions: list[Any], days: int = 1) -> bytes:
        """Return a certificate (PEM) that ends in `days` days."""
        ends = datetime.now(UTC) + timedelta(days=days)
        made = x509.CertificateBuilder(
            self.name, name, key.public_key(), x509.random_serial_number(), ends - timedelta(days=2), ends
        )
        made = made.add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        made = made.add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key()), False)
        for extension in extensions:
            made = made.add_extension(extension, critical=True)
        return made.sign(self.key, hashes.SHA256()).public_bytes(Encoding.PEM)

    def server_context(self, *, address: str = "127.0.0.1", days: int = 1) -> ssl.SSLContext:
        """Return a server's TLS context, with a new certificate for this address."""
        key, file = ec.generate_private_key(ec.SECP256R1()), self.file.with_name("server.pem")
        names = x509.SubjectAlternativeName([x509.IPAddress(ip_address(address))])
        certificate = self.sign(x509.Name.from_rfc4514_string("CN=server"), key, [names], days)
        file.write_bytes(certificate + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(file)
        return context

    def secure(self, server: TCPServer, *, address: str = "127.0.0.1", days: int = 1) -> None:
        """Let a running server answer with TLS from now on, with a new certificate for this address."""
        context = self.server_context(address=address, days=days)

        def get_request() -> tuple[ssl.SSLSocket, Any]:
            connection, client = server.socket.accept()
            return context.wrap_socket(connection, server_side=True), client

        server.get_request = get_request  # type: ignore[method-assign]
