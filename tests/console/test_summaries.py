"""Tests of the sentences with which decisions begin, and of the line about what a reshare still waits for."""

import re
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from pytest_django import Settings

from audit.models import Decision, Deletion
from audit.services.decisions import DECISION_KINDS
from console.toolkit.wording.summaries import Case, readings_of, summarised_kinds
from keys.models import KeyShare, PartyName
from keys.names import party_digits, unverified_label
from node import health
from reshare.engine.deletions import open_row
from reshare.models import Move, MovedKey
from tests.audit.console import client_of
from tests.console import cases
from tests.console.cases import IDS, MAKERS, PARTIES
from tests.console.pages import visible

pytestmark = pytest.mark.long

ELSEWHERE = {"kit", "custodian", "new_key"}  # the kinds whose sentences other files test
USER, OPERATOR, KEY = "The API user treasury asks to", "The operator operator asks to", "the key “Hot wallet”"
CHANGE, NO_PEER = "gamma leaves and delta joins", "a vertex that is not a peer"
UNVERIFIED = "an unverified vertex"
STRANGER, DIGITS = unverified_label(IDS["x"]), party_digits(IDS["x"])
QUORUMS = ["2 of alpha (this vertex), beta, gamma", "2 of alpha (this vertex), beta, delta"]
LIMIT, PUBLIC_KEY = "0.66 ETH", cases.PUBLIC_KEY.hex()
PAYMENT = f"with nonce 7, which would pay 1 ETH to {cases.PAYEE} on Ethereum, for a new fee of at most 0.05 ETH"

# For each kind: its sentence, the words about what can't be undone, and texts that must not be folded away.
CASES: dict[str, tuple[str, str, list[str]]] = {
    "call": (f"The peer beta asks to sign a message with {KEY}.", "can't be taken back", ["616263", PUBLIC_KEY]),
    "export": (f"{USER} export the whole private key of {KEY} to beta.", "can't be undone", [PUBLIC_KEY]),
    "backup": (f"{USER} make a backup of this vertex's share of {KEY}.", "can't be undone", [PUBLIC_KEY]),
    "delete": (f"{USER} delete this vertex's share of {KEY}.", "can't be recovered", QUORUMS[:1]),
    "reshare": (f"{USER} change the quorum of {KEY}: {CHANGE}.", "can't be taken back", [*QUORUMS, PUBLIC_KEY]),
    "deletion": (f"{CHANGE}. Erase this vertex's old share of {KEY}?", "can't be recovered", QUORUMS),
    "bulk_deletion": (f"{CHANGE}. Erase this vertex's old share of 1 key?", "can't be recovered", QUORUMS),
    "move": (
        f"{USER} change the quorum of 1 key: {CHANGE}.",
        "can't be undone",
        [*QUORUMS, f"Hot wallet {PUBLIC_KEY}", LIMIT],
    ),
    "backups_destroyed": (
        f"This vertex asks to declare that the old backups of {KEY} are destroyed.",
        "can't be withdrawn",
        [f"Hot wallet {PUBLIC_KEY} exported 1 time"],
    ),
    "supersede": (
        f"{OPERATOR} let another reshare replace the unfinished reshare of {KEY}, in which {CHANGE}.",
        "permanently discarded",
        QUORUMS,
    ),
    "carry": (f"{OPERATOR} carry on the unfinished reshare of {KEY}, in which {CHANGE}.", "can't be undone", QUORUMS),
    "agree": (
        f"{OPERATOR} ignore the alarm on the reshare of {KEY}, in which {CHANGE}.",
        "can't be undone",
        ["receipts were signed by beta"],
    ),
    "discard": (
        f"{OPERATOR} destroy this vertex's new share from the aborted reshare of {KEY}, in which {CHANGE}.",
        "can't be recovered",
        QUORUMS,
    ),
    "waive": (
        f"{OPERATOR} go ahead with the reshare of {KEY} without a proof from delta.",
        "can't be undone",
        [*QUORUMS, "Lost its share delta"],
    ),
    "override": (
        f"{OPERATOR} give up the new shares of {KEY} although old shares may be lost.",
        "lost for good",
        [],
    ),
    "policy_of_key": (f"{OPERATOR} give {KEY} the policy “Limits” instead of “Old”.", "valid", [LIMIT]),
    "owner_of_key": (f"{OPERATOR} give {KEY} to the API user payroll instead of treasury.", "valid", []),
    "policy_of_user": (
        f"{OPERATOR} give the API user treasury (1 key) the default policy “Limits”.",
        "valid",
        [LIMIT],
    ),
    "refresh_schedule": (
        f"{OPERATOR} have the keys of the policy “Limits” (1 key) refreshed every 30 days.",
        "stays erased",
        ["except in a refresh"],
    ),
    "token_decimals": (
        f"{OPERATOR} confirm that the token 0x{'35' * 20} on Ethereum (chain 1) is USDC, with 6 decimals.",
        "valid",
        ["1,000,000 smallest units"],
    ),
    "remove_rule": (
        f"{OPERATOR} remove the rule “Limits rule” from the policy “Limits”, which covers 1 key.",
        "valid",
        [LIMIT],
    ),
    "share_backup": (
        f"{OPERATOR} make an encrypted backup of this vertex's share of {KEY}.",
        "can't be undone",
        ["5c" * 32],
    ),
    "rescue": (
        f"{OPERATOR} make a rescue backup of this vertex's new share of {KEY}.",
        "can't be undone",
        ["5c" * 32, "lost or erased beta and gamma"],
    ),
    "automatic_backups": (
        f"{OPERATOR} keep an encrypted backup of every share in a directory.",
        "can read that share",
        ["5c" * 32, "/backups"],
    ),
    "delete_backup_files": (
        f"{OPERATOR} delete the automatic backup of one share of {KEY}.",
        "can't be made again",
        ["at alpha"],
    ),
    "accept_unrecoverable": (f"{OPERATOR} accept that {KEY} could not be recovered.", "can't be recovered", []),
    "let_act": (f"{OPERATOR} let this vertex's restored share of {KEY} sign again.", "can't be taken back", [LIMIT]),
    "copies_destroyed": (
        f"{OPERATOR} declare the destruction of all backups of one share of {KEY}.",
        "can't be withdrawn",
        ["at alpha"],
    ),
    "keystore_uncopied": (
        f"{OPERATOR} declare that no copy of this vertex's keystore from before 2020-02-01 00:00:00 UTC exists.",
        "can't be withdrawn",
        ["1 erased share"],
    ),
    "vertex_lost": (
        f"{OPERATOR} record 2 shares or copies as lost with gamma.",
        "no more alarms",
        ["Current share", "at gamma"],
    ),
    "vertex_found": (f"{OPERATOR} record an old share of {KEY} at beta as found.", "available again", ["at beta"]),
    "share_stolen": (
        f"{OPERATOR} record all backups of one share of {KEY} at gamma as stolen.",
        "can't be taken back",
        ["at gamma"],
    ),
    "erasure_refused": (
        f"{OPERATOR} record that gamma refuses to erase an old share of {KEY}.",
        "no more alarms",
        ["at gamma"],
    ),
    "speed_up_payment": (f"{OPERATOR} speed up the payment {PAYMENT}.", "can't be taken back", [cases.SENDER]),
    "cancel_payment": (f"{OPERATOR} cancel the payment {PAYMENT}.", "may be mined first", [cases.SENDER]),
    "lift_bans": (f"{OPERATOR} lift the ban on beta for {KEY}.", "can't be taken back", ["Banned beta since"]),
    "api_key": (
        f"{OPERATOR} create an API key for the API user treasury, which owns 1 key.",
        "valid",
        ["at the console"],
    ),
    "operator_groups": (
        f"{OPERATOR} put the operator viewer into the groups approver and viewer.",
        "remain valid",
        ["Groups viewer approver and viewer"],
    ),
    "remove_passkeys": (f"{OPERATOR} remove 1 passkey of the operator viewer.", "can't be restored", ["laptop"]),
    "start": (f"{OPERATOR} start this vertex again.", "valid", ["to be safe"]),
    "peer": (f"{OPERATOR} accept bank as a new peer.", "valid", ["Fingerprint", "It calls itself A Bank"]),
    "peers": (f"{OPERATOR} accept bank and fund as new peers.", "valid", ["Fingerprint of fund"]),
    "renewal": (f"{OPERATOR} switch this vertex to its new card.", "destroyed", ["New fingerprint", "stolen"]),
    "resume_receipts": (f"{OPERATOR} exchange receipts again with the suspended peer omega.", "end", ["Fingerprint"]),
    "resume_peer": (f"{OPERATOR} resume the suspended peer beta.", "valid", ["Fingerprint"]),
}


@pytest.fixture
def key(operators: None, vertex: Any, settings: Settings, monkeypatch: pytest.MonkeyPatch) -> KeyShare:
    settings.VERTEX_NAME = "alpha"
    settings.VERTEX_BACKUP, settings.VERTEX_BACKUP_PUBLIC_KEY, settings.VERTEX_BACKUP_DIRECTORY = cases.BACKUPS.values()
    monkeypatch.setattr(health.readiness, "failing", list)
    cases.learn_peers()
    return cases.new_key()


def page_of(decision: Decision) -> Any:
    return client_of("approver").get(f"/console/audit/decision/{decision.pk}/change/", follow=True)


def unfolded(answer: Any) -> str:
    """Return the text of a page without its folded ids."""
    return visible(answer).partition("Ids and hashes")[0]


def test_every_kind_of_decision_has_a_sentence() -> None:
    assert summarised_kinds() == set(DECISION_KINDS) == set(CASES) | ELSEWHERE


@pytest.mark.parametrize("kind", CASES)
def test_page_and_lists_begin_with_the_sentence_and_ids_are_folded(key: KeyShare, kind: str) -> None:
    sentence, final, texts = CASES[kind]
    decision = MAKERS[kind](key)
    answer = page_of(decision)
    assert visible(answer, "h1") == sentence
    until = decision.created_at + timedelta(days=1 if kind in ("deletion", "bulk_deletion", "backups_destroyed") else 7)
    beginning = re.search(rf"{re.escape(sentence)} [^.]*{final}[^.]*\. Deadline: (\d+ \w+ \d+), ", visible(answer))
    assert beginning is not None
    assert beginning[1] == f"{until.day} {until:%b %Y}"
    assert [text for text in texts if text not in unfolded(answer)] == []
    statement_hash = bytes(decision.statement_hash).hex()
    ids = [cases.RID.hex(), cases.GID.hex(), str(key.id), statement_hash, decision.statement.get("all_facts", "vtx1")]
    assert [each for each in ids if each in unfolded(answer)] == []
    assert [each for each in ids if each in str(decision.statement) and each not in visible(answer)] == []
    assert statement_hash in visible(answer, "details")
    assert beginning[0] in visible(answer.client.get("/console/audit/decision/"))
    stakes = beginning[0].removeprefix(sentence)  # on the overview, a reshare's situation comes between the two
    assert re.search(f"{re.escape(sentence)}.*{re.escape(stakes)}", visible(answer.client.get("/console/")))
    assert Decision.objects.get(pk=decision.pk).statement == decision.statement


def typed(name: str, make: Callable[[], Decision]) -> Decision:
    PartyName.objects.create(party=PARTIES["x"], name=name)
    return make()


def paused(decision: Decision) -> Decision:
    Move.objects.update(state="paused")
    return decision


def in_move(key: KeyShare) -> Decision:
    cases.move([key], "abx", "bgx", x="delta")
    return cases.deletion(key, "abx", moved=MovedKey.objects.get())


# A decision, the end of its sentence, and texts that must not be folded away.
VARIANTS: dict[str, tuple[Callable[[KeyShare], Decision], str, list[str]]] = {
    "a stranger joins": (lambda key: cases.deletion(key, "abx"), f"gamma leaves and {STRANGER} joins.", [DIGITS]),
    "an operator typed a peer's name for a stranger": (
        lambda key: typed("delta", lambda: cases.reshare_call(key, "abdx")),
        f"delta and {UNVERIFIED} (“delta”) join.",
        [DIGITS],
    ),
    "a stranger calls itself like a peer": (
        lambda key: cases.move([key], "abx", "bgx", x="delta"),
        f"gamma leaves and {NO_PEER} (it calls itself “delta”) joins.",
        ["00000", "compare the digits"],
    ),
    "the reshare of a move has the names of its holder lists": (
        in_move,
        f"gamma leaves and {NO_PEER} (it calls itself “delta”) joins.",
        [DIGITS],
    ),
    "a peer leaves without a holder list": (lambda key: cases.move([key], listed="bd"), f"{CHANGE}.", QUORUMS),
    "a paused reshare": (
        lambda key: paused(cases.move([key])),
        f"continue the paused reshare of 1 key: {CHANGE}.",
        [],
    ),
    "this vertex leaves": (lambda key: cases.deletion(key, "bgd"), "alpha (this vertex) leaves and delta joins.", []),
    "two leave": (lambda key: cases.reshare_call(key, "ad"), "beta and gamma leave; delta joins.", []),
    "only the threshold changes": (
        lambda key: cases.reshare_call(key, "abg", 3),
        "no vertex leaves or joins; the number needed to sign goes from 2 to 3.",
        [],
    ),
    "this vertex joins": (
        lambda key: cases.reshare_call(key, "abd", role="joining"),
        f"the new quorum is {QUORUMS[1]}.",
        [],
    ),
    "a refresh": (lambda key: cases.call(key, "call", "refresh"), f"of {KEY}: no vertex leaves or joins.", []),
    "an export to a stranger": (
        lambda key: cases.call(key, "export", export_to=IDS["x"]),
        f"to {UNVERIFIED}.",
        [IDS["x"]],
    ),
    "the deletion of a share that the key needs": (
        lambda key: cases.call(cases.changed(key, threshold=3), "delete"),
        f"{KEY}.",
        ["it can never sign again"],
    ),
    "a policy is detached": (
        lambda key: cases.asked("policy_of_key", cases.changed(key, policy=cases.policy("Old")).id, policy_id=None),
        f"remove the policy “Old” from {KEY}.",
        ["Whole policy afterwards none"],
    ),
    "a key's name is text, and can't end its quotation": (
        lambda key: cases.call(cases.changed(key, name="<i>x”: {0}"), "backup"),
        'the key “<i>x": {0}”.',
        [],
    ),
}


@pytest.mark.parametrize(("make", "end", "texts"), VARIANTS.values(), ids=VARIANTS)
def test_sentence_states_the_change(
    key: KeyShare, make: Callable[[KeyShare], Decision], end: str, texts: list[str]
) -> None:
    answer = page_of(make(key))
    assert visible(answer, "h1").partition(" Erase this vertex")[0].endswith(end)
    assert [text for text in texts if text not in unfolded(answer)] == []
    assert ('class="vx-stranger"' in answer.content.decode()) == (NO_PEER in end or "unverified" in end)


@pytest.mark.parametrize("has_stored", [True, False])
def test_joiner_is_called_a_stranger_only_once_it_has_stored_its_share(key, has_stored):
    decision = cases.deletion(key, "abx")
    Deletion.objects.update(statement=decision.statement | {"stored": [IDS["x"]] if has_stored else []})
    text = unfolded(page_of(decision))
    assert (
        f"Danger: A share goes to {STRANGER}, which is not known as a peer. Its digits are {DIGITS}" in text
    ) == has_stored
    assert ("not identified yet" in text) != has_stored


def test_move_lists_its_keys_and_those_that_it_leaves_out(key: KeyShare) -> None:
    erased = cases.new_key("<b>Old", gid=b"\x33" * 32, state="superseded")
    text = unfolded(page_of(cases.move([key, erased])))
    assert f"quorum of 1 key: {CHANGE}" in text
    advice, _, facts = text.partition("What changes")
    assert (f"Keys Hot wallet {PUBLIC_KEY} " in facts, "<b>Old" in facts) == (True, False)
    assert f"as things stand now: Left out <b>Old {PUBLIC_KEY} " in advice
    assert "No rule limits what is signed: 1 key." in text


def test_past_decision_has_no_deadline(key: KeyShare) -> None:
    decision = MAKERS["backup"](key)
    Decision.objects.update(state="rejected", decided_by="admin", decided_at=decision.created_at)
    text = visible(page_of(decision))
    assert ("treasury asked to make a backup" in text, "Deadline" in text) == (True, False)


def test_page_without_a_proposal_asks_the_reader(key: KeyShare) -> None:
    answer = client_of("approver").get(f"/console/audit/decision/about/supersede/{cases.reshare(key).id}/")
    assert visible(answer, "h1").startswith("Do you want to let another reshare replace")


def test_more_decisions_need_no_more_queries(key: KeyShare) -> None:
    kinds = ("reshare", "deletion", "move", "api_key")
    made = [*(MAKERS[kind](key) for kind in kinds), cases.asked("supersede", key.reshares_from.get().id)]
    others = [cases.reshare_call(key, "abx"), cases.move([key]), cases.deletion(key, rid=b"\x44" * 32)]
    numbers = []
    for decisions in (made, [*made, *others]):
        with CaptureQueriesContext(connection) as queries:
            readings = readings_of(list(map(Case.of, decisions)))
            assert all(each.summary is not None and each.heading and each.stakes for each in readings)
        numbers.append(len(queries))
    assert numbers[0] == numbers[1]


def test_pages_of_a_deletion_and_its_reshare_name_the_vertices(key: KeyShare) -> None:
    client, row = client_of("approver"), cases.reshare(key)
    own, other = cases.ready_deletion(row), open_row(row, PARTIES["g"], None)
    sentence = CASES["deletion"][0]
    assert sentence in visible(client.get("/console/"))
    page = client.get(f"/console/audit/deletion/{own.pk}/change/")
    assert f"{sentence} Signing still takes 2 of 3. An erased share can't be recovered. Deadline: " in visible(page)
    assert "Waiting for alpha (this vertex), beta and delta to store the new share" in visible(page)
    assert "gamma leaves undecided in use – delta joins – – unknown not stored yet; blocks" in visible(page, "table")
    assert [each for each in (cases.RID.hex(), cases.GID.hex(), "vtx1") if each in unfolded(page)] == []
    page = client.get(f"/console/audit/deletion/{other.pk}/change/")
    assert visible(page, "h1") == f"{CHANGE}. The old share of {KEY} at gamma is still in use."

    page = client.get(f"/console/reshare/reshare/{row.pk}/change/")
    assert visible(page, "h1") == f"Reshare of {KEY}: {CHANGE}."
    assert "Waiting for alpha (this vertex), beta and delta to store the new share" in visible(page)
    assert [each for each in (cases.RID.hex(), cases.GID.hex(), "vtx1") if each in unfolded(page)] == []
    assert CHANGE in visible(client.get("/console/reshare/reshare/"), "table")

    row.state = "aborted"
    row.save()
    Deletion.objects.update(state="aborted", aborted_at=row.created_at)
    for path in (f"audit/deletion/{own.pk}", f"reshare/reshare/{row.pk}"):
        assert "Waiting for" not in visible(client.get(f"/console/{path}/change/"))
