"""Tests of the access to a vertex: the options, the tokens and the certificate."""

import asyncio
import ssl
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import httpx
import pytest
from typer.testing import CliRunner
from vertex_client import AsyncVertex, Unreachable, Vertex
from vertex_client.cli.app import app

from deploy.credentials import self_signed
from tests.client.vertices import ADMIN_TOKEN, API_KEY, URL, Memory, ok

NO_KEYS = {"next": None, "previous": None, "results": []}


class NoKeys(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(ok(NO_KEYS).content)

    def log_message(self, *_):
        pass


@pytest.fixture
def url(tmp_path):
    """Serve an empty list of keys behind TLS, with the certificate `tmp_path / "certificate"`."""
    certificate, key = self_signed("127.0.0.1", 1)
    (tmp_path / "certificate").write_text(certificate)
    (tmp_path / "key").write_text(key)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "certificate", tmp_path / "key")
    with HTTPServer(("127.0.0.1", 0), NoKeys) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"https://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_certificate_error_names_ca_file_which_mends_it(url, tmp_path):
    file = tmp_path / "client.toml"
    file.write_text(f"[vertices.a]\nurl = '{url}'\n")
    ran = CliRunner().invoke(app, ["--config", str(file), "keys"])
    assert ran.exit_code == 1
    assert "certificate is not trusted (self-signed certificate)" in ran.stderr
    assert "ca_file" in ran.stderr
    assert "start the vertex" not in ran.stderr
    file.write_text(f"[vertices.a]\nurl = '{url}'\nca_file = 'certificate'\n")
    ran = CliRunner().invoke(app, ["--config", str(file), "--json", "keys"])
    assert (ran.exit_code, ran.stdout) == (0, "[]\n")


def test_ca_file_trusts_only_its_certificates(url, tmp_path):
    async def listed():
        async with AsyncVertex(url, API_KEY, ca_file=str(tmp_path / "certificate")) as vertex:
            return (await vertex.keys()).results

    assert not asyncio.run(listed())
    text = "# Société\n" + (tmp_path / "certificate").read_text() + "\n\n"
    for encoding in ("utf-8-sig", "utf-16"):
        (tmp_path / "saved").write_text(text, encoding, newline="\r\n")
        with Vertex(url, API_KEY, ca_file=tmp_path / "saved") as vertex:
            assert not vertex.keys().results
    (tmp_path / "other").write_text(self_signed("127.0.0.1", 1)[0])
    with Vertex(url, API_KEY, ca_file=tmp_path / "other") as vertex, pytest.raises(Unreachable, match="/other"):
        vertex.keys()
    with pytest.raises(ValueError, match=r"ca_file: .*key contains no certificate"):
        Vertex(url, ca_file=tmp_path / "key")


def test_options_in_text_keep_their_meaning():
    for word in ("false", "False", "0", "no", 0):
        with pytest.raises(ValueError, match="unencrypted"):
            Vertex("http://vertex.example", API_KEY, allow_http=word)
    access = Memory([]).client(timeout="2min", retries="5", allow_http="true").access
    assert (access.timeout, access.retries, access.allow_http) == (120, 5, True)


BAD_OPTIONS = {
    "allow_http": ["never", "", 2, ["false"]],
    "timeout": ["soon", "1,5", 0, -1, float("nan"), True, None],
    "retries": [-1, "many", 1.5, True],
    "retry_for": ["long", -1, float("nan"), True],
    "ca_file": ["", 5],
}


@pytest.mark.parametrize("name", BAD_OPTIONS)
def test_bad_option_is_named(name):
    for value in BAD_OPTIONS[name]:
        with pytest.raises(ValueError, match=f"^{name} must be"):
            Vertex(URL, **{name: value})


def test_token_and_url_are_trimmed():
    memory = Memory([ok(NO_KEYS)])
    for token in (f"{API_KEY}\r\n", f" {API_KEY} ", f"\ufeff{API_KEY}", f'"{API_KEY}"'):
        Vertex(f" {URL}\r\n", token, transport=httpx.MockTransport(memory)).keys()
    assert {(each.url.host, each.headers["Authorization"]) for each in memory.requests} == {("vertex.example", API_KEY)}


def test_refusals_repeat_no_secret():
    cases = [(URL, f"{API_KEY}\nmore"), (URL, f"“{API_KEY}”"), (API_KEY, URL), (f"ftp://u:{API_KEY}@a", None)]
    for address, token in [*cases, (f"https://a:{API_KEY}", None)]:
        with pytest.raises(ValueError, match=r"api_key|URL") as raised:
            Vertex(address, token)
        assert API_KEY not in str(raised.value)


def test_empty_api_key_is_not_replaced_by_the_admin_token():
    with pytest.raises(ValueError, match="api_key is empty"):
        Vertex(URL, " ", ADMIN_TOKEN)
