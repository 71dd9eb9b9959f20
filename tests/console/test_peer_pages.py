"""Tests of the console's pages of peers, and of the alarm about a peer that doesn't finish its signatures."""

from pathlib import Path
from typing import Any

import pytest
from django.test import Client
from django.urls import reverse
from django.utils import timezone
from prometheus_client import REGISTRY

from audit.models import Decision, Event
from keys.models import ApiUser, KeyShare, Policy
from node import doctor
from peers.cards import own_card, read_card
from peers.models import Activity, OwnCard, Peer, PeerParty
from peers.models.peers import UNFINISHED_ALARM
from peers.services.suspending import peer_suspend
from tests.audit.console import PASSWORD, client_of
from tests.console.pages import visible
from tests.keys.policed import rule
from tests.peers.made import new_keys, new_own_card, new_peer
from tests.reshare.attempts import new_share

pytestmark = pytest.mark.long

LIST = "/console/peers/peer/"


@pytest.fixture(autouse=True)
def two_operators(operators: None, settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = True
    new_own_card()


def page_of(peer: Peer) -> str:
    return reverse("admin:peers_peer_change", args=[peer.pk])


def confirm(client: Client, url: str, **more: str) -> str:
    """Confirm the decision on this page, and return the text of the page that follows."""
    seen = client.get(url).context["form"].initial["statement_hash"]
    form = {"statement_hash": seen, "decision": "confirm", "reason": "by phone", "password": PASSWORD, **more}
    return visible(client.post(url, form, follow=True), "body")


def test_list_shows_the_own_card_and_each_peers_signatures() -> None:
    counts = {"invited_done": 10, "invited_refused": 20, "invited_failed": 30}
    counts |= {"asked_done": 1, "asked_refused": 2, "asked_failed": 3}
    now = timezone.now()
    Activity.objects.filter(peer=new_peer("beta")).update(**counts, last_contact=now)
    peer_suspend(name=new_peer("Gamma").name, actor="admin")
    text = visible(client_of("viewer").get(LIST))
    assert f"beta active Last contact {now:%Y-%m-%d %H:%M:%S} UTC 11 done, 22 refused, 33 failed" in text
    assert "Gamma suspended No contact yet 0 done, 0 refused, 0 failed" in text
    assert own_card().text in text
    assert own_card().digits in text


def test_list_opens_before_a_worker_has_made_the_card() -> None:
    OwnCard.objects.all().delete()
    client = client_of("operator")
    assert "no card yet" in visible(client.get(LIST))
    assert "start a worker" in visible(client.post(LIST, {"name": "beta", "card": new_keys().card("beta")}))


def test_two_operators_accept_a_card_after_comparing_its_digits() -> None:
    card, first, second = read_card(new_keys().card("<i>Beta</i> Ltd")), client_of("operator"), client_of("approver")
    pasted = f' "{card.text[:70]}\r\n{card.text[70:]}" '
    url = first.post(LIST, {"name": "beta", "card": pasted})["Location"]
    text = visible(first.get(url))
    assert "asks to accept beta" in text
    assert f"Fingerprint {card.digits} Name here beta It calls itself <i>Beta</i> Ltd" in text
    unticked = confirm(first, url)
    assert ("Nothing was decided: confirm" in unticked, "Your reason (required) by phone" in unticked) == (True, True)
    assert "Proposed" in confirm(first, url, acknowledged="on")
    assert "asks to accept beta" in visible(second.get("/console/"))
    assert "Nothing was decided: confirm" in confirm(second, url)
    assert not Peer.objects.exists()
    assert "The card is accepted" in confirm(second, url, acknowledged="on")
    assert Peer.objects.get(name="beta").card == card.text
    assert "already been accepted" in visible(
        first.post(LIST, {"name": "beta", "card": card.text}, follow=True), "body"
    )


def test_decision_to_replace_a_card_shows_what_the_new_card_inherits() -> None:
    old, new = read_card(new_peer("Beta").card), read_card(new_keys().card("Beta 2"))
    Policy.objects.create(name="<b>Payments</b>", callers=["Beta"])
    text = visible(client_of("operator").post(LIST, {"name": "beta", "card": new.text}, follow=True))
    assert "asks to replace the card of the peer Beta" in text
    assert "takes the place of Beta" in text
    assert f"New fingerprint {new.digits}" in text
    assert f"Old fingerprint {old.digits} It called itself Beta Policies that let it ask <b>Payments</b>" in text


@pytest.mark.parametrize(("own_name", "is_warned"), [("beta", True), ("gamma", False)])
def test_renewed_card_under_a_new_name_gets_a_warning(own_name, is_warned):
    new_peer("Beta")
    text = visible(
        client_of("operator").post(LIST, {"name": "beta-new", "card": new_keys().card(own_name)}, follow=True)
    )
    assert ("beta-new calls itself like your peer Beta" in text) == is_warned


@pytest.mark.parametrize(
    ("typed", "field", "error"),
    [
        pytest.param({"name": "two words"}, "name", "use 1 to 64 ASCII letters", id="bad name"),
        pytest.param({"name": ""}, "name", "required", id="no name"),
        pytest.param({"card": "hello"}, "card", "this is not a card", id="no card"),
        pytest.param({"card": "a\0b"}, "card", "Null characters", id="NUL"),
    ],
)
def test_refused_card_stays_in_the_form_with_the_reason(typed: dict[str, str], field: str, error: str) -> None:
    answer = client_of("operator").post(LIST, {"name": "beta", "card": new_keys().card("beta")} | typed)
    assert list(answer.context["cards"].forms[0].errors) == [field]
    assert error.lower() in visible(answer).lower()
    assert not Decision.objects.exists()


def three_cards():
    """Return the filled form of the cards of b, c and d, with a fourth that is left empty."""
    form = {"card4-card": ""}
    for prefix, name in (("", "b"), ("card2-", "c"), ("card3-", "d")):
        card = read_card(new_keys().card(name))
        form |= {f"{prefix}name": name, f"{prefix}card": card.text, f"{prefix}digits": card.digits}
    return form


def test_two_approvals_accept_three_cards():
    form, first = three_cards(), client_of("operator")
    longer = first.post(LIST, form | {"more": ""})
    assert ("card5-card" in longer.text, form["card3-card"] in longer.text, Decision.objects.count()) == (True, True, 0)
    url = first.post(LIST, form)["Location"]
    unticked = confirm(first, url)
    assert ("Nothing was decided: confirm" in unticked, "Your reason (required) by phone" in unticked) == (True, True)
    assert f"Fingerprint of d {form['card3-digits']}" in confirm(first, url, acknowledged="on")
    assert not Peer.objects.exists()
    confirm(client_of("approver"), url, acknowledged="on")
    assert [peer.card for peer in Peer.objects.order_by("name")] == [
        form["card"],
        form["card2-card"],
        form["card3-card"],
    ]
    assert "accept b, c and d as new peers" in visible(first.get("/console/audit/decision/?q=c"))


def test_one_bad_card_among_several_asks_for_nothing_and_all_stay_in_the_form():
    form, client = three_cards(), client_of("operator")
    new_peer("Old")
    faults = {
        "Type the fingerprint": {"card2-digits": ""},
        "match the card": {"card2-digits": form["digits"]},
        "are named B": {"card2-name": "B"},
        "the same vertex": {"card2-card": form["card"], "card2-digits": form["digits"]},
        "new card on its own": {"card2-name": "old"},
    }
    for error, typed in faults.items():
        text = visible(client.post(LIST, form | typed))
        assert (error in text, form["card3-card"] in text, Decision.objects.count()) == (True, True, 0), error


def test_empty_first_card_is_skipped_unless_all_are_empty():
    empty, client = {"name": "", "card": "", "digits": ""}, client_of("operator")
    assert "under Company 1" in visible(client.post(LIST, empty))
    assert "accept c and d as new peers" in visible(client.post(LIST, three_cards() | empty, follow=True))


def test_decision_about_several_cards_replaces_no_card_that_was_accepted_meanwhile():
    first = client_of("operator")
    confirm(first, url := first.post(LIST, three_cards())["Location"], acknowledged="on")
    meanwhile = new_peer("C")
    assert "Nothing was decided" in confirm(client_of("approver"), url, acknowledged="on")
    assert [peer.card for peer in Peer.objects.all()] == [meanwhile.card]


def test_page_of_a_peer_shows_its_counts_policies_keys_and_events(settings: Any, tmp_path: Path) -> None:
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")
    peer, share = new_peer("beta"), new_share()
    KeyShare.objects.update(name="Treasury")
    counts = {"invited_done": 1, "invited_refused": 2, "invited_failed": 3, "asked_done": 4, "asked_refused": 5}
    Activity.objects.update(**counts, asked_failed=6, letters_refused={"too_old": 7, "forged": 8})
    KeyShare.objects.update(policy=Policy.objects.create(name="Payments", callers=["beta"], callers_sign_anything=True))
    Policy.objects.create(name="Others", callers=["beta2"])
    PeerParty.objects.create(peer=peer, party=bytes.fromhex(share.parties[-1]))
    peer_suspend(name="beta", actor="operator:operator")
    client = client_of("viewer")
    text = visible(client.get(page_of(peer)))
    assert "This vertex 1 2 3 The peer 4 5 6 Messages that this vertex refused Forged 8 Too old 7" in text
    assert "Policies that let it ask Payments signs anything Its card" in text
    assert "Shares of 3 keys Treasury" in text
    assert f"Fingerprint {read_card(peer.card).digits}" in text
    assert "operator suspended the peer beta" in text
    assert "Treasury" not in visible(client.get(page_of(new_peer("gamma"))))


@pytest.mark.parametrize(
    ("waiver", "kind", "attached", "shown"),
    [
        pytest.param(True, None, True, "signs anything", id="waiver"),
        pytest.param(True, None, False, "no effect It isn't attached to any user or key in use.", id="unused waiver"),
        pytest.param(False, "operator_approval", True, "", id="judging rule"),
        pytest.param(False, None, False, "no effect None of its rules checks what is signed.", id="no rule"),
    ],
)
def test_page_of_a_peer_marks_policies_without_effect(
    waiver: bool, kind: str | None, attached: bool, shown: str
) -> None:
    policy = Policy.objects.create(name="Payments", callers=["beta"], callers_sign_anything=waiver)
    policy.rules.set([rule(kind)] if kind else [])
    ApiUser.objects.create(name="shop", default_policy=policy if attached else None)
    text = visible(client_of("viewer").get(page_of(new_peer("beta"))))
    assert text.partition("let it ask Payments")[2].partition("Its card")[0].strip() == shown
    assert "let it ask Payments" in text


def test_one_operator_suspends_and_two_resume() -> None:
    peer, first, second = new_peer("beta"), client_of("operator"), client_of("approver")
    page = first.post(page_of(peer), {"change": "suspend", "reason": "theft\0" + "x" * 2000}, follow=True)
    assert Event.objects.get(action="peer.suspended").data["reason"] == "theft" + "x" * 995
    url = reverse("admin:audit_decision_about", args=["resume_peer", "peer:beta"])
    assert f'href="{url}"' in page.content.decode()
    assert "Reason theft" in visible(first.get(url))
    confirm(first, url)
    assert Peer.objects.get().suspended_by == "operator:operator"
    confirm(second, url)
    assert Peer.objects.get().suspended_at is None


def test_removal_needs_the_typed_name() -> None:
    peer, client = new_peer("beta"), client_of("operator")
    answer = client.post(page_of(peer), {"change": "remove", "name": "gamma"}, follow=True)
    assert "Nothing was removed" in visible(answer, "body")
    assert client.post(page_of(peer), {"change": "remove", "name": " Beta "})["Location"] == page_of(peer)
    assert not Peer.objects.exists()
    assert "Removed peer beta (removed)" in visible(client.get(page_of(peer)))


def test_viewer_sees_no_form_and_changes_nothing() -> None:
    peer, client = new_peer("beta"), client_of("viewer")
    assert "Go to the decision" in visible(client_of("operator").get(LIST))
    assert "Go to the decision" not in visible(client.get(LIST))
    assert "Suspend" not in visible(client.get(page_of(peer)))
    forms = [(LIST, {"name": "gamma", "card": new_keys().card("gamma")})]
    forms += [
        (page_of(peer), {"change": change, "name": "beta"})
        for change in ("suspend", "remove", "limit", "relay_revoked")
    ]
    assert [client.post(url, form).status_code for url, form in forms] == [403] * 5
    assert (Peer.objects.get().suspended_at, Decision.objects.exists()) == (None, False)


@pytest.mark.parametrize(
    ("unfinished", "suspended", "alarm"),
    [
        pytest.param(UNFINISHED_ALARM - 1, False, False, id="few"),
        pytest.param(UNFINISHED_ALARM, False, True, id="many"),
        pytest.param(UNFINISHED_ALARM, True, False, id="suspended"),
    ],
)
def test_alarm_names_a_peer_that_does_not_finish(unfinished: int, suspended: bool, alarm: bool) -> None:
    peer, client, named = new_peer("beta"), client_of("viewer"), "beta starts signing sessions"
    Activity.objects.update(unfinished=unfinished)
    Peer.objects.update(suspended_at=timezone.now() if suspended else None)
    new_peer("gamma")
    assert (named in visible(client.get("/console/"))) == alarm
    assert (named in visible(client.get(page_of(peer)))) == (alarm or suspended)
    assert [named in fault.what for fault in doctor.CHECKS["peers"]()] == [True] * alarm
    labels = [{"peer": name, "alarm": "unfinished"} for name in ("beta", "gamma")]
    assert [REGISTRY.get_sample_value("vertex_peer_alarms", each) for each in labels] == [alarm, 0]
