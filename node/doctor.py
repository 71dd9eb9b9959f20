"""Checks of a running vertex. Each fault that they find comes with its remedy."""

import ssl
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from importlib import import_module
from itertools import starmap

import httpx2
import psycopg
import redis
from cryptography import x509
from django.conf import settings
from django.core.management import CommandError, call_command
from django.db import DatabaseError, OperationalError, connection
from django.db.migrations.executor import MigrationExecutor
from django.http.request import validate_host
from django.template.defaultfilters import pluralize
from vertex_input.characters import escaped

from audit import siem
from keys.erasures.alarms import notices, root_key_loss
from keys.models import KeyShare, Operator, Recipient, Stop
from keys.safeguards import lost_periods
from keystore import KeystoreError, keystore
from keystore.master_keys import has_master_key, has_other_master_key
from keystore.vault import VaultKeystore
from node import arithmetic_check, queries, relay_check, server_checks
from node.clock_check import has_unread_clocks, read_offsets, wrong_clocks
from node.code_hash import code_hash
from node.copies_check import wrong_copies
from node.remaining_steps import remaining_steps
from node.server_checks import has_servers, nodes_without_finality, refused_certificates, wrong_nodes
from node.siem_check import siem_faults
from peers.alarms import UNFINISHED, alarming_peers
from reshare.backups.approval import backup_fault
from reshare.engine.alarms import missing_shares
from reshare.ledger.unrecoverable import unrecoverable_keys
from reshare.services.reconcile import NotDurable, check_durability
from transactions import libraries
from vertex import contacts, liveness
from vertex.postgres.prepared import ReadOnly
from vertex.version import VERSION

EXPIRES_SOON = timedelta(days=30)
NAMED_SHARES = 20  # a lost keystore can have had thousands
_SERVERS = (
    ("database", (OperationalError, psycopg.OperationalError), "DATABASE_URL"),
    ("redis", (redis.RedisError,), "REDIS_URL"),
)


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault of this vertex (`what`), and the instruction by which its operator repairs it (`mend`)."""

    what: str
    mend: str


def faults() -> Iterator[tuple[str, Fault | None]]:
    """Run every check. Yield the check's name with each fault that it finds, or with None if it finds none."""
    for name, check in CHECKS.items():
        try:
            found: list[Fault | None] = list(check())
        except Exception as error:  # a server that does not answer must not stop the other checks
            found = [_failed(name, error)]
        yield from ((name, fault) for fault in found or [None])


def notes() -> Iterator[str]:
    """Yield the recent restores and the stop. They are no faults, because only operators can judge them."""
    with suppress(DatabaseError, psycopg.Error):  # the check `database` reports it
        yield from (
            f"{period.sentence} Redo the lost changes: docs/run/recovery.md" for period in lost_periods.recent()
        )
        if Stop.objects.exists():
            yield "This vertex is stopped, and won't sign until two operators start it."


def _failed(check: str, error: Exception) -> Fault:
    """Return the fault for a check that has raised an error. A server's error is shown only at its own check."""
    what = f"{type(error).__name__}: {error}"
    if check != "database" and isinstance(error.__cause__, psycopg.errors.InsufficientPrivilege):
        return Fault("not checked (permission denied)", "fix the `database` check first")
    for name, errors, setting in _SERVERS:
        if isinstance(error, errors):
            if name == check:
                return Fault(
                    what,
                    f"check that the server is running and that {setting} is correct. "
                    "A % in the password must be written as %25",
                )
            return Fault(f"not checked ({type(error).__name__})", f"fix the `{name}` check first")
    return Fault(what, "check the related settings: docs/reference/settings.md")


def _settings() -> Iterator[Fault]:
    url = httpx2.URL(settings.VERTEX_PUBLIC_URL)
    if not settings.VERTEX_PUBLIC_URL:
        yield Fault("VERTEX_PUBLIC_URL is not set", "set it to the https:// address at which callers reach this vertex")
    elif url.scheme != "https" or settings.INSECURE_HTTP:
        yield Fault(
            "callers reach this vertex without TLS",
            "set VERTEX_PUBLIC_URL to https://…, and unset VERTEX_INSECURE_HTTP",
        )
    if url.path != "/":
        yield Fault(
            f"VERTEX_PUBLIC_URL has the path prefix {url.path}, under which the console and the API's links don't work",
            "give this vertex its own host name or port, and remove the path",
        )
    if url.host and not validate_host(url.host, settings.ALLOWED_HOSTS):
        yield Fault(f"requests to {url.host} are rejected", "add this host to VERTEX_ALLOWED_HOSTS")
    if settings.DEBUG:
        yield Fault("debug error pages expose the vertex's memory", "remove VERTEX_DEBUG")
    if len(settings.SECRET_KEY) < 32:
        yield Fault("VERTEX_SECRET_KEY is shorter than 32 characters", "generate a new one: openssl rand -hex 32")
    if not settings.VERTEX_TWO_PERSON:
        yield Fault("one person alone can destroy this vertex's shares", "remove VERTEX_TWO_PERSON=0")


def _database() -> Iterator[Fault]:
    try:
        pooler_faults = list(starmap(Fault, server_checks.pooler_faults()))
    except ReadOnly as error:
        yield Fault(str(error), server_checks.FIND_PRIMARY)
        return
    yield from pooler_faults
    if any(fault.mend == server_checks.USE_SESSION_MODE for fault in pooler_faults):
        return  # the other checks would fail, because their prepared statements need one session
    if role := queries.role_without_grants():
        yield Fault(
            f"the database role {role} may not use the vertex's tables",
            f"run `vertex grant_app_role` as the tables' owner, with VERTEX_APP_ROLE={role}, and keep that setting",
        )
        return
    executor = MigrationExecutor(connection)
    if executor.migration_plan(executor.loader.graph.leaf_nodes()):
        yield Fault("the database has unapplied migrations", "run `vertex migrate` as the tables' owner")
    try:
        check_durability()
    except NotDurable as error:
        yield Fault(
            str(error),
            "turn it on in postgresql.conf or in your provider's settings; "
            "if the provider doesn't allow that, use another database: docs/run/availability.md",
        )
    if roles := queries.roles_above_the_event_log():
        yield Fault(
            f"this process has permission to rewrite the event log, as the role {roles[0]}",
            "set DATABASE_URL to a role that owns nothing and belongs to no other role: "
            "docs/run/availability.md#a-hosted-database",
        )
    if queries.changes_are_unarchived():
        yield Fault(
            "database changes are not archived, so a restore would lose recent events and rules",
            "start the `backup` service, or read its log: docs/run/recovery.md",
        )


def _backup() -> Iterator[Fault]:
    for what, mend in wrong_copies(queries.report_of_copies(), datetime.now(UTC)):
        yield Fault(what, mend)


def _redis() -> Iterator[Fault]:
    yield from starmap(Fault, server_checks.redis_faults())


def _relay() -> Iterator[Fault]:
    yield from starmap(Fault, relay_check.relay_faults())


def _clocks() -> Iterator[Fault]:
    for name, difference in wrong_clocks(read_offsets()).items():
        yield Fault(difference, f"enable NTP on the host of {name}, or on the other hosts if that clock is correct")


def _processes() -> Iterator[Fault]:
    liveness.check_writable()  # otherwise the heartbeats of running processes are missing
    for process in ("worker", "listen"):
        if not liveness.alive(process):
            yield Fault(
                f"no {process} process is running",
                f"start the `{process}` service, and check its log if it exits again",
            )
    if liveness.alive("worker"):
        for queue in liveness.unserved_queues():
            yield Fault(f"no worker serves the `{queue}` queue", f"start a worker without -Q, or add {queue} to its -Q")
    for report in contacts.reports():
        for part in sorted(report.lost):
            seconds = report.at - report.contacts[part].at
            yield Fault(
                f"the {report.process} process on {report.host} has not reached the {part} for {seconds:.0f} seconds",
                "check that host's network; a replica that is better off does its work meanwhile",
            )
    if fault := liveness.keystore_fault():
        yield Fault(
            f"a worker can't use its keystore: {fault}", "follow the advice in the message, or see docs/run/keystore.md"
        )
    if fault := liveness.keystore_fault("write-fault"):
        yield Fault(
            f"a worker can't write to its keystore, so it can't sign, or create or erase shares: {fault}",
            "free space on its disk or in Vault, or make it writable again",
        )
    if not liveness.reconciled():
        yield Fault(
            "this vertex can't sign until the keystore and the database have been reconciled",
            "read the worker's log",
        )


def _named(shares: Sequence[KeyShare], number: int) -> str:
    """Return the names and ids of the first of `number` shares."""
    names = ", ".join(f"{escaped(share.title)} ({share.id})" for share in shares[:NAMED_SHARES])
    return f"{names} and {number - NAMED_SHARES} more" if number > NAMED_SHARES else names


def _shares() -> Iterator[Fault]:
    shares = missing_shares().defer("sealed_share").order_by("created_at")
    if not (number := shares.count()):
        return
    names = _named(list(shares[:NAMED_SHARES]), number)
    yield Fault(
        f"{number} share{pluralize(number, ' is,s are')} missing from the keystore and can't sign: {names}",
        "repair the keystore, or ask the other holders to reshare these keys: docs/run/recovery.md#a-missing-share",
    )


def _recovery() -> Iterator[Fault]:
    if (fault := backup_fault()) is not None:
        yield Fault(
            f"automatic backups are not being written: {escaped(fault.text)}",
            "see Keys > Backups in the console, and docs/run/recovery.md#when-a-backup-fails",
        )


def _recovery_advice() -> str:
    if not (shares := unrecoverable_keys()):
        return ""
    return (
        f"{len(shares)} key{pluralize(shares)} could not be recovered if the vertices were lost: "
        f"{_named(shares, len(shares))}. Set up backups or a kit, or accept that in the console: docs/run/recovery.md"
    )


def _erasures() -> Iterator[Fault]:
    if loss := root_key_loss():
        yield Fault(loss.problem, loss.remedy)
    yield from (Fault(notice.problem, notice.remedy) for notice in notices() if notice.is_alarm)


def _erasures_advice() -> str:
    return "\n".join(notice.remedy for notice in notices())


def _has_no_address() -> bool:
    """Return whether the public URL is missing or names localhost, which in a container is not the callers' host."""
    return httpx2.URL(settings.VERTEX_PUBLIC_URL).host in ("", "localhost")


def _address() -> Iterator[Fault]:
    url = httpx2.URL(settings.VERTEX_PUBLIC_URL)
    if _has_no_address():
        return
    # API clients verify the certificate themselves. So this only checks that the address reaches this vertex, and that
    # the certificate does not expire soon.
    answer = httpx2.get(url.join("/version"), verify=False, timeout=5)
    if answer.status_code != httpx2.codes.OK or answer.json().get("version") != VERSION:
        yield Fault(
            f"{url} does not reach this vertex",
            "configure the proxy to forward requests to `web` with their Host header",
        )
    if url.scheme != "https":  # `_settings` reports this
        return
    pem = ssl.get_server_certificate((url.host, url.port or 443), timeout=5)
    ends = x509.load_pem_x509_certificate(pem.encode()).not_valid_after_utc
    if ends - datetime.now(UTC) < EXPIRES_SOON:
        yield Fault(f"the certificate of {url} expires on {ends:%Y-%m-%d}", "renew it")


def _certificates() -> Iterator[Fault]:
    for what, mend in refused_certificates():
        yield Fault(what, mend)


def _chains() -> Iterator[Fault]:
    yield from starmap(Fault, wrong_nodes())
    yield from starmap(Fault, nodes_without_finality())


def _libraries() -> Iterator[Fault]:
    """Import the libraries that workers load late, so that a broken one doesn't first fail during a payment."""
    for chain, module in libraries.MODULES.items():
        try:
            import_module(module)
        except (ImportError, OSError) as error:
            yield Fault(
                f"{chain} messages can't be checked, because {module} can't be loaded: {error}",
                "install the version in requirements.lock",
            )


def _siem() -> Iterator[Fault]:
    yield from starmap(Fault, siem_faults())


def _messages() -> Iterator[Fault]:
    yield from starmap(Fault, server_checks.message_faults())


def _people() -> Iterator[Fault]:
    approvers = Operator.objects.filter(is_active=True, groups__name="approver").count()
    if settings.VERTEX_TWO_PERSON and approvers < 2:
        yield Fault(
            f"only {approvers} approver{pluralize(approvers)} can sign in, "
            "so decisions are blocked whenever one is absent or owns the API user",
            "add approvers: `vertex ensure_operators`",
        )


def _peers() -> Iterator[Fault]:
    for peer in alarming_peers():
        yield Fault(f"the peer {peer.name} {UNFINISHED}", "ask its operators why, or suspend it on the Peers page")


def _peers_advice() -> str:
    try:
        return "\n".join(relay_check.unreachable_peers())
    except KeystoreError:  # the check `keystore` reports it
        return ""


def _multiplication() -> Iterator[Fault]:
    if not arithmetic_check.multiplies_correctly():
        yield Fault(arithmetic_check.FAULT, arithmetic_check.REMEDY)


def _setup() -> Iterator[Fault]:
    queries.check_tables()  # the steps are only advice, but they need the database
    yield from ()


def _setup_advice() -> str:
    return "\n".join(f"{step.title}. {step.why} See {step.page}" for step in remaining_steps())


def _is_quick() -> bool:
    """Return whether to leave out the keystore's records, because reading them all can take minutes in Vault."""
    return settings.VERTEX_KEYSTORE_KIND == "vault" and not has_other_master_key()


def _keystore() -> Iterator[Fault]:
    if not has_master_key():
        return
    try:
        call_command("keystore_check", quick=_is_quick())
    except CommandError as error:
        yield Fault(str(error), "see docs/run/keystore.md")
        return
    if isinstance(store := keystore(), VaultKeystore) and store.is_at_standby():
        yield Fault(
            "VERTEX_VAULT_URL points to a standby, which may return stale data",
            "use an address that always points to the active node: docs/run/keystore.md",
        )


def _keystore_advice() -> str:
    is_partial = has_master_key() and _is_quick()
    return "Its records were not checked: `vertex keystore_check` reads them all." if is_partial else ""


CHECKS: dict[str, Callable[[], Iterator[Fault]]] = {
    "settings": _settings,
    "database": _database,
    "backup": _backup,
    "redis": _redis,
    "relay": _relay,
    "clocks": _clocks,
    "processes": _processes,
    "shares": _shares,
    "recovery": _recovery,
    "erasures": _erasures,
    "address": _address,
    "certificates": _certificates,
    "chains": _chains,
    "siem": _siem,
    "messages": _messages,
    "people": _people,
    "peers": _peers,
    "multiplication": _multiplication,
    "libraries": _libraries,
    "code": lambda: iter(()),  # only another company can tell whether its hash is right
    "keystore": _keystore,
    "setup": _setup,
}
# The condition under which a check finds no fault only because it can't look, and the reason that is then shown.
UNCHECKED: dict[str, tuple[Callable[[], bool], str]] = {
    "backup": (
        lambda: queries.report_of_copies() is None,
        "The `backup` service is not in use: check your own backups",
    ),
    "clocks": (has_unread_clocks, "One of the servers doesn't report its time. The other clocks agree"),
    "address": (_has_no_address, "VERTEX_PUBLIC_URL points to localhost or has no host"),
    "certificates": (lambda: not has_servers(), "No webhook, rule server or OpenID provider is in use"),
    "chains": (lambda: not settings.VERTEX_ETHEREUM_NODES, "VERTEX_ETHEREUM_NODES is empty"),
    "siem": (lambda: siem.backlog() is None, "No SIEM is in use"),
    "messages": (lambda: not Recipient.objects.exists(), "No mail address or chat channel is in use"),
    "people": (lambda: not settings.VERTEX_TWO_PERSON, "VERTEX_TWO_PERSON is off"),
    "keystore": (lambda: not has_master_key(), "Run this command in a worker, which has the master key"),
}
# Further advice of checks that have found no fault.
ADVICE: dict[str, Callable[[], str]] = {
    "relay": relay_check.relay_advice,
    "recovery": _recovery_advice,
    "erasures": _erasures_advice,
    "messages": server_checks.message_advice,
    "peers": _peers_advice,
    "code": lambda: f"Vertex {VERSION}, with the hash {code_hash()}",
    "keystore": _keystore_advice,
    "setup": _setup_advice,
}
WARNING = {"peers", "recovery"}  # the checks whose advice names a problem that is no fault of this vertex
REMINDER = {"setup"}  # those whose advice is what is left to do
