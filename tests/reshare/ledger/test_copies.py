"""Tests of copies in the ledger: each counts at all parties, until its holder states its destruction."""

import re

import pytest

from audit import declarations
from audit.declarations import Declaration
from audit.holdings import totals
from audit.models import Deletion, Holding
from audit.prospects import warnings_about
from keys.exports.backup import parse_content
from keys.models import FinishedCatchUp, ProtocolSession, ShareExport
from keys.shares.copies import declare_copy
from keys.shares.identities import identity_open
from keystore import keystore
from mpc.identity import Identity, decode_keygen_id
from mpc.importing import ImportedKey
from mpc.secret import Secret
from reshare.engine import deletions
from reshare.ledger.entries import LedgerEntry
from reshare.ledger.intake import take
from reshare.ledger.selectors import ledgers_of, ledgers_of_keys, to_data
from reshare.models import Reshare
from reshare.services.decommission import why_kept
from reshare.services.reconcile import reconcile
from reshare.tasks import declare_task
from tests.backups import restore
from tests.console.pages import visible
from tests.decided import abort, decide
from tests.reshare.proofs.made import Made, public, verdict_on
from vertex.errors import ApiError
from vertex.kits.backup_container import Container

pytestmark = pytest.mark.long
IMPORTED = ImportedKey(Secret(bytes([7, *bytes(31)])), Secret(bytes(32)))


def test_backup_of_a_restored_share_and_an_absent_share_are_an_old_quorum(sites):
    sites.generate("abcd", 2)
    sites.restore_share("a", sites.back_up("a"))
    sites.back_up("b")
    sites.down = {"c"}
    rows = sites.deal("abd")
    sites.write_letters(1)
    sites.become("a")
    deletion = Deletion.objects.get(own=True)
    assert [each["kind"] for each in deletion.statement["exports"]] == ["backup, restored"]
    [[warning]] = warnings_about([("deletion", str(deletion.id), deletion.statement)]).values()
    assert warning.text == (
        "An old quorum could continue to sign. 3 old shares could remain, and signing takes 2: "
        "a was restored from a backup, and its old keystore may exist; b has a backup; c has not responded yet."
    )
    sites.vote(rows, "abd")
    assert sites.ledgers("abd") == ["a share", "c share"], "the backups are destroyed, but not the original of a"


def test_backups_of_parties_that_did_not_vote_count_after_a_clean_reshare(sites):
    sites.generate("abc", 3)
    sites.back_up("c")
    sites.reshare("abd", confirming="a")
    assert (sites.ledgers("abcd"), Reshare.objects.get().state) == (["c backup"], "clean")
    assert "record their destruction" in why_kept(sites.at("c").share.identity)
    with pytest.raises(ApiError, match="outstanding copies"):
        sites.state_destroyed("a", sites.holding("a", "c", "backup"))
    standing = sites.holding("c", "c", "backup")
    earlier = LedgerEntry(standing.gid, declarations=[standing.declaration])
    sites.state_destroyed("c", standing)
    sites.write_letters()
    assert (take([earlier], actor="admin"), sites.ledgers("abcd")) == (0, [])


def test_receipt_alone_names_the_copies(sites, monkeypatch):
    monkeypatch.setattr("reshare.protocol.handler.messages_for", lambda row: [])
    sites.generate("ab")
    sites.back_up("b")
    sites.reshare("ab", confirming="a")
    assert sites.holding("a", "b", "backup").declaration is not None


def test_statement_covers_no_later_backup_and_a_restored_database_forgets_none(sites):
    sites.generate("ab")
    before = sites.copy_database("a")
    sites.back_up("a")
    assert decide("copies_destroyed", sites.holding("a", "a", "backup").id, "admin", acknowledged=True)
    stated = sites.copy_database("a")
    sites.back_up("a")
    for copy in (None, stated, before):
        if copy:
            sites.restore_database("a", copy)
        declare_task()
        assert (sites.holding("a", "a", "backup").count, ShareExport.objects.count()) == (2, 2)
    sites.state_destroyed("a", sites.holding("a", "a", "backup"))
    sites.restore_database("a", before)
    sites.deal("ab")
    assert (sites.ledgers("ba"), Deletion.objects.get(own=True).statement["exports"]) == (["a parked", "b parked"], [])


def test_imported_key_counts_through_reshares_until_the_importer_has_destroyed_it(sites):
    sites.generate("ab", imported=IMPORTED)
    assert sites.ledgers("ab") == ["a import"]
    sites.reshare("bc", confirming="a")
    sites.reshare("cd", confirming="b")
    assert (sites.ledgers("abcd"), sites.exposure("d").could_sign) == (["a import"], True)
    sites.state_destroyed("a", sites.holding("a", "a", "import"))
    sites.write_letters()
    assert sites.ledgers("abcd") == []


def test_exported_key_counts_at_its_recipient(vertex):
    a, b = vertex.keygen("ab", 2, "ed25519")
    vertex.export([a, b], b)
    expected = {(each.share.identity_id, b.identity, "export", None) for each in (a, b)}
    for _ in range(2):
        assert set(Holding.objects.values_list("key_id", "party", "kind", "ended_at")) == expected
        forget_the_ledger()
        reconcile()


def test_only_the_holder_can_end_its_copy_and_only_parties_can_declare_one(sites):
    sites.generate("ab", imported=IMPORTED)
    a, share = sites.at("a"), sites.at("b").share
    b, stranger = identity_open(share.identity), Identity(bytes(32))

    def send(signer, **fields):
        declared = Declaration(**{"gid": share.gid, "kind": "import", "since": 1, "serial": 1 << 41} | fields)
        return take([LedgerEntry(share.gid, declarations=[declarations.issue(signer, declared)])], actor="admin")

    with pytest.raises(ApiError, match="not signed by the party"):
        send(b, party=a.identity, destroyed_at=2)
    with pytest.raises(ApiError, match="a witness may declare only"):
        send(b, party=a.identity, destroyed_at=2, witness=b.public)
    assert (send(stranger, party=stranger.public), send(b, party=b.public, gid=bytes(32))) == (0, 0)
    assert sites.ledgers("b") == ["a import"]


def forget_the_ledger():
    """Leave a database that has neither holdings nor finished catch-up jobs, and a journal without declarations."""
    FinishedCatchUp.objects.all().delete()
    Holding.objects.all().delete()
    for name in keystore().journal.list("declared/"):
        keystore().journal.destroy(name)


def test_upgrade_finds_what_an_earlier_release_has_left(sites, monkeypatch):
    monkeypatch.setattr(deletions, "declarations_about", lambda key_id, gid: [])
    sites.generate("ab", imported=IMPORTED)
    sites.vote(sites.deal("ab"), "ab", abort)
    sites.reshare("ab", confirming="a")
    sites.back_up("a")
    sites.back_up("b")
    sites.reshare("ab", confirming="a")
    for name in "ab":
        sites.become(name)
        forget_the_ledger()
        reconcile()
    assert sites.ledgers("a") == ["a import", "b backup", "b import", "b parked"]
    assert all(each.is_old for each in sites.exposure("b").holdings)
    sites.state_destroyed("b", sites.holding("b", "b", "backup"))
    sites.write_letters()
    sites.become("a")
    reconcile()
    assert sites.ledgers("ab") == ["a import", "b import"]


def listed_imports(sites, name):
    """Return the holders of each import that the API, the key's page and the totals show. They must agree."""
    sites.become(name)
    [ledger] = ledgers_of_keys([sites.key_ids[name]])
    entries = [each for generation in to_data(ledger)["generations"] for each in generation["holdings"]]
    page = visible(sites.console(name).get(f"/console/keys/keyshare/{ledger.share.id}/change/"))
    assert page.count("whole key, imported") == sum(each["number"] for each in totals()) == len(entries)
    assert ledger.exposure.has_whole_key == bool(entries)
    parties = [each.get("possible_holders", [each["keygen_id"]]) for each in entries]
    return ["".join(sorted(sites.owners[decode_keygen_id(party)] for party in each)) for each in parties]


@pytest.mark.parametrize("release", ["0.2.0", "0.3.0"])
def test_earlier_import_is_one_copy_until_each_party_that_may_have_it_has_stated_its_destruction(sites, release):
    sites.generate("abc", imported=IMPORTED)
    importer = sites.at("a").identity.hex()
    for name in "abc":
        share = sites.at(name).share
        forget_the_ledger()
        if release == "0.3.0":  # it has declared the key at each party
            declare_copy(share, "import", made=share.activated_at)
        if name == "b":  # only this recipient has named the importer
            ProtocolSession.objects.update(params={"importer": importer})
        reconcile()
        reconcile()
    assert [listed_imports(sites, x) for x in "bc"] == [["a"], ["abc" if release == "0.2.0" else "c"]]
    sites.write_letters()
    assert listed_imports(sites, "a") == ["ac"]
    for name, left in (("c", ["a"]), ("a", [])):
        sites.state_destroyed(name, sites.holding(name, name, "import"))
        sites.write_letters()
        assert [listed_imports(sites, each) for each in "bc"] == [left, left]


def test_import_that_names_its_importer_gets_no_further_holder_at_a_start(sites):
    sites.generate("abc", imported=IMPORTED)
    importer = sites.at("a").identity.hex()
    for name, named in (("a", None), ("b", importer), ("c", None)):
        sites.become(name)
        ProtocolSession.objects.update(params={"importer": named})
        reconcile()
        assert list(Holding.objects.values_list("party", flat=True)) == [bytes.fromhex(importer)]


def test_reader_of_a_backup_cannot_end_it_at_its_vertex_or_use_up_its_serials(sites):
    sites.generate("ab")
    content, share = parse_content(Container.parse(sites.back_up("a")).body)
    serial = sites.holding("a", "a", "backup").serial

    def send(*changes):
        fields = {"party": share.identity, "gid": share.gid, "kind": "backup", "since": 1}
        signed = [declarations.issue(Identity(content.identity), Declaration(**fields | each)) for each in changes]
        return take([LedgerEntry(share.gid, declarations=[each]) for each in signed], actor="admin")

    assert (send({"serial": serial + 1, "destroyed_at": 2}), send({"serial": (1 << 62) - 1})) == (0, 0)
    assert send(*({"serial": serial + each} for each in range(1, 9))) == 1, "only the last one is stored"
    assert sites.ledgers("a") == ["a backup"]


def test_confirmed_deletion_ends_only_the_backups_that_operators_were_shown(sites):
    sites.generate("ab")
    sites.back_up("a")
    declare_copy(sites.at("a").share, "export")
    sites.back_up("b")
    copy = sites.copy_database("b")
    sites.back_up("b")
    sites.restore_database("b", copy)
    sites.reshare("ab", confirming="ab")
    assert sites.ledgers("ab") == ["a export", "b backup"]


def test_report_marks_the_word_of_a_witness_as_a_claim():
    made, stranger = Made(), Identity(bytes(32))
    said = Declaration(
        party=public("a"), gid=made.about.old.gid, kind="export", since=1, serial=0, witness=stranger.public
    )
    text = verdict_on(made.proof(declared=[declarations.issue(stranger, said)]))[1]
    assert re.search(r"exported whole key .*\[the writer's ledger\]", text)


def test_share_restored_at_another_vertex_counts_until_that_vertex_erases_it(sites):
    sites.generate("ab")
    backup = sites.back_up("a")
    sites.restore_share("d", backup)
    sites.write_letters(2)
    sites.down = {"d"}
    sites.reshare("ab", confirming="a")
    assert sites.ledgers("ab") == ["a restored"]
    assert restore(sites.vertex, sites.at("b"), backup).result["err_type"] == "share_superseded"
    sites.delete_share("d")
    sites.down = set()
    sites.write_letters(2)
    assert sites.ledgers("ab") == []


def test_stated_backup_protects_at_no_vertex_although_its_reshare_aborts(sites):
    sites.generate("abc")
    sites.back_up("b")
    rows = sites.deal("abc")
    sites.vote(rows, "b")
    sites.vote(rows, "ac", abort)
    sites.write_letters(1)
    assert [ledgers_of([sites.at(name).share])[0].survival.backups for name in "abc"] == [0, 0, 0]
