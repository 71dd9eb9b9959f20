"""Tests that ledgers and proofs give no all-clear while erased shares may survive in copies of enough keystores."""

import json
from datetime import timedelta

import pytest
from django.db.models.functions import Now
from django.utils import timezone
from msgspec.structs import replace

from audit.holdings import old_quorums
from keys.models import Erasure, KeyShare
from mpc.identity import decode_keygen_id
from node.worker import _prepare
from reshare import verify_moves
from reshare.ledger import files
from reshare.ledger.intake import take
from reshare.models import Reshare
from reshare.services.proof_scopes import scope_of
from reshare.services.write_proof import proof_of
from tests.api import error_of
from tests.audit.console import PASSWORD
from tests.console.pages import visible
from tests.decided import abort, decide, question_hash
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.ledger.claims import announce

LEDGER_PAGE, WARNING = "/console/audit/deletion/", "may survive in copies of"


@pytest.fixture
def declare(sites, settings, monkeypatch):
    """Return a function that gives `VERTEX_KEYSTORE_UNCOPIED` to exactly the named vertices."""
    settings.VERTEX_REPLACE_WORKERS_EVERY = 0  # claims are sent at once
    become, declaring = sites.become, set()

    def become_with_setting(name):
        become(name)
        settings.VERTEX_KEYSTORE_UNCOPIED = name in declaring

    monkeypatch.setattr(sites, "become", become_with_setting)
    return declaring.update


@pytest.fixture
def verify(sites, tmp_path, capsys):
    """Return a function that returns the verifier's exit status and output for a proof."""

    def run(proof):
        (tmp_path / "cards").write_text("\n".join(keys.card(name) for name, keys in sites.cards.items()))
        (tmp_path / "proof").write_text(proof)
        status = verify_moves.main([str(tmp_path / "proof"), "--cards", str(tmp_path / "cards")])
        return status, "".join(capsys.readouterr())

    return run


def proof_at(sites, name):
    return proof_of(scope_of(share=sites.at(name).share))


def listed(sites, admin, name):
    """Return the holders whose keystores' copies `GET /ledger` lists at a vertex."""
    sites.become(name)
    keys = admin.call("GET /ledger").json()["results"]
    assert all(key["could_sign"] and not key["old_quorum"] for key in keys)
    holders = (holder for key in keys for holder in key["keystore_copies"])
    return "".join(sorted(sites.owners[decode_keygen_id(holder["keygen_id"])] for holder in holders))


def state(sites, name, before=None):
    """Let a vertex's operators state that no copy of their keystore from before now exists, and tell its peers."""
    sites.become(name)
    assert decide("keystore_uncopied", (before or timezone.now()).isoformat(), "admin", acknowledged=True)
    announce(sites, name)


@pytest.mark.check
def test_copies_of_keystores_count_until_enough_holders_rule_them_out(sites, declare, verify, admin):
    sites.vote(pending_reshare(sites, "abc", "abd"), "abc")
    status, printed = verify(proof_at(sites, "d"))
    assert status == 5
    assert f"{WARNING} the keystores of a, b, c" in printed
    assert "old shares are erased" not in printed.splitlines()[0]
    assert listed(sites, admin, "d") == "abc"
    report = admin.call("GET /report").json()
    assert (report["settled"], report["keystore_copies_could_sign"]) == (False, True)
    assert (Reshare.objects.get().state, old_quorums()) == ("clean", [])
    for page in (LEDGER_PAGE, f"/console/keys/keyshare/{sites.at('d').key_id}/change/"):
        text = visible(sites.visitor("d").get(page))
        assert (WARNING in text, "Only the current shares" in text) == (True, False)
    assert WARNING not in visible(sites.visitor("d").get("/console/")), "it is no alarm"

    state(sites, "c")
    assert (verify(proof_at(sites, "d"))[0], listed(sites, admin, "d")) == (5, "ab")
    state(sites, "a")
    for name in "ad":  # one holder's copies are too few to sign
        assert (verify(proof_at(sites, name))[0], listed(sites, admin, name)) == (0, "")

    unsigned = [json.loads(line) for line in proof_at(sites, "a").splitlines()]
    for claim in unsigned[1]["erasures"]:
        claim.pop("signature", None)
    assert verify("".join(json.dumps(line) + "\n" for line in unsigned))[0] == 5


@pytest.mark.long
@pytest.mark.parametrize(("declaring", "status", "left"), [("a", 5, "bc"), ("ac", 0, "")])
def test_setting_covers_an_erasure_without_any_letter(sites, declare, verify, admin, declaring, status, left):
    rows = pending_reshare(sites, "abc", "abd")
    declare(declaring)
    sites.vote(rows, "abc")
    assert (verify(proof_at(sites, "d"))[0], listed(sites, admin, "d")) == (status, left)


@pytest.mark.long
def test_statement_covers_only_earlier_erasures(sites, declare, verify, admin):
    sites.generate("ab")
    sites.reshare("ab", confirming="ab")
    between = timezone.now()
    sites.reshare("ab", confirming="ab")
    state(sites, "a", between)
    assert (verify(proof_at(sites, "b"))[0], listed(sites, admin, "b")) == (5, "ab")
    [key] = admin.call("GET /ledger").json()["results"]
    assert [holder["shares"] for holder in key["keystore_copies"]] == [1, 1]
    sites.become("a")
    Erasure.objects.filter(declared_uncopied_at=None).delete()  # an erasure may have no row
    state(sites, "a")
    assert (verify(proof_at(sites, "b"))[0], listed(sites, admin, "b")) == (0, "")


@pytest.mark.long
def test_rotation_of_the_root_key_covers_an_erasure_once_it_is_done(sites, declare, verify, admin):
    sites.vote(pending_reshare(sites, "ab", "ab"), "ab")
    for change, status, left in (({"has_snapshot_protection": True}, 5, "ab"), ({"root_key_rotated_at": Now()}, 0, "")):
        sites.become("a")
        Erasure.objects.update(**change)
        announce(sites, "a")
        for name in "ab":
            assert (verify(proof_at(sites, name))[0], listed(sites, admin, name)) == (status, left)


@pytest.mark.long
def test_file_of_receipts_carries_a_statement_to_a_holder_without_letters(sites, declare, verify, admin):
    sites.vote(pending_reshare(sites, "ab", "ab"), "ab")
    sites.down = {"b"}
    state(sites, "a")
    sites.down = set()
    file = admin.call(f"GET /keys/{sites.at('a').key_id}/ledger/receipts").json()
    *others, last = files.entries_in(file)
    forged = replace(last, erasures=[claim.signed(sites.cards["c"].identity) for claim in last.erasures])
    for entry, new, status, left in ((forged, 0, 5, "ab"), (last, 1, 0, ""), (last, 0, 0, "")):
        sites.become("b")
        assert take([*others, entry], actor="admin") == new
        assert (verify(proof_at(sites, "b"))[0], listed(sites, admin, "b")) == (status, left)


@pytest.mark.long
def test_lost_share_and_one_copied_keystore_are_a_quorum(sites, declare, verify):
    declare("b")
    sites.generate()
    sites.down = {"c"}
    sites.reshare("ab", confirming="ab")
    sites.become("a")
    assert decide("vertex_lost", sites.holding("a", "c", "share").id, "admin", acknowledged=True)
    assert verify(proof_at(sites, "a"))[0] == 5
    state(sites, "a")
    status, printed = verify(proof_at(sites, "a"))
    assert (
        status,
        printed.startswith("1 of 1 keys: one obsolete share lost, too few of any one generation to sign. All other"),
    ) == (4, True)


@pytest.mark.long
def test_unused_new_shares_count_too(sites, declare, verify, admin):
    sites.generate("ab")
    sites.reshare("ab", confirming="ab")
    for name in "ab":
        state(sites, name)
    sites.vote(sites.deal("ab"), "ab", abort)
    sites.write_letters()
    assert (verify(proof_at(sites, "b"))[0], listed(sites, admin, "b")) == (5, "ab")
    state(sites, "a")
    assert (verify(proof_at(sites, "b"))[0], listed(sites, admin, "b")) == (0, "")


@pytest.mark.long
def test_worker_with_the_setting_covers_earlier_erasures(sites, declare, verify):
    sites.vote(pending_reshare(sites, "ab", "ab"), "ab")
    for declaring, status in (("", 5), ("a", 0)):
        declare(declaring)
        sites.become("a")
        _prepare()
        announce(sites, "a")
        assert verify(proof_at(sites, "b"))[0] == status


@pytest.mark.check
def test_statement_needs_two_operators_and_a_time_in_the_past(sites, declare, admin, settings):
    sites.vote(pending_reshare(sites, "abc", "abd"), "abc")
    first, second = sites.console("a", "operator"), sites.console("a", "approver")
    now = timezone.now()
    for before in ("soon", now + timedelta(minutes=1), KeyShare.objects.earliest("created_at").created_at):
        assert error_of(admin.call("POST /ledger/uncopied", {"before": str(before)}))[1] == "bad_request_params"
    settings.VERTEX_TWO_PERSON = True
    assert "Rule out copies" in visible(first.get(LEDGER_PAGE))
    form = "/console/audit/decision/about/keystore_uncopied/new/"
    assert "not a valid time" in first.get(form, {"before": "1/2"}, follow=True).text
    url = first.get(form, {"before": now.isoformat()}).url
    answer = {"decision": "confirm", "reason": "expired", "password": PASSWORD, "acknowledged": "on"}
    answer["statement_hash"] = question_hash("keystore_uncopied", now.isoformat()).hex()
    for browser, is_covered in ((first, False), (second, True)):
        assert browser.post(url, answer).status_code == 302
        assert Erasure.objects.exclude(declared_uncopied_at=None).exists() == is_covered
    assert "Rule out copies" not in visible(first.get(LEDGER_PAGE))
