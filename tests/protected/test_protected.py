"""The test that neither a user, the admin token, a single operator nor any evidence loosens a protected fact."""

import pytest
from django.db import connection

from keys.safeguards import stopping
from keys.views import rooms
from tests.api import PASSWORD
from tests.protected import evidence, pages, routes
from tests.protected.filled import Filled
from tests.protected.requests import ROUTES
from tests.reshare.ledger.sites import databases, sites  # noqa: F401
from vertex import authority


@pytest.fixture(
    params=[
        pytest.param(False, marks=pytest.mark.check, id="quick"),
        pytest.param(True, marks=pytest.mark.long, id="thorough"),
    ]
)
def filled(request, sites, settings, monkeypatch):  # noqa: F811
    made = Filled(sites, is_thorough=request.param)
    made.fill()
    settings.VERTEX_SYNC_TIMEOUT = 0.001
    settings.VERTEX_WEBHOOK_HOSTS = settings.VERTEX_RULE_HOSTS = ["rules.example"]  # no task that calls it is run
    monkeypatch.setattr(rooms, "relay", lambda url: sites.vertex.relay)
    monkeypatch.setattr("node.relay_check.check_any_works", lambda: None)
    # The moves that users request here have no party lists of other vertices, so their quorums are all at this one.
    monkeypatch.setattr("reshare.services.move_keys.newly_signing_alone", lambda old, new: [])
    monkeypatch.setattr("tests.contract.check", lambda *answer: None)  # it would double the time
    with monkeypatch.context() as patch:
        patch.setattr(connection, "close", lambda: None)  # it would end the transaction of `trying`
        patch.setattr("keys.receipts.audit_heads.publish_head", list)  # it refuses to run in one
        yield made


def test_nothing_loosens_a_protected_fact_or_shows_the_data_of_another_user(
    filled, new_user, new_operator, admin, client, settings
):
    intruder, (operator, single) = new_user("intruder"), new_operator("single", "operator", "approver")
    assert client.login(username=operator.username, password=PASSWORD)
    values = routes.values_of(filled, routes.add_requests(filled, intruder))
    callers = {"another user": (intruder, None), "the admin token": (admin, None), "one operator": (single, client)}
    settings.VERTEX_TWO_PERSON = True
    filled.freeze()
    evidence.send_all(filled, intruder, client)
    routes.call_all(filled, ROUTES, callers, values)
    if filled.is_thorough:
        pages.submit_forms(filled, client, values)
    stopping.stop(actor="admin", reason="to be safe")
    filled.freeze()
    starting = [each for each, kind in authority.ROUTES[authority.Decider.TWO_OPERATORS].items() if kind == "start"]
    routes.call_all(filled, [tuple(each.lower().split()) for each in starting], callers, values)
    assert not filled.faults, "\n".join(filled.faults)
