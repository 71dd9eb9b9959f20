"""Tests that a banned party stays banned in refreshes and reshares until operators lift the ban.

See docs/internals/cryptography.md, section 9.
"""

from typing import Any

import pytest
from django.utils import timezone
from pytest_django import Settings

from audit.models import Decision, Event
from keys.models import PairState
from keys.shares import bans
from keys.users import api_key_create
from keystore import keystore
from mpc.identity import encode_keygen_id
from reshare.models import Reshare
from reshare.protocol.handler import ReshareHandler
from tests.api import Api, error_of
from tests.audit.console import client_of
from tests.decided import decide
from tests.life import Vertex
from tests.reshare.attempts import old_quorum, old_share, public
from tests.reshare.console import propose_on_page, submit_decision, text_of
from tests.reshare.requests import departing_request, existing_request, old_party, refresh_request, request_fields
from vertex.errors import ApiError

pytestmark = pytest.mark.check


@pytest.fixture(autouse=True)
def key(vertex: Vertex, operators: None, settings: Settings) -> None:
    settings.VERTEX_TWO_PERSON = True
    old_quorum()


def ban(peer: str = "b") -> None:
    PairState.objects.filter(share=old_share("a"), peer=public(peer)).update(banned_at=timezone.now(), data_key=None)


def lift(actor: str = "operator:approver", **more: Any) -> bool:
    return decide("lift_bans", old_share("a").id, actor, **more)


def fields_of_a(vertex: Vertex) -> dict[str, Any]:
    return request_fields(vertex, old_party("a"))


def quorum(names: str) -> dict[str, Any]:
    return {"keygen_ids": [encode_keygen_id(public(name)) for name in names], "new_threshold": 2}


def error_of_call(call: Any) -> str:
    with pytest.raises(ApiError) as error:
        call()
    return f"{error.value.err_type}: {error.value.message}"


def test_no_new_pair_with_a_banned_party_until_operators_lift_the_ban(vertex: Vertex) -> None:
    ban()
    name = encode_keygen_id(public("b"))
    for call in (
        lambda: refresh_request(**fields_of_a(vertex)),
        lambda: existing_request(**fields_of_a(vertex), **quorum("abd")),
    ):
        assert error_of_call(call).startswith(f"reshare_conflict: banned for a failed check: {name}. ")
    assert not Reshare.objects.exists()
    assert not lift("operator:operator"), "the first operator only proposes it"
    assert error_of_call(lambda: refresh_request(**fields_of_a(vertex))).startswith("reshare_conflict")
    assert lift(), "another operator approves it"
    assert refresh_request(**fields_of_a(vertex)).pk
    pair = PairState.objects.get(share=old_share("a"), peer=public("b"))
    assert (pair.lifted_by, pair.data_key) == ("operator:approver", None), "the old pair stays destroyed"
    assert Event.objects.filter(action="decision.taken", subject=str(old_share("a").id)).count() == 1


@pytest.mark.parametrize("new", ["acd", "ac"])
def test_banned_party_may_be_replaced(vertex: Vertex, new: str) -> None:
    ban()
    assert existing_request(**fields_of_a(vertex), **quorum(new)).pk


def test_leaving_party_is_not_affected_by_its_bans(vertex: Vertex) -> None:
    ban()
    assert departing_request(**fields_of_a(vertex), **quorum("bc")).pk


def test_restored_database_does_not_lift_a_ban(vertex: Vertex) -> None:
    # A ban destroys a key in the keystore. So the keystore still shows the ban after the database has lost it.
    row = PairState.objects.get(share=old_share("a"), peer=public("b"))
    keystore().keys.destroy(str(row.data_key))
    reshare = refresh_request(**fields_of_a(vertex))
    error = error_of_call(lambda: ReshareHandler().begin(reshare.session))  # type: ignore[arg-type]
    assert error.startswith("reshare_conflict: banned")
    PairState.objects.filter(id=row.id).update(lifted_by="admin", lifted_at=timezone.now())
    ReshareHandler().begin(reshare.session)  # type: ignore[arg-type]


def test_new_ban_needs_a_new_decision() -> None:
    ban("b")
    before = bans.describe_bans(old_share("a"))["statement_hash"]
    assert not lift("operator:operator")
    ban("c")
    error = error_of_call(lambda: lift(statement_hash=bytes.fromhex(before)))
    assert error.startswith("bad_request_params")
    assert not lift(), "the first proposal was about another statement, so this is a new one"
    assert list(Decision.objects.order_by("created_at").values_list("state", flat=True)) == ["void", "proposed"]
    assert PairState.objects.filter(lifted_at__isnull=False).count() == 0


def test_lifting_is_refused_if_nobody_is_banned() -> None:
    assert error_of_call(lift).startswith("bad_request_params: no counterparty")


def test_bans_are_shown_and_lifted_through_the_api(vertex: Vertex, settings: Settings) -> None:
    settings.VERTEX_TWO_PERSON = False
    ban()
    admin, user = Api(settings.VERTEX_ADMIN_TOKEN), old_share("a").user
    path = f"/keys/{old_share('a').id}"
    found = admin.call(f"GET {path}").json()["bans"]
    [party] = found["parties"]
    assert (party["keygen_id"], party["lifted_by"]) == (encode_keygen_id(public("b")), None)
    body = {"reason": "mended", "statement_hash": found["statement_hash"]}
    mine = Api(api_key_create(user_id=user.id, actor="admin")[1])
    for caller, sent, answer in (
        (admin, body | {"statement_hash": "00" * 32}, (400, "bad_request_params")),
        (mine, body, (400, "you_have_to_be_admin")),
        (Api("unknown"), body, (401, "access_denied")),
    ):
        assert error_of(caller.call(f"POST {path}/lift-bans", sent)) == answer
    assert mine.call(f"GET {path}").json()["bans"] == found
    lifted = admin.call(f"POST {path}/lift-bans", body).json()["bans"]["parties"]
    assert [party["lifted_by"] for party in lifted] == ["admin"]


def test_two_operators_can_lift_a_ban_at_the_console(vertex: Vertex) -> None:
    ban()
    share = old_share("a").id
    key, url = f"/console/keys/keyshare/{share}/change/", f"/console/audit/decision/about/lift_bans/{share}/"
    assert "Banned holders" in text_of(client_of("viewer"), key)
    assert url in text_of(client_of("operator"), key)
    propose_on_page(url)
    approver = client_of("approver")
    assert "operator proposed this" in text_of(approver, key)
    assert "The ban is lifted." in submit_decision(approver, url).content.decode()
    assert "lifted by approver" in text_of(approver, key)
    assert "approver decided" in text_of(approver, url)
