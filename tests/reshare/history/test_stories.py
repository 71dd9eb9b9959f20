"""Tests that pages, API and event log tell the same story about a reshare in which c leaves and d joins."""

import pytest
from django.urls import reverse

from audit.models import Deletion, Event
from console.toolkit.wording.events import names_for, sentence
from mpc.identity import decode_keygen_id
from peers.models import Peer
from reshare.engine.executor import advance
from reshare.models import Reshare
from reshare.selectors import reshare_detail
from tests.console.pages import buttons, visible
from tests.reshare.console import submit_decision
from tests.reshare.history.pages import counts, deletion_url, element, holders, plain, reshare_url, timeline
from tests.reshare.ledger.checkpoints import pending_reshare


@pytest.fixture(autouse=True)
def _dealt(sites):
    pending_reshare(sites, "abc", "abd")
    for name in "abcd":
        sites.become(name)
        sites._learn_parties()


def decide(sites, name, decision):
    client = sites.console(name)
    submit_decision(client, deletion_url(Deletion.objects.get(own=True)), decision=decision, reason="We did not agree")
    sites.run()


def check_every_page(sites, numbers, table):
    for name in "abcd":
        client = sites.console(name)
        for url in (reshare_url(Reshare.objects.get()), deletion_url(Deletion.objects.order_by("-own")[0])):
            page = client.get(url)
            assert counts(page) == numbers, (name, url)
            assert {sites.owners[party]: row for party, row in holders(page).items()} == table, (name, url)


def logged(sites):
    steps = {}
    for event in Event.objects.filter(action__startswith="holder.").order_by("seq"):
        steps.setdefault(sites.owners[decode_keygen_id(event.data["holder"])], []).append(event.action[7:])
    return steps


@pytest.mark.check
def test_outvoted_holder_is_shown_as_rejected_and_erased(sites):
    client, url = sites.console("c"), deletion_url(Deletion.objects.get(own=True))
    page = client.get(url)
    assert "no veto: if a and b confirm, your old share is erased too" in element(page, 'id="reject-warning"', "p")
    assert element(page, '<h1 class="vx-asks"', "h1").startswith("c leaves and")
    assert element(page, 'class="vx-removed"', "span") == "c"
    decide(sites, "c", "reject")
    assert element(sites.console("c").get(url), '<h1 class="vx-asks"', "h1").endswith("is still in use.")
    decide(sites, "a", "confirm")
    decide(sites, "b", "confirm")
    agreed = ("confirmed", "erased")
    check_every_page(sites, (2, 1, 3), {"a": agreed, "b": agreed, "c": ("rejected", "erased")})

    client = sites.console("c")
    page = client.get(url)
    assert "is erased because a and b confirmed" in element(page, '<h1 class="vx-asks"', "h1")
    assert element(page, 'id="decision"', "section").endswith("rejected We did not agree")
    assert "operator: rejected" in visible(client.get(reverse("admin:audit_deletion_changelist")))
    assert "This vertex was outvoted" in visible(client.get(reverse("admin:index")))

    page = sites.console("a").get(reshare_url(Reshare.objects.get()))
    story = timeline(page)
    assert element(page, 'id="objection"', "p") == "c rejected this reshare, but was outvoted."
    assert (len(story), story[0]) == (10, "Started: c leaves and d joins")
    assert "a declared that no copy of its keystore has its old share" in story[5:]
    assert sorted(story[2:5]) == [
        "a confirmed the deletion of its old share, decided by operator",
        "b confirmed the deletion of its old share, decided by one operator",
        "c rejected the reshare, decided by one operator",
    ]
    assert "c erased its old share, because a and b confirmed and outvoted it" in story[5:]
    steps = ["pending", "confirmed", "erased"]
    assert logged(sites) == {"a": steps, "b": steps, "c": ["pending", "rejected", "erased"]}
    erasures = Event.objects.filter(action="holder.erased")
    assert not any("vx-capital" in sentence(event, names_for([event])) for event in erasures), "a is a name"
    began = Event.objects.get(action="reshare.began")
    assert "c leaves and d joins (from 2 of a, b, c to 2 of a, b, d)" in plain(sentence(began, names_for([began])))
    assert list(Event.objects.get(action="holder.rejected").data["party_names"].values()) == ["c"]


@pytest.mark.long
def test_silent_holder_is_not_counted_as_a_confirmation(sites):
    decide(sites, "a", "confirm")
    decide(sites, "c", "confirm")
    agreed = ("confirmed", "erased")
    check_every_page(sites, (2, 0, 3), {"a": agreed, "b": ("no confirmation", "erased"), "c": agreed})
    row = Reshare.objects.get()
    detail = reshare_detail(row)
    assert detail["confirmed"] == 3, "the released field counts receipts"
    assert sorted(holder["position"] for holder in detail["old_holders"]) == ["confirmed", "confirmed", "followed"]
    assert logged(sites)["b"] == ["pending", "erased"]

    # A reshare that an earlier release finished has a timeline too, but gets no events with today's date.
    Reshare.objects.update(logged_steps=[])
    events = Event.objects.count()
    advance(bytes(row.identity.public), bytes(row.gid))
    assert (Event.objects.count(), len(reshare_detail(Reshare.objects.get())["timeline"])) == (events, 8)


@pytest.mark.long
def test_two_rejections_keep_all_old_shares(sites):
    decide(sites, "a", "confirm")
    decide(sites, "b", "reject")
    decide(sites, "c", "reject")
    rejected = ("rejected", "kept")
    check_every_page(sites, (1, 2, 0), {"a": ("confirmed", "kept"), "b": rejected, "c": rejected})
    client = sites.console("a")
    page = client.get(deletion_url(Deletion.objects.get(own=True)))
    assert ("This reshare was aborted." in visible(page), buttons(page)) == (True, set())
    assert ": confirmed" in element(page, 'id="decision"', "section")
    assert timeline(client.get(reshare_url(Reshare.objects.get())))[-1].startswith("Aborted")
    assert "outvoted" not in visible(sites.console("c").get(reverse("admin:index")))


@pytest.mark.long
def test_leaver_knows_the_joiner_from_its_receipt(sites):
    """`_learn_parties` names only the parties of a vertex's own shares, and c gets no new share."""
    page = sites.console("c").get(deletion_url(Deletion.objects.get(own=True)))
    assert element(page, '<h1 class="vx-asks"', "h1").startswith("c leaves and d joins.")
    assert "Danger" not in visible(page)

    row = Reshare.objects.get()
    Peer.objects.filter(name="d").delete()
    advance(bytes(row.identity.public), bytes(row.gid))
    assert "Danger: A share goes to unverified holder" in visible(sites.console("c").get(page.wsgi_request.path))


@pytest.mark.long
def test_warning_beside_reject_follows_the_votes(sites):
    def warning():
        return element(sites.console("a").get(deletion_url(Deletion.objects.get(own=True))), 'id="reject-warning"', "p")

    assert "if b and c confirm, your old share is erased too" in warning()
    decide(sites, "c", "confirm")
    assert "if b confirms, your old share is erased too" in warning()
    decide(sites, "b", "reject")
    assert warning() == "Rejecting aborts the reshare once the old shares are proved, and they stay in use."
