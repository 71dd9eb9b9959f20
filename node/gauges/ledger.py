"""The gauges of the ledger. They name no key, because the metrics token must not see keys."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from audit.holdings import old_quorums, totals
from audit.models import Holding, Kit
from keys.erasures import alarms, snapshots
from node.gauges.families import age, gauge, gauges
from reshare.backups.approval import backup_fault
from reshare.ledger.selectors import ledgers_with_missing_shares
from reshare.ledger.survival import Condition
from reshare.ledger.unrecoverable import count_unrecoverable_keys
from vertex import metrics

_LABELS = ["holder", "kind", "state"]


def holdings() -> Iterator[Metric]:
    """Yield the gauges of old quorums, and of the shares and copies that still count."""
    yield gauge("vertex_old_quorums", "Old or parked generations that could still sign", len(old_quorums()))
    yield gauge("vertex_recovery_kits", "Recovery kits in the ledger", Kit.objects.count())
    numbers = GaugeMetricFamily("vertex_holdings", "Old shares, unused new shares and copies", labels=_LABELS)
    ages = GaugeMetricFamily("vertex_oldest_holding_seconds", "Age of the ledger's oldest entry, or 0", labels=_LABELS)
    found = {
        (total["name"] or metrics.OTHER, total["kind"], total["state"]): (total["number"], total["oldest"])
        for total in totals()
    }
    empty = {(metrics.OTHER, kind, "due"): (0, None) for kind in Holding.Kind.values}
    empty[metrics.OTHER, Holding.Kind.BACKUP.value, "disputed"] = 0, None  # an alert asks for this state
    for labels, (number, oldest) in (empty | found).items():
        numbers.add_metric(labels, number)
        ages.add_metric(labels, age(oldest))
    yield from (numbers, ages)


def missing_shares() -> Iterator[Metric]:
    """Yield the gauge of the keys whose present share is missing at any holder."""
    counts = dict.fromkeys(("cannot_sign", "0", "1", "2+"), 0)
    for survival in filter(None, (ledger.survival for ledger in ledgers_with_missing_shares())):
        if survival.condition in (Condition.NEEDS_RECOVERY, Condition.LOST):
            counts["cannot_sign"] += 1
        else:
            counts["2+" if survival.lost_vertices >= 2 else str(survival.lost_vertices)] += 1
    yield gauges(
        "vertex_keys_with_missing_shares",
        "Keys with a current share missing at any holder, by the further losses that they survive",
        "survives",
        counts,
    )


def recovery() -> Iterator[Metric]:
    """Yield the gauges of the keys that could not be recovered, and of automatic backups."""
    keys = count_unrecoverable_keys()
    yield gauge("vertex_unrecoverable_keys", "Keys without enough backups or a drilled kit, unless accepted", keys)
    yield gauge(
        "vertex_automatic_backups_fault", "1 if automatic backups fail or lack an approval", bool(backup_fault())
    )


def erasures() -> Iterator[Metric]:
    """Yield whether erased secrets have stayed in memory or in snapshots for too long."""
    late = {fact: since is not None for fact, since in alarms.overdue().items()}
    yield gauges("vertex_erasure_overdue", "1 if an erased secret stays too long in memory or snapshots", "fact", late)


def rotation() -> Iterator[Metric]:
    """Yield the gauges of the root key in a TPM."""
    yield gauge("vertex_root_key_fault", "1 if the TPM's root key can't be rotated", bool(snapshots.rotation_fault()))
    is_lost, is_unrecoverable = bool(snapshots.root_key_loss()), bool(snapshots.unrecoverable_share())
    yield gauge("vertex_root_key_lost", "1 if the TPM has lost the root key or is unreachable", is_lost)
    yield gauge("vertex_root_key_unrecoverable", "1 if a share under the TPM has no kit or backup", is_unrecoverable)
