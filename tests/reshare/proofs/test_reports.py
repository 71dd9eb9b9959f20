"""Tests of the reports about real histories of a key, through the API and the console. One vertex has all parties."""

import html
import re
from datetime import timedelta
from itertools import product

import pytest
from django.urls import reverse
from django.utils import timezone

from audit.models import Holding
from keys import vertex_identity
from keys.models import KeyShare, Operator, Receipt
from keys.shares.copies import declare_copy
from keys.shares.thefts import record_own_theft
from reshare.engine import step_runner
from reshare.models import Move, Reshare
from reshare.proofs import period_report
from reshare.proofs.reading import read
from reshare.services import write_proof
from reshare.services.receive_receipts import bundle_of, receive
from tests.api import error_of
from tests.audit.console import client_of, operators
from tests.decided import abort, confirm, decide
from tests.reshare.moves import approve, ask, reject, wanted
from tests.reshare.requests import new_parties, refresh, reshare

pytestmark = pytest.mark.long

__all__ = ["operators"]
TIME = r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d"


@pytest.fixture
def old(vertex, settings):
    settings.VERTEX_KEYSTORE_UNCOPIED = True
    vertex_identity.ensure_node()
    return vertex.keygen("abc", 2, "bip340")


def report(caller, query=""):
    answer = caller.call(f"GET /report?{query}")
    assert answer.status_code == 200, answer.content
    return answer.json()


def test_leaver_that_rejected_signs_its_rejection_when_it_erases_later(
    vertex, old, admin, operators, settings, monkeypatch
):
    new = [*old[:2], vertex.party("d", "bip340")]
    at_a, at_b, at_d, at_c = (ask(party, wanted(party, old, new)) for party in (*new, old[2]))
    reject(at_c)
    approve(at_b), approve(at_d)
    settings.VERTEX_TWO_PERSON = True
    assert [decide("move", at_a.id, f"operator:{name}") for name in ("operator", "approver")] == [False, True]
    rejected = report(admin, f"move_id={at_c.id}")
    assert (rejected["settled"], "NOT carried out" in rejected["text"]) == (False, True)

    rid = bytes(reshare(vertex, new[:2], new[2:], 2)[0].rid)
    early = report(admin, f"move_id={at_a.id}")
    assert early["verdict"] == "1 of 1 keys are NOT settled"
    assert re.search("leaves, absent from the dealing +no outcome has arrived +MAY STILL EXIST", early["text"])

    monkeypatch.setattr("reshare.tasks.compared", lambda party: True)  # no worker has reconciled this vertex
    receive(rid=rid, bundle=bundle_of(rid), actor="admin")
    vertex.run()
    for query in (f"move_id={at_a.id}", f"key_id={old[0].key_id}", ""):
        late = report(admin, query)
        verdict = "1 of 1 keys have moved, and all their old shares are erased"
        assert late["verdict"] == verdict if query else late["verdict"].startswith(f"Old shares: {verdict}. Current")
        assert re.search(f"leaves.* rejected a request to reshare these shares, {TIME} +erased {TIME}", late["text"])
        assert re.search(
            rf"stays.* two operators \(operator and approver\) approved the reshare, {TIME} ", late["text"]
        )
        assert re.search("joins +the admin token approved the reshare", late["text"])
    for other in (at_b, at_c):
        assert "two operators approved the reshare" in report(admin, f"move_id={other.id}")["text"]
    assert not any(b"approver" in bytes(each.encoded) for each in Receipt.objects.all()), "the relay reads receipts"


def test_report_of_a_key_has_its_refreshes_parked_shares_and_backups(vertex, old, admin):
    parties = new_parties(old, refresh(vertex, old))
    refreshed = report(admin, f"key_id={old[0].key_id}")
    assert refreshed["verdict"] == "1 of 1 keys have new shares, and all their old shares are erased"
    assert "its policy confirmed the deletion" in refreshed["text"]

    rows = reshare(vertex, parties, [], 3)
    confirm(rows[0]), abort(rows[1]), abort(rows[2])
    vertex.run()
    aborted = report(admin, f"key_id={old[0].key_id}")
    assert not aborted["settled"]
    assert re.findall(r"^(Re\w+) \w+: (\w+)$", aborted["text"], re.M) == [
        ("Refresh", "complete"),
        ("Reshare", "aborted"),
    ]
    assert len(re.findall("voted against +the admin token rejected the deletion", aborted["text"])) == 2
    assert re.search("May still exist: parked share at .* may still exist to sign", aborted["text"])

    declare_copy(parties[2].share, "backup")
    assert "current shares exist: 1" in report(admin)["text"]
    for row in reshare(vertex, parties, [], 3)[:2]:
        confirm(row)
    vertex.run()
    assert re.findall("May still exist: (.*?) at", report(admin)["text"]) == ["backup of a share"]


def test_report_of_a_period_has_every_key_with_its_longest_interval_and_its_backups(vertex, old, admin, alice):
    forgotten = vertex.keygen(["alice", "x"], 2, "ed25519")[0].share
    now, titles = (
        timezone.now(),
        [f"{key.hex()[-64:][:12]} " for key in (old[0].share.public_key, forgotten.public_key)],
    )
    KeyShare.objects.filter(scheme="bip340").update(activated_at=now - timedelta(days=45))
    KeyShare.objects.filter(scheme="ed25519").update(activated_at=now - timedelta(days=400))
    nothing = report(admin)
    assert (nothing["verdict"].startswith("Old shares: no key was reshared"), nothing["settled"]) == (True, False)

    parties = new_parties(old, refresh(vertex, old))
    for party, holder in product(parties, parties[:2]):  # each of this vertex's three parties has its own ledger
        about = {"gid": party.share.gid, "origin": party.share.gid, "threshold": 2, "is_old": False, "since": now}
        Holding.objects.create(key_id=party.share.identity_id, party=holder.identity, kind="backup", **about)
    answer = report(admin, f"from={now - timedelta(days=10):%Y-%m-%d}")
    assert answer["verdict"] == (
        "Old shares: 1 of 1 reshared keys have new shares, and all their old shares are erased. Current shares: "
        "[2 keys in use, 1 without a refresh in this period, 1 without enough backups or a drilled kit]"
    )
    assert re.search(rf"{titles[0]} +1 +45 d 0 h +2 \[.*\], 2 needed +none", answer["text"])
    assert re.search(rf"{titles[1]} +0 +400 d 0 h +0, 2 needed +none", answer["text"])
    assert re.search(f"Not refreshed in this period: .* {titles[1].strip()}", answer["text"])

    earlier = read(report(admin, f"until={now - timedelta(days=100):%Y-%m-%d %H:%MZ}")["proof"]).starts[0].keys
    assert [(key.refreshes, round(key.longest_seconds / 86_400)) for key in earlier] == [(0, 300)]
    assert [key.public_key for key in read(report(alice)["proof"]).starts[0].keys] == [forgotten.public_key.hex()]


def test_report_of_a_period_shows_the_trouble_of_keys_without_a_reshare(vertex, old, admin):
    robbed, missing, deleted = (vertex.keygen(["alice", name], 2, "ed25519")[0].share for name in "xyz")
    refresh(vertex, old)
    before = report(admin)["proof"]
    for share in KeyShare.objects.filter(public_key=robbed.public_key):
        record_own_theft(share, actor="admin")
    KeyShare.objects.filter(public_key=missing.public_key).update(suspended=KeyShare.MISSING)
    for share in KeyShare.objects.filter(public_key=deleted.public_key):
        declare_copy(share, "backup")
    KeyShare.objects.filter(public_key=deleted.public_key).update(
        state="erased", erased_at=timezone.now(), sealed_share=None, data_key=None, chain_code=None
    )
    answer = report(admin)
    assert answer["verdict"].endswith("1 with a STOLEN share, 1 with a MISSING share]")
    for words, share in ("STOLEN", robbed), ("MISSING", missing), ("outside this period", deleted):
        assert re.search(rf"{words}: \[[^]]*\] {share.public_key.hex()[:12]}\.", answer["text"]), words
    starts = [read(proof).starts[0] for proof in (answer["proof"], before)]
    assert "1 with a STOLEN share" in period_report.headline(starts) == period_report.headline(starts[::-1])


@pytest.mark.parametrize("robbed", [0, 1])
def test_report_of_a_period_shows_a_theft_from_either_import_of_one_key(vertex, admin, robbed):
    shares = [vertex.keygen(["alice", name], 2, "ed25519")[0].share for name in "xy"]
    KeyShare.objects.update(public_key=shares[0].public_key)  # as two imports of one private key leave them
    for share in KeyShare.objects.filter(gid=shares[robbed].gid):
        record_own_theft(share, actor="admin")
    assert "1 with a STOLEN share" in report(admin)["verdict"]


def test_loss_of_a_present_share_leaves_the_key_settled(vertex, old, admin):
    share = new_parties(old, refresh(vertex, old))[0].share
    present = {"gid": share.gid, "origin": share.gid, "threshold": 2, "is_old": False, "party": old[2].identity}
    Holding.objects.create(
        key_id=share.identity_id, kind="share", since=timezone.now(), lost_at=timezone.now(), **present
    )
    answer = report(admin)
    assert (answer["settled"], answer["only_lost_shares_stand"]) == (True, False)


def test_report_says_that_older_releases_sign_no_outcome(vertex, old, admin, monkeypatch):
    monkeypatch.setattr(step_runner, "outcome_field", lambda *_: {})
    refresh(vertex, old)
    answer = report(admin)
    proven, claims = answer["text"].split("What the file only claims")
    assert (answer["settled"], proven.count("signed no outcome")) == (True, 3)
    assert ("confirmed the" in proven, "confirmed the" in claims, "No card proves" in proven) == (False, True, True)


def test_caller_gets_only_its_own_keys_of_the_period(vertex, old, admin, alice, bob, new_operator, monkeypatch):
    own = vertex.keygen(["alice", "x"], 2, "ed25519")
    refresh(vertex, own)
    parties = new_parties(old, refresh(vertex, old))
    move = ask(parties[0], wanted(parties[0], parties, parties))
    public_key, then = bytes(own[0].share.public_key).hex(), "2020-02-03T23:59:59Z"
    Reshare.objects.filter(scheme="ed25519").update(created_at=then, clean_at=then)
    assert len(read(report(admin)["proof"]).keys) == 2
    for caller, query in ((alice, ""), (alice, f"key_id={public_key}"), (admin, "from=2020-02-03&until=2020-02-03")):
        evidence = read(report(caller, query)["proof"])
        assert (list(evidence.keys), evidence.moves) == ([public_key], []), query
    monkeypatch.setattr(write_proof, "MAX_RESHARES", 4)
    for caller, query, err_type, cause in (
        (bob, "", "not_found", "no reshare or move"),
        (alice, "from=2020-02-04&until=2020-02-05", "not_found", "no reshare or move"),
        (alice, f"move_id={move.id}", "not_found", "no such move"),
        (alice, f"key_id={old[0].key_id}", "key_id_not_exists", "no such key"),
        (new_operator("outsider")[1], "", "not_found", "any group"),
        (admin, "from=03/02/2020", "bad_request_params", "from: this is not a valid time"),
        (admin, "from=2020-02-04&until=2020-02-03", "bad_request_params", "later than `until`"),
        (admin, f"move={move.id}", "bad_request_params", "move_id"),
        (admin, "", "bad_request_params", "at most 4 reshares"),
    ):
        answer = caller.call(f"GET /report?{query}")
        assert (error_of(answer)[1], cause in answer.json()["err_msg"]) == (err_type, True), answer.json()


def test_console_links_to_a_page_with_the_words_of_the_verifier(vertex, old, admin, operators):
    for party in old:
        approve(ask(party, wanted(party, old, old)))
    [row, *_] = reshare(vertex, old, [], 2)
    KeyShare.objects.update(name="<i>x] y")
    earlier = {"gid": bytes(32), "origin": bytes(32), "threshold": 2, "is_old": True, "party": bytes(32), "holder": "z"}
    lost = {"since": timezone.now() - timedelta(days=9), "lost_at": timezone.now()}
    Holding.objects.create(key_id=row.identity_id, kind="share", **earlier, **lost)
    auditor, url, move = client_of("auditor"), reverse("admin:report"), Move.objects.get(user=old[0].user)
    for name, args in {
        "reshare_move_changelist": [],
        "reshare_reshare_changelist": [],
        "reshare_move_change": [move.id],
        "reshare_reshare_change": [row.id],
        "keys_keyshare_change": [row.new_share_id],
    }.items():
        [link] = re.findall(f'href="({url}[^"]*)">Report for', auditor.get(reverse(f"admin:{name}", args=args)).text)
        assert ("What signatures prove" in auditor.get(link).text) == bool(args), name

    def words(text):
        return text[text.index("What may still exist") :].replace("==", "").split()

    page, answer = auditor.get(url, {"move_id": move.id}).text, report(admin, f"move_id={move.id}")
    for each in (page, answer["page"]):
        assert words(html.unescape(re.sub("<[^>]+>", " ", each))) == words(answer["text"])
    assert "[&lt;i&gt;x) y]" in page
    for printed in (page[page.index("<article") :], answer["page"], answer["text"]):
        assert re.search("Cards: the audited vertex.* vertex verify_moves proof.jsonl --cards cards.txt", printed)
    assert re.search(r"NOT settled.*\[z\] +old share .*recorded as lost", answer["text"], re.S)
    download = auditor.get(url, {"move_id": move.id, "download": 1})
    assert download.text.splitlines()[1:] == answer["proof"].splitlines()[1:]
    assert "not a valid time" in auditor.get(url, {"from": "soon", "download": 1}).text
    assert [auditor.get(url, {"key_id": each}).status_code for each in ("", "x", move.id)] == [404] * 3
    Operator.objects.get(username="auditor").groups.clear()
    assert auditor.get(url, {"from": ""}).status_code == 403
