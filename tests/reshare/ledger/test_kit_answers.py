"""Tests of what pages and the API show about recovery kits, and of what operators must accept."""

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile
from msgspec.structs import replace

from audit.models import KitDrill
from keys.models import KeyShare, PartyIdentity
from keys.shares.kits import record_kit
from mpc.kit.recovery import Drill
from mpc.wire import decode, encode
from peers.models import KitFile, Peer, PeerParty
from reshare.ledger import kits as intake
from reshare.ledger.entries import LedgerEntry
from reshare.ledger.intake import take
from reshare.models import Move, MovedKey
from reshare.orders.kits import KitRisk, verified_kits
from reshare.orders.moves import CHANGED
from tests.audit.console import client_of
from tests.console.cases import GID, MAKERS, holding, learn_peers, move, new_key
from tests.console.pages import visible
from tests.mpc.kits import kit, request_for
from tests.mpc.simulator import identity
from tests.reshare.console import submit_decision
from tests.reshare.ledger.kits import certificate, drills
from tests.reshare.ledger.observations import samples
from tests.reshare.ledger.test_answers import OLD
from tests.reshare.moves import approve
from vertex.errors import ApiError
from vertex.kits import files
from vertex.kits.custodians import fingerprint

pytestmark = pytest.mark.long


@pytest.fixture
def key(operators, worker):
    """A key that all parties of `kit()` have left. The kit is not recorded yet."""
    learn_peers()
    return new_key(public_key=kit().header.public_key, chain_code=kit().chain_code)


@pytest.mark.parametrize(
    ("owners", "quorum", "threshold", "risks"),
    [
        ("ABC", "ABD", 2, []),
        ("ABC", "ADE", 2, ["Former"]),
        ("ABC", "ABC", 3, ["2"]),
        ("A--", "ABC", 2, ["One"]),
        ("AB-", "ABD", 2, []),
        ("AB-", "ADE", 2, ["Former"]),
        ("CCA", "ABD", 2, ["Former", "One"]),
    ],
)
def test_risks_of_a_kit_for_two_custodians(owners, quorum, threshold, risks):
    header = replace(kit().header, custodians=request_for(2, owners).custodians)
    risk = KitRisk(header, [identity(name).public for name in quorum], threshold)
    assert [each.split()[0] for each in risk.risks()] == risks


def test_key_survives_all_losses_only_with_enough_present_backups_or_drills(key, admin):
    browser = client_of("operator")

    def upload():
        file = SimpleUploadedFile("drill", drills(kit(), 3).replace("\n", "\r\n").encode("utf-8-sig"))
        assert client_of("viewer").post("/console/audit/deletion/drills/").status_code == 403
        browser.post("/console/audit/deletion/drills/", {"file": file})

    steps = [
        (lambda: holding(key, "b", "backup", OLD), 1, "Losing 2 vertices loses the funds"),
        (lambda: holding(key, "a", "backup", GID), 1, "Losing 2 vertices without a backup loses"),
        (lambda: record_kit(certificate(kit())), 1, "too few custodians have drilled"),
        (lambda: admin.call("POST /ledger/drills", {"drills": drills(kit(), 1, 1)}), 1, "drill added"),
        (lambda: holding(key, "g", "backup", GID), 3, "backups of 2 shares it survives"),
        (upload, 3, "With its drilled recovery kit, it survives the loss of all"),
    ]
    for step, lost, text in steps:
        step()
        assert admin.call(f"GET /keys/{key.id}/ledger").json()["survives"]["lost_vertices"] == lost
        assert text in visible(browser.get(f"/console/keys/keyshare/{key.id}/change/"))


def test_key_with_only_a_kit_is_listed_and_could_sign(key, admin, bob):
    record_kit(certificate(kit()))
    [shown], first = admin.call("GET /ledger").json()["results"], fingerprint(kit().header.custodians[0].key)
    assert (shown["could_sign"], shown["kits"][0]["custodians"][0]["fingerprint"]) == (True, first)
    assert (samples("vertex_recovery_kits"), bob.call("GET /ledger").json()["results"]) == ({(): 1}, [])
    text = visible(client_of("viewer").get("/console/audit/deletion/"))
    assert [each in text for each in (first, "has left the quorum", "Only the current shares")] == [True, True, False]


def test_bad_drills_and_certificates_are_refused_with_the_cause(key, admin, monkeypatch):
    def error(text):
        return admin.call("POST /ledger/drills", {"drills": text}).json()["err_msg"]

    own, good = certificate(kit()), drills(kit(), 1, 2)
    assert "this vertex's ledger" in error(good)
    record_kit(own)
    blocks = list(files.blocks_in(good, files.DRILL, ""))
    forged = encode(replace(decode(Drill, blocks[0]), number=3))
    assert "custodian 3 is wrong" in error(good + files.block(files.DRILL, forged))
    assert "cut off" in error(good[:-40])
    for cause, act in {
        "custodian 3 is wrong": lambda: take([LedgerEntry(GID, kits=[own], drills=[*blocks, forged])], actor="admin"),
        "is invalid": lambda: verified_kits([own[:-1]], key.public_key.hex()),
        "another key": lambda: verified_kits([own], "11" * 32),
    }.items():
        with pytest.raises(ApiError, match=cause):
            act()
    assert not KitDrill.objects.exists()
    monkeypatch.setattr(intake, "MAX_RECEIVED_DRILLS", 0)
    assert [take([LedgerEntry(GID, kits=[own], drills=each)], actor="admin") for each in (blocks[:1] * 2, blocks)] == [
        0,
        2,
    ]


@pytest.mark.parametrize("way", ["decisions", "moves", "console"])
def test_move_with_a_risk_needs_its_own_acceptance(key, admin, settings, way):
    settings.VERTEX_TWO_PERSON = False
    record_kit(certificate(kit()))
    decision = move([key])
    [warning] = admin.call(f"GET /decisions/{decision.id}").json()["ledger_warnings"]
    assert "departing holders own 3" in warning
    for fields, state in (({"exports_destroyed": True}, "waiting"), ({"accept_kit_risk": True}, "approved")):
        if way == "console":
            browser, page = client_of("approver"), f"/console/audit/decision/about/move/{decision.subject}/"
            assert fingerprint(kit().header.custodians[0].key) in visible(browser.get(page))
            submit_decision(browser, page, **fields)
        else:
            admin.call(f"POST /{way}/{decision.subject if way == 'moves' else decision.id}/approve", fields)
        assert Move.objects.get().state == state


def test_kit_after_the_request_leaves_the_key_out_of_its_move(key, settings):
    settings.VERTEX_TWO_PERSON = False
    assert "kit" not in str([*move([key]).statement, *MovedKey.objects.get().facts])
    record_kit(certificate(kit()))
    approve(Move.objects.get())
    assert MovedKey.objects.get().refused == CHANGED


def test_each_decision_about_the_quorum_shows_the_kit(key, admin):
    record_kit(certificate(kit()))
    for asked in (MAKERS["reshare"](key), MAKERS["delete"](key), MAKERS["deletion"](key, public_key=key.public_key)):
        warnings = admin.call(f"GET /decisions/{asked.id}").json()["ledger_warnings"]
        assert "departing holders own 3" in warnings[-1]


def test_survival_counts_vertices_and_only_kits_with_the_keys_chain_code(key, admin):
    record_kit(certificate(kit()))
    intake.add_drills(drills(kit(), 1, 2), actor="admin")
    KeyShare.objects.update(chain_code=bytes(32))
    PeerParty.objects.update(peer=Peer.objects.get(name="beta"))
    survives = admin.call(f"GET /keys/{key.id}/ledger").json()["survives"]
    assert (survives["parties"], survives["lost_vertices"]) == (2, 0)


def test_kit_of_a_failed_attempt_is_marked(key):
    KitFile.objects.create(id=record_kit(certificate(kit())).id, plan_id=key.id, index=0, key_id=key.identity_id)
    assert "not finished here" in visible(client_of("viewer").get(f"/console/keys/keyshare/{key.id}/change/"))


@pytest.mark.parametrize(
    ("party", "suspended", "sees"),
    [("Z", "", True), ("Z", KeyShare.RESTORED, False), ("A", KeyShare.RESTORED, True)],
    ids=["agreed", "invented", "signed the kit"],
)
def test_restored_share_shows_its_user_the_kits_unless_it_may_be_invented(key, bob, party, suspended, sees):
    record_kit(certificate(kit()))
    KeyShare.objects.update(user=bob.user, suspended=suspended, backed_up_at=key.created_at)
    PartyIdentity.objects.update(public=identity(party).public)
    assert bool(bob.call(f"GET /keys/{key.id}/ledger").json()["kits"]) == sees
    assert bool(bob.call(f"GET /keys/{key.id}/ledger/receipts").json()["entries"]) == sees
