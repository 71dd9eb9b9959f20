"""Tests that answers, errors, the event log and the console name the peer wherever one of its parties appears."""

import re
from collections.abc import Callable
from typing import Any

import pytest
from django.db import connection, transaction
from django.urls import reverse
from django.utils import timezone
from django.utils.html import strip_tags

from audit import peer_names
from audit import services as audit
from audit.models import Decision, Event
from console.toolkit.wording.events import names_for, sentence
from keys import vertex_identity
from keys.calls import operations
from keys.models import (
    ApiUser,
    KeyShare,
    Operation,
    PairState,
    PartyIdentity,
    PartyName,
    ProtocolSession,
    WebhookDelivery,
    WebhookEndpoint,
)
from keys.notifications.webhooks.events import announce
from keys.party_lists import PartyList, digits_of
from keys.sessions.rooms import PartyRefused, refused_error
from keys.sessions.services import session_fail
from keys.shares import bans
from keys.users import user_create
from mpc.identity import encode_keygen_id
from peers import queries
from peers.models import Peer, PeerParty
from reshare.models import Move, Reshare
from reshare.orders.move_decision import statement_of
from reshare.services import move_keys
from tests.api import Api
from tests.audit.console import client_of
from tests.peers.made import new_peer
from vertex.errors import ApiError

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]
OWN_PARTY, BETA_PARTY, OTHER_PARTY, JOINING_PARTY = (bytes([number] * 32) for number in (7, 8, 9, 10))
OWN, BETA, OTHER, JOINING = map(encode_keygen_id, (OWN_PARTY, BETA_PARTY, OTHER_PARTY, JOINING_PARTY))
NAMES = {OWN: "alpha", BETA: "beta"}


@pytest.fixture
def key(db: None, settings: Any) -> KeyShare:
    """Return a key with a party of this vertex and two others, whose vertices are unknown."""
    settings.VERTEX_NAME = "alpha"
    return new_key(user_create(name="treasury", owner=None, actor="admin")[0], 0)


def new_key(user: ApiUser, number: int) -> KeyShare:
    identity, _ = PartyIdentity.objects.get_or_create(public=OWN_PARTY, defaults={"sealed_secret": b"s"})
    parties = [each.hex() for each in (OWN_PARTY, BETA_PARTY, OTHER_PARTY)]
    public = {"gid": bytes([number] * 32), "threshold": 2, "public_key": b"\2" + bytes(32), "parties": parties}
    secret = {"sealed_share": b"s", "data_key": "k", "chain_code": bytes(32)}
    state = "superseded" if number else "active"
    return KeyShare.objects.create(user=user, identity=identity, scheme="ecdsa", state=state, **public, **secret)


def learn_beta(name: str = "beta") -> Peer:
    peer = new_peer(name)
    PeerParty.objects.create(party=BETA_PARTY, peer=peer)
    return peer


def html_of(page: str, *args: Any, **query: str) -> str:
    answer = client_of("operator").get(reverse(f"admin:{page}", args=args), query)
    assert answer.status_code == 200
    return answer.content.decode()


def ban_beta(key: KeyShare) -> None:
    PairState.objects.create(share=key, peer=BETA_PARTY, banned_at=timezone.now())


def new_reshare(key: KeyShare, **fields: Any) -> Reshare:
    quorums = {"old_parties": key.parties, "new_parties": key.parties, "old_threshold": 2, "new_threshold": 2}
    own = {"user": key.user, "identity": key.identity, "old_share": key}
    return Reshare.objects.create(role="existing", scheme="ecdsa", **own, **quorums, **fields)


def new_session(key: KeyShare, **fields: Any) -> ProtocolSession:
    call = Operation.objects.create(user=key.user, caller="treasury", action="test", deadline=timezone.now())
    room = {"room": "room", "deadline": call.deadline}
    return ProtocolSession.objects.create(kind="sign", share=key, operation=call, state="waiting", **room, **fields)


def recorded(action: str, data: dict[str, Any], subject: str = "key", actor: str = "system") -> Event:
    with transaction.atomic():
        audit.record(action=action, actor=actor, subject=subject, data=data)
    return Event.objects.latest("seq")


def text_of(event: Event) -> str:
    return strip_tags(sentence(event, names_for([event])))


@pytest.fixture
def lookups(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """Return the list of all queries for names. Django does not count them, because they bypass its cursor."""
    made: list[Any] = []
    for name in ("holders_of", "names_of"):
        query = getattr(queries, name)
        monkeypatch.setattr(queries, name, lambda parties, query=query: made.append(parties) or query(parties))
    return made


# --- answers --------------------------------------------------------------------------------------------------------


def test_answers_have_only_verified_names(key: KeyShare, admin: Api) -> None:
    PartyName.objects.bulk_create(PartyName(party=party, name="typed") for party in (BETA_PARTY, OTHER_PARTY))
    ban_beta(key)
    recorded("pair.banned", {"peer": BETA_PARTY.hex()})
    decision = audit.request_decision(kind=bans.KIND, subject=str(key.id), arguments={}, asked_by="admin")
    learn_beta()
    expected = {
        "/keys": NAMES,
        f"/keys/{key.id}": NAMES,
        f"/reshares/{new_reshare(key).id}": NAMES,
        "/decisions": {BETA: "beta"},
        f"/decisions/{decision.id}": {BETA: "beta"},
        "/audit/events": {BETA: "beta"},
    }
    for path, names in expected.items():
        answer = admin.call(f"GET {path}").json()
        assert (answer if "party_names" in answer else answer["results"][0])["party_names"] == names, path


def test_page_of_keys_takes_one_query_for_names(key: KeyShare, admin: Api, lookups: list[Any]) -> None:
    learn_beta()
    for number in range(1, 5):
        new_key(key.user, number)
    assert [each["party_names"] for each in admin.call("GET /keys").json()["results"]] == [NAMES] * 5
    assert len(lookups) == 1


def test_webhook_names_the_peer(key: KeyShare, settings: Any) -> None:
    settings.VERTEX_WEBHOOK_HOSTS = ["hooks.test"]
    WebhookEndpoint.objects.create(url="https://hooks.test/", sealed_secret=b"s")
    learn_beta()
    announce("deletion.erased", user_id=key.user_id, data={"keygen_id": BETA})
    assert f'"party_names":{{"{BETA}":"beta"}}' in WebhookDelivery.objects.get().payload


# --- errors ---------------------------------------------------------------------------------------------------------

TEXTS = {
    "a peer's party": (f"to blame: {BETA}", f"to blame: beta ({BETA})"),
    "several parties": (f"{OWN}, {BETA}, {OTHER}; {BETA}", f"{OWN}, beta ({BETA}), {OTHER}; beta ({BETA})"),
    "named already": (f"beta ({BETA})", f"beta ({BETA})"),
    "a part of an id": (f"{BETA[:20]}…", f"{BETA[:20]}…"),
}


@pytest.mark.parametrize(("text", "expected"), TEXTS.values(), ids=TEXTS)
def test_text_names_only_peers(key: KeyShare, text: str, expected: str) -> None:
    learn_beta()
    PartyName.objects.create(party=OTHER_PARTY, name="typed")
    assert peer_names.with_peers(text) == expected


@pytest.mark.parametrize("readable", [True, False], ids=["names are readable", "the query for names fails"])
def test_failed_session_stores_its_error(key: KeyShare, monkeypatch: pytest.MonkeyPatch, readable: bool) -> None:
    learn_beta()
    if not readable:
        monkeypatch.setattr(queries, "holders_of", lambda parties: connection.cursor().execute("SELECT 1 / 0"))
    session, error = new_session(key), refused_error("vertex_stopped", BETA_PARTY.hex())
    expected = error.message.replace(BETA, f"beta ({BETA})") if readable else error.message
    assert session_fail(session_id=session.id, error=error, actor="system", tell=False)
    session.refresh_from_db()
    event = Event.objects.get(action="sign.failed")
    assert session.error == Operation.objects.get().result == {"err_type": "executor_result", "err_msg": expected}
    assert (event.data["message"], str(error), type(error)) == (expected, expected, PartyRefused)
    assert event.data.get("party_names") == ({BETA: "beta"} if readable else None)


def test_call_that_ends_without_a_session_names_the_peer(key: KeyShare) -> None:
    learn_beta()
    call = Operation.objects.create(user=key.user, caller="treasury", action="test", deadline=timezone.now())
    operations.finish(operation_id=call.id, error=ApiError("may_be_signed", f"{BETA} has failed", digests=["00"]))
    body = {"err_type": "may_be_signed", "err_msg": f"beta ({BETA}) has failed", "digests": ["00"]}
    assert Operation.objects.get().result == body


def test_refusal_of_a_banned_party_names_the_peer(key: KeyShare) -> None:
    learn_beta()
    ban_beta(key)
    with pytest.raises(ApiError, match=rf"banned for a failed check: beta \({BETA}\)\. Leave"):
        bans.refuse_banned(key, [BETA_PARTY])


def test_older_errors_are_shown_with_the_name(key: KeyShare, admin: Api) -> None:
    session = new_session(key, error={"err_type": "executor_result", "err_msg": f"to blame: {BETA}"})
    reshare = new_reshare(key, session=session)
    learn_beta()
    expected = f"to blame: beta ({BETA})"
    assert admin.call(f"GET /reshares/{reshare.id}").json()["error"]["err_msg"] == expected
    assert expected in html_of("keys_protocolsession_change", session.id)
    assert expected in html_of("reshare_reshare_change", reshare.id)


def test_successful_signature_looks_up_no_names(vertex: Any, lookups: list[Any]) -> None:
    calls = vertex.sign(vertex.keygen("ab", 2, "ed25519"))
    assert ([call.state for call in calls], lookups) == (["done", "done"], [])


# --- the event log --------------------------------------------------------------------------------------------------

# Each case: action, data, subject, and a part of the event's sentence.
EVENTS: dict[str, tuple[str, dict[str, Any], str, str]] = {
    "a ban": ("pair.banned", {"peer": BETA_PARTY.hex()}, "key", "no longer signs with beta under key, because a check"),
    "culprits": ("sign.failed", {"culprits": [BETA_PARTY.hex(), OTHER_PARTY.hex()]}, "key", "failed (concerns beta)"),
    "a message": ("keygen.failed", {"message": f"party {BETA} has failed"}, "key", f"party beta ({BETA}) has failed"),
    "equivocation": ("receipts.conflict", {"conflicts": [[BETA, ["STORED", 0]]]}, "key", "in key (concerns beta)"),
    "a subject": ("audit.head_conflict", {}, BETA, "The event log of beta contradicts"),
    "a backup's bans": ("share.restored", {"banned": [BETA_PARTY.hex()]}, "key", "a backup (concerns beta)"),
}


def found_by(text: str) -> set[int]:
    answer = client_of("viewer").get(reverse("admin:audit_event_changelist"), {"q": text})
    return {event.seq for event in answer.context["cl"].result_list}


@pytest.mark.parametrize(("action", "data", "subject", "expected"), EVENTS.values(), ids=EVENTS)
def test_event_names_the_peer(key: KeyShare, action: str, data: dict[str, Any], subject: str, expected: str) -> None:
    older = recorded(action, data, subject)
    peer = learn_beta()
    newer = recorded(action, data, subject)
    recorded("pair.banned", {"peer": OTHER_PARTY.hex()})
    assert (older.data, newer.data) == (data, data | {"party_names": {BETA: "beta"}})
    assert expected in text_of(older)
    assert text_of(older) == text_of(newer)
    assert text_of(newer).count("beta") == 1
    assert found_by("beta") == {older.seq, newer.seq}
    peer.delete()
    removal = recorded("peer.removed", {}, "peer:beta")
    assert expected in text_of(newer)
    assert found_by("beta") == {newer.seq, removal.seq}


def test_search_finds_the_calls_of_a_peer(key: KeyShare) -> None:
    learn_beta()
    new_peer("beta2")
    event = recorded("sign.requested", {}, actor="peer:beta")
    recorded("sign.requested", {}, actor="peer:beta2")
    assert text_of(event) == "the peer beta asked for a signature with key"
    for text in ("beta", " BETA ", "peer:beta", "Peer:Beta"):
        assert found_by(text) == {event.seq}, text


# --- the console ----------------------------------------------------------------------------------------------------


def test_typed_name_cannot_pass_for_a_peer(key: KeyShare) -> None:
    PartyName.objects.bulk_create([PartyName(party=BETA_PARTY, name="old"), PartyName(party=OTHER_PARTY, name="beta")])
    learn_beta()
    html = html_of("keys_keyshare_change", key.id)
    assert f"beta {BETA}" in strip_tags(html)
    assert f"beta (unverified) {OTHER}" in strip_tags(html)
    assert "<title>beta (unverified)</title>" in html
    assert (f'name="{BETA}"' in html, f'name="{OTHER}"' in html) == (False, True)
    assert "with beta (unverified) under" in text_of(recorded("pair.banned", {"peer": OTHER_PARTY.hex()}))


def test_party_of_a_peer_takes_no_typed_name(key: KeyShare) -> None:
    learn_beta()
    page = reverse("admin:keys_keyshare_change", args=[key.id])
    answer = client_of("operator").post(page, {"change": "names", BETA: "bank", OTHER: "shop"}, follow=True)
    assert "beta already has a verified name" in answer.content.decode()
    assert not PartyName.objects.exists()


def deletion_page(key: KeyShare) -> str:
    quorum = {"threshold": 2, "parties": [OWN, BETA], "generation": 1}
    share = {"key_id": "", "scheme": "ecdsa", "public_key": "02", "generation": 1, "gid": "00"}
    rest = {"rid": "11" * 32, "digest": "", "deletions_required": 1, "stored": [], "exports": []}
    deletion = audit.deletion_open(
        attempt="11" * 32,
        party=BETA_PARTY,
        keygen_id=BETA,
        own=False,
        gid=bytes(32),
        key_id=None,
        statement={"key": share, "old": quorum, "new": quorum, **rest},
        requested_by=f"user:{key.user_id}",
        owner="",
    )
    return html_of("audit_deletion_change", deletion.pk)


PAGES: dict[str, Callable[[KeyShare], str]] = {
    "key": lambda key: html_of("keys_keyshare_change", key.id),
    "reshare": lambda key: html_of("reshare_reshare_change", new_reshare(key, conflicts=[[BETA, "A", "B"]]).id),
    "deletion": deletion_page,
    "decision": lambda key: html_of("audit_decision_about", bans.KIND, key.id),
}


@pytest.mark.parametrize("page", PAGES.values(), ids=PAGES)
def test_page_shows_the_name_as_text_beside_the_id(key: KeyShare, page: Callable[[KeyShare], str]) -> None:
    ban_beta(key)
    statement = bans.statement_of(key)
    learn_beta("<i>beta")
    html = page(key)
    assert "<i>beta" not in html
    assert re.search(f"&lt;i&gt;beta ?{BETA}", strip_tags(html))
    assert bans.statement_of(key) == statement


def test_move_shows_vertices_under_the_names_of_peers(
    key: KeyShare, admin: Api, vertex: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Beta leaves without a party list. The peer gamma calls itself `c`, and a stranger calls itself `gamma`."""
    vertex_identity.ensure_node()
    learn_beta()
    lists = {
        "c": PartyList("c", "u", digits_of(new_peer("gamma").identity_key), frozenset({OTHER})),
        "gamma": PartyList("gamma", "u", "00000", frozenset({JOINING})),
    }
    monkeypatch.setattr(move_keys, "read_list", lists.get)
    wanted: Any = {"key_id": key.id, "keygen_ids": [OWN, OTHER, JOINING], "new_threshold": 2}
    move = move_keys.move_request(user=key.user, keys=[wanted], party_lists=list(lists))
    answer = admin.call(f"GET /moves/{move.id}").json()
    assert (answer["peer_names"], answer["party_names"]) == ({"c": "gamma"}, NAMES)

    html = html_of("audit_decision_about", "move", move.id)
    stranger = "a vertex that is not a peer (it calls itself “gamma”)"
    assert f"quorum of 1 key: beta leaves and {stranger} joins." in strip_tags(html)
    cells = strip_tags(html.replace("</td>", " | "))
    assert f"2 of alpha (this vertex), beta, gamma | 2 of alpha (this vertex), gamma, {stranger}" in cells
    assert "<dt>Absent peers</dt><dd>beta</dd>" in html
    assert f"gamma: {lists['c'].digits}, user u. It calls itself “c”." in strip_tags(html)
    stored = Decision.objects.get(kind="move")
    assert stored.statement == statement_of(Move.objects.get(), list(move.keys.all()))
    assert bytes(stored.statement_hash).hex() in html

    row = (move.keys.get(), "complete", "11" * 32, None, [OWN, BETA, OTHER], False)
    monkeypatch.setattr(move_keys.queries, "keys_with_last_attempt", lambda move_id: [row])
    html = html_of("reshare_move_change", move.id)
    assert "<dt>gamma (peer, calls itself c)</dt>" in html
    assert "<dt>gamma (not a peer)</dt>" in html
    assert "Old shares: pending at alpha (this vertex), beta and gamma" in strip_tags(html)
