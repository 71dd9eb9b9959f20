"""The relays in a vertex's directory: their settings and secrets, and how an operator adds and removes one.

`vertex.env` has the default relay's address, and `secrets/relay_api_key` its key. The further relays are in
`secrets/relay_allowed`. `secrets/relay_certificate` has the certificates of all relays.
"""

import argparse
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

from vertex_input import values
from vertex_input.errors import InputError
from vertex_input.files import read_text

from deploy import questions
from deploy.directory import check_format, locked, put, with_variables
from deploy.first_release import OVERRIDE
from deploy.questions import InvalidAnswer, RelayAccess
from server.settings.addresses import keys_by_host
from server.settings.env_files import read_env
from server.settings.kinds import RELAY_LABEL, certificates, certificates_by_relay, relay_name

KEY, FURTHER, CERTIFICATES = "secrets/relay_api_key", "secrets/relay_allowed", "secrets/relay_certificate"
_FILE_SETTINGS = {"VERTEX_RELAY_ALLOWED_FILE": f"/run/{FURTHER}", "VERTEX_RELAY_CA": f"/run/{CERTIFICATES}"}


def read_files(paths: Sequence[str]) -> list[RelayAccess]:
    """Read the files that relays' operators have made. Raise InvalidAnswer if two are for the same relay."""
    found: list[RelayAccess] = []
    for path in paths:
        found.append(further_access(values.unquoted(path), found))
    return found


def further_access(path: str, known: Sequence[RelayAccess]) -> RelayAccess:
    """Read a relay's file. Raise InvalidAnswer if it is for one of the `known` relays."""
    access = questions.relay_access(path)
    if access.name in (each.name for each in known):
        raise InvalidAnswer(f"{path!r} is a second file for the relay {access.name}: give one file for each relay")
    return access


def settings_of(relays: Sequence[RelayAccess]) -> dict[str, str]:
    """Return the variables of vertex.env for these relays. The first is the default."""
    used = {"VERTEX_RELAY_ALLOWED_FILE": len(relays) > 1, "VERTEX_RELAY_CA": any(each.certificate for each in relays)}
    return {"VERTEX_RELAY_URL": relays[0].relay_url} | {name: _FILE_SETTINGS[name] for name in used if used[name]}


def secrets_of(relays: Sequence[RelayAccess]) -> dict[str, str]:
    """Return the files in secrets/ for these relays. The first is the default."""
    labelled = [f"{RELAY_LABEL}{each.name}\n{each.certificate}" for each in relays if each.certificate]
    trusted = "".join(labelled) if len(relays) > 1 else relays[0].certificate
    return {KEY: relays[0].api_key, CERTIFICATES: trusted, FURTHER: _listed(relays[1:])}


def _listed(relays: Sequence[RelayAccess]) -> str:
    return ",".join(f"{each.address}={each.api_key}" for each in relays)


def about_files(relays: Sequence[RelayAccess], vertex: str) -> list[str]:
    """Return a warning for each file whose key has the name of another vertex."""
    owners = [(each.api_key.rpartition("-")[0], each.name) for each in relays]
    return [
        f"Check that this is your file: the operator of {relay} created it for {owner}."
        for owner, relay in owners
        if owner not in ("", vertex)
    ]


def about_relays(relays: Sequence[RelayAccess]) -> str:
    """Return a line that lists the relays."""
    return f"Relays: {', '.join([f'{relays[0].name} (default)', *(each.name for each in relays[1:])])}."


def change_relays(options: argparse.Namespace) -> list[str]:
    """Add, replace and remove relays of an existing vertex. Return instructions for the operator."""
    directory: Path = options.directory
    with locked(directory):
        check_format(directory)
        text = read_text(directory / "vertex.env")
        variables = read_env(text, "vertex.env")
        _check_layout(directory, variables)
        old, added = _stored(directory, variables), read_files(options.relay or ())
        new = _changed(old, added, removed=options.remove_relay or (), default=options.default_relay)
        _store(directory, text, old, new)
    lines = [*about_files(added, variables.get("VERTEX_NAME", "")), about_relays(new)]
    lines.append(f"Apply this in {directory}: docker compose up -d --force-recreate web worker listen")
    if new[0].name != old[0].name:
        lines.append(
            "The default relay has changed. Requests with a room need the same default at all parties: "
            "docs/run/install.md"
        )
    return lines


def _check_layout(directory: Path, variables: Mapping[str, str]) -> None:
    """Raise InvalidAnswer unless the relays' settings are where `init` writes them."""
    if FURTHER not in read_text(directory / "compose.yaml"):
        raise InvalidAnswer(f"{directory} belongs to an earlier release: first run `vertex init update {directory}`")
    for name in (OVERRIDE, "worker.env"):
        if (directory / name).exists() and re.search(r"(?m)^[^#\n]*VERTEX_RELAY_", read_text(directory / name)):
            raise InvalidAnswer(
                f"{name} contains relay settings: move them to vertex.env, or change the relays by hand"
            )
    for name, path in _FILE_SETTINGS.items():
        if (variables.get(name) or path) != path:
            raise InvalidAnswer(f"{name} in vertex.env is not {path}: use that file, or change the relays by hand")
    if not variables.get("VERTEX_RELAY_URL"):
        raise InvalidAnswer("vertex.env lacks VERTEX_RELAY_URL: add the current relay's address")


def _stored(directory: Path, variables: Mapping[str, str]) -> list[RelayAccess]:
    """Return the relays that a vertex uses. The default is first."""
    url, in_file = variables["VERTEX_RELAY_URL"].rstrip("/"), variables.get("VERTEX_RELAY_ALLOWED_FILE")
    scheme, _, address = url.partition("://")
    try:
        listed = keys_by_host(read_text(directory / FURTHER) if in_file else variables.get("VERTEX_RELAY_ALLOWED", ""))
    except InputError as error:
        raise InvalidAnswer(f"{FURTHER if in_file else 'VERTEX_RELAY_ALLOWED'} {error}") from None
    left_by_interruption = listed.pop(address, "")
    keys = {address: values.unquoted(read_text(directory / KEY)) or left_by_interruption} | listed
    trusted = certificates(directory / CERTIFICATES) if variables.get("VERTEX_RELAY_CA") else ""
    unlabelled, labelled = certificates_by_relay(trusted)
    return [
        RelayAccess(
            f"{scheme}://{host}", key, (unlabelled if host == address else "") + labelled.get(relay_name(host), "")
        )
        for host, key in keys.items()
    ]


def _changed(
    old: Sequence[RelayAccess], added: Sequence[RelayAccess], *, removed: Sequence[str], default: str | None
) -> list[RelayAccess]:
    """Return the relays after a change. A relay that is both removed and added keeps its place."""
    relays, gone = {each.name: each for each in old}, set(map(relay_name, removed))
    if unknown := sorted(gone - relays.keys()):
        raise InvalidAnswer(f"this vertex has no relay {unknown[0]!r} to remove. {about_relays(old)}")
    for each in added:
        known = relays.get(each.name, each)
        if each.name not in gone and (known.api_key, known.certificate) != (each.api_key, each.certificate):
            raise InvalidAnswer(
                f"this vertex already has a different key or certificate for the relay {each.name}: to replace them, "
                f"add --remove-relay {each.name}"
            )
        relays[each.name] = each if each.name in gone else known
    gone -= {each.name for each in added}
    new = [each for name, each in relays.items() if name not in gone]
    if not new:
        raise InvalidAnswer("a vertex needs a relay: add another with --relay FILE")
    if default is not None:
        new.sort(key=lambda each: each.name != relay_name(default))
        if new[0].name != relay_name(default):
            raise InvalidAnswer(f"--default-relay must be one of: {', '.join(each.name for each in new)}")
    for each in new if len(new) > 1 else ():
        # VERTEX_RELAY_ALLOWED has only hosts, and takes the default's scheme. So a key could be sent without TLS.
        if not re.fullmatch("https://[^/@]+", each.relay_url):
            raise InvalidAnswer(
                "with several relays, each address must look like https://host[:port], "
                f"but that of {each.name} does not: correct VERTEX_RELAY_URL in vertex.env, or remove that relay"
            )
    return new


def _store(directory: Path, text: str, old: Sequence[RelayAccess], new: Sequence[RelayAccess]) -> None:
    """Write the new relays, so that an interruption loses no key, and gives no relay another relay's key.

    So all keys are first listed with their hosts, and the default key is empty while the default address changes.
    """
    both = [*new, *(each for each in old if each.name not in (kept.name for kept in new))]
    hosts_only = [each for each in both if "/" not in each.address]
    listed = {"VERTEX_RELAY_ALLOWED": None, "VERTEX_RELAY_ALLOWED_FILE": _FILE_SETTINGS["VERTEX_RELAY_ALLOWED_FILE"]}
    text = with_variables(text, listed | settings_of(both) | {"VERTEX_RELAY_URL": old[0].relay_url})
    put(directory, {CERTIFICATES: secrets_of(both)[CERTIFICATES], FURTHER: _listed(hosts_only), "vertex.env": text})
    if new[0].relay_url != old[0].relay_url:
        put(directory, {KEY: "", "vertex.env": with_variables(text, settings_of(new))})
    put(directory, secrets_of(new))
