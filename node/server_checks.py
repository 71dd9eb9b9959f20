"""The checks of `doctor` for other servers. Each yields its faults as pairs: what is wrong, and how to mend it.

The checks of certificates, mail and chat read the records of earlier calls, and call no server. A chain's node is named
by its chain, because its URL is a secret.
"""

from collections.abc import Iterator
from contextlib import closing, suppress
from datetime import timedelta
from typing import Any

import psycopg
import redis
from django.conf import settings
from django.db import connection
from psycopg.conninfo import make_conninfo
from redis.exceptions import ClusterCrossSlotError, ClusterDownError, MovedError

from keys import clock
from keys.models import Operator, Rule, WebhookEndpoint
from keys.notifications.messages.daily_limit import PACED
from keys.notifications.messages.sending import waiting
from keystore.master_keys import has_master_key
from node import queries
from vertex import certificate_faults, liveness, postgres
from vertex.postgres.prepared import Connection
from vertex.postgres.watch import connect_briefly
from vertex.queries import check_writable_on
from wallets.ethereum.node import Node, NodeRefused, NodeUnavailable
from wallets.models import FinalizingChain

USE_SESSION_MODE = "set its pool_mode = session"
FIND_PRIMARY = (
    "point DATABASE_URL to the primary or list all hosts, promote the replica, "
    "or turn default_transaction_read_only off"
)
_ROUNDS = 5  # other clients of a pooler can hide the transaction mode in one round
_KEEPALIVES = {
    "tcp_keepidle": postgres.IDLE,
    "tcp_keepintvl": postgres.INTERVAL,
    "tcp_keepcnt": postgres.COUNT,
    "tcp_user_timeout": postgres.UNANSWERED,
}
_TOLERATED = 6  # factor by which PgBouncer's values may exceed those of `_KEEPALIVES`
_TRUST = (
    "if you use containers, put your private CA certificate in secrets/private_ca, "
    "set VERTEX_PRIVATE_CA=/run/secrets/private_ca in vertex.env, and recreate the containers"
)
BEHIND = timedelta(minutes=5)
SECONDS = 5


def pooler_faults() -> Iterator[tuple[str, str]]:
    """Yield the faults of a pooler in front of PostgreSQL. Raise ReadOnly if the database accepts no changes."""
    parameters = connection.libpq_parameters() | {"autocommit": True}  # type: ignore[attr-defined]
    with closing(Connection.connect(**parameters)) as one, closing(Connection.connect(**parameters)) as other:
        check_writable_on(one)  # the URL's own target_session_attrs can allow a read-only connection
        rounds = {(queries.server_process(one), queries.server_process(other)) for _ in range(_ROUNDS)}
        is_pooled = queries.server_process(one) != one.info.backend_pid
    if len(rounds) > 1 or any(first == second for first, second in rounds):
        yield "a connection pooler shares sessions between connections, which breaks locking", USE_SESSION_MODE
    if is_pooled and (lacking := _lacking_keepalives(parameters)):
        yield "PgBouncer lets a disconnected host keep its locks for too long", f"set in pgbouncer.ini: {lacking}"


def _lacking_keepalives(parameters: dict[str, Any]) -> str:
    """Return the settings that PgBouncer lacks. Return "" for other poolers, and if this role may not see them."""
    console: dict[str, Any] = {"dbname": "pgbouncer", "target_session_attrs": "any", "autocommit": None}
    try:
        with closing(connect_briefly(make_conninfo(**parameters | console))) as made:
            found = queries.pgbouncer_settings(made)
    except psycopg.Error:
        return ""
    lacking = {
        name: value for name, value in _KEEPALIVES.items() if not 0 < int(found.get(name, 0)) <= value * _TOLERATED
    }
    if found.get("tcp_keepalive") == "0":
        lacking["tcp_keepalive"] = 1
    return ", ".join(f"{name} = {value}" for name, value in lacking.items())


def redis_faults() -> Iterator[tuple[str, str]]:
    """Yield the faults of Redis."""
    if _is_cluster():
        yield (
            "Redis runs in cluster mode, which workers can't use",
            "use a server without it. In Azure Managed Redis, choose the NoCluster policy",
        )
        return
    try:
        liveness.check_writable()
    except redis.ReadOnlyError:
        yield "Redis is a read-only replica", "point REDIS_URL to the primary, or promote this one: REPLICAOF NO ONE"
    except redis.OutOfMemoryError:
        yield "Redis is full", "raise its maxmemory, and start a worker if none is running"
    except redis.ResponseError as error:
        yield f"Redis is rejecting writes: {error}", "check its log, its disk and this user's permissions"
    policy = _eviction_policy()
    if policy is None:
        yield "Redis does not report its eviction policy", "allow this user to run INFO (ACL rule +info)"
    elif policy != "noeviction":
        yield f"Redis evicts queued work when it is full (maxmemory-policy {policy})", "set maxmemory-policy noeviction"


def _is_cluster() -> bool:
    """Return whether Redis refuses a command with keys in two hash slots. A proxy may hide the mode in INFO."""
    try:
        liveness.connection().sunion([f"{settings.VERTEX_NAME}:{{{slot}}}" for slot in "ab"])
    except redis.ResponseError as error:
        return isinstance(error, ClusterCrossSlotError | ClusterDownError | MovedError)
    return False


def _eviction_policy() -> str | None:
    """Return Redis' `maxmemory-policy`, or None. Providers forbid CONFIG, and an ACL can forbid INFO."""
    client: Any = liveness.connection()
    with suppress(redis.ResponseError, KeyError):
        return str(client.info("memory")["maxmemory_policy"])
    with suppress(redis.ResponseError, KeyError):
        return str(client.config_get("maxmemory-policy")["maxmemory-policy"])
    return None


def _in_use() -> list[tuple[str, list[str], str]]:
    """Return each kind of server, the URLs in use, and the call that tries a certificate again."""
    endpoints = WebhookEndpoint.objects.filter(disabled_at=None).values_list("url", flat=True)
    rules = Rule.objects.filter(kind=Rule.EXTERNAL).values_list("parameters__url", flat=True)
    return [
        ("webhook endpoint", list(endpoints), "the next successful delivery"),
        ("rule server", list(rules), "its next response"),
        ("OpenID provider", [settings.VERTEX_OIDC_URL], "the next sign-in"),
    ]


def has_servers() -> bool:
    """Return whether this vertex calls any server whose certificate `refused_certificates` checks."""
    return any(url for _, urls, _ in _in_use() for url in urls)


def refused_certificates() -> Iterator[tuple[str, str]]:
    """Yield the fault and its remedy for each server in use whose certificate was refused at the last call."""
    for kind, urls, trial in _in_use():
        for server, url in sorted({certificate_faults.server_of(url): url for url in urls if url}.items()):
            if problem := certificate_faults.recorded(url):
                yield (
                    f"the {kind} {server} can't be called, because its {problem}",
                    f"{_TRUST}; {trial} clears this error",
                )


def message_faults() -> Iterator[tuple[str, str]]:
    """Yield the fault and its remedy for each recipient whose messages fail, or are not attempted."""
    is_worker = has_master_key()  # only workers need the mail server
    if (
        is_worker
        and not settings.VERTEX_MAIL_URL
        and Operator.objects.filter(is_active=True).exclude(email="").exists()
    ):
        yield "operators have mail addresses, but no mail can be sent", "set VERTEX_MAIL_URL, or remove the addresses"
    for recipient in waiting().order_by("name"):
        unsent = recipient.messages.filter(sent_at=None).count()
        what = f"{recipient.format} messages to {recipient.name} are queued ({unsent:,})"
        if recipient.error not in ("", PACED):
            remedy = (
                "see docs/reference/settings.md#mail"
                if recipient.operator_id
                else "check the server and the channel's URL"
            )
            yield (
                f"{what}: {recipient.error}",
                f"workers keep retrying; if the problem persists, {remedy}, then send a test message from the console",
            )
        elif recipient.attempts > 1 or recipient.next_at < clock.now() - BEHIND:
            yield (
                f"{what}: no worker is sending them",
                "check that `listen` and the workers are running this release, and read their logs",
            )


def message_advice() -> str:
    """Return a sentence about paced mail, or about approvers without an address if this process has a mail server."""
    if waiting().filter(error=PACED).exists():
        return PACED
    if not settings.VERTEX_MAIL_URL:
        return ""
    missing = Operator.objects.filter(is_active=True, groups__name="approver", email="").order_by("username")
    names = ", ".join(missing.values_list("username", flat=True))
    return f"these approvers have no mail address: {names}" if names else ""


def wrong_nodes() -> Iterator[tuple[str, str]]:
    """Yield the fault and its remedy for each node that doesn't answer with the id of its chain."""
    nodes = sorted(settings.VERTEX_ETHEREUM_NODES.items())
    questions = {chain: Node(chain, url).ask("eth_chainId", seconds=SECONDS) for chain, url in nodes}
    for chain, question in questions.items():
        entry = f"the {chain}= entry in VERTEX_ETHEREUM_NODES"
        try:
            reported = question.number()
        except NodeUnavailable as error:
            yield str(error), f"check that the node is running and that {entry} is correct"
        except NodeRefused as error:
            yield f"the node of chain {chain} refused eth_chainId: {error.message!r}", f"check the key in {entry}"
        else:
            if reported != chain:
                yield f"the node of chain {chain} serves chain {reported}", f"correct {entry}"


def nodes_without_finality() -> Iterator[tuple[str, str]]:
    """Yield the fault and its remedy for each node that lacks the finalized blocks for which payments wait."""
    nodes = settings.VERTEX_ETHEREUM_NODES
    for chain in FinalizingChain.objects.filter(chain__in=nodes).values_list("chain", flat=True):
        try:
            block = Node(chain, nodes[chain]).ask("eth_getBlockByNumber", "finalized", False, seconds=SECONDS).answer()
        except NodeRefused:
            block = None
        except NodeUnavailable:  # `wrong_nodes` names that
            continue
        if block is None:
            fault = f"the node of chain {chain} no longer reports a finalized block, so no payment becomes final"
            yield fault, "wait until it has synchronized, or use a node that supports the `finalized` tag"
