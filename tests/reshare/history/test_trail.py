"""Tests of what an auditor finds in the exported files, the lists, the API and the report, with two operators."""

import json
import re
from datetime import timedelta
from html import unescape
from uuid import uuid4

import pytest
from django.db import transaction
from django.db.models import F, Q

from audit import log
from audit.models import Decision, Deletion, Event
from audit.selectors import events
from audit.services import record
from keys.models import KeyShare
from keys.shares.erasure import share_key_exists
from reshare.engine.executor import advance
from reshare.models import Reshare
from reshare.proofs.rendering import as_html
from reshare.selectors import reshare_detail
from reshare.services.proof_scopes import scope_of
from reshare.services.write_proof import proof_of, report_about
from tests.audit.trail_checker import Export, check_trails
from tests.console.pages import found, list_of, visible
from tests.console.test_search import hits, pages
from tests.reshare.console import submit_decision
from tests.reshare.history.pages import deletion_url, element, reshare_url

FIRST = "Board minute 7, ticket CHG-2000"
BOTH = [("operator:operator", FIRST), ("operator:approver", "ok")]


@pytest.fixture(autouse=True)
def _key(sites, settings):
    sites.generate()
    settings.VERTEX_TWO_PERSON = True


def answer(sites, name, group, **fields):
    client = sites.console(name, group)
    submit_decision(client, deletion_url(Deletion.objects.filter(own=True).latest("created_at")), **fields)
    sites.run()


def confirm(sites, name):
    answer(sites, name, "operator", reason=FIRST)
    answer(sites, name, "approver", reason="ok")


def outvote_b(sites):
    """Replace c by d. c confirms, b rejects, and a confirms."""
    sites.deal("abd")
    confirm(sites, "c")
    answer(sites, "b", "operator", decision="reject", reason="Not agreed, see INC-77")
    confirm(sites, "a")


def exports_of(sites):
    exports = {}
    for name in "abcd":
        client = sites.visitor(name)
        files = (client.get(f"{list_of(model)}csv/").getvalue().decode() for model in (Deletion, Decision))
        exports[name] = Export("\n".join(log.export()), *files)
    return exports


def check(sites, exports):
    def share_exists(name, key_id):
        sites.become(name)
        return share_key_exists(KeyShare.objects.get(id=key_id))

    return check_trails(exports, share_exists)


def expire(sites):
    for name in "abcd":
        sites.become(name)
        Reshare.objects.update(began_at=F("began_at") - timedelta(days=8))
        for row in Reshare.objects.all():
            advance(bytes(row.identity.public), bytes(row.gid))
    sites.run()


@pytest.mark.long
def test_exported_files_show_an_expired_and_an_outvoted_reshare(sites):
    sites.deal("ab")
    confirm(sites, "a")
    expire(sites)
    outvote_b(sites)

    expired, outvoted = check(sites, exports_of(sites)).values()
    assert (expired.votes, expired.erased) == ({"a": "confirmed", "b": "aborted", "c": "aborted"}, {})
    assert (expired.answers, expired.outcome) == ({"a": BOTH}, dict.fromkeys("abc", "aborted"))
    assert outvoted.votes == {"a": "confirmed", "b": "rejected", "c": "confirmed"}
    assert outvoted.answers == {"a": BOTH, "b": [("operator:operator", "Not agreed, see INC-77")], "c": BOTH}
    assert (sorted(outvoted.erased), outvoted.outcome) == ([*"abc"], dict.fromkeys("abcd", "clean"))
    assert (sorted(outvoted.asked_by), outvoted.asked_by["a"]) == ([*"abcd"], f"user:{sites.at('a').user.id}")

    client = sites.visitor("a")
    for state, attempt in (("aborted", "aborted"), ("erased", "clean")):
        rows = Deletion.objects.filter(attempt=Reshare.objects.get(state=attempt).attempt)
        assert found(client, Deletion, state__exact=state) == {row.pk for row in rows}


@pytest.mark.long
def test_checker_notices_wrong_files(sites):
    outvote_b(sites)
    exports = exports_of(sites)
    lines = exports["b"].log.splitlines()
    actions = [json.loads(line).get("action") for line in lines]
    last_vote = max(number for number, action in enumerate(actions) if action == "holder.confirmed")
    late = "\n".join([*lines[:last_vote], *lines[last_vote + 1 :], lines[last_vote]])
    for name, changes, error in (
        ("b", {"log": late}, "comes before enough confirmations"),
        ("a", {"old_shares": exports["a"].old_shares.replace('"rejected"', '"none"')}, "row of"),
        ("a", {"decisions": exports["a"].decisions.replace(FIRST, "")}, "a, reshare"),
    ):
        with pytest.raises(AssertionError, match=error):
            check(sites, exports | {name: exports[name]._replace(**changes)})
    with pytest.raises(AssertionError, match="keystore contradicts"):
        check_trails(exports, lambda name, key_id: True)


@pytest.mark.long
def test_every_view_has_who_asked_and_both_reasons(sites):
    outvote_b(sites)
    client, row = sites.visitor("a"), Reshare.objects.get()
    page = element(client.get(reshare_url(row)), 'id="reasons"', "section")
    assert f"The API user a operator proposed it: {FIRST} approver confirmed the deletion on" in page
    listed = visible(client.get(list_of(Deletion)))
    for text in (
        f"operator and approver: confirmed “{FIRST}” “ok”",
        "one operator: rejected",
        "two operators: confirmed",
    ):
        assert text in listed

    detail = reshare_detail(row, with_reasons=True)
    [decision] = detail["own_decisions"]
    assert detail["asked_by"] == f"user:{row.user_id}"
    assert [
        (decision["proposed_by"], decision["proposed_reason"]),
        (decision["decided_by"], decision["reason"]),
    ] == BOTH
    report = as_html(report_about(proof_of(scope_of(share=row.new_share))))
    for text in (
        "asked for by [the API user a]",
        f"[operator] gave the reason [{FIRST}]",
        "[approver] gave the reason",
    ):
        assert text in report
    for_user = proof_of(scope_of(user=row.user, share=row.new_share)) + str(reshare_detail(row))
    assert FIRST not in for_user


@pytest.mark.long
def test_rid_finds_all_events_of_its_attempt_and_no_others(sites):
    sites.become("a")
    before = Event.objects.latest("seq").seq
    sites.deal("ab")
    confirm(sites, "a")
    expire(sites)
    sites.become("a")
    between = Event.objects.latest("seq").seq
    outvote_b(sites)
    client, first, second = sites.visitor("a"), *Reshare.objects.order_by("created_at")
    with transaction.atomic():
        for key_id in (second.old_share_id, uuid4()):
            data = {"erasures": 1, "key_ids": [str(key_id)]}
            record(action="erasure.memory_cleared", actor="system", subject="a", data=data)
    about = Event.objects.filter(action__regex=r"^(reshare|holder|deletion|decision|holding|erasure)\.")
    numbers = list(about.filter(seq__gt=before).order_by("seq").values_list("seq", flat=True))[:-1]
    for row, expected in (
        (first, [seq for seq in numbers if seq <= between]),
        (second, [seq for seq in numbers if seq > between]),
    ):
        # The second attempt has ended the first one's row of old shares, and discarded its new shares.
        late = about.filter(Q(data__rid=first.attempt) | Q(data__what="parked")).values_list("seq", flat=True)
        expected = sorted({*expected, *late}) if row is first else sorted({*expected} - {*late})
        assert sorted(found(client, Event, row.attempt, detail="all")) == expected
        for query in ({"rid": f"0x{row.attempt.upper()}"}, {"subject": row.attempt}):
            assert [event.seq for event in events(**query)] == expected

    sites._learn_parties()
    of_leaver = Event.objects.filter(seq__in=found(client, Event, "c", detail="all"), data__rid=second.attempt)
    assert sorted(event.action for event in of_leaver) == ["holder.confirmed", "holder.erased", "holder.pending"]


@pytest.mark.long
def test_event_list_has_one_row_per_fact_and_links_to_the_raw_events(sites):
    outvote_b(sites)
    client, rid = sites.visitor("a"), Reshare.objects.get().attempt
    page = client.get(list_of(Event), {"q": rid})
    assert [event.action for event in reversed(page.context["cl"].result_list)] == [
        *("reshare.requested", "reshare.began", "reshare.store", "reshare.voting"),
        *("holder.confirmed", "holder.rejected", "decision.proposed", "deletion.confirmed", "holder.confirmed"),
        *("reshare.committed", "reshare.erase", "holder.erased", "holder.erased", "holder.erased", "reshare.clean"),
    ]
    [link] = re.findall('href="([^"]+)">Show raw events', page.text)
    raw = client.get(list_of(Event) + unescape(link))
    assert {event.seq for event in raw.context["cl"].result_list} == {event.seq for event in events(rid=rid)}
    assert "Show one row per fact" in visible(raw)

    hidden = Event.objects.get(action="reshare.book")
    for query in ({"q": hidden.action}, {"q": hidden.seq}, {"q": bytes(hidden.hash).hex()}, {"action": hidden.action}):
        assert hidden in client.get(list_of(Event), query).context["cl"].result_list, query
    assert hidden.action in client.get(f"{list_of(Event)}csv/?detail=all").getvalue().decode()


@pytest.mark.check
@pytest.mark.parametrize(
    ("action", "data"),
    [
        ("decision.taken", {"kind": "move"}),
        ("reshare.confirmed", {"step": "confirm_gone"}),
        ("reshare.confirmed", {}),
        ("reshare.voted_abort", {"step": "abort_late"}),
        ("reshare.deleted", {"step": "attest", "key_absent": True}),
    ],
)
def test_event_list_never_hides_an_unusual_step(sites, action, data):
    client = sites.visitor("a")
    with transaction.atomic():
        record(action=action, actor="system", subject="unusual", data=data)
    assert len(found(client, Event, "unusual")) == 1


@pytest.mark.long
def test_ticket_number_finds_the_decision_and_all_erasures(sites):
    outvote_b(sites)
    for name, texts, decisions in (("a", ["CHG-2000", "2000", "board minu"], 1), ("b", ["inc-77"], 0)):
        client = sites.visitor(name)
        for text in texts:
            assert [len(found(client, model, text)) for model in (Decision, Deletion, Reshare)] == [decisions, 3, 1]
            actions = set(Event.objects.filter(seq__in=found(client, Event, text)).values_list("action", flat=True))
            assert actions & {"deletion.confirmed", "deletion.rejected"}, text
            assert pages(Reshare.objects.get()) < hits(client, text)
        for text in ("CHG-200", "CHG-2001", "inc-7", "' & !:*"):
            assert hits(client, text) == set(), text
    assert "Reason: “Not agreed, see INC-77”" in visible(client.get(list_of(Event), {"q": "INC-77"}))
