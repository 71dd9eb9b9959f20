"""Tests of the rescue backups of new shares whose old quorum is short."""

import json

import pytest
from django.conf import settings
from django.test import override_settings

from audit.models import Decision, Event, Holding
from console.pages.decisions import decision_url
from keys.calls import worker_calls
from keys.models import KeyShare, Operation, ShareExport
from keys.policies.received_rules import received_rules_attach
from keys.safeguards import stopping
from keys.shares.identities import identity_open
from keystore import keystore
from mpc.errors import Malformed
from mpc.schemes import SCHEMES
from mpc.sealing import unseal
from reshare.engine.executor import advance
from reshare.ledger.decisions import HOLDER
from reshare.possession.old_quorum import old_quorum_now
from reshare.services.receive_receipts import bundle_of, receive
from reshare.services.reconcile import reconcile
from reshare.services.rescue_share import rescue_request, rescue_task
from tests.backups import export, new_operation, restore
from tests.console.pages import visible
from tests.decided import abort, confirm_as_policy, decide
from tests.keys.policed import bind, rule
from tests.life import Party
from tests.reshare.console import submit_decision
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.ledger.test_lost_old_holders import holder, record, strand
from tests.reshare.possession.scene import row_at
from tests.reshare.rescue import backup_key, download, recover_key, rescue, with_backups
from vertex.errors import ApiError
from vertex.kits.backup_container import FORMAT, RESCUE, Container, parse_content
from vertex.kits.backup_open import perform, read_backup_key
from vertex.standalone import Failed

pytestmark = pytest.mark.check


@pytest.fixture
def rows(sites):
    return strand(sites)


def park(sites):
    """Reshare 2 of a, b, c to 2 of a, d, and abort it while c is away. Then b and c die, which a and d record."""
    rows = pending_reshare(sites, "abc", "ad")
    sites.down.add("c")
    sites.vote(rows, "ab", abort)
    sites.down.add("b")
    for name in "bc":
        record(sites, "vertex_lost", name, at="ad")
    assert [row_at(sites, rows, name).new_share.state for name in "ad"] == ["parked"] * 2
    return rows


def reshare_page(sites, rows, name):
    return sites.console(name).get(f"/console/reshare/reshare/{rows[name]}/change/")


def backups(sites, name):
    """Return the holder, the count and `is_old` of each backup in a vertex's ledger."""
    listed = (row for row in sites.exposure(name).holdings if row.kind == "backup")
    return sorted((sites.owners[bytes(row.party)], row.count, row.is_old) for row in listed)


def recorded():
    rows = ShareExport.objects, Holding.objects.filter(kind="backup"), Event.objects.filter(action="share.exported")
    in_journal = [name for name in keystore().journal.list("") if "backup" in name]
    return [*(each.count() for each in (*rows, Decision.objects.filter(kind="rescue", state="used"))), len(in_journal)]


def assert_recovers(sites, rows, files):
    share, recovered = row_at(sites, rows, "a").new_share, recover_key(sites, files)
    group = SCHEMES[share.scheme].group
    secret = group.decode_scalar(bytes.fromhex(recovered["private_key"])[:32])
    assert group.base_mul(secret).to_bytes() == bytes(share.public_key)
    assert recovered["chain_code"] == bytes(share.chain_code).hex()


def test_quarantined_shares_give_the_key_without_identity_key_and_pair_states(sites):
    rows = strand(sites, "ecdsa")
    share = row_at(sites, rows, "d").new_share
    for ref in (share.identity.data_key, share.pairs.get().data_key):
        keystore().keys.destroy(ref)
    assert decision_url("rescue", str(rows["d"])) in reshare_page(sites, rows, "d").text
    assert_recovers(sites, rows, [rescue(sites, name, rows[name]) for name in "ad"])
    sites.become("d")
    assert recorded() == [1] * 5
    event = Event.objects.get(action="share.exported")
    assert (event.actor, event.subject, event.data["export_type"]) == ("operator:operator", str(share.id), "rescue")
    assert Operation.objects.get(action="share.backup").result == {"export_type": "rescue"}


def test_parked_shares_give_the_key_and_their_backups_stay_listed_until_destroyed(sites):
    rows = park(sites)
    assert_recovers(sites, rows, [rescue(sites, name, rows[name]) for name in "ad"])
    sites.write_letters()
    assert backups(sites, "a") == backups(sites, "d") == [("a", 1, True), ("d", 1, True)]
    sites.state_destroyed("d", sites.holding("d", "d", "backup"))
    sites.write_letters()
    assert backups(sites, "a") == backups(sites, "d") == [("a", 1, True)]


@pytest.mark.parametrize("end", ["complete", "complete after an alarm", "aborted"])
def test_backup_is_old_unless_its_share_becomes_active(sites, rows, end):
    rescue(sites, "d", rows["d"])
    assert backups(sites, "d") == [("d", 1, False)]
    if end == "complete after an alarm":
        Holding.objects.filter(kind__in=("parked", "backup")).update(is_old=True)
        sites.down.add("d")
        sites.vote(rows, "a", confirm_as_policy)
        rid = bytes(row_at(sites, rows, "a").rid)
        bundle = bundle_of(rid)
        sites.become("d")
        receive(rid=rid, bundle=bundle, actor="admin")  # all at once, so that d never sees the attempt as committed
        advance(bytes(row_at(sites, rows, "d").identity.public), bytes(row_at(sites, rows, "d").gid))
    elif end == "aborted":
        sites.down.clear()
        record(sites, "vertex_found", "b", at="ad")
        sites.vote(rows, "ab", abort)
    else:
        sites.vote(rows, "a")
    assert row_at(sites, rows, "d").new_share.state == ("discarded" if end == "aborted" else "active")
    assert backups(sites, "d") == [("d", 1, end == "aborted")]


@pytest.mark.parametrize("identity", ["intact", "lost"])
def test_database_restore_cannot_hide_a_rescue_backup(sites, rows, identity):
    earlier = sites.copy_database("d")
    rescue(sites, "d", rows["d"])
    if identity == "lost":
        keystore().keys.destroy(row_at(sites, rows, "d").identity.data_key)
    rescue(sites, "d", rows["d"])
    sites.restore_database("d", earlier)
    reconcile()
    assert (backups(sites, "d"), ShareExport.objects.count()) == ([("d", 2, False)], 2)


def test_file_has_no_identity_key_and_cannot_be_imported(sites, rows):
    file = rescue(sites, "d", rows["d"])
    text, key = json.loads(file.read_text())["key_share"], backup_key(sites, "d")
    content = unseal(read_backup_key(key), Container.parse(text).body, RESCUE)
    assert identity_open(row_at(sites, rows, "d").identity).reveal() not in content
    with pytest.raises(Malformed):
        parse_content(content)
    with pytest.raises(Failed, match="can't be imported"):
        list(perform(backup=file, new=False, key=key, vertex="5c" * 32))
    importer = sites.new_party("c")
    with pytest.raises(ApiError, match="can't be imported"):
        restore(sites.vertex, importer, text)
    relabelled = Container(format=FORMAT, kind="plaintext", body=content).text()
    assert restore(sites.vertex, importer, relabelled).result["err_type"] == "bad_request_params"
    assert not KeyShare.objects.exclude(gid=None).exists()


def test_only_two_operators_get_one_file(sites, rows):
    share = row_at(sites, rows, "d").new_share
    party = Party("d", share.user, share.id, bytes(share.identity.public))
    browsers = {group: sites.console("d", group) for group in ("operator", "approver", "auditor")}
    url = decision_url("rescue", str(rows["d"]))
    with with_backups(sites, "d"):
        with pytest.raises(ApiError, match="admin token names no person"):
            decide("rescue", rows["d"], "admin")
        submit_decision(browsers["operator"], url)
        assert "you proposed this" in submit_decision(browsers["operator"], url).text
        assert "approval is missing" in download(browsers["operator"], rows["d"]).text
        assert "Download the backup" in visible(submit_decision(browsers["approver"], url))
        assert download(browsers["auditor"], rows["d"]).status_code == 403
        with pytest.raises(ApiError, match="quarantined"):
            export(sites.vertex, party)
        with pytest.raises(ApiError, match="approval is missing"):
            rescue_request(operation=new_operation(sites.vertex, party), reshare_id=str(rows["d"]), answer_to=bytes(32))
        with pytest.raises(ApiError, match="already approved"):
            decide("rescue", rows["d"], "operator:operator")
        with override_settings(VERTEX_APPROVAL_LIFE=0):
            assert "approval is missing" in download(browsers["operator"], rows["d"]).text
        assert recorded() == [0] * 5
        assert "key_share" in download(browsers["approver"], rows["d"]).json()
        assert "approval is missing" in download(browsers["operator"], rows["d"]).text
    assert recorded() == [1] * 5


def setting(name, value):
    return lambda share: setattr(settings, name, value)


# Each change, with the words that refuse a proposal, and those of the worker.
CHANGES = {
    "not short": (lambda share: Holding.objects.filter(kind="share").delete(), *["enough old shares"] * 2),
    "active": (lambda share: KeyShare.objects.update(state="active"), *["no quarantined or parked share"] * 2),
    "stop": (lambda share: stopping.stop(actor="system", reason=""), *["is stopped"] * 2),
    "off": (setting("VERTEX_BACKUP", "off"), *["VERTEX_BACKUP=encrypted"] * 2),
    "plaintext": (setting("VERTEX_BACKUP", "plaintext"), *["VERTEX_BACKUP=encrypted"] * 2),
    "other backup key": (setting("VERTEX_BACKUP_PUBLIC_KEY", "5c" * 32), None, "differ from"),
    "rule": (lambda share: bind(share, rule("allowed_actions", actions=["sign"])), "allowed actions", "differ from"),
    "missing share": (lambda share: keystore().keys.destroy(share.data_key), None, "can't be decrypted"),
}


@pytest.mark.parametrize("case", CHANGES)
def test_worker_checks_the_conditions_again(sites, rows, case, monkeypatch):
    change, at_proposal, in_worker = CHANGES[case]
    share, browser, _ = row_at(sites, rows, "d").new_share, sites.console("d"), sites.console("d", "approver")

    def work(operation_id, task):
        change(share)
        rescue_task(str(operation_id))

    with with_backups(sites, "d"), monkeypatch.context() as patched:
        patched.setattr(worker_calls, "queue_task", work)
        assert [decide("rescue", rows["d"], f"operator:{who}") for who in ("operator", "approver")] == [False, True]
        assert "Nothing was downloaded" in download(browser, rows["d"]).text
        assert in_worker in Operation.objects.get(action="share.backup").result["err_msg"]
        assert recorded() == [0] * 5
        if at_proposal is not None:
            with pytest.raises(ApiError, match=at_proposal):
                decide("rescue", rows["d"], "operator:operator")


def test_rate_limit_counts_rescue_backups(sites, rows):
    bind(row_at(sites, rows, "d").new_share, rule("rate", calls=1, seconds=10**7))
    rescue(sites, "d", rows["d"])
    with pytest.raises(AssertionError, match="rule rate: "):
        rescue(sites, "d", rows["d"])


def test_joiner_records_a_leaver_as_lost_and_found_from_the_page(sites):
    rows = pending_reshare(sites, "ab", "ad")
    ledger = sites.ledgers("d")
    for kind, is_short in (("vertex_lost", True), ("vertex_found", False)):
        url = decision_url(kind, holder(sites, "b"))
        assert url in reshare_page(sites, rows, "d").text
        submit_decision(sites.console("d"), url, acknowledged="on")
        assert old_quorum_now(row_at(sites, rows, "d")).is_short is is_short
        assert ('id="rescue"' in reshare_page(sites, rows, "d").text) is is_short
        assert sites.console("d").get("/console/audit/deletion/").status_code == 200
    assert sites.ledgers("d") == ledger
    sites.write_letters()
    sites.become("d")
    assert decide("vertex_lost", HOLDER + "a", "admin", acknowledged=True)
    assert sites.holding("d", "a", "share").lost_at is not None


def test_joiner_must_attach_the_keys_rules_first_and_they_apply(sites):
    sites.generate("ab")
    for name in "ab":
        bind(sites.at(name).share, rule("allowed_actions", actions=["sign", "reshare"]))
    rows = sites.deal("cd")
    record(sites, "vertex_lost", "b", at="d")
    with pytest.raises(ApiError, match="must first attach"):
        rescue(sites, "d", rows["d"])
    received_rules_attach(key_id=row_at(sites, rows, "d").new_share_id, actor="admin")
    with pytest.raises(ApiError) as refused:
        rescue(sites, "d", rows["d"])
    assert refused.value.err_type == "policy_validation_failed"
