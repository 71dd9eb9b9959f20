"""Tests of the record that a holder is lost, and of what the key then survives."""

import re
from datetime import timedelta

import pytest
from django.db import transaction
from django.utils import timezone

from audit.holdings import take_due
from audit.models import Decision, Deletion, Event, Holding
from console.toolkit.forms.requests import QuorumForm, ReplacementForm
from keys.models import KeyShare, WebhookDelivery, WebhookEndpoint
from mpc.identity import encode_keygen_id
from peers.models import Activity, Peer
from peers.own_keys import own_keys
from peers.plans.members import Members
from peers.signals import peer_admitted
from reshare import selectors
from reshare.ledger.survival import survival_of
from reshare.models import Reshare
from tests.api import error_of
from tests.audit.console import client_of
from tests.console.cases import GID, IDS, PARTIES, hexes, holding, learn_peers, move, new_key
from tests.console.pages import visible
from tests.decided import abort, decide
from tests.life import start_blocked
from tests.periodic import clean_once, run_job
from tests.reshare.console import submit_decision
from tests.reshare.ledger.observations import ending_at, record, samples, survival_at
from tests.reshare.possession.scene import confirm_despite_silence

KINDS = {"lost": "share", "backup": "backup", "restored": "restored", "lost_backup": "backup", "lost_again": "restored"}
# The threshold, the parties and their holdings. Then `by_shares`, `lost_vertices`, `condition` and `after_next_loss`.
SURVIVALS = {
    "no loss": (2, "abg", {}, (1, 1, "works", "works")),
    "one lost": (2, "abg", {"lost": "g"}, (0, 0, "works", "lost")),
    "one lost, with its backup": (2, "abg", {"lost": "g", "backup": "g"}, (0, 1, "works", "needs_recovery")),
    "one lost, and another's backup": (2, "abg", {"lost": "g", "backup": "b"}, (0, 0, "works", "lost")),
    "one lost, and all backups": (2, "abg", {"lost": "g", "backup": "abg"}, (0, 2, "works", "needs_recovery")),
    "two lost": (2, "abg", {"lost": "bg"}, (0, 0, "lost", "lost")),
    "two lost, one backup": (2, "abg", {"lost": "bg", "backup": "b"}, (0, 0, "needs_recovery", "lost")),
    "the backup is lost too": (2, "abg", {"lost": "bg", "lost_backup": "b"}, (0, 0, "lost", "lost")),
    "one is restored": (2, "abg", {"lost": "bg", "backup": "b", "restored": "b"}, (0, 0, "needs_reshare", "lost")),
    "and lost again": (2, "abg", {"lost": "bg", "backup": "b", "lost_again": "b"}, (0, 0, "needs_recovery", "lost")),
    "one of four lost": (2, "abgd", {"lost": "g"}, (1, 1, "works", "signs_only")),
    "two of four lost": (2, "abgd", {"lost": "gd"}, (0, 0, "signs_only", "lost")),
}


@pytest.mark.parametrize("case", SURVIVALS)
def test_survival_after_losses(case):
    threshold, parties, held, expected = SURVIVALS[case]
    share = KeyShare(scheme="ecdsa", threshold=threshold, parties=hexes(parties))
    rows = [
        Holding(
            party=PARTIES[name],
            kind=KINDS[what],
            dispute="",
            lost_at=timezone.now() if what.startswith("lost") else None,
        )
        for what, names in held.items()
        for name in names
    ]
    found = survival_of(share, rows, {}, by_kit=False)
    assert (found.by_shares, found.lost_vertices, found.condition, found.after_next_loss) == expected
    with_kit = survival_of(share, rows, {}, by_kit=True)
    assert with_kit.lost_vertices == len(parties) - found.recorded_lost
    assert "lost" not in (with_kit.condition, with_kit.after_next_loss)


@pytest.mark.parametrize(
    ("missing", "expected"),
    [("", (1, 0, 1, "works")), ("g", (1, 0, 1, "works")), ("b", (1, 1, 0, "signs_only")), ("abg", (1, 2, 0, "lost"))],
)
def test_missing_shares_are_unavailable_and_count_once(missing, expected):
    share = KeyShare(scheme="ecdsa", threshold=2, parties=hexes("abgd"))
    rows = [Holding(party=PARTIES["g"], kind=KINDS["lost"], dispute="", lost_at=timezone.now())]
    found = survival_of(share, rows, {}, by_kit=False, missing={PARTIES[name] for name in missing})
    assert (found.recorded_lost, found.missing, found.by_shares, found.condition) == expected


def test_two_operators_record_a_present_holder_as_lost_and_as_found(operators, admin, settings):
    key, viewer, settings.VERTEX_TWO_PERSON = new_key("<i>Hot</i>"), client_of("viewer"), True
    learn_peers()
    page = f"/console/keys/keyshare/{key.id}/change/"
    lost = f"/console/audit/decision/about/vertex_lost/holder:{IDS['g']}/"
    assert lost in client_of("operator").get(page).content.decode()
    for url, counts in ((lost, (0, 1)), ("/console/audit/decision/about/vertex_found/holder:gamma/", (1, 0))):
        for group, count in zip(("operator", "approver"), counts, strict=True):
            submit_decision(client_of(group), url, acknowledged="on")
            shown = admin.call(f"GET /keys/{key.id}/ledger").json()
            assert (shown["survives"]["recorded_lost"], shown["survives"]["lost_vertices"]) == (count, 1 - count)
            assert (shown["old_quorum"], shown["could_sign"], Holding.objects.count()) == (False, False, count)
            for text in (visible(viewer.get(page)), visible(viewer.get("/console/"))):
                assert ("another loss. After one more loss, the funds could be lost" in text) == bool(count)
    assert set(Decision.objects.values_list("state", flat=True)) == {"taken"}


def test_lost_peer_covers_all_keys_but_no_present_backup(operators, admin, settings):
    keys, settings.VERTEX_TWO_PERSON = [new_key(), new_key(gid=b"\x66" * 32, public_key=b"\2" * 33)], False
    learn_peers()
    old, backup = holding(keys[0], "b", "share"), holding(keys[0], "b", "backup", GID)
    for holder in ("beta", IDS["g"]):
        assert admin.call("POST /ledger/lost", {"holder": holder}).json()["state"] == "taken"
    assert [row.id for row in Holding.objects.filter(lost_at=None)] == [backup.id]
    assert Holding.objects.exclude(id__in=[old.id, backup.id]).count() == 4
    held = {labels: number for labels, number in samples("vertex_holdings").items() if number}
    assert (held["beta", "share", "present_lost"], samples("vertex_old_quorums")) == (2, {(): 0})
    text = visible(client_of("viewer").get("/console/audit/deletion/"))
    assert "gamma: 2 × current share" in text
    assert "gamma: old share" not in text
    for holder in ("beta", "delta", "alpha", IDS["a"], IDS["x"], "nobody", IDS["g"][:-1]):
        assert error_of(admin.call("POST /ledger/lost", {"holder": holder}))[1] == "bad_request_params"
    assert error_of(admin.call("POST /ledger/found", {"holder": "delta"}))[1] == "bad_request_params"


@pytest.mark.parametrize(("holder", "message"), [("btea", "no verified holder"), ("beta", "not recorded as lost")])
def test_found_tells_a_mistyped_name_from_a_holder_that_is_not_lost(db, admin, holder, message):
    new_key()
    learn_peers()
    assert message in admin.call("POST /ledger/found", {"holder": holder}).json()["err_msg"]


def test_unknown_name_is_explained_and_forms_name_a_lost_holder_absent(operators, admin, settings, worker):
    key, settings.VERTEX_TWO_PERSON = new_key(), False
    learn_peers()
    own_keys()
    assert "keygen ID" in admin.call("POST /ledger/lost", {"holder": "Beta"}).json()["err_msg"]
    admin.call("POST /ledger/lost", {"holder": "beta"})
    assert "already recorded as lost" in admin.call("POST /ledger/lost", {"holder": "beta"}).json()["err_msg"]
    initial = QuorumForm(None, Members.read(), key).initial
    assert (initial["absent"], "beta" in initial["parties"]) == (["beta"], False)
    assert ReplacementForm(None, Members.read(), Peer.objects.get(name="beta"), [key]).initial == {"absent": True}


def test_holder_that_a_move_names_absent_is_marked_while_it_is_silent(operators, worker):
    key, viewer = new_key(), client_of("viewer")
    learn_peers()
    move([key], listed="bd")
    page = f"/console/keys/keyshare/{key.id}/change/"
    assert visible(viewer.get(page)).count("named as absent") == 1
    Activity.objects.filter(peer__name="gamma").update(last_contact=timezone.now())
    assert "absent" not in visible(viewer.get(page))


@pytest.mark.long
def test_survival_is_true_at_each_step_of_a_recovery(sites):
    sites.generate("abc")
    backup = sites.back_up("b")
    sites.write_letters(1)
    sites.down = {"b", "c"}
    record(sites, "a", "c")
    assert survival_at(sites, "a") == (1, 0, "works")
    record(sites, "a", "b")
    assert survival_at(sites, "a") == (2, 0, "needs_recovery")
    sites.restore_share("b", backup)
    sites.down = {"c"}
    sites.write_letters(1)
    assert survival_at(sites, "a") == (1, 0, "works")
    sites.reshare("abd", confirming="ab")
    assert survival_at(sites, "a") == (0, 1, "works")
    lost = sites.holding("a", "c", "share")
    assert (lost.is_old, lost.lost_at is not None) == (True, True)
    assert ending_at(sites, "a") == ("complete", "lost", [])


@pytest.mark.long
def test_reshare_ends_with_a_lost_share_until_its_vertex_returns(sites, settings):
    sites.generate("abc")
    sites.down = {"c"}
    sites.reshare("ab", confirming="ab")
    sites.write_letters(1)
    settings.VERTEX_CLEAN_BY, settings.VERTEX_WEBHOOK_HOSTS, overdue = 0, ["localhost"], ["deletions_overdue"]
    viewer = sites.console("a", "viewer")
    WebhookEndpoint.objects.create(url="https://localhost/", events=["reshare.lost", "reshare.found"])
    page = f"/console/reshare/reshare/{Reshare.objects.get().id}/change/"
    for kind, is_lost in (("vertex_lost", True), ("vertex_found", False), ("vertex_lost", True)):
        record(sites, "a", "c", kind)
        assert ending_at(sites, "b") == ("complete", "polled", overdue)
        assert ending_at(sites, "a") == (("complete", "lost", []) if is_lost else ("complete", "polled", overdue))
        assert ("Unfinished reshares" in visible(viewer.get("/console/"))) != is_lost
        text = visible(shown := viewer.get(page))
        assert (b"old share to be erased</title>" in shown.content) != is_lost
        assert ("are written off" in text, "Waiting for" in text, "record its share" in text) == (
            is_lost,
            *[not is_lost] * 2,
        )
    assert "old share written off" in visible(viewer.get("/console/changes/"))
    assert (sites.ledgers("a"), samples("vertex_holdings")["c", "share", "lost"]) == (["c share"], 1)
    sites.down = set()
    sites.write_letters()
    sites.run()
    assert (sites.ledgers("abc"), ending_at(sites, "a")) == ([], ("clean", "", []))
    assert b"<dt>Ended</dt>" not in viewer.get(page).content  # it would have the time of the loss
    events = WebhookDelivery.objects.order_by("created_at").values_list("event", flat=True)
    logged = Event.objects.filter(action__in=set(events)).order_by("seq").values_list("action", flat=True)
    assert list(events) == list(logged) == ["reshare.lost", "reshare.found"] * 2


@pytest.mark.parametrize(
    "has_peers", [pytest.param(True, marks=pytest.mark.long), pytest.param(False, marks=pytest.mark.long)]
)
def test_erasure_in_a_hello_message_ends_a_lost_share_and_its_reshare(sites, has_peers):
    sites.generate("abc")
    sites.down = {"c"}
    sites.reshare("ab", confirming="ab")
    record(sites, "a", encode_keygen_id(sites.at("c").identity))
    assert ending_at(sites, "a") == ("complete", "lost", [])
    lost, sites.down = Reshare.objects.get(), {"a"}
    sites.write_letters()
    sites.down = set()
    sites.reshare("ab", confirming="ab")
    sites.become("a")
    if not has_peers:
        with transaction.atomic():
            for peer in Peer.objects.select_for_update():
                peer.delete()
    run_job("ledger")
    sites.run_tasks()
    lost.refresh_from_db()
    assert (sites.ledgers("a"), lost.state, lost.lost_at) == ([], "clean", None)


def lose_tasks_and_clean(sites):
    """Drop the tasks of vertex a, and run its periodic work. Return the number of reshares that it wakes."""
    sites.become("a")
    sites.vertex.tasks.clear()
    clean_once()
    woken = [task for task, _ in sites.vertex.tasks].count("reshare.advance")
    sites.run_tasks()
    return woken


@pytest.mark.long
def test_lost_reshare_follows_the_ledger_although_its_tasks_are_lost(sites, monkeypatch):
    sites.generate("abcd", 3)
    rows = sites.deal("ab")
    sites.down = {"c", "d"}
    sites.vote(rows, "ab")
    sites.write_letters(1)
    record(sites, "a", "c")
    record(sites, "a", "d")
    assert (lose_tasks_and_clean(sites), ending_at(sites, "a")) == (0, ("complete", "lost", []))
    assert decide("vertex_found", "holder:c", "admin", acknowledged=True)
    assert (lose_tasks_and_clean(sites), ending_at(sites, "a")) == (1, ("complete", "polled", []))
    record(sites, "a", "c")
    for name, erased, ending in (("c", 3, ("complete", "lost", [])), ("d", 4, ("clean", "", []))):
        sites.down.remove(name)
        with monkeypatch.context() as patch:
            patch.setattr("tests.reshare.ledger.sites.TASKS", ["peers.ledger"])
            sites.write_letters()
        assert (lose_tasks_and_clean(sites), ending_at(sites, "a")) == (1, ending)
        assert (Deletion.objects.filter(state="erased").count(), lose_tasks_and_clean(sites)) == (erased, 0)


@pytest.mark.parametrize("first", [0, 1])
@pytest.mark.parametrize("kind", ["vertex_lost", "vertex_found", "copies_destroyed"])
def test_decision_holds_no_holding_while_it_waits_for_another(transactional_db, worker, settings, kind, first):
    key, settings.VERTEX_TWO_PERSON = new_key(), False
    learn_peers()
    name, held = ("alpha", "backup") if kind == "copies_destroyed" else ("beta", "share")
    ids = sorted(holding(key, name[0], held, bytes([number]) * 32).id for number in (1, 2))
    rows = Holding.objects.filter(id__in=ids)
    rows.update(holder=name, lost_at=timezone.now() if kind == "vertex_found" else None)
    with transaction.atomic():
        rows.select_for_update().get(id=ids[first])
        decision = start_blocked(lambda: decide(kind, f"holder:{name}", "admin", acknowledged=True))
        free = len(rows.select_for_update(skip_locked=True))
    decision.result()
    assert free == 2
    assert rows.filter(lost_at=None, stated_at=None).count() == (2 if kind == "vertex_found" else 0)


def test_admitted_peer_makes_the_holdings_due(transactional_db, worker):
    learn_peers()
    key = new_key()
    old = holding(key, "b", "share")
    Holding.objects.update(due_at=timezone.now() + timedelta(hours=1))
    with transaction.atomic():
        peer_admitted.send(sender=Peer, peer=Peer.objects.get(name="beta"))
    assert take_due(10) == [(old.key_id, old.origin)]


@pytest.mark.long
def test_aborted_reshare_ends_when_its_last_parked_share_is_lost(sites):
    sites.generate("abc")
    rows = sites.deal("abd")
    sites.down = {"d"}
    record(sites, "a", encode_keygen_id(sites.at("d").identity))
    assert ending_at(sites, "a") == ("voting", "polled", ["share_missing"])
    sites.vote(rows, "abc", abort)
    sites.write_letters(1)
    sites.run()
    assert (sites.ledgers("ab"), ending_at(sites, "b")) == (["d parked"], ("aborted", "polled", []))
    assert (lose_tasks_and_clean(sites), ending_at(sites, "a")) == (0, ("aborted", "lost", []))
    sites.down = set()
    sites.run()
    sites.write_letters()
    sites.run()
    assert (sites.ledgers("a"), ending_at(sites, "a")) == ([], ("aborted", "", []))


@pytest.mark.long
def test_loss_during_a_reshare_carries_over_to_the_new_share(sites):
    sites.generate("abc")
    rows = sites.deal("abd")
    sites.down = {"d"}
    record(sites, "a", encode_keygen_id(sites.at("d").identity))
    confirm_despite_silence(sites, rows, "abc")
    assert (survival_at(sites, "a"), ending_at(sites, "a")) == ((1, 0, "works"), ("clean", "", []))
    assert not selectors.reshare_detail(Reshare.objects.get())["known_by_all"]


@pytest.mark.long
def test_vertex_that_joins_again_has_one_ledger_and_keeps_its_record(sites):
    sites.generate("abc")
    sites.down = {"c"}
    sites.reshare("abd", confirming="ab")
    record(sites, "d", encode_keygen_id(sites.at("c").identity))
    sites.reshare("ab", confirming="abd")
    sites.reshare("abd", confirming="ab")
    text = visible(sites.console("d").get("/console/audit/deletion/"))
    assert (Holding.objects.filter(ended_at=None).count(), text.count("1 × old share")) == (2, 1)
    assert re.findall(r"Record as (\w+)", text) == ["found", "stolen"]
