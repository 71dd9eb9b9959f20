"""Tests of statements about automatic backups that are forged, or come from a vertex with a wrong clock."""

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from django.db import transaction
from django.db.models.functions import Now
from msgspec.structs import replace

from audit import declarations
from audit.declarations import Declaration, FileState, FileStatement
from audit.models import Holding
from keys import vertex_identity
from keys.receipts.file_signers import with_file_signature
from keys.shares import copies, holdings
from mpc.identity import Identity
from reshare.backups import news
from tests.reshare.ledger.automatic import backups, full, order_deletion, refresh, report_at, shares_in, usable

pytestmark = pytest.mark.long

__all__ = ["backups", "full"]


def test_reader_of_an_old_file_can_neither_claim_a_new_one_nor_end_one(backups, sites, full):
    backups.enable("ab")
    [(content, old)] = shares_in(backups.folder("b"), backups.key).values()
    full.add("b")
    refresh(backups)
    new_gid, stranger = bytes(sites.at("a").share.gid), ec.generate_private_key(ec.SECP256R1())
    serial = max(Holding.objects.values_list("serial", flat=True)) + 1
    claim = Declaration(party=old.identity, gid=new_gid, kind="automatic", since=1, serial=serial)
    for forged in (
        replace(claim, file=FileStatement(FileState.READABLE)),
        replace(claim, gid=old.gid, destroyed_at=1, file=FileStatement(FileState.UNWRITTEN)),
    ):
        for signed in (forged, with_file_signature(forged, stranger)):
            news.take([declarations.issue(Identity(content.identity), signed)])
    backups.sweep("a")
    assert (backups.files("a"), usable(sites, "a")) == ({"a": [1, 2]}, 1)


@pytest.mark.parametrize("signer", ["nobody", "a stranger", "the writer"])
def test_reader_of_an_old_file_cannot_make_a_proof_say_that_it_is_deleted(backups, sites, full, signer):
    backups.enable("ab")
    [(content, old)] = shares_in(backups.folder("b"), backups.key).values()
    full.add("b")
    refresh(backups)
    order_deletion(sites, "a")
    backups.settle()
    sites.become("a")
    serial = max(Holding.objects.values_list("serial", flat=True)) + 1
    gone = FileStatement(FileState.REPLACED, uncopied=True)
    forged = Declaration(
        party=old.identity, gid=old.gid, kind="automatic", since=1, destroyed_at=2, serial=serial, file=gone
    )
    keys = {"a stranger": ec.generate_private_key(ec.SECP256R1()), "the writer": vertex_identity.private_key()}
    encoded = declarations.issue(
        Identity(content.identity), with_file_signature(forged, keys[signer]) if signer in keys else forged
    )
    Holding.objects.filter(party=old.identity, gid=old.gid, kind="automatic").update(
        declaration=encoded, ended_at=Now()
    )
    report = report_at(sites, "a")
    assert (report.is_settled, "May still exist: automatic backup at b" in " ".join(report.warnings)) == (False, True)


def set_clock_of_b_ahead(monkeypatch, settings, minutes=10):
    serial_after = copies._serial_after

    def ahead_at_b(last, now=None):
        ahead = minutes * 60_000 if settings.VERTEX_NAME == "b" else 0
        return max(serial_after(last, now), serial_after(None) + ahead)

    monkeypatch.setattr(copies, "_serial_after", ahead_at_b)


@pytest.mark.parametrize(
    ("read_back_ahead", "is_listed"),
    [(0, True), (4, True), (0, False)],
    ids=["delayed read-back", "read-back by the fast clock", "the withdrawal is the first news of the file"],
)
def test_holder_with_a_fast_clock_can_withdraw_its_file(
    backups, sites, full, monkeypatch, settings, read_back_ahead, is_listed
):
    backups.enable("ab")
    full.add("a")
    refresh(backups)
    assert backups.files("ab") == {"a": [1], "b": [1, 2]}
    sites.become("b")
    share = sites.at("b").share
    with transaction.atomic(), monkeypatch.context() as briefly:
        set_clock_of_b_ahead(briefly, settings, read_back_ahead)
        delayed = copies.declare_file(share.identity, copies.generation_of(share), FileState.READABLE)
    if not is_listed:
        sites.become("a")
        assert Holding.objects.filter(party=share.identity.public, gid=share.gid, kind="automatic").delete()[0] == 1
    set_clock_of_b_ahead(monkeypatch, settings)
    full.add("b")
    for path, (content, _) in shares_in(backups.folder("b"), backups.key).items():
        if content.generation == 2:
            path.unlink()
    backups.sweep("b")
    backups.announce()
    sites.become("a")
    news.take([delayed])
    full.remove("a")
    backups.settle()
    assert backups.files("ab") == {"a": [1, 2], "b": [1]}


def test_deletion_by_a_fast_clock_outranks_a_read_back_that_arrives_later(backups, sites, monkeypatch, settings):
    backups.enable("ab")
    share = sites.at("b").share
    about = share.identity, copies.generation_of(share)
    with transaction.atomic():
        delayed = copies.declare_file(*about, FileState.READABLE)
        set_clock_of_b_ahead(monkeypatch, settings)
        deleted = copies.declare_file(*about, FileState.DELETED)
    sites.become("a")
    file = Holding.objects.filter(party=share.identity.public, kind="automatic")
    assert file.delete()[0] == 1
    news.take([deleted, delayed])
    assert file.values_list("file_state", "ended_at", "declaration").get() == ("pending", None, None)
    backups.settle()
    sites.become("a")
    assert file.get().file_state == "pending"
    monkeypatch.setattr(holdings, "is_from_future", lambda _: False)
    news.take([deleted])
    assert file.get().file_state == "deleted"


def test_holder_with_a_fast_clock_does_not_look_as_if_it_had_no_backup(backups, sites, full, monkeypatch, settings):
    set_clock_of_b_ahead(monkeypatch, settings)
    backups.enable("ab")
    full.add("b")
    refresh(backups)
    backups.settle()
    assert backups.files("ab") == {"a": [1, 2], "b": [1]}
