"""The directory of a relay, and the files with which vertices get access to it."""

import argparse
from pathlib import Path

import msgspec
from vertex_input import values
from vertex_input.files import read_text

from deploy import questions
from deploy.credentials import new_secret
from deploy.directory import about_certificate, check_format, check_new, common_files, env_file, url_of, write
from deploy.questions import RelayAccess, ask
from server.settings.kinds import certificates

COPIES = ("relay/compose.yaml", "deploy/proxy.cfg")


def make_relay(options: argparse.Namespace) -> list[str]:
    """Write the directory of a relay, or add vertices to an existing one. Return instructions for the operator."""
    directory: Path = options.directory
    exists = (directory / "secrets/api_keys").exists()
    if exists:
        check_format(directory)
        if options.url is not None and questions.url(options.url).removesuffix(":443") != url_of(directory):
            raise questions.InvalidAnswer(f"this relay has the address {url_of(directory)}: omit --url")
    else:
        check_new(directory)
        url = ask("url", options.url, "Address of this relay, such as https://relay.example.org", questions.url)
    given = " ".join(options.vertex) if options.vertex else None
    names = ask("vertex", given, "Names of the vertices that may use it, separated by spaces", questions.names)
    keys = {name: f"{name}-{new_secret()}" for name in names}  # the name in the key shows which vertex uses it
    if exists:
        _add_vertices(directory, keys)
        start = "restart the relay there: docker compose restart relay"
    else:
        files = common_files(
            name="vertex-relay",
            url=url,
            days=3650,  # ten years, because a new certificate must be copied to each vertex
            service="relay:8900",
            max_body=17_000_000,  # above RELAY_MAX_BODY, so that the relay's own limit applies
            redis='save ""',
            redis_password=new_secret(),
        )
        files["relay.env"] = env_file({}, "Set limits of the relay here: docs/reference/settings.md")
        files["secrets/api_keys"] = ",".join(keys.values())
        files["secrets/metrics_token"] = new_secret()
        files |= _access_files(keys, url, files["secrets/certificate"])
        write(directory, files, COPIES)
        start = "start it there: docker compose up -d"
    return [
        f"{directory} is ready. Now {start}",
        "Send each vertex's operators their file over a confidential channel:",
        *(f"  {directory / _access_name(name)}" for name in names),
        *([] if exists else about_certificate(directory)),
    ]


def _add_vertices(directory: Path, keys: dict[str, str]) -> None:
    """Add API keys to an existing relay. The vertices' old keys stay valid until they are deleted from the file."""
    certificate = certificates(directory / "secrets/certificate")
    path = directory / "secrets/api_keys"
    known = values.phrases(read_text(path))
    for name, content in _access_files(keys, url_of(directory), certificate).items():
        (directory / name).write_text(content)
    path.write_text(",".join([*known, *keys.values()]) + "\n", "utf-8")


def _access_name(vertex: str) -> str:
    return f"vertices/{vertex}.json"


def _access_files(keys: dict[str, str], url: str, certificate: str) -> dict[str, str]:
    accesses = {name: RelayAccess(relay_url=url, api_key=key, certificate=certificate) for name, key in keys.items()}
    return {
        _access_name(name): msgspec.json.format(msgspec.json.encode(access)).decode()
        for name, access in accesses.items()
    }
