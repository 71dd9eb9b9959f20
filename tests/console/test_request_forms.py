"""Tests of the forms that ask for a new key, a new quorum, a refresh, and the replacement of a peer."""

from concurrent.futures import ThreadPoolExecutor
from secrets import token_hex
from threading import Event
from typing import Any

import pytest
from django.test import Client
from django.utils import timezone

from console.pages.plans import progress_url
from console.toolkit.forms import once, terms
from keys.models import ApiUser, KeyShare
from keys.safeguards import stopping
from peers.models import Peer, Plan
from peers.plans import facts
from tests.audit.console import client_of
from tests.console.at_a import error_at, filled, operator
from tests.console.cases import policy
from tests.console.pages import visible
from tests.peers.plans.scene import Scene, scene

pytestmark = pytest.mark.long

__all__ = ["operator", "scene"]
NEW_KEY = "/console/keys/keyshare/add/"
GOOD_KEY = {"name": ["Hot <b>wallet"], "scheme": ["ed25519"], "parties": ["b", "c"], "threshold": ["2"]}


def share_of(scene: Scene, *quorum: Any, **fields: Any) -> KeyShare:
    share = scene.key(*quorum, **fields).share
    assert share is not None
    return share


def pages(share: KeyShare) -> dict[str, tuple[str, dict[str, list[str]]]]:
    """Return the address of each form, and input that it accepts."""
    key, peer = f"/console/keys/keyshare/{share.pk}", Peer.objects.get(name="c").pk
    return {
        "key": (NEW_KEY, GOOD_KEY | {"user_id": [str(share.user_id)]}),
        "quorum": (f"{key}/quorum/", {"parties": ["a", "b", "d"], "threshold": ["2"]}),
        "refresh": (f"{key}/refresh/", {}),
        "replace": (f"/console/peers/peer/{peer}/replace/", {"joining": ["d"]}),
    }


def suspend(name: str) -> None:
    Peer.objects.filter(name=name).update(suspended_at=timezone.now(), suspended_by="admin")


@pytest.mark.parametrize(
    ("form", "heading"),
    [
        ("key", "New Ed25519 key “Hot <b>wallet” with the quorum 2 of a (this vertex), b, c."),
        ("quorum", "Reshare of the key “wallet 1”: c leaves and d joins."),
        ("refresh", "Refresh of the key “wallet 1” with the quorum 2 of a (this vertex), b, c."),
        ("replace", "Reshare of the key “wallet 1”: c leaves and d joins."),
    ],
)
def test_form_sent_twice_makes_one_request_and_leads_to_its_progress(
    operator: Client, scene: Scene, form: str, heading: str
) -> None:
    url, typed = pages(share_of(scene))[form]
    viewer, sent = client_of("viewer"), filled(operator.get(url)) | typed
    assert (viewer.get(url).status_code, viewer.post(url, sent).status_code) == (403, 403)
    answers = [operator.post(url, sent), operator.post(url, sent)]
    plan = Plan.objects.get()
    assert [each["Location"] for each in answers] == [progress_url(plan)] * 2
    assert plan.asked_by == "operator:operator"
    assert heading in visible(viewer.get(progress_url(plan)))


def test_repetition_waits_for_the_first_submission(operator: Client) -> None:
    receipt, begun, repeated, calls = token_hex(32), Event(), Event(), []

    def change() -> int:
        calls.append(1)
        begun.set()
        repeated.wait(0.2)  # nothing sets it, unless the repetition overtakes this call
        return len(calls)

    with ThreadPoolExecutor() as pool:
        first = pool.submit(once.once, receipt, change)
        assert begun.wait(60)
        second = once.once(receipt, change)
        repeated.set()
    assert (first.result(), second, calls) == (1, 1, [1])


def test_new_form_with_the_same_input_asks_for_another_key(operator: Client) -> None:
    for _ in range(2):
        operator.post(NEW_KEY, filled(operator.get(NEW_KEY)) | GOOD_KEY)
    assert Plan.objects.count() == 2


def test_only_roles_that_propose_see_the_buttons(operator: Client, scene: Scene) -> None:
    share, peer = share_of(scene), Peer.objects.get(name="c")
    leading = {
        "/console/keys/keyshare/": ["key"],
        f"/console/keys/keyshare/{share.pk}/change/": ["quorum", "refresh"],
        f"/console/peers/peer/{peer.pk}/change/": ["replace"],
    }
    for client, sees in ((operator, True), (client_of("approver"), True), (client_of("viewer"), False)):
        for page, forms in leading.items():
            html = client.get(page).content.decode()
            assert {f'href="{pages(share)[form][0]}"' in html for form in forms} == {sees}, page


REFUSED: dict[str, tuple[str, dict[str, list[str]], str, str]] = {
    "threshold above the holders": ("key", {"threshold": ["4"]}, "threshold", "With 3 holders, use 2 to 3."),
    "threshold that is no number": ("key", {"threshold": ["two"]}, "threshold", "is not a whole number"),
    "no peer": ("key", {"parties": []}, "parties", "Tick at least one."),
    "no owner although users exist": ("key", {"user_id": []}, "user_id", "Choose the API user"),
    "caller without a share": ("key", {"callers": ["d"]}, "callers", "d gets no share"),
    "callers without a rule": ("key", {"callers": ["b"]}, "callers", "or tick the permission"),
    "callers and none": ("key", {"callers": ["b"], "no_callers": ["on"]}, "callers", "Choose one."),
    "waiver for nobody": (
        "key",
        {"no_callers": ["on"], "callers_sign_anything": ["on"]},
        "callers_sign_anything",
        "Tick peers, or untick",
    ),
    "threshold of one": ("quorum", {"threshold": ["1"]}, "threshold", "With 3 holders, use 2 to 3."),
    "present quorum": ("quorum", {"parties": ["a", "b", "c"]}, "parties", "is the current quorum"),
    "absent vertex that stays": ("quorum", {"absent": ["b"]}, "absent", "b is in the new quorum"),
    "too many absent": ("quorum", {"parties": ["a", "d"], "absent": ["b", "c"]}, "absent", "only 1 would."),
    "joiner with a share": ("replace", {"joining": ["b"]}, "joining", "wallet 1: b already holds"),
    "no joiner": ("replace", {"joining": [], "absent": ["on"]}, "joining", "Choose a peer."),
}


def test_refused_request_shows_its_cause_beside_the_field_and_keeps_the_input(operator: Client, scene: Scene) -> None:
    forms = pages(share_of(scene))
    for name, (form, changes, field, cause) in REFUSED.items():
        url, typed = forms[form]
        sent = {key: each for key, each in (filled(operator.get(url)) | typed | changes).items() if each}
        answer = operator.post(url, sent)
        assert cause in error_at(answer, field), name
        assert filled(answer) == sent, name
    assert not Plan.objects.exists()


def test_cause_without_a_field_stands_above_the_form(operator: Client, scene: Scene) -> None:
    forms = pages(share_of(scene))
    operator.post(forms["quorum"][0], forms["quorum"][1] | {"form_id": token_hex()})
    for form in ("quorum", "refresh"):
        assert "in progress" in visible(operator.post(*forms[form])), form
    stopping.stop(actor="admin", reason="a test")
    assert "This vertex is stopped" in visible(operator.post(*forms["key"]))
    assert Plan.objects.count() == 1


def test_suspended_peer_can_only_be_absent(operator: Client, scene: Scene) -> None:
    forms = pages(share_of(scene))
    suspend("c")
    assert "“c” is no longer available" in error_at(operator.post(*forms["key"]), "parties")
    assert "c is suspended. List it as absent." in visible(operator.post(*forms["quorum"]))
    operator.post(forms["quorum"][0], forms["quorum"][1] | {"absent": "c", "form_id": token_hex()})
    assert facts.quorums_of(scene.state(Plan.objects.get()))["absent"] == ["c"]


def test_party_of_no_peer_can_be_named_as_absent(operator: Client, scene: Scene) -> None:
    made = scene.key("ab?")
    assert made.share is not None
    url, typed = pages(made.share)["quorum"]
    party = facts.keygen_id(made.parties["?"].public.hex())
    assert f"a vertex that is not a peer, with the id {party}" in visible(operator.get(url))
    answer = operator.post(url, typed | {"absent": party, "form_id": token_hex()}, follow=True)
    assert "an unverified vertex leaves and d joins" in visible(answer)


@pytest.mark.parametrize("offered", [200, 0], ids=["chosen from a list", "typed by name"])
def test_new_key_has_the_chosen_terms(operator: Client, monkeypatch: pytest.MonkeyPatch, offered: int) -> None:
    monkeypatch.setattr(terms, "OFFERED", offered)
    user, limits = ApiUser.objects.create(name="payments"), policy("Limits")
    rows = {"user_id": user.pk, "policy_id": limits.pk} if offered else {"user_id": "payments", "policy_id": "Limits"}
    sent = filled(operator.get(NEW_KEY)) | GOOD_KEY | rows | {"callers": "b"}
    assert "It doesn't exist" in error_at(operator.post(NEW_KEY, sent | {"user_id": "nobody"}), "user_id")
    assert "could never sign" in error_at(operator.post(NEW_KEY, sent), "policy_id")
    operator.post(NEW_KEY, sent | {"scheme": "ecdsa"})
    assert Plan.objects.get().terms == {"user_id": str(user.pk), "policy_id": str(limits.pk), "callers": ["b"]}


def test_replacement_lists_its_moves_and_the_keys_left_out(operator: Client, scene: Scene) -> None:
    url, typed = pages(share_of(scene, name="first"))["replace"]
    for name, quorum in {"second": "abc", "other quorum": "ace", "has d": "acd", "not of c": "abe"}.items():
        share_of(scene, quorum, name=name)
    form = operator.get(url)
    assert "4 keys first 2 of 3 second" in visible(form)
    text = visible(operator.post(url, filled(form) | typed, follow=True))
    assert "Reshare of 2 keys: c leaves and d joins. Missing: this vertex's request to b, c and d." in text
    assert "Reshare of the key “other quorum”" in text
    assert text.endswith("Keys that are left out has d d already holds a share of this key")
    assert "Failed or left out 1" in text
    share_of(scene, name="later")
    again = operator.post(url, filled(operator.get(url)) | typed, follow=True)
    assert "first another reshare is already in progress" in visible(again)
    assert f'href="/console/reshare/move/{Plan.objects.earliest("created_at").id}/change/">another' in again.text
    assert operator.get(url, {"sent": "0" * 64}).status_code == 404


def test_peer_without_keys_has_nothing_to_replace(operator: Client) -> None:
    answer = operator.get(f"/console/peers/peer/{Peer.objects.get(name='e').pk}/replace/")
    assert "e holds no share" in visible(answer)
    assert "form_id" not in filled(answer)
