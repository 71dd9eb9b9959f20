"""Tests of moves whose old shares have backups: operators state their destruction after the new shares are stored."""

from datetime import timedelta
from secrets import token_bytes

import pytest
from django.db.models import F
from django.utils import timezone

from audit.models import Decision, Deletion, Holding
from console.pages.decisions import decision_url
from keys.models import Receipt, ShareExport
from node.notices.decisions import waiting_decisions
from reshare.ledger.selectors import ledgers_of
from reshare.models import Move, MovedKey, Reshare
from reshare.orders import kept_backups, moves
from reshare.services.move_keys import move_detail
from reshare.services.reconcile import reconcile
from reshare.tasks import declare_task
from tests.audit.console import client_of
from tests.backups import export
from tests.console import cases
from tests.console.pages import visible
from tests.decided import abort, confirm, decide
from tests.reshare.console import submit_decision
from tests.reshare.moves import approve, ask, reject, wanted
from tests.reshare.possession.scene import age_here
from tests.reshare.requests import reshare, run_all
from vertex.errors import ApiError
from vertex.liveness import set_reconciled

pytestmark = pytest.mark.long

KIND = "backups_destroyed"


@pytest.fixture
def backed_up(vertex, settings):
    """The parties a, b and c of a key. Only b has a backup."""
    settings.VERTEX_BACKUP = "plaintext"
    set_reconciled(True)
    old = vertex.keygen("abc", 2, "ed25519")
    export(vertex, old[1])
    return old


def move_of(party, old):
    return ask(party, wanted(party, old, old[:2]))


def signed_by(party):
    return set(
        Receipt.objects.filter(party=party.identity, subject__in=Reshare.objects.values("rid")).values_list(
            "kind", flat=True
        )
    )


def protecting(party):
    return ledgers_of([party.share])[0].survival.backups


def backup_of(party):
    return Holding.objects.get(key_id=party.share.identity_id, party=party.identity, kind="backup")


def waiting():
    return Decision.objects.filter(kind=KIND, state="proposed").first()


@pytest.mark.parametrize("way", ["the move's decision", "the ledger's decision", "the deletion"])
def test_vertex_deals_but_confirms_only_after_the_statement(vertex, backed_up, admin, way):
    a, b, _ = backed_up
    approve(move_of(a, backed_up))
    move = move_of(b, backed_up)
    assert admin.call(f"POST /decisions/{move_detail(move)['decision_id']}/approve", {}).json()["state"] == "taken"
    assert waiting() is None
    rows = reshare(vertex, [a, b], [], 2)
    declare_task()
    assert (signed_by(b), protecting(b)) == ({"PROMISED", "STORED"}, 1)
    route = f"POST /decisions/{admin.call(f'GET /moves/{move.id}').json()['backups_decision']['decision_id']}/approve"
    assert "send exports_destroyed" in admin.call(route, {}).json()["err_msg"]
    if way == "the move's decision":
        assert admin.call(route, {"exports_destroyed": True}).json()["state"] == "taken"
    elif way == "the deletion":
        confirm(rows[1])
    else:
        decide("copies_destroyed", backup_of(b).id, "admin", acknowledged=True)
    assert protecting(b) == 0
    declare_task()
    assert [row.state for row in run_all(vertex, rows)] == ["complete"] * 2
    assert (backup_of(b).ended_at is not None, waiting()) == (True, None)


def test_backup_stays_listed_if_the_others_commit_and_the_decision_stays_open(vertex, backed_up):
    asked = [approve(ask(party, wanted(party, backed_up, backed_up))) for party in backed_up]
    b = backed_up[1]
    assert {row.state for row in reshare(vertex, backed_up, [], 2)} == {"clean"}
    declare_task()
    assert (b.state, backup_of(b).stated_at, backup_of(b).ended_at) == ("erased", None, None)
    assert (waiting().subject, Deletion.objects.filter(exports_destroyed=True).count()) == (str(asked[1].id), 0)
    decide(KIND, asked[1].id, "admin", acknowledged=True)
    declare_task()
    assert backup_of(b).ended_at is not None


def test_page_asks_to_destroy_the_backups_only_while_the_proofs_are_fresh(vertex, backed_up, operators):
    a, b, _ = backed_up
    move = approve(move_of(b, backed_up))
    reshare(vertex, [a, b], [], 2)
    url = decision_url(KIND, str(move.id))
    assert "Destroy the backups now" in visible(client_of("operator").get(url))
    age_here()
    assert "Don't destroy any backup yet" in visible(client_of("operator").get(url))


def test_aborted_reshare_withdraws_the_question_and_leaves_the_backup(vertex, backed_up):
    a, b, _ = backed_up
    approve(move_of(b, backed_up))
    rows = reshare(vertex, [a, b], [], 2)
    assert waiting() is not None
    for row in rows:
        abort(row)
    run_all(vertex, rows)
    reconcile()
    assert (waiting(), protecting(b)) == (None, 1)


def test_reshare_that_supersedes_a_missed_deadline_asks_again(vertex, backed_up):
    a, b, _ = backed_up
    _, move = (approve(move_of(party, backed_up)) for party in (a, b))
    hung = reshare(vertex, [a, b], [], 2)
    Reshare.objects.update(began_at=F("began_at") - timedelta(days=8))
    assert [row.state for row in run_all(vertex, hung)] == ["voting"] * 2
    assert ("ABORTED" in signed_by(b), protecting(b)) == (True, 1)
    for row in hung:
        decide("supersede", row.id, "admin")
    rows = reshare(vertex, [a, b], [], 2)
    assert [each["rid"] for each in waiting().statement["exports"]] == [rows[1].attempt]
    decide(KIND, move.id, "admin", acknowledged=True)
    assert [row.state for row in run_all(vertex, rows)] == ["complete"] * 2


@pytest.mark.parametrize("release", ["this", "earlier"])
def test_statement_in_the_approval_counts_at_once_and_the_move_asks_no_more(vertex, backed_up, release):
    a, b, _ = backed_up
    approve(move_of(a, backed_up))
    approve(move_of(b, backed_up), exports_destroyed=release == "this")
    if release == "earlier":
        MovedKey.objects.update(keeps_exports=False)
        reconcile()
    assert protecting(b) == 0
    declare_task()
    assert [row.state for row in reshare(vertex, [a, b], [], 2)] == ["complete"] * 2
    assert not Decision.objects.filter(kind=KIND).exists()


def test_statement_covers_no_later_backup_and_a_rejected_move_states_nothing(vertex, backed_up):
    b = backed_up[1]
    reject(move_of(b, backed_up))
    reconcile()
    assert protecting(b) == 1
    move = approve(move_of(b, backed_up), exports_destroyed=True)
    declare_task()
    export(vertex, b)
    reconcile()
    assert (protecting(b), len(moves.changed_among(list(move.keys.all())))) == (1, 1)


# The following tests store the rows of reshares themselves.


@pytest.fixture
def move(operators, vertex, settings):
    """A move of three keys with backups, which waits for its decision."""
    settings.VERTEX_TWO_PERSON = False
    cases.learn_peers()
    keys = [cases.new_key(name, gid=token_bytes(32)) for name in "xyz"]
    for key in keys:
        ShareExport.objects.create(share=key, caller="admin", kind="backup")
        cases.holding(key, "a", "backup", bytes(key.gid))
    return Move.objects.get(id=cases.move(keys).subject)


def store(move, names):
    for moved in move.keys.filter(facts__name__in=list(names)):
        key = moved.share
        cases.ready_deletion(cases.reshare(key, rid=token_bytes(32), gid=key.gid, moved=moved))
        moves.confirm_deletions(moved.id)


def asked_about():
    return "".join(each["name"] for each in waiting().statement["exports"]) if waiting() else ""


def confirmed():
    return Deletion.objects.filter(state="confirmed").count()


def stated():
    return Holding.objects.exclude(stated_at=None).count()


def test_one_decision_covers_more_keys_than_are_confirmed_at_once(move, monkeypatch):
    monkeypatch.setattr(moves, "AT_ONCE", 1)
    store(approve(move), "xy")
    assert asked_about() == ""
    store(move, "z")
    assert asked_about() == "xyz"
    decide(KIND, move.id, "admin", acknowledged=True)
    assert (stated(), confirmed()) == (3, 1)
    monkeypatch.setattr(moves, "AT_ONCE", 3)
    moves.go_on(move.id)
    assert (confirmed(), Decision.objects.filter(kind=KIND).count()) == (3, 1)


def test_key_that_is_late_delays_no_other_and_cancels_no_answer(move, settings, monkeypatch):
    monkeypatch.setattr(kept_backups, "GATHER", timedelta())
    store(approve(move), "x")
    assert asked_about() == "x"
    store(move, "y")
    settings.VERTEX_TWO_PERSON, page = True, f"/console/audit/decision/about/{KIND}/{move.id}/"
    submit_decision(client_of("operator"), page, acknowledged="on")
    store(move, "z")
    Reshare.objects.filter(moved__facts__name="x").update(state="complete")
    assert (asked_about(), stated()) == ("xy", 0)
    submit_decision(client_of("approver"), page, acknowledged="on")
    assert (asked_about(), stated(), confirmed()) == ("z", 2, 1)


@pytest.mark.parametrize(
    ("first", "second", "counts"),
    [(True, True, True), (True, False, False), (False, True, False), ("earlier release", True, True)],
)
def test_statement_in_an_approval_needs_both_operators(move, settings, first, second, counts):
    settings.VERTEX_TWO_PERSON, page = True, f"/console/audit/decision/about/move/{move.id}/"
    assert b"exports_destroyed" not in client_of("operator").get(page).content
    decide("move", move.id, "operator:operator", exports_destroyed=first is True)
    if first == "earlier release":
        Decision.objects.update(keeps_exports=Decision._meta.get_field("keeps_exports").db_default)
    assert (b"exports_destroyed" in client_of("approver").get(page).content) == bool(first)
    assert decide("move", move.id, "operator:approver", exports_destroyed=second)
    store(move, "xyz")
    assert (stated(), confirmed(), asked_about()) == ((3, 3, "") if counts else (0, 0, "xyz"))


@pytest.mark.parametrize(("before", "after"), [(False, False), (True, False), (False, True)])
def test_paused_move_asks_nothing_and_goes_on_with_either_statement(move, before, after):
    approve(move, exports_destroyed=before)
    store(move, "xyz" * (not before))
    moves.pause(move, actor="admin")
    kept_backups.review_decisions()
    store(move, "xyz" * before)
    assert (asked_about(), confirmed()) == ("", 0)
    approve(move, exports_destroyed=after)
    assert (confirmed(), asked_about()) == ((3, "") if before or after else (0, "xyz"))


def test_rejected_decision_is_not_repeated_but_the_page_offers_it(move, admin):
    store(approve(move), "xyz")
    admin.call(f"POST /decisions/{waiting().id}/reject", {})
    moves.go_on(move.id)
    assert (asked_about(), stated(), confirmed()) == ("", 0, 0)
    assert "See which backups to destroy" in visible(client_of("operator").get(f"/console/reshare/move/{move}/change/"))


def test_overview_asks_once_and_a_rejected_deletion_leaves_the_decision(move, admin):
    def asked():
        text = visible(client_of("operator").get("/console/"))
        return text.count("declare that the old backups"), text.count("Erase this vertex's old share")

    store(approve(move), "xyz")
    assert asked() == (1, 0)
    abort(Reshare.objects.get(moved__facts__name="x"))
    assert (asked_about(), asked()) == ("yz", (1, 0))
    admin.call(f"POST /decisions/{waiting().id}/reject", {})
    assert asked() == (0, 2)


def test_one_mail_names_the_deadline_after_which_the_page_offers_to_supersede(move):
    store(approve(move), "xyz")
    until = Reshare.objects.earliest("began_at").began_at + timedelta(days=1)
    assert move_detail(move)["backups_decision"]["until"] == f"{until:%Y-%m-%dT%H:%M:%SZ}"
    [notice] = waiting_decisions(timezone.now() + timedelta(hours=1))
    assert f"until {until:%Y-%m-%d at %H:%M} UTC: State that the old backups" in notice.text()
    client, page = client_of("operator"), f"/console/reshare/move/{move}/change/"
    assert b"/about/supersede/" not in client.get(page).content
    Reshare.objects.update(began_at=F("began_at") - timedelta(days=1))
    assert move_detail(move)["backups_decision"] is None
    with pytest.raises(ApiError, match="no key in this"):
        decide(KIND, move.id, "admin", acknowledged=True)
    shown = client.get(page).content
    assert (shown.count(b"/about/supersede/"), KIND.encode() in shown) == (3, False)
