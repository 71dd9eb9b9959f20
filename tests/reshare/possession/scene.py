"""Helpers that age the evidence of a pending reshare, and show what a vertex of `Sites` knows about the new holders."""

from datetime import datetime, timedelta
from pathlib import Path

from django.db.models import F, Q

from audit.models import Deletion
from keys.models import Receipt
from keystore import keystore
from reshare.models import ProofChallenge, Reshare, ShareReport
from reshare.orders.decisions import CHOICES
from reshare.possession.status import holders_now
from reshare.proofs.rendering import as_lines
from reshare.services.proof_scopes import scope_of
from reshare.services.write_proof import proof_of, report_about
from tests.decided import decide
from tests.reshare.ledger.sites import NAMES

_TIMES = {
    Reshare: ("hello_at",),
    ProofChallenge: ("asked_at", "paced_until"),
    ShareReport: ("reported_at", "missing_at", "proved_at", "asked_since"),
}


def age_here(by=timedelta(minutes=3)):
    """Make the present vertex's evidence older. The time inside a signed challenge stays, so its answer is fresh."""
    for model, fields in _TIMES.items():
        model.objects.update(**{field: F(field) - by for field in fields})
    for challenge in ProofChallenge.objects.exclude(unanswered={}):
        times = challenge.unanswered.items()
        challenge.unanswered = {holder: (datetime.fromisoformat(time) - by).isoformat() for holder, time in times}
        challenge.save(update_fields=["unanswered"])
    for row in Reshare.objects.filter(~Q(waivers={}) | Q(override__isnull=False)):
        for decided in (*row.waivers.values(), *filter(None, [row.override])):
            decided["at"] = (datetime.fromisoformat(decided["at"]) - by).isoformat()
        row.save(update_fields=["waivers", "override"])


def age(sites, by=timedelta(minutes=3)):
    for name in NAMES:
        sites.become(name)
        age_here(by)


def pass_deadline(sites, rooms=1):
    """Let the time for the votes pass at all vertices, and run those that are up."""
    age(sites)
    for name in NAMES:
        sites.become(name)
        Reshare.objects.update(began_at=F("began_at") - timedelta(days=30))
    sites.run(rooms)


def confirm_despite_silence(sites, rows, names):
    """Let these holders confirm, and waive the new holders that don't respond."""
    sites.vote(rows, names)
    age(sites, timedelta(seconds=20))
    sites.run()
    for name in names:
        assert decide("waive", row_at(sites, rows, name).id, "admin", acknowledged=True)
    sites.run()


def row_at(sites, rows, name):
    sites.become(name)
    return Reshare.objects.get(id=rows[name])


def deletion_at(sites, rows, name):
    return Deletion.objects.get(attempt=row_at(sites, rows, name).attempt, own=True)


def statuses(sites, rows, name):
    """Return the status of each new holder as this vertex sees it, by the holder's vertex."""
    return {sites.owners[holder.party]: holder.status for holder in holders_now(row_at(sites, rows, name))}


def old_states(sites, rows, names):
    return [row_at(sites, rows, name).old_share.state for name in names]


def audit_report():
    """Return the auditor's report about all keys of the present vertex."""
    return "\n".join(as_lines(report_about(proof_of(scope_of()))))


def lose_new_share(sites, rows, name):
    share = row_at(sites, rows, name).new_share
    keystore().keys.destroy(share.data_key)


def old_key_file(sites, rows, name):
    return Path(sites.keystores[name]) / "keys" / row_at(sites, rows, name).old_share.data_key


def new_states(sites, rows, names="abd"):
    return [row_at(sites, rows, name).new_share.state for name in names]


def aborters(sites, name):
    sites.become(name)
    return {sites.owners[party] for party in Receipt.objects.filter(kind="ABORTED").values_list("party", flat=True)}


def offered(sites, rows, name):
    row = row_at(sites, rows, name)
    return {kind for kind, choice in CHOICES.items() if choice.refusal(row) is None}
