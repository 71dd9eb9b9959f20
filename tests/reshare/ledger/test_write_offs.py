"""Tests of the records that a share was stolen, and that its holder refuses to erase it."""

from collections import Counter

import pytest

from audit.models import Event, Holding
from keys.models import KeyShare
from keys.shares.thefts import record_own_theft
from reshare import selectors
from reshare.models import Reshare
from reshare.orders.rescue import Rescue
from reshare.possession.old_quorum import old_quorum_now
from reshare.proofs.rendering import as_lines
from reshare.services.write_proof import report_about
from tests.api import error_of
from tests.audit.console import client_of
from tests.console.cases import GID, holding, learn_peers, new_key
from tests.console.pages import visible
from tests.decided import abort, decide
from tests.reshare.console import submit_decision
from tests.reshare.ledger.observations import ending_at, proof_at, record, samples, survival_at
from vertex.errors import ApiError


def entries(admin, key):
    """Return the holder, kind and write-offs of each entry in a key's ledger."""
    generations = admin.call(f"GET /keys/{key.id}/ledger").json()["generations"]
    return sorted(
        (entry["holder"], entry["kind"], *(cause for cause in ("lost", "stolen", "refused") if entry[f"{cause}_at"]))
        for generation in generations
        for entry in generation["holdings"]
    )


def test_two_operators_record_their_own_backup_as_stolen(operators, admin, settings):
    key, settings.VERTEX_TWO_PERSON = new_key(), True
    learn_peers()
    backup, page = holding(key, "a", "backup", GID), f"/console/keys/keyshare/{key.id}/change/"
    url = f"/console/audit/decision/about/share_stolen/{backup.id}/"
    assert url in client_of("operator").get(page).content.decode()
    submit_decision(client_of("operator"), url, acknowledged="on")
    assert entries(admin, key) == [(settings.VERTEX_NAME, "backup")]
    submit_decision(client_of("approver"), url, acknowledged="on")
    assert entries(admin, key) == [(settings.VERTEX_NAME, kind, "stolen") for kind in ("backup", "stolen")]
    survives = admin.call(f"GET /keys/{key.id}/ledger").json()["survives"]
    assert (survives["backups"], survives["recorded_lost"], survives["by_shares"]) == (0, 0, 1)
    assert "A current share was stolen" in visible(client_of("viewer").get(page))
    assert "A current share of 1 key was stolen" in visible(client_of("viewer").get("/console/"))


def test_theft_at_a_holder_covers_its_keystore_and_refusal_its_old_entries(operators, admin, settings):
    key, settings.VERTEX_TWO_PERSON = new_key(), False
    learn_peers()
    for name in "bg":
        for kind, gid in (("share", b"\x33" * 32), ("backup", b"\x33" * 32), ("backup", GID), ("export", GID)):
            holding(key, name, kind, gid)
    for route, holder in (("stolen", "beta"), ("refused", "gamma")):
        assert admin.call(f"POST /ledger/{route}", {"holder": holder}).json()["state"] == "taken"
        assert error_of(admin.call(f"POST /ledger/{route}", {"holder": holder}))[1] == "bad_request_params"
    assert entries(admin, key) == [
        *[("beta", "backup")] * 2,
        ("beta", "export"),
        ("beta", "share", "stolen"),
        *[("beta", "stolen", "stolen")] * 2,
        ("gamma", "backup"),
        ("gamma", "backup", "refused"),
        ("gamma", "export"),
        ("gamma", "share", "refused"),
    ]
    shown = admin.call(f"GET /keys/{key.id}/ledger").json()
    assert (shown["old_quorum"], shown["survives"]["recorded_lost"]) == (True, 0)
    states = Counter()
    for (_, _, state), number in samples("vertex_holdings").items():
        states[state] += number
    assert (states["present_stolen"], states["stolen"], states["refused"]) == (1, 2, 2)


def test_first_approval_still_counts_after_the_ledger_stores_the_holders_name(operators, settings):
    key, settings.VERTEX_TWO_PERSON = new_key(), True
    learn_peers()
    holding(key, "g", "share")
    assert not decide("erasure_refused", "holder:gamma", "operator:operator", acknowledged=True)
    Holding.objects.update(holder="gamma")  # as the first comparison with peers does
    assert decide("erasure_refused", "holder:gamma", "operator:approver", acknowledged=True)


@pytest.mark.parametrize(
    ("route", "name", "kind", "is_old"),
    [
        ("refused", "a", "backup", True),
        ("refused", "b", "backup", False),
        ("stolen", "b", "export", True),
        ("lost", "b", "stolen", True),
        ("destroyed", "a", "stolen", True),
    ],
)
def test_statement_that_does_not_fit_an_entry_is_rejected(operators, admin, settings, route, name, kind, is_old):
    key, settings.VERTEX_TWO_PERSON = new_key(), False
    row = holding(key, name, kind) if is_old else holding(key, name, kind, GID)
    assert error_of(admin.call(f"POST /ledger/{row.id}/{route}", {}))[1] == "bad_request_params"
    assert (Holding.objects.get().is_written_off, Holding.objects.get().stated_at) == (False, None)


@pytest.mark.long
def test_stolen_share_outlasts_its_erasure_and_makes_an_old_quorum_with_one_backup(sites):
    sites.generate("abc")
    sites.back_up("b")
    share = sites.at("a").share
    assert [record_own_theft(share, actor="admin") for _ in range(2)] == [True, False]
    assert Event.objects.filter(action="holding.stolen").count() == 1
    assert "is recorded as STOLEN" in " ".join(report_about(proof_at(sites, "a")).warnings)
    sites.reshare("abc", confirming="ac")
    sites.write_letters()
    assert (sites.ledgers("a"), ending_at(sites, "a")) == (["a stolen", "b backup"], ("clean", "", []))
    assert sites.exposure("a").has_old_quorum
    assert not report_about(proof_at(sites, "a")).is_final
    sites.state_destroyed("b", sites.holding("b", "b", "backup"))
    sites.write_letters()
    assert (sites.ledgers("a"), sites.exposure("a").has_old_quorum) == (["a stolen"], False)
    report = report_about(proof_at(sites, "a"))
    assert (report.is_final, report.is_settled) == (True, False)
    assert "Recorded as stolen, and NOT erased" in " ".join(report.warnings)

    sites.become("c")  # a theft that is noticed only after the reshare
    record_own_theft(KeyShare.objects.get(gid=share.gid), actor="admin")
    assert sites.holding("c", "c", "stolen").is_old


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "old_share", "cause", "left"),
    [("erasure_refused", "refused", "erasure refused", []), ("share_stolen", "stolen", "stolen", ["c stolen"])],
)
def test_write_off_ends_the_wait_for_an_erasure(sites, settings, kind, old_share, cause, left):
    settings.VERTEX_KEYSTORE_UNCOPIED = True
    sites.generate("abc")
    sites.down = {"c"}
    sites.reshare("ab", confirming="ab")
    sites.write_letters(1)
    settings.VERTEX_CLEAN_BY = 0
    record(sites, "a", "c", kind)
    assert ending_at(sites, "b") == ("complete", "polled", ["deletions_overdue"])
    assert ending_at(sites, "a") == ("complete", "lost", [])
    page = visible(sites.visitor("a").get(f"/console/reshare/reshare/{Reshare.objects.get().id}/change/"))
    assert ({"refused": "refuses to erase"}.get(old_share, "a thief may have it") in page, "Waiting for" in page) == (
        True,
        False,
    )
    report = report_about(proof_at(sites, "a"))
    assert report.only_lost_shares_stand
    assert f"one obsolete share not erased ({cause})" in report.verdict
    assert "as lost" not in "\n".join(as_lines(report))
    sites.down = set()
    sites.write_letters()
    sites.run()
    assert (sites.ledgers("a"), ending_at(sites, "a")) == (left, ("clean", "", []))


@pytest.mark.long
def test_theft_changes_no_status_in_an_open_reshare_and_permits_no_rescue(sites):
    sites.generate("abc")
    sites.write_letters(1)
    rows = sites.deal("abd")
    sites.become("a")
    before = selectors.reshare_detail(Reshare.objects.get())
    for holder in "bc":
        record(sites, "a", holder, "share_stolen")
    sites.become("a")
    after = selectors.reshare_detail(Reshare.objects.get())
    assert (after["situation"]["phase"], after["alarms"]) == (before["situation"]["phase"], [])
    assert not any(holder.loss for holder in old_quorum_now(Reshare.objects.get()).holders)
    with pytest.raises(ApiError, match="lost"):
        decide(Rescue.name, rows["a"], "admin", acknowledged=True)
    assert survival_at(sites, "a") == (0, 1, "works")
    sites.vote(rows, "ab", abort)
    assert [sites.at(name).state for name in "abc"] == ["active"] * 3


@pytest.mark.long
def test_aborted_reshare_ends_when_a_joiner_refuses_to_erase_its_unused_share(sites):
    sites.generate("abc")
    rows = sites.deal("abd")
    sites.write_letters(1)
    sites.down = {"d"}
    sites.vote(rows, "abc", abort)
    sites.write_letters()
    assert sites.ledgers("a") == ["d parked"]
    assert Reshare.objects.get().ended_at is None
    record(sites, "a", "d", "erasure_refused")
    assert (sites.ledgers("a"), ending_at(sites, "a")) == (["d parked"], ("aborted", "lost", []))
