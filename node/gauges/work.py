"""The gauges of work that waits: for workers, other parties, operators or a chain. No label has an address."""

from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import product
from typing import Any

from django.conf import settings
from django.db.models import Count, Min, Q, QuerySet
from django.db.models.functions import Coalesce
from prometheus_client import Metric
from prometheus_client.core import GaugeMetricFamily

from audit.models import Decision, Deletion
from keys.models import Operation, ProtocolSession, Stop
from keys.sessions import signature_queue
from node import jobs
from node.gauges.families import age, gauge, gauges
from peers.schedule.queries import overdue_by_cause
from peers.schedule.status import GRACE, Cause
from reshare.models import Reshare
from vertex import redis_commands
from wallets.ethereum.payments import states

KINDS = ("keygen", "import", "sign", "export", "reshare", "kit")
_UNENDED = (Reshare.State.WAITING, *Reshare.OPEN, Reshare.State.COMPLETE)


def calls() -> Iterator[Metric]:
    """Yield the gauges of the stop, and of calls and sessions without an end."""
    yield gauge("vertex_stopped", "Whether the vertex is stopped and won't sign", Stop.objects.exists())
    waiting = Operation.objects.filter(state=Operation.State.PENDING, parent=None)
    yield gauge("vertex_waiting_calls", "Requests waiting for a result", waiting.count())
    sessions = _count(ProtocolSession.objects.filter(finished_at=None), "kind", KINDS)
    yield gauges("vertex_open_sessions", "Protocol sessions in progress", "kind", sessions)


def reshares() -> Iterator[Metric]:
    """Yield the gauges of open and lost reshares, and of this vertex's old shares that are due for deletion."""
    states = _count(Reshare.objects.filter(state__in=_UNENDED, lost_at=None), "state", _UNENDED)
    yield gauges("vertex_open_reshares", "Reshares in progress", "state", states)
    lost = Reshare.objects.filter(state__in=(Reshare.State.COMPLETE, Reshare.State.ABORTED)).exclude(lost_at=None)
    yield gauge("vertex_lost_reshares", "Reshares whose remaining old or parked shares are all lost", lost.count())
    due = Q(state=Deletion.State.CONFIRMED) | Q(state=Deletion.State.PENDING, ready_at__isnull=False)
    unerased = Deletion.objects.filter(own=True).exclude(state=Deletion.State.ERASED)  # the condition of an index
    found = unerased.filter(due).aggregate(count=Count("pk"), oldest=Min(Coalesce("ready_at", "confirmed_at")))
    yield gauge("vertex_pending_deletions", "This vertex's old shares awaiting deletion", found["count"])
    yield gauge("vertex_oldest_deletion_seconds", "Age of the oldest pending deletion, or 0", age(found["oldest"]))


def refreshes() -> Iterator[Metric]:
    """Yield the gauge of the keys that have missed their schedule."""
    overdue = dict.fromkeys(Cause.values, 0) | overdue_by_cause(GRACE)
    yield gauges("vertex_overdue_refreshes", "Keys whose scheduled refresh is over a day late", "cause", overdue)


def decisions() -> Iterator[Metric]:
    """Yield the gauges of the proposals and calls that wait for an operator."""
    proposed = Decision.objects.filter(state=Decision.State.PROPOSED)
    found = proposed.aggregate(count=Count("pk"), oldest=Min("created_at"))
    yield gauge("vertex_waiting_decisions", "Decisions waiting for an operator", found["count"])
    yield gauge("vertex_oldest_decision_seconds", "Age of the oldest pending decision, or 0", age(found["oldest"]))


def queues() -> Iterator[Metric]:
    """Yield the lengths of the workers' queues. `sign` has both Celery's tasks and the signatures."""
    prefix = settings.CELERY_BROKER_TRANSPORT_OPTIONS["global_keyprefix"]
    answers = redis_commands.send(*(("LLEN", f"{prefix}{name}") for name in settings.CELERY_TASK_QUEUES))
    lengths = dict(zip(settings.CELERY_TASK_QUEUES, answers, strict=True))
    lengths[signature_queue.NAME] += signature_queue.length()
    yield gauges("vertex_queue_length", "Tasks waiting for a worker", "queue", lengths)


def periodic_jobs() -> Iterator[Metric]:
    """Yield the time since each of `listen`'s jobs succeeded. The label is `name`, because Prometheus sets `job`."""
    ages = jobs.success_ages()
    yield gauges("vertex_job_success_age_seconds", "Time since a periodic job's last success, or +Inf", "name", ages)


def _count(rows: QuerySet[Any], field: str, known: Iterable[str]) -> dict[str, int]:
    counted = rows.order_by().values_list(field).annotate(count=Count("pk"))
    return dict.fromkeys(map(str, known), 0) | dict(counted)


def unmined() -> Iterator[Metric]:
    """Yield the gauges of each chain that has a node or an unmined payment."""
    oldest = dict.fromkeys(map(str, settings.VERTEX_ETHEREUM_NODES), 0.0)
    counted = Counter[tuple[str, str]]()
    for status in states.unmined():
        chain = str(status.versions.first.chain)
        counted[chain, status.state] += 1
        oldest[chain] = max(oldest.get(chain, 0.0), age(status.since))
    family = GaugeMetricFamily(
        "vertex_unmined_payments", "Payments whose nonce is still unused", labels=["chain", "state"]
    )
    for labels in product(oldest, states.UNMINED_STATES):
        family.add_metric(labels, counted[labels])
    yield family
    yield gauges("vertex_oldest_payment_seconds", "Age of the oldest unmined payment, or 0", "chain", oldest)
