"""The directory of a vertex, with all files that its containers need."""

import argparse
import json
import shlex

import msgspec
from vertex_input.errors import InputError

from deploy import questions, share_backups, vertex_relays
from deploy.credentials import django_password, new_password, new_secret, postgres_password
from deploy.directory import about_certificate, check_new, common_files, env_file, write
from deploy.questions import InvalidAnswer, RelayAccess, ask, host_of
from server.settings.env_files import read_env
from server.settings.kinds import key_command

CERTIFICATE_DAYS = 800  # some browsers refuse certificates with a longer life
CLIENT_CONFIG = "client.toml"
COPIES = ("deploy/compose.yaml", "deploy/proxy.cfg", "deploy/backup.sh", "deploy/roles.sh")
_NO_PASSKEYS = (
    "Browsers don't allow passkeys on an IP address. To use them, give the vertex a host name, such as localhost."
)
_COPIES_QUESTION = (
    "Erased shares survive in copies of the keystore. Might this disk be snapshotted, backed up or cloned, "
    "by you or your provider? Answer yes or no"
)
_COPIED = "Reports count copies of this disk until you rule them out: docs/run/audit.md#copies-of-keystores"
_NEEDS_COMMAND = (
    "First add the master key's command to the image, and mount the encrypted key: docs/run/keystore.md#a-cloud-kms"
)


def make_vertex(options: argparse.Namespace) -> list[str]:
    """Write the directory of a vertex, or change an existing one's relays. Return instructions for the operator."""
    directory, command = options.directory, options.master_key_command
    changes_relays = options.remove_relay or options.default_relay is not None
    if (directory / "vertex.env").exists():
        is_for_new = options.url or options.name or options.operator or options.copied or command is not None
        if is_for_new or options.share_backups or options.backup_key or not (options.relay or changes_relays):
            raise InvalidAnswer(
                f"{directory} exists and is not empty: choose a new directory. To change the relays of this vertex, "
                "give only --relay, --remove-relay or --default-relay"
            )
        return vertex_relays.change_relays(options)
    if changes_relays:
        raise InvalidAnswer(
            f"{directory} has no vertex.env: specify an existing vertex's directory to change its relays"
        )
    check_new(directory)
    if command is not None:
        _check_key_command(command)
    url = ask("url", options.url, "Address of this vertex, such as https://vertex.example.org", questions.url)
    host = host_of(url)
    guess = "" if questions.is_address(host) else host.split(".")[0]
    name = ask("name", options.name, "Short name of this vertex", questions.name, guess)
    relays = vertex_relays.read_files(options.relay) if options.relay else _ask_for_relays()
    given = " ".join(options.operator) if options.operator else None
    people = ask("operator", given, "Names of two operators, who will approve decisions together", questions.operators)
    is_copied = ask("copied or --uncopied", options.copied, _COPIES_QUESTION, questions.yes_or_no)
    backups = share_backups.choose(options)

    owner, application, backup = (new_secret() for _ in range(3))
    passwords = {person: new_password() for person in people}
    first_operators = [
        {"username": person, "password": django_password(password), "groups": ["operator", "approver"]}
        for person, password in passwords.items()
    ]
    settings = {
        "VERTEX_NAME": name,
        "VERTEX_PUBLIC_URL": url,
        "VERTEX_ALLOWED_HOSTS": host,
        "VERTEX_PROXIES": "1",
        **vertex_relays.settings_of(relays),
        **share_backups.settings_of(backups),
    }
    keystore = {"VERTEX_KEYSTORE": "/keystore/vertex", "VERTEX_KEYSTORE_UNCOPIED": "0" if is_copied else "1"}
    if command:
        keystore["VERTEX_MASTER_KEY_COMMAND"] = command
    database = {
        "POSTGRES_DB": "vertex",
        "POSTGRES_USER": "vertex_owner",
        "POSTGRES_PASSWORD": postgres_password(owner),
        "VERTEX_APP_PASSWORD": postgres_password(application),
        "VERTEX_BACKUP_PASSWORD": postgres_password(backup),
    }
    files = {
        "vertex.env": env_file(settings, "Settings of all processes: docs/reference/settings.md"),
        "worker.env": env_file(keystore, "Settings of the keystore, for workers only: docs/run/keystore.md"),
        "postgres.env": env_file(database, "Verifiers of passwords, which only a new database reads"),
        "secrets/admin_token": new_secret(),
        "secrets/backup_password": backup,
        "secrets/database_url": f"postgresql://vertex_app:{application}@postgres/vertex",
        "secrets/master_key": "" if command else new_secret(),
        "secrets/master_key_other": "",
        "secrets/metrics_token": new_secret(),
        "secrets/operators": msgspec.json.encode(first_operators).decode(),
        "secrets/owner_database_url": f"postgresql://vertex_owner:{owner}@postgres/vertex",
        "secrets/private_ca": "",
        "secrets/secret_key": new_secret(),
        "secrets/mail_url": "",
        "secrets/siem_header": "",
    }
    files |= client_config(name=name, url=url)
    files |= vertex_relays.secrets_of(relays) | server_files(name=name, url=url, redis_password=new_secret())
    if backups is not None:
        files[".env"] += env_file({"SHARE_BACKUPS": backups.directory})
    write(directory, files, COPIES)
    project = read_env(files[".env"], ".env")["COMPOSE_PROJECT_NAME"]
    return [
        *vertex_relays.about_files(relays, name),
        f"{directory} is ready.",
        *([vertex_relays.about_relays(relays)] if len(relays) > 1 else []),
        f"Console: {url}/console/. Save the operators' passwords, which are stored nowhere else:",
        *(f"  {person}  {password}" for person, password in passwords.items()),
        *([_COPIED] if is_copied else []),
        share_backups.advice_about(backups),
        *([_NO_PASSKEYS] if questions.is_address(host) else []),
        f"The admin token is in {directory}/secrets/admin_token, which {CLIENT_CONFIG} names for `vertex-client`.",
        f"To email approvers, put the mail server's URL in {directory}/secrets/mail_url. See docs/run/console.md.",
        *about_certificate(directory, "the proxy and web"),
        *([_NEEDS_COMMAND] if command else []),
        f"Next, create its volumes: docker volume create {project}_keystore && docker volume create {project}_postgres",
        f"Start the vertex: cd {shlex.quote(str(directory))} && docker compose up -d",
        "Then sign in to the console, and continue with docs/run/install.md#3-start-your-vertex",
    ]


def client_config(*, name: str, url: str) -> dict[str, str]:
    """Return the name and text of the client's configuration. It names the tokens' files, but has no token."""
    lines = [
        "# For `vertex-client --config client.toml`. No update changes this file.",
        f"[vertices.{json.dumps(name, ensure_ascii=False)}]",
        f"url = {json.dumps(url)}",
        'ca_file = "secrets/certificate" # remove this line if a public authority has signed the certificate',
        'admin_token_file = "secrets/admin_token"',
        'token_file = "secrets/api_key" # `vertex-client users create NAME` writes it',
    ]
    return {CLIENT_CONFIG: "\n".join(lines)}


def _check_key_command(command: str) -> None:
    try:
        key_command(command)
    except InputError as error:
        raise InvalidAnswer(f"--master-key-command {error}") from None
    if "'" in command or "\\" in command or not command.isprintable():  # worker.env has it in single quotes
        raise InvalidAnswer("--master-key-command can't contain ', \\ or control characters: use a script")


def _ask_for_relays() -> list[RelayAccess]:
    relays = [ask("relay", None, "Access file from the relay's operator", questions.relay_access)]
    question = "Access file for an additional failover relay (Enter for none)"
    while access := ask(
        "relay", None, question, lambda path: vertex_relays.further_access(path, relays) if path else None
    ):
        relays.append(access)
    return relays


def server_files(*, name: str, url: str, redis_password: str) -> dict[str, str]:
    """Return a vertex's files for compose, Redis and the proxy."""
    return common_files(
        name=f"vertex-{name}",
        url=url,
        days=CERTIFICATE_DAYS,
        service="web:8000",
        max_body=3_000_000,  # above VERTEX_MAX_BODY, so that the vertex's own limit applies
        redis="appendonly yes",
        redis_password=redis_password,
    )
