"""Tests of the list of what a company can still do, of its limit to receipts, and of its name after its removal."""

from datetime import timedelta
from urllib.parse import quote
from uuid import uuid4

import pytest
from django.utils import timezone

from audit.models import Holding
from audit.peer_names import holders_of
from keys.models import ApiUser, KeyShare, PartyIdentity, Policy
from keys.names import store_reported_name, verified_names
from peers.former_names import plan_of_move
from peers.letters.kinds import Decided
from peers.letters.opening import open_letter
from peers.letters.sending import PEER_SUSPENDED, channel_to, send
from peers.models import Activity, Peer, PeerParty, StandingApproval
from peers.plans.members import fingerprint
from peers.remaining import remaining_of
from peers.selectors import get_company
from peers.services.accepting import peer_accept
from peers.services.removing import peer_remove
from peers.services.suspending import peer_limit, peer_suspend
from tests.api import error_of
from tests.audit.console import client_of
from tests.console.cases import IDS, PARTIES, call, hexes, holding, learn_peers, new_key
from tests.console.pages import visible
from tests.life import RELAY
from tests.peers.made import new_keys, new_peer
from tests.peers.plans.scene import scene
from tests.reshare.console import submit_decision
from tests.reshare.ledger.conftest import databases, sites
from tests.reshare.ledger.observations import proof_at

__all__ = ["databases", "scene", "sites"]
REMOVED = "gamma (removed)"


@pytest.fixture
def key(operators, settings):
    """A key of this vertex, beta and gamma."""
    settings.VERTEX_TWO_PERSON = False
    made = new_key()
    learn_peers()
    return made


def counts(admin, name="gamma"):
    items = admin.call(f"GET /peers/{quote(name)}").json()["remaining"]["items"]
    return {item["kind"]: item["count"] for item in items}


def page_of(name):
    return f"/console/peers/peer/{get_company(name).pk}/change/"


def key_of(user, name):
    identity = PartyIdentity.objects.create(public=uuid4().bytes * 2, sealed_secret=b"s")
    secret = {"sealed_share": b"s", "data_key": name, "chain_code": bytes(32), "public_key": b"\2" * 33}
    quorum = {"gid": uuid4().bytes * 2, "threshold": 2, "parties": [bytes(identity.public).hex(), *hexes("g")]}
    return KeyShare.objects.create(
        user=user, identity=identity, scheme="ecdsa", name=name, state="active", **quorum | secret
    )


def standing_approval(asker, member):
    members = [fingerprint(Peer.objects.get(name=name).identity_key) for name in (asker, member)]
    terms = {"scheme": "ecdsa", "threshold": 2, "user": ApiUser.objects.first(), "policy_hash": "", "keys_a_day": 1}
    return StandingApproval.objects.create(
        peer=Peer.objects.get(name=asker), initiator=members[0], members=members, **terms
    )


def leave_keys():
    KeyShare.objects.update(parties=hexes("abd"))


def test_list_has_all_that_a_company_can_do_and_ends_in_nothing(key, admin):
    key_of(ApiUser.objects.create(name="other"), "Cold")
    old = [holding(key, "g", kind) for kind in ("share", "backup")]
    holding(key, "b", "share")
    Policy.objects.create(name="Payments", callers=["gamma"], callers_sign_anything=True)
    standing_approval("gamma", "beta"), standing_approval("beta", "gamma"), standing_approval("beta", "delta")
    call(key, "call", "sign", peer="gamma", msg="00" * 32, hash_algo="none")
    always = {"connection": 1, "relay": 1}
    granted = {"open_requests": 1, "callers": 1, "standing_approvals": 2}
    assert counts(admin) == {"keys": 2, "unerased": 2} | granted | always
    assert counts(admin, "delta") == {"standing_approvals": 1} | always

    refused = admin.call("POST /peers/gamma/limit").json()["err_msg"]
    assert '"Cold" and "Hot wallet"' in refused
    leave_keys()
    assert admin.call("POST /peers/gamma/limit").json()["state"] == "receipts_only"
    assert (counts(admin), StandingApproval.objects.count()) == ({"unerased": 2, "relay": 1}, 1)
    admin.call("POST /ledger/refused", {"holder": "gamma"})
    assert not remaining_of(get_company("gamma")).is_final
    admin.call("POST /peers/gamma/relay-revoked")
    remaining = admin.call("GET /peers/gamma").json()["remaining"]
    assert remaining["summary"] == "Nothing remains but 2 old shares or copies that it refuses to erase."
    assert remaining["is_final"]
    Holding.objects.filter(id__in=[row.id for row in old]).update(ended_at=timezone.now())
    assert admin.call("GET /peers/gamma").json()["remaining"] == {
        "summary": "Nothing remains.",
        "is_final": True,
        "items": [],
    }


def test_api_user_gets_all_counts_but_only_the_names_of_its_own_keys(key, alice):
    key_of(ApiUser.objects.exclude(id=key.user_id).get(), "Own")
    Policy.objects.create(name="Secret", callers=["gamma"])
    answer = alice.call("GET /peers/gamma")
    keys = answer.json()["remaining"]["items"][0]
    assert (keys["count"], [entry["name"] for entry in keys["entries"]]) == (2, ["Own"])
    assert ("Hot wallet" in answer.content.decode(), "Secret" in answer.content.decode()) == (False, False)


def test_letter_after_the_statement_shows_that_relay_access_remains(key, admin):
    admin.call("POST /peers/delta/relay-revoked")
    assert "relay" not in counts(admin, "delta")
    Activity.objects.update(last_contact=timezone.now() + timedelta(seconds=1))
    assert "relay" in counts(admin, "delta")
    admin.call("DELETE /peers/delta")
    assert counts(admin, "delta (removed)") == {"relay": 1}
    assert admin.call("POST /peers/delta%20(removed)/relay-revoked").json()["state"] == "removed"
    assert counts(admin, "delta (removed)") == {}


def test_joiner_lists_and_writes_off_an_absent_leaver_that_it_knows_only_by_name(key, admin):
    PeerParty.objects.filter(party=PARTIES["g"]).delete()
    leave_keys()
    holding(key, "g", "share")
    assert "unerased" not in counts(admin)
    store_reported_name([IDS["g"]], "epsilon or gamma", reporter="beta")
    assert counts(admin)["unerased"] == 1
    assert admin.call("POST /ledger/refused", {"holder": "gamma"}).json()["state"] == "taken"
    assert counts(admin)["refused"] == 1


def test_removal_names_the_keys_and_needs_a_confirmation(key, admin):
    for query in ("", "?despite_keys=false"):
        refused = admin.call(f"DELETE /peers/gamma{query}")
        assert (error_of(refused), '"Hot wallet"' in refused.json()["err_msg"]) == ((400, "bad_request_params"), True)
    assert error_of(admin.call("DELETE /peers/gamma?despite_keys=yes")) == (400, "bad_request_params")
    operator, page = client_of("operator"), page_of("gamma")
    assert 'It still has a share of 1 key: "Hot wallet"' in visible(operator.get(page))
    assert "Nothing was changed" in visible(
        operator.post(page, {"change": "remove", "name": "gamma"}, follow=True), "body"
    )
    assert Peer.objects.count() == 3
    operator.post(page, {"change": "remove", "name": "gamma", "despite_keys": "on"})
    assert f"{REMOVED} still has a share of 1 key" in visible(operator.get(page))
    assert page in operator.get("/console/peers/peer/").content.decode()
    assert REMOVED in admin.call("GET /peers/gamma").json()["err_msg"]
    assert admin.call("DELETE /peers/beta?despite_keys=true").json() == {}


def test_keys_of_a_removed_peer_show_the_problem_until_it_has_left_them(key, admin):
    viewer, page = client_of("viewer"), f"/console/keys/keyshare/{key.id}/change/"
    assert "Danger" not in visible(viewer.get(page))
    for name, too_few in (("gamma", False), ("beta", True)):
        peer_remove(name=name, actor="admin", despite_keys=True)
        text = visible(viewer.get(page))
        assert (REMOVED in text, "Danger: This vertex can't reach" not in text, "unverified holder" in text) == (
            True,
            False,
            False,
        )
        assert ("Too few other holders are left to sign" in text) == too_few
        assert "A removed peer still holds a share of 1 key" in visible(viewer.get("/console/"))
    assert admin.call(f"GET /keys/{key.id}").json()["party_names"][IDS["g"]] == REMOVED
    assert holders_of([IDS["g"]]) == {}
    KeyShare.objects.update(parties=hexes("ad"))
    assert "A removed peer" not in visible(viewer.get("/console/"))


def test_namesakes_keep_their_own_parties_and_entries(key, admin):
    leave_keys()
    Holding.objects.filter(id=holding(key, "g", "share").id).update(holder="gamma")
    peer_remove(name="gamma", actor="admin")
    second, party = new_peer("gamma"), b"\x77" * 32
    PeerParty.objects.create(peer=second, party=party)
    Holding.objects.filter(id=holding(key, "d", "backup").id).update(party=party, holder="gamma")
    assert admin.call("POST /ledger/refused", {"holder": "gamma"}).json()["state"] == "taken"
    assert (counts(admin, REMOVED), counts(admin)["refused"]) == ({"unerased": 1, "relay": 1}, 1)
    later = peer_remove(name="gamma", actor="admin").name
    assert later.startswith("gamma (removed, ")
    assert verified_names([IDS["g"], party.hex()]) == {IDS["g"]: REMOVED, party.hex(): later}
    assert set(Holding.objects.values_list("holder", flat=True)) == {REMOVED, later}

    operator = client_of("operator")
    url = f"/console/audit/decision/about/erasure_refused/holder:{quote(REMOVED, safe='()')}/"
    assert url in operator.get(page_of(REMOVED)).content.decode()
    submit_decision(operator, url, acknowledged="on")
    assert counts(admin, REMOVED) == {"refused": 1, "relay": 1}


def test_card_that_is_accepted_again_gets_its_earlier_entries_back(key, admin):
    leave_keys()
    holding(key, "g", "share")
    Peer.objects.filter(name="gamma").delete()
    PeerParty.objects.create(party=PARTIES["g"], peer=new_peer("gamma", keys := new_keys()))
    for name in ("gamma", "omega"):
        removed = peer_remove(name=name, actor="admin")
        assert counts(admin, removed.name)["unerased"] == 1
        new_peer("omega", keys)
        assert counts(admin, "omega")["unerased"] == 1
        assert error_of(admin.call(f"GET /peers/{quote(removed.name)}"))[1] == "not_found"


def test_only_two_operators_turn_a_suspension_into_a_limit(key, admin, settings):
    peer_suspend(name="delta", actor="admin")
    assert "receipts_only" in admin.call("POST /peers/delta/limit").json()["err_msg"]
    settings.VERTEX_TWO_PERSON, url = True, "/console/audit/decision/about/resume_receipts/peer:delta/"
    assert url in client_of("operator").get(page_of("delta")).content.decode()
    for group, state in (("operator", "suspended"), ("approver", "receipts_only")):
        submit_decision(client_of(group), url)
        assert Peer.objects.get(name="delta").state == state
    peer_suspend(name="delta", actor="admin")
    assert Peer.objects.get(name="delta").state == "suspended"


@pytest.mark.parametrize("absent", ["", "c"])
def test_move_keeps_the_name_of_a_removed_company(scene, operators, admin, absent):
    plan = scene.asked(scene.content("move", "abc", "abd", keys=[scene.key("abc")]), absent)
    assert plan_of_move(plan.move)["leaving"] == ["c"]
    assert remaining_of(get_company("c")).get("open_requests").count == 1
    peer_accept(name="c", card=new_keys().card("c"), replace=True, actor="admin")
    peer_remove(name="c", actor="admin", despite_keys=True)
    new_peer("c")
    detail = admin.call(f"GET /moves/{plan.move_id}").json()["plan"]
    assert (detail["leaving"], detail["absent"]) == (["c (removed)"], ["c (removed)"] if absent else [])
    viewer = client_of("viewer")
    for url in (f"/console/reshare/move/{plan.move_id}/change/", "/console/changes/"):
        assert "c (removed) leaves" in visible(viewer.get(url))


@pytest.mark.long
def test_limited_peer_erases_its_share_by_letter_but_can_ask_for_nothing(sites):
    sites.generate("abc")
    sites.write_letters(1)
    sites.down = {"c"}
    sites.reshare("ab", confirming="ab")
    for name in "ab":
        sites.become(name)
        peer_limit(name="c", actor="admin")
    assert send({"c": Decided([uuid4()])}) == {"c": PEER_SUSPENDED}
    sites.become("c")
    way = channel_to(Peer.objects.get(name="a"))
    letter = way.write(Decided([uuid4()]), now=int(timezone.now().timestamp()))
    sites.become("a")
    assert open_letter(RELAY, way.outbound, letter) is None

    sites.down = set()
    sites.write_letters()
    sites.run()
    assert (sites.ledgers("ab"), sites.at("c").state) == ([], "erased")

    sites.become("a")
    peer_remove(name="c", actor="admin")
    auditor = sites.visitor("a")
    rows = auditor.get("/console/audit/deletion/", {"company": "c (removed)"})
    assert "c (removed)" in visible(rows, "table")
    assert "c (removed)" in proof_at(sites, "a")
