"""What the ledger's tests read at a vertex, and the records that its operators make about a holder."""

from datetime import timedelta

from keys import clock
from keys.models import ProtocolSession
from node.gauges import work
from node.gauges.ledger import holdings
from reshare import selectors
from reshare.erasure_progress import erasures_of
from reshare.ledger.selectors import ledgers_of_keys
from reshare.models import Reshare
from reshare.orders.queries import due_attempts
from reshare.services.proof_scopes import scope_of
from reshare.services.write_proof import proof_of
from tests.decided import decide


def samples(name):
    return {tuple(x.labels.values()): x.value for each in holdings() for x in each.samples if x.name == name}


def survival_at(sites, name):
    sites.become(name)
    found = ledgers_of_keys([sites.key_ids[name]])[0].survival
    return found.recorded_lost, found.lost_vertices, found.condition


def record(sites, name, holder, kind="vertex_lost"):
    sites.become(name)
    assert decide(kind, f"holder:{holder}", "admin", acknowledged=True)
    sites.run()


def ending_at(sites, name):
    """Return the state of a vertex's reshare, whether it is lost or polled, and its alarms. All sources must agree."""
    sites.become(name)
    row = Reshare.objects.get()
    shown, is_lost = selectors.reshare_detail(row), row.lost_at is not None
    gauges = {(x.name, *x.labels.values()): x.value for each in work.reshares() for x in each.samples}
    assert (gauges["vertex_lost_reshares",], shown["lost_at"] is not None) == (is_lost, is_lost)
    assert gauges["vertex_open_reshares", "complete"] == (row.state == "complete" and not is_lost)
    for refreshed in erasures_of([str(row.new_share_id)]).values():
        assert refreshed["old_shares_lost"] == (row.state == "complete" and is_lost)
    due = due_attempts(clock.now(), latest=clock.now() + timedelta(days=1))
    is_polled = ProtocolSession.objects.filter(finished_at=None).exists() or bool(due)
    return shown["state"], " ".join(["lost"] * is_lost + ["polled"] * is_polled), shown["alarms"]


def proof_at(sites, name, **filters):
    return proof_of(scope_of(share=sites.at(name).share, **filters))
