"""A key that survives the loss of a new share must survive the reshare, whatever is lost, by whom, and when.

Each case loses a share, confirms everywhere, restarts all vertices, follows the advice to operators, and then signs.
"""

import re
from contextlib import ExitStack
from itertools import product

import pytest

from keys.accounts.sessions import REFRESH
from reshare.models import Reshare
from reshare.possession.status import holders_now
from tests.keystore.conftest import vault  # noqa: F401
from tests.reshare.history.pages import counts, reshare_url, situation
from tests.reshare.ledger.sites import NAMES
from tests.reshare.possession.matrix import LOSS_BY_NAME, OLD, QUORUMS, STEPS, WAYS, Case, Trial, signs, stored_shares
from tests.reshare.possession.scene import audit_report

pytestmark = pytest.mark.long

IN_CI = {
    "move-2of2-sealed-d-damaged_data_key",
    "room-2of2-stored-d-missing_data_key",
    "room-2of2-stored-a-lost_disk",
    "move-2of2-stored-d-restored_database",
    "move-2of2-voted-a-restored_database",
    "move-2of3-stored-d-missing_data_key",
    "room-2of3-voted-a-damaged_data_key",
    "room-3of3-voted-b-missing_pair_state",
}


def cases():
    """Yield each loss for each quorum, step and new holder, with two reductions that keep the matrix to ten minutes.

    Holder b is left out until a has voted, because until then both have the same role. Rooms and moves alternate,
    because they differ only in who gives the order to confirm. Each loss meets both at each step and holder, and so
    does each quorum.
    """
    for (row, quorum), step, holder, (column, loss) in product(
        enumerate(QUORUMS), STEPS, "abd", enumerate(LOSS_BY_NAME)
    ):
        if holder in QUORUMS[quorum][0] and (holder != "b" or step == "voted"):
            yield Case(WAYS[(row + column) % 2], quorum, step, holder, loss)


CASES = list(cases())
assert set(map(str, CASES)) >= IN_CI


@pytest.fixture(scope="module")
def checkpoints():
    return {}


@pytest.fixture
def trial(case, sites, checkpoints, request):
    proxy = request.getfixturevalue("vault") if case.loss == "stale_vault_reads" else None
    with ExitStack() as stack:
        made = Trial(sites, case, stack, proxy)
        made.prepare(checkpoints)
        yield made


def check_recorded_facts(trial, stored):
    """Check that a quorum signs with the stored bytes, and that each vertex records the same. Return its `gid`."""
    signing = [gid for gid, shares in stored.items() if signs(shares, trial.public_key)]
    assert len(signing) == 1, "exactly one generation of shares must sign"
    is_replaced, intact = signing == [trial.new_gid], trial.intact_holders(stored)
    for name in NAMES:
        row, deletion = trial.row(name), trial.deletion(name)
        if row is None:
            assert name == trial.case.holder
            continue
        if name != trial.case.holder:
            assert (row.state in ("complete", "clean")) == is_replaced, name
        if name in OLD and name != trial.case.holder:
            assert (name not in stored[trial.old_gid]) == (deletion.state == "erased") == is_replaced, name
        elif deletion:
            assert deletion.state != "erased" or (is_replaced and name not in stored[trial.old_gid])
        holders = {trial.sites.owners[holder.party]: holder for holder in holders_now(row)}
        # Once a share is in use, a lost pair state is only a ban. The shares of an aborted reshare don't matter.
        usable = intact if row.state in Reshare.OPEN else stored[trial.new_gid].keys()
        for owner, holder in holders.items() if row.state != "aborted" else ():
            assert holder.status != "lost" or owner not in intact, f"{owner} as seen by {name}"
            assert holder.status != "proved" or owner in usable, f"{owner} as seen by {name}"
        if row.state in Reshare.OPEN:
            blocking = [holder for holder in holders.values() if holder.is_blocking]
            alarms = {"share_missing" if each.loss else "holder_silent" for each in blocking if not each.needs_repair}
            if row.session_id is None and not row.orders:  # without a room it asks nobody, and nothing waits yet
                alarms &= {"share_missing", *row.alarms}
            assert alarms == {"share_missing", "holder_silent"} & set(row.alarms), name
            assert blocking or not (deletion and deletion.held), f"{name} waits without naming a holder"
    return signing[0]


def check_page_and_report(trial, stored, signing):
    """Check what c's operators and auditors read against the shares that sign. Its own vertex loses nothing."""
    row, is_replaced = trial.row("c"), signing == trial.new_gid
    page = trial.sites.visitor("c").get(reshare_url(row), headers={REFRESH: "1"})
    report = audit_report()
    assert (counts(page)[2] >= row.deletions_required) == is_replaced
    assert ("has not been reshared" not in report) == is_replaced
    has_lost_share = len(trial.intact_holders(stored)) < len(row.new_parties)
    if "share missing" in page.text or "MISSING" in report or "share missing" in report:
        assert has_lost_share
    if row.state in Reshare.OPEN and any(holder.is_blocking for holder in holders_now(row)):
        assert re.search(r"lost|silent|pair state|erasing waits|conflict", situation(page)), situation(page)
        assert any(problem in report for problem in ("share missing", "not responding", "pair state missing"))


def must_complete(case):
    """Return whether the reshare must complete despite the loss, so that rejecting every reshare can't pass."""
    if case.step == "sealed":  # before STORED, any trouble may fail the attempt
        return False
    if case.loss in ("stale_vault_reads", "restored_database"):
        return True
    has_spare, can_report = case.quorum == "2of3", case.loss not in ("lost_disk", "cleared_tpm")
    return has_spare and can_report


@pytest.mark.parametrize(
    "case", [pytest.param(case, marks=[pytest.mark.check] if str(case) in IN_CI else []) for case in CASES], ids=str
)
def test_key_survives_the_reshare(trial, case):
    trial.lose()
    trial.vote(OLD)
    trial.wait()
    trial.restart()
    stored = stored_shares(trial.sites)
    check_page_and_report(trial, stored, check_recorded_facts(trial, stored))
    trial.follow_advice(stored)
    stored = stored_shares(trial.sites)
    signing = check_recorded_facts(trial, stored)
    check_page_and_report(trial, stored, signing)
    assert signing == trial.new_gid or not must_complete(case)
    held = [name for name in OLD if name != case.holder and trial.deletion(name).held]
    assert held == [], "the advice must be a way out"
