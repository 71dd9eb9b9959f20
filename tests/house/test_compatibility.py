"""Tests that today's code offers what the last release's manual documents, so that programs which follow it still work.

The manual and the client of that release are read from git. An intended break needs a row in `BREAKS`, and an upgrade
step in the changelog. After a release, set `LAST_RELEASE` to its commit and empty `BREAKS`.
"""

import json
import os
import re
import subprocess
import sys
from importlib import import_module
from itertools import takewhile

import pytest
from django.core.management import ManagementUtility
from vertex_client.cli.app import app as client_app

from tests.house.checkout import CHECKOUT
from vertex.command import STANDALONE

pytestmark = pytest.mark.check  # `make test` must pass without the git history

LAST_RELEASE = "0ade1e86"
# A regular expression for the start of each reported line, and the reason for the break.
BREAKS = {}
# The manual mentions these flags of curl, Compose, SOPS, Foundry, the benchmarks and other programs.
FOREIGN_FLAGS = {
    "--azure-kv",
    "--cacert",
    "--config",
    "--force-recreate",
    "--gcp-kms",
    "--nonce",
    "--only",
    "--regtest",
    "--sender",
}
NOT_COMMANDS = ("vertex help", "vertex in ", "vertex sh ")  # the last two are a Python variable and an image's name
COMMAND = re.compile(r"(?:^|(?<=[ (]))(vertex-client|vc|vertex|python -m (?:audit|reshare)\.\w+) ([^|;>#)\n]*)", re.M)
FLAG = re.compile(r"(?<![\w-])--?[a-z][a-z-]*")


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    """Return a folder with the last release's documents and client."""
    folder = tmp_path_factory.mktemp("release")
    command = ["git", "archive", LAST_RELEASE, "README.md", "docs", "client"]
    archive = subprocess.run(command, cwd=CHECKOUT, capture_output=True)
    assert archive.returncode == 0, f"this test needs a clone with the commit {LAST_RELEASE}: {archive.stderr.decode()}"
    subprocess.run(["tar", "-x", "-C", folder, "--exclude", "docs/releases"], input=archive.stdout, check=True)
    return folder


def code_in_manual(root):
    """Return the manual's examples and its inline code, with one command on each line."""
    text = "\n".join(page.read_text() for page in sorted(root.rglob("*.md"))).replace("\\\n", " ")
    found = re.findall(r"```(\w*)\n(.*?)```|`([^`\n]+)`", text, re.DOTALL)
    examples = ("sh", "shell", "console", "py", "python")
    return "\n".join(inline or block for language, block, inline in found if inline or language in examples)


def assert_intended(breaks):
    unintended = sorted(line for line in breaks if not any(re.match(intended, line) for intended in BREAKS))
    assert not unintended, "\n".join([f"These break programs that follow the manual of {LAST_RELEASE}:", *unintended])


def differences(before, now):
    """Yield what is gone, and what callers must newly give to something that existed before."""
    yield from (f"{line} is gone" for line in before - now if " requires " not in line)
    for line in now - before:
        subject, requires, _ = line.partition(" requires ")
        if requires and subject.removesuffix("()") in before:
            yield line


def api(root):
    """Return a line for each route, parameter, field, type, enum value and requirement in the OpenAPI document."""
    document = json.loads((root / "docs/openapi.json").read_text())

    def resolved(node):
        if "$ref" not in node:
            return node
        _, _, kind, name = node["$ref"].split("/")
        return resolved(document["components"][kind][name])

    def fields(subject, schema, is_request, is_alternative=False):
        schema = resolved(schema)
        types = schema.get("type", [])
        yield subject
        yield from (f"{subject}: {each}" for each in ([types] if isinstance(types, str) else types) if each != "null")
        yield from (f"{subject} = {value}" for value in schema.get("enum", ()))
        if is_request and not is_alternative:
            yield from (f"{subject} requires {name}" for name in schema.get("required", ()))
        for word in ("allOf", "anyOf", "oneOf"):
            for part in schema.get(word, ()):
                yield from fields(subject, part, is_request, is_alternative or word != "allOf")
        nested = schema.get("properties", {}) | {"[]": schema.get("items"), "*": schema.get("additionalProperties")}
        for name, each in nested.items():
            if isinstance(each, dict):
                yield from fields(f"{subject}.{name}", each, is_request)

    def bodies(subject, message, is_request):
        for content in resolved(message).get("content", {}).values():
            yield from fields(subject, content["schema"], is_request)

    lines = set()
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            lines.add(route := f"{method.upper()} {path}")
            for parameter in map(resolved, operation.get("parameters", ())):
                lines.update(fields(f"{route} {parameter['name']}", parameter["schema"], True))
                if parameter.get("required"):
                    lines.add(f"{route} requires {parameter['name']}")
            lines.update(bodies(f"{route} request", operation.get("requestBody", {}), True))
            for status, response in operation["responses"].items():
                # Errors count for the whole API, because no program breaks if one route stops failing.
                lines.update(bodies(f"{route} {status}" if status < "400" else "error", response, False))
    return lines


def settings(root):
    """Return a line for each setting and its default. Another test keeps today's page equal to the code."""
    rows = re.findall(r"^\| `([A-Z0-9_]+)` \| (.*?) ?\|", (root / "docs/reference/settings.md").read_text(), re.M)
    lines = {name for name, _ in rows} | {"configuration"}
    for name, default in rows:
        lines.add(f"configuration requires {name}" if default == "required" else f"{name} with the default {default}")
    return lines


def client(root, manual=""):
    command = [sys.executable, "-P", CHECKOUT / "tests/house/client_names.py"]
    environment = os.environ | {"PYTHONPATH": str(root / "client/src")}
    printed = subprocess.run(command, input=manual, env=environment, stdout=subprocess.PIPE, text=True, check=True)
    return set(printed.stdout.splitlines())


def print_help(program, words):
    """Run a command with --help in this process. It exits with an error if there is no such command."""
    arguments = [*words, "--help"]
    if program == "vertex-client":
        client_app(arguments)
    elif program != "vertex":
        import_module(program.removeprefix("python -m ")).main(arguments)
    elif command := STANDALONE.get(words[0]):
        getattr(import_module(command.module), command.function)(arguments=arguments[1:], prog=program)
    else:
        ManagementUtility([program, *arguments]).execute()


def test_routes_and_fields_remain(release):
    assert len(api(release)) > 5_000
    assert_intended(differences(api(release), api(CHECKOUT)))


def test_settings_and_their_defaults_remain(release):
    assert {"VERTEX_TWO_PERSON with the default `on`", "configuration requires RELAY_API_KEYS"} < settings(release)
    assert_intended(differences(settings(release), settings(CHECKOUT)))


def test_names_of_the_client_remain(release):
    documented = client(release, code_in_manual(release))
    assert {"Quorum.reload", "Vertex.sign(idempotency_key=)", "config.load(cluster=)"} < documented
    assert_intended(differences(documented, client(CHECKOUT)))


def test_commands_and_flags_remain(release, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "200")  # so that no flag is wrapped
    code, documented = code_in_manual(release), {}
    for program, rest in COMMAND.findall(code):
        command = re.sub(r"--cluster \S+|--json", "", rest).split()  # the client takes these before the command
        words = tuple(takewhile(re.compile("[a-z][a-z_-]*").fullmatch, command))
        if (words or program != "vertex") and not f"{program} {rest}".startswith(NOT_COMMANDS):
            key = program.replace("vc", "vertex-client"), words
            documented.setdefault(key, set()).update(FLAG.findall(rest))
    assert "--approve" in documented["vertex-client", ("reshare",)]

    def flags(program, words):
        with pytest.raises(SystemExit) as ended:
            print_help(program, words)
        printed = capsys.readouterr().out
        return None if ended.value.code else set(FLAG.findall(printed))

    breaks, everywhere = [], flags("vertex-client", ())
    all_flags = everywhere | FOREIGN_FLAGS
    for (program, words), used in documented.items():
        name, offered = " ".join([program, *words]), flags(program, words)
        if offered is None:
            breaks.append(f"{name} is gone")
            continue
        all_flags |= offered
        breaks += [f"{name} {flag} is gone" for flag in used - offered - everywhere]
    # The prose also mentions flags without their command.
    breaks += [f"{flag} is gone" for flag in set(re.findall(r"^--[a-z-]+", code, re.M)) - all_flags]
    assert_intended(breaks)
