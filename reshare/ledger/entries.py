"""Entries: the signed evidence about one generation of a key, as letters, rooms and files carry it.

An entry proves itself, so its carrier needs no trust. `reshare.ledger.intake` verifies it.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date
from functools import cached_property
from typing import Annotated, NamedTuple
from uuid import UUID

import msgspec
from django.db.models import Q
from msgspec import Meta

from audit import declarations
from audit.models import Holding
from keys.erasures.facts import Claim
from keys.models import KeyShare
from keys.receipts import receipts
from keys.receipts.queries import receipts_of_each
from keys.receipts.signed import parse_unverified
from keys.shares.kits import read_kits
from mpc.hashing import TH
from reshare.backups.replacement import backups_for_leavers
from reshare.evidence import preimages
from reshare.evidence.counting import attempt_of, rule_receipts
from reshare.evidence.queries import preimages_accepted_or_first
from reshare.ledger import queries
from reshare.ledger.kits import StandingKit, with_drills
from reshare.models import Reshare
from reshare.possession.carried_reports import signed_reports
from reshare.proofs.shares_left import parties_with_new_shares
from reshare.rule import facts
from vertex.errors import ApiError

MAX_RECEIPT_BYTES = 300_000  # of one entry, so that no party can make it too large for a letter
_DECISIVE = (receipts.DELETED, receipts.ABORTED, receipts.FAILED)
_Days = Annotated[dict[str, date], Meta(max_length=receipts.MAX_RECEIPTS)]
_Claims = Annotated[list[Claim], Meta(max_length=receipts.MAX_RECEIPTS)]
_Signed = Annotated[list[bytes], Meta(max_length=receipts.MAX_RECEIPTS)]


class LedgerEntry(msgspec.Struct, frozen=True, omit_defaults=True):
    """An attempt to replace the generation `gid` with its receipts, declarations about it, or a recovery kit."""

    gid: Annotated[bytes, Meta(min_length=32, max_length=32)]
    preimage: bytes | None = None
    receipts: _Signed = []
    declarations: _Signed = []
    kits: _Signed = []  # certificates
    drills: _Signed = []  # without dates
    dated_drills: _Signed = []
    drills_stored_on: _Days = {}  # by `KitDrill.id`
    reports: _Signed = []  # that a holder's share is missing or was found, until an attempt is complete
    later_backups: _Signed = []  # declarations about the generation that has replaced `gid`, for a party that has left
    erasures: _Claims = []  # only in files, about any generation


@dataclass(frozen=True)
class GenerationEvidence:
    """The evidence that this vertex has about one generation of one of its keys. Each part is read at its first use."""

    key_id: UUID
    gid: bytes

    @cached_property
    def encoded(self) -> dict[bytes, receipts.Receipt]:
        """The receipts about this generation by their encoding, the oldest first."""
        return {encoded: parse_unverified(encoded) for encoded in receipts_of_each([self.gid])[0]}

    @cached_property
    def signed(self) -> list[receipts.Receipt]:
        """The receipts about this generation."""
        return list(self.encoded.values())

    @cached_property
    def _preimages(self) -> dict[bytes, bytes]:
        rids = {receipt.subject for receipt in self.signed if receipt.k}
        return preimages_accepted_or_first(rids) if rids else {}

    @cached_property
    def attempts(self) -> list[Reshare]:
        """An unsaved row for each described attempt to replace this generation."""
        found = []
        for _, preimage in sorted(self._preimages.items()):
            with suppress(ApiError):  # a dishonest party has signed a receipt about a key generation
                found.append(preimages.unsaved_row(preimages.verified_statement(preimage)))
        shares = KeyShare.objects.filter(identity=self.key_id).exclude(public_key=None)
        public_key = shares.values_list("public_key", flat=True).first() if found else None
        return [row for row in found if (row.gid, row.public_key) == (self.gid, bytes(public_key or b""))]

    @cached_property
    def facts(self) -> facts.Facts:
        """The outcomes of the attempts."""
        decisive = [receipt for receipt in self.signed if receipt.kind in _DECISIVE]
        counted = [receipt for row in self.attempts for receipt in rule_receipts(row, _about(row, decisive))]
        return facts.count(list(map(attempt_of, self.attempts)), counted)

    @cached_property
    def decided(self) -> list[Reshare]:
        """The attempts that have an outcome, the complete one first."""
        completed = self.facts.completed
        ended = (row for row in self.attempts if completed or row.rid in self.facts.aborted)
        return sorted(ended, key=lambda row: row.rid not in completed)

    @cached_property
    def stored(self) -> list[Reshare]:
        """The attempts whose new shares are all stored. Before that, an absent party could do nothing about one.

        An attempt whose room this vertex has lost counts too, because restored parties may each have one STORED.
        """
        signed = [receipt for receipt in self.signed if receipt.kind == receipts.STORED]
        counted = [each for row in self.attempts for each in rule_receipts(row, _about(row, signed))]
        stored = facts.count(list(map(attempt_of, self.attempts)), counted).stored
        if unstored := [row.rid for row in self.attempts if row.rid not in stored]:
            without_room = Reshare.objects.filter(rid__in=unstored, session=None, ended_at=None)
            stored |= {bytes(rid or b"") for rid in without_room.values_list("rid", flat=True)}
        return [row for row in self.attempts if row.rid in stored]

    @cached_property
    def attempts_digest(self) -> str:
        """A hash of the receipts and losses of the `stored` attempts, or "" without any."""
        signed = {
            (receipt.subject, receipt.party, receipt.kind, receipt.k)
            for row in self.stored
            for receipt in _about(row, self.signed)
        }
        reports = signed_reports(*self._open)
        missing = {(bytes(report.gid), bytes(report.party)) for report in reports if report.is_missing}
        return TH("attempts", msgspec.msgpack.encode([sorted(signed), sorted(missing)])).hex() if signed else ""

    @cached_property
    def _open(self) -> list[Reshare]:
        decided = {row.rid for row in self.decided}
        return [row for row in self.stored if row.rid not in decided]

    @cached_property
    def _holdings(self) -> list[Holding]:
        """This generation's holdings in the ledgers of all keys of this vertex."""
        return list(Holding.objects.filter(origin=self.gid).order_by("serial"))

    @cached_property
    def cleared(self) -> set[bytes]:
        """The new generations (`gid`) of the aborted attempts that have left nothing, according to any key's ledger.

        They need no rows in this key's ledger. A joiner has a new key for each attempt, and would copy all each time.
        """
        by_gid = defaultdict[bytes, list[Holding]](list)
        for holding in self._holdings:
            by_gid[bytes(holding.gid)].append(holding)
        aborted = (row for row in self.decided if row.rid in self.facts.aborted - self.facts.completed)
        new = {bytes(row.new_gid or b""): row for row in aborted}
        return {gid for gid, row in new.items() if _has_left_nothing(row, by_gid[gid], self.signed)}

    @cached_property
    def declared(self) -> list[bytes]:
        """The encoded declarations, including the other keys' about `cleared` generations."""
        rows = [row for row in self._holdings if row.declaration]
        last = {row.place: row for row in rows if row.key_id == self.key_id or bytes(row.gid) in self.cleared}
        return sorted(bytes(row.declaration or b"") for row in last.values())

    @cached_property
    def later_backups(self) -> list[bytes]:
        """The evidence on which a party that has left deletes its automatic backup, while it still has one."""
        files = [declared.party for declared in self._parsed.values() if declared.file and not declared.destroyed_at]
        if not (files and self.facts.completed):
            return []
        return backups_for_leavers(self.decided[0], files)

    @cached_property
    def _parsed(self) -> dict[bytes, declarations.Declaration]:
        return {encoded: declarations.parse(encoded) for encoded in self.declared}

    @cached_property
    def kits(self) -> list[StandingKit]:
        """The key's kits. A replaced generation has only its own, because later ones would show leavers the quorum."""
        shares = KeyShare.objects.filter(identity=self.key_id).exclude(public_key=None)
        share = shares.select_related("user").defer("sealed_share").first()
        found = with_drills(read_kits(Q(public_key=share.public_key), user=share.user)) if share is not None else []
        return [standing for standing in found if standing.kit.header.gid == self.gid or not self.facts.completed]

    @cached_property
    def digest(self) -> str:
        """A hash that is equal at two vertices if neither can learn anything decisive from the other."""
        rids = {row.rid for row in self.decided}
        signed = {
            (receipt.subject, receipt.party, receipt.kind)
            for receipt in self.signed
            if receipt.subject in rids and receipt.kind in _DECISIVE
        }
        declared = {
            (declaration.gid, declaration.party, declaration.kind, declaration.serial)
            for declaration in self._parsed.values()
        }
        kits = sorted((standing.kit.id, sorted(drill.id for drill in standing.drills)) for standing in self.kits)
        later = ["later backups"] if self.later_backups else []
        return TH("account", msgspec.msgpack.encode([sorted(signed), sorted(declared), *kits, *later])).hex()

    @cached_property
    def drill_days(self) -> str:
        """A hash of the days from which drills count, or "" without drills."""
        days = sorted(
            (drill.id, drill.dated is not None, drill.counts_from)
            for standing in self.kits
            for drill in standing.drills
        )
        return TH("drill days", msgspec.msgpack.encode(days)).hex() if days else ""

    def entries(self, *, with_open: bool = False, with_cleared: bool = True) -> Iterator[LedgerEntry]:
        """Yield the evidence, in the order in which another vertex needs it.

        The attempt that has made this generation comes first while a party may not know that its share is active.
        `with_open` adds the attempts without an outcome, and `with_cleared` keeps those that have left nothing.
        """
        making = Reshare.objects.filter(identity=self.key_id, new_gid=self.gid, ended_at=None)
        for row in making.exclude(completed_at=None).defer("hellos"):
            rid = bytes(row.rid or b"")
            yield _entry_of(row, dict(receipts.find(rid)), preimages.stored_preimage(rid))
        rows = [row for row in self.decided if with_cleared or row.new_gid not in self.cleared]
        rows += self._open if with_open else []
        known = [] if self.facts.completed else signed_reports(*rows)
        for row in rows:
            reports = [bytes(report.message or b"") for report in known if bytes(report.gid) in (row.gid, row.new_gid)]
            entry = _entry_of(row, self.encoded, self._preimages[bytes(row.rid or b"")])
            yield msgspec.structs.replace(entry, reports=reports)
        # A vertex that doesn't know automatic backups refuses their entry, so the other declarations have their own.
        if others := [encoded for encoded, declared in self._parsed.items() if declared.file is None]:
            yield LedgerEntry(self.gid, declarations=others[: receipts.MAX_RECEIPTS])
        if files := [encoded for encoded, declared in self._parsed.items() if declared.file is not None]:
            yield LedgerEntry(self.gid, declarations=files[: receipts.MAX_RECEIPTS], later_backups=self.later_backups)
        for standing in self.kits:
            drills = standing.to_pass_on()
            yield LedgerEntry(
                self.gid,
                kits=[bytes(standing.kit.certificate)],
                drills=[bytes(drill.encoded) for drill in drills],
                dated_drills=[bytes(drill.dated) for drill in drills if drill.dated is not None],
                drills_stored_on={drill.id: drill.counts_from for drill in drills if drill.dated is None},
            )

    def audience(self) -> set[bytes]:
        """Return the parties that may learn this evidence: those of this generation, its attempts, and later ones."""
        shares = KeyShare.objects.filter(identity=self.key_id).filter(Q(activated_at__isnull=False) | Q(gid=self.gid))
        if (own := shares.filter(gid=self.gid).only("created_at", "activated_at").first()) is not None:
            # No later generation stems from a share that was never active.
            shares = shares.filter(created_at__gte=own.created_at) if own.activated_at else shares.filter(id=own.id)
        quorums = [*shares.values_list("parties", flat=True).distinct()]
        quorums += [row.old_parties + row.new_parties for row in self.attempts]
        return {bytes.fromhex(party) for parties in quorums for party in parties}


def _about(row: Reshare, signed: Iterable[receipts.Receipt]) -> list[receipts.Receipt]:
    return [receipt for receipt in signed if receipt.subject == row.rid]


def _has_left_nothing(row: Reshare, holdings: Sequence[Holding], signed: Collection[receipts.Receipt]) -> bool:
    """Return whether all holdings of an attempt's new generation have ended, and its receipts revive none."""
    parties = set(map(bytes.fromhex, row.new_parties))
    parked = [holding for holding in holdings if holding.kind == Holding.Kind.PARKED]
    undeclared = parties - {bytes(holding.party) for holding in parked if holding.declaration}
    return (
        all(holding.ended_at is not None for holding in holdings)
        and parties <= {bytes(holding.party) for holding in parked}
        and not parties_with_new_shares(bytes(row.rid or b""), undeclared, signed)
    )


def _entry_of(row: Reshare, signed: Mapping[bytes, receipts.Receipt], preimage: bytes | None) -> LedgerEntry:
    rid, gid, parties = bytes(row.rid or b""), bytes(row.gid or b""), {*row.old_parties, *row.new_parties}
    fitting = {
        encoded: receipt
        for encoded, receipt in signed.items()
        if (receipt.subject, receipt.gid) == (rid, gid) and receipt.party.hex() in parties
    }
    chosen, room = [], MAX_RECEIPT_BYTES
    for encoded in _by_weight(fitting, bytes(row.digest or b""))[: receipts.MAX_RECEIPTS]:
        if len(encoded) <= room:
            chosen.append(encoded)
            room -= len(encoded)
    return LedgerEntry(gid, preimage, chosen)


class _Preference(NamedTuple):
    """The sort key among the receipts of one signer and kind."""

    has_other_digest: bool
    negated_signers: int
    size: int
    encoded: bytes


class _Rank(NamedTuple):
    """The sort key among all receipts. `position` is a receipt's place among those of its signer and kind."""

    position: int
    is_not_deletion: bool
    size: int
    encoded: bytes


def _by_weight(signed: dict[bytes, receipts.Receipt], digest: bytes) -> list[bytes]:
    """Sort receipts so that no party's surplus precedes those that prove the outcome.

    Of each signer and kind, the receipt for the ballot with the most signers comes first.
    """
    votes = {(receipt.kind, receipt.k, receipt.party) for receipt in signed.values() if receipt.digest == digest}
    ballots = Counter((kind, k) for kind, k, _ in votes)

    def preference(encoded: bytes) -> _Preference:
        receipt = signed[encoded]
        return _Preference(receipt.digest != digest, -ballots[receipt.kind, receipt.k], len(encoded), encoded)

    taken, ranked = Counter[tuple[bytes, str]](), []
    for encoded in sorted(signed, key=preference):
        party, kind = signed[encoded].party, signed[encoded].kind
        ranked.append(_Rank(taken[party, kind], kind != receipts.DELETED, len(encoded), encoded))
        taken[party, kind] += 1
    return [rank.encoded for rank in sorted(ranked)]


def accounts_of(gid: bytes) -> list[GenerationEvidence]:
    """Return a generation's account for each key of this vertex that knows the generation."""
    return [GenerationEvidence(key_id, gid) for key_id in sorted(without_retired(queries.keys_that_know(gid)))]


def without_retired(key_ids: set[UUID]) -> set[UUID]:
    """Leave out the keys with which this vertex joined attempts that have left nothing. Keep at least the last one."""
    retired = queries.retired_among(key_ids) if len(key_ids) > 1 else []
    return key_ids.difference(retired) or set(retired[-1:])
