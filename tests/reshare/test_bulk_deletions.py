"""Two operators confirm many deletions with one form each, through the admin action."""

from datetime import timedelta

import pytest
from django.utils import timezone

from audit.models import Decision, Deletion, Event
from audit.services import deletion_mark
from keys import retention
from keys.models import ApiUser, KeyShare, Operator, ShareExport, Stop, WebhookEndpoint
from keys.safeguards import stopping
from peers.models import PeerParty
from reshare.engine.deletions import open_row
from reshare.engine.queries import decisions_about_each
from reshare.history.selectors import account_of
from reshare.models import BulkDeletion, BulkDeletionItem, Move, MovedKey, Reshare, ShareReport
from reshare.orders import bulk_deletions, moves
from tests.audit.console import PASSWORD, client_of
from tests.console import cases
from tests.console.pages import visible
from tests.contract import webhook_data
from tests.decided import abort, decide
from tests.peers.made import new_peer
from tests.reshare.console import submit_decision
from tests.reshare.ledger.sites import databases, sites
from tests.reshare.possession.scene import row_at

__all__ = ["databases", "sites"]
LIST = "/console/audit/deletion/"


def choose(deletions, operator="operator", follow=True):
    form = {"action": "confirm_selected", "index": 0, "_selected_action": [each.pk for each in deletions]}
    return client_of(operator).post(LIST, form, follow=follow)


def page_for(deletions):
    return choose(deletions, follow=False).url


def select(deletions):
    """Return the subject of the decision about these deletions. This is faster than the list's action."""
    return str(bulk_deletions.select(Deletion.objects.filter(pk__in=[each.pk for each in deletions])).id)


def approve(url):
    submit_decision(client_of("operator"), url, reason="Ticket CHG-7")
    return submit_decision(client_of("approver"), url, reason="Checked by phone")


def approve_without_pages(deletions):
    subject = select(deletions)
    assert [decide("bulk_deletion", subject, f"operator:{name}") for name in ("operator", "approver")] == [False, True]


def states(deletions):
    return [Deletion.objects.get(pk=each.pk).state for each in deletions]


def items(deletions):
    return [BulkDeletionItem.objects.filter(deletion=each).latest("id").state for each in deletions]


def row_of(deletion):
    return Reshare.objects.filter(rid=bytes.fromhex(deletion.attempt), old_share=deletion.key_id)


@pytest.fixture
def pending(operators, settings):
    """Return a function that adds a pending deletion. In its reshare, gamma leaves and delta joins by default."""
    settings.VERTEX_TWO_PERSON = True
    peers = {name[0]: new_peer(name) for name in ("beta", "gamma", "delta")}

    def add(new="abd", **fields):
        number = KeyShare.objects.count() + 1
        parties = {name: bytes([number, ord(name)]) * 16 for name in "abgdx"}
        PeerParty.objects.bulk_create(PeerParty(party=parties[name], peer=peer) for name, peer in peers.items())
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(cases, "PARTIES", parties)
            same = {"gid": bytes([number]) * 32, "public_key": bytes([2, number]) + bytes(31)}
            key = cases.new_key(f"Key <{number}>", **same)
            return cases.ready_deletion(cases.reshare(key, new, rid=bytes([number]) * 32, **same | fields))

    return add


@pytest.mark.django_db(transaction=True)
def test_two_forms_confirm_real_reshares_a_few_at_a_time(sites, settings, monkeypatch):
    monkeypatch.setattr(moves, "AT_ONCE", 1)
    rows = []
    for _ in range(2):
        sites.generate("ab")
        rows.append(row_at(sites, sites.deal("ab"), "a"))
    sites.write_letters()
    for group in ("operator", "approver", "viewer"):
        sites.console("a", group)
    settings.VERTEX_TWO_PERSON = True
    deletions = [Deletion.objects.get(key_id=row.old_share_id) for row in rows]

    url = page_for(deletions)
    submit_decision(client_of("operator"), url, reason="Ticket CHG-7")
    bulk_deletions.confirm_next()
    assert states(deletions) == ["pending"] * 2

    submit_decision(client_of("approver"), url, reason="Checked by phone")
    for _ in range(2):
        bulk_deletions.confirm_next()
    assert sorted(states(deletions)) == ["confirmed", "pending"]
    sites.run(rooms=3)
    sites.become("a")
    bulk_deletions.confirm_next()
    sites.run(rooms=3)
    sites.become("a")

    assert [Reshare.objects.get(id=row.id).state for row in rows] == ["clean"] * 2
    events = Event.objects.filter(action="deletion.confirmed")
    assert {event.subject for event in events} == {str(each.pk) for each in deletions}
    assert {(event.data["proposed_by"], event.actor) for event in events} == {
        ("operator:operator", "operator:approver")
    }
    for row, deletion in zip(rows, deletions, strict=True):
        row.refresh_from_db()
        page = visible(client_of("viewer").get(f"{LIST}{deletion.pk}/change/"))
        assert "Ticket CHG-7" in page
        [own] = account_of(row).reasons.decisions
        assert own.answers == [("operator:operator", "Ticket CHG-7"), ("operator:approver", "Checked by phone")]
        [[record]] = decisions_about_each([row.id])
        assert (record.proposed_by, record.decided_by) == ("operator:operator", "operator:approver")


def _put_in_move(deletion):
    move = Move.objects.create(state="paused")
    row_of(deletion).update(moved=MovedKey.objects.create(move=move, new_parties=[], new_threshold=2, facts={}))


def _report(deletion, **fields):
    row_of(deletion).update(new_gid=b"n" * 32)
    ShareReport.objects.create(gid=b"n" * 32, party=bytes.fromhex(row_of(deletion).get().new_parties[-1]), **fields)


OBSTACLES = {
    "backup": ("backups", lambda row: ShareExport.objects.create(share_id=row.key_id, caller="x", kind="backup")),
    "alarm": ("alarm", lambda row: row_of(row).update(alarms=["two_faces"])),
    "lost holder": ("no_proof", lambda row: _report(row, state="missing")),
    "silent holder": ("no_proof", lambda row: _report(row, asked_since=row.created_at - timedelta(hours=1))),
    "waiver": (
        "no_proof",
        lambda row: row_of(row).update(
            waivers={row_of(row).get().new_parties[0]: {"status": "silent", "at": row.created_at.isoformat()}}
        ),
    ),
    "rejection": ("not_pending", lambda row: abort(row_of(row).get())),
    "aborted reshare": ("not_pending", lambda row: row_of(row).update(state="aborted")),
    "paused move": ("elsewhere", _put_in_move),
}


@pytest.mark.parametrize("answers_before", range(3))
@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_obstacle_leaves_out_only_its_deletion_whenever_it_appears(pending, obstacle, answers_before):
    expected, cause = OBSTACLES[obstacle]
    deletions = [pending(), pending()]
    if answers_before == 0:
        cause(deletions[0])
    subject = select(deletions)
    for number, operator in enumerate(("operator", "approver"), 1):
        decide("bulk_deletion", subject, f"operator:{operator}")
        if answers_before == number:
            cause(deletions[0])
    bulk_deletions.confirm_next()
    assert items(deletions) == [expected, "confirmed"]
    assert [state == "confirmed" for state in states(deletions)] == [False, True]


def test_page_lists_what_changed_between_the_approvals_and_never_covers_it(pending):
    deletions = [pending(), pending(), pending()]
    url = page_for(deletions)
    submit_decision(client_of("operator"), url)
    row_of(deletions[0]).update(alarms=["hung"])
    Deletion.objects.filter(pk=deletions[1].pk).update(statement=deletions[1].statement | {"digest": "ff"})

    page = client_of("approver").get(url)
    assert "Key <" not in page.content.decode()
    for part in ("Left out: 2 keys", "Key <1>” Its reshare has an alarm", "Covered: 1 key", "gamma leaves and delta"):
        assert part in visible(page)
    row_of(deletions[0]).update(alarms=[])
    assert "votes for 1 deletion," in submit_decision(client_of("approver"), url).content.decode()
    bulk_deletions.confirm_next()
    past = client_of("viewer").get(f"/console/audit/decision/{Decision.objects.get().id}/change/", follow=True)
    assert "Left out: 2 keys" in visible(past)
    assert (items(deletions), states(deletions)) == (["alarm", "changed", "confirmed"], ["pending"] * 2 + ["confirmed"])


@pytest.mark.parametrize("other", [{"new": "abg"}, {"new_threshold": 3}, {"deletions_required": 3}, {"new": "abx"}])
def test_deletions_must_have_the_same_holders_and_thresholds(pending, other):
    deletions = [pending(**other), pending(), pending()]
    choose(deletions)
    assert items(deletions) == ["different", "waiting", "waiting"]


def test_vote_against_is_shown_and_a_later_one_leaves_the_deletion_out(pending):
    def gamma_rejects(deletion):
        row = row_of(deletion).get()
        other = open_row(row, bytes.fromhex(row.old_parties[-1]), None)
        deletion_mark(attempt=other.attempt, party=bytes(other.party), state="aborted")

    deletions = [pending(), pending()]
    gamma_rejects(deletions[0])
    url = page_for(deletions)
    assert "1 of 2 keys: There is a vote against this reshare, by gamma" in visible(client_of("operator").get(url))
    approve(url)
    gamma_rejects(deletions[1])
    bulk_deletions.confirm_next()
    assert items(deletions) == ["confirmed", "changed"]


def test_unidentified_party_matches_no_other(pending):
    deletions = [pending("abx"), pending("abx")]
    assert "1 of 1 key: A share goes to" in visible(choose(deletions))
    assert items(deletions) == ["waiting", "different"]


def test_holder_that_is_no_longer_verified_leaves_its_deletion_out(pending):
    deletions = [pending(), pending()]
    approve_without_pages(deletions)
    PeerParty.objects.filter(party=bytes([1, ord("d")]) * 16).delete()
    bulk_deletions.confirm_next()
    assert items(deletions) == ["changed", "confirmed"]


def test_selection_above_the_limit_is_refused(pending, monkeypatch):
    monkeypatch.setattr(bulk_deletions, "MAX_DELETIONS", 2)
    page = choose([pending() for _ in range(3)]).content.decode()
    assert "you selected 3 old shares, but one decision can cover at most 2" in page
    assert not BulkDeletion.objects.exists()


def test_second_operator_who_selects_the_same_rows_finds_the_proposal(pending):
    deletions = [pending(), pending()]
    url = page_for(deletions)
    assert not Decision.objects.exists(), "a program that approves all open decisions must not find a selection"
    submit_decision(client_of("operator"), url)
    assert choose(deletions, "approver").redirect_chain[-1][0] == url
    assert url in client_of("approver").get(f"{LIST}{deletions[0].pk}/change/").content.decode()


def test_viewer_can_neither_select_nor_confirm(pending):
    deletions = [pending()]
    choose(deletions, "viewer")
    assert not BulkDeletion.objects.exists()
    form = {"decision": "confirm", "reason": "x", "password": PASSWORD}
    assert client_of("viewer").post(page_for(deletions), form).status_code == 403


def test_owner_of_any_key_can_not_be_the_approver(pending):
    first = pending()
    ApiUser.objects.update(owner=Operator.objects.get(username="approver"))
    deletions = [first, pending()]
    assert "another operator must approve it" in approve(page_for(deletions)).content.decode()
    bulk_deletions.confirm_next()
    assert states(deletions) == ["pending"] * 2


@pytest.mark.parametrize("is_approved", [False, True])
def test_cancelling_casts_no_vote_and_stops_the_queue(pending, monkeypatch, is_approved):
    monkeypatch.setattr(moves, "AT_ONCE", 1)
    deletions = [pending(), pending()]
    url = page_for(deletions)
    approve(url) if is_approved else submit_decision(client_of("operator"), url)
    bulk_deletions.confirm_next()
    page = visible(submit_decision(client_of("operator"), url, decision="reject", reason="Wrong keys"))
    assert ("an operator cancelled this bulk deletion" in page, "Confirm only if" in page) == (not is_approved, False)
    monkeypatch.setattr(moves, "AT_ONCE", 10)
    bulk_deletions.confirm_next()
    assert states(deletions) == ["pending", "pending"]
    assert Event.objects.filter(action="deletion.withdrawn").count() == is_approved
    assert Event.objects.get(action="bulk_deletion.cancelled").data["reason"] == "Wrong keys"
    assert page_for(deletions[1:]) != url
    assert items(deletions[1:]) == ["waiting"]


def test_pace_is_shared_by_the_same_holders_and_an_unanswered_vote_frees_its_place(pending, monkeypatch):
    monkeypatch.setattr(moves, "AT_ONCE", 1)
    deletions = [pending(), pending(), pending()]
    for deletion in deletions:
        approve_without_pages([deletion])
    for _ in range(2):
        bulk_deletions.confirm_next()
    assert states(deletions) == ["confirmed", "pending", "pending"]
    row_of(deletions[0]).update(orders={"confirm": {"at": (timezone.now() - timedelta(hours=1)).isoformat()}})
    bulk_deletions.confirm_next()
    row_of(deletions[1]).update(state="committed")
    bulk_deletions.confirm_next()
    assert states(deletions) == ["confirmed", "confirmed", "pending"]
    approve_without_pages([with_other_holders := pending("abg")])
    bulk_deletions.confirm_next()
    assert states([deletions[2], with_other_holders]) == ["pending", "confirmed"]


@pytest.mark.parametrize(("store_by", "held_at", "free_at"), [(2, 30, 61), (600, 200, 301)])
def test_unanswered_vote_keeps_its_place_for_at_least_a_minute(
    pending, monkeypatch, settings, store_by, held_at, free_at
):
    settings.VERTEX_STORE_BY = store_by
    monkeypatch.setattr(moves, "AT_ONCE", 1)
    approve_without_pages(deletions := [pending(), pending()])
    bulk_deletions.confirm_next()
    [first] = [deletion for deletion in deletions if states([deletion]) == ["confirmed"]]
    for age, waiting in ((held_at, 1), (free_at, 0)):
        row_of(first).update(orders={"confirm": {"at": (timezone.now() - timedelta(seconds=age)).isoformat()}})
        bulk_deletions.confirm_next()
        assert states(deletions).count("pending") == waiting


def test_queue_waits_while_the_vertex_is_stopped(pending):
    approve_without_pages(deletions := [pending()])
    stopping.stop(actor="admin", reason="to be safe")
    bulk_deletions.confirm_next()
    assert items(deletions) == ["waiting"]
    Stop.objects.all().delete()
    bulk_deletions.confirm_next()
    assert items(deletions) == ["confirmed"]


def test_confirmation_ends_a_separate_proposal(pending):
    decide("deletion", (deletion := pending()).pk, "operator:operator")
    approve_without_pages([deletion])
    bulk_deletions.confirm_next()
    assert not Decision.objects.filter(state="proposed").exists()


def test_only_unanswered_selections_are_deleted_after_a_week(pending):
    answered, _ = page_for([pending()]), page_for([pending()])
    submit_decision(client_of("operator"), answered)
    BulkDeletion.objects.update(created_at=timezone.now() - timedelta(days=8))
    new = page_for([pending()])
    assert {str(bulk.id) for bulk in BulkDeletion.objects.all()} == {url.split("/")[-2] for url in (answered, new)}


def test_overview_offers_a_proposed_bulk_deletion_instead_of_its_deletions(pending):
    *chosen, other = (pending() for _ in range(3))
    assert f"{LIST}?state__exact=pending" in client_of("operator").get("/console/").text
    submit_decision(client_of("operator"), url := page_for(chosen), reason="Ticket CHG-7")
    offered = client_of("approver").get("/console/").context["decisions"]
    assert {item.url for item in offered.items} == {url, f"{LIST}{other.pk}/change/"}


def test_decision_is_kept_as_long_as_the_ledger(pending):
    approve_without_pages([pending()])
    long_ago = timezone.now() - timedelta(days=999)
    Decision.objects.update(created_at=long_ago, decided_at=long_ago)
    assert retention.delete_expired()["decisions"] == 0


def test_open_page_follows_the_other_votes_and_has_its_form_before_the_keys(pending):
    page = client_of("operator").get(page_for([pending(), pending()])).text
    for part in ("consequence", "waits"):
        assert f'id="{part}" data-refresh' in page
    assert page.index('id="decide"') < page.index('id="covered"')


def test_heading_says_when_all_shares_are_erased(pending):
    url = page_for(deletions := [pending(), pending()])
    approve(url)
    bulk_deletions.confirm_next()
    for deletion in deletions:
        assert "Finished" not in visible(client_of("viewer").get(url), "h1")
        deletion_mark(attempt=deletion.attempt, party=bytes(deletion.party), state="erased")
    assert visible(client_of("viewer").get(url), "h1") == "Finished: this vertex has erased 2 old shares."


def test_first_operators_answer_sends_a_webhook_for_each_covered_deletion(pending, settings):
    covered, with_other_change = [pending(), pending()], pending("abx")
    settings.VERTEX_WEBHOOK_HOSTS = ["hooks.example"]
    endpoint = WebhookEndpoint.objects.create(url="https://hooks.example/", events=["deletion.proposed"])
    approve_without_pages([*covered, with_other_change])
    sent = [webhook_data(delivery.payload)["reshare_id"] for delivery in endpoint.deliveries.all()]
    assert sorted(sent) == sorted(str(row_of(deletion).get().id) for deletion in covered)
