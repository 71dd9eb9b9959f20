"""The ledger by key, with the names that people and programs need."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import OuterRef, Q, Subquery

from audit.exposure import Exposure, Remains, as_listed, quorums_in_copies
from audit.holdings import exposures, standing
from audit.models import Holding, Kit
from audit.names import ReportedName, uuids_in
from keys.erasures.selectors import claim_data, claims_about
from keys.models import ApiUser, KeyShare, PartyIdentity
from keys.names import names as party_names
from keys.names import verified_names
from keys.safeguards.secret_changes import without_current_backup
from keys.selectors import fields_of, public_key_hex
from keys.shares.generations import later_keys, present_share
from keys.shares.kits import read_kits
from mpc.identity import encode_keygen_id
from mpc.kit.header import OUTSIDE
from mpc.shares import chain_code_hash
from reshare.engine.alarms import missing_shares
from reshare.ledger.keystore_copies import keys_in_copies, uncovered_holdings
from reshare.ledger.kits import StandingKit, with_drills
from reshare.ledger.survival import Survival, survival_of
from reshare.models import Reshare, ShareReport
from reshare.possession.messages import ShareState
from vertex.kits.custodians import fingerprint

MAX_GENERATIONS = 50  # whose erasures one response lists


class KeyLedger(NamedTuple):
    """The ledger of a key. `numbers` has this vertex's number of each generation that it knows, by `gid` in hex."""

    share: KeyShare
    exposure: Exposure[Holding]
    numbers: dict[str, int]
    names: dict[str, str]  # the verified name of each party's vertex, by keygen id
    kits: list[StandingKit]
    reported: dict[str, ReportedName]  # the names that a peer reports for the other parties
    earlier_parties: set[bytes]  # those of this vertex from before it joined the key again
    reports: Sequence[ShareReport] = ()  # those that call a share of the generation of `share` missing
    keystore_copies: Sequence[Holding] = ()  # the erased shares with which copies of keystores could sign
    backup_key_replaced: bool = False  # since this vertex's last backup of `share`

    @property
    def survival(self) -> Survival | None:
        """None unless this vertex has a present share."""
        share = self.share
        if share.state not in KeyShare.SIGNING or share.threshold is None:
            return None
        code = chain_code_hash(bytes(share.chain_code or b""))  # another one gives other derived addresses
        by_kit = any(
            standing_kit.protects and standing_kit.kit.header.chain_code_hash == code for standing_kit in self.kits
        )
        return survival_of(share, self.protecting, self.names, by_kit=by_kit, missing=self.missing)

    @property
    def missing(self) -> set[bytes]:
        """The parties whose present share is missing by their own report, and was not restored from a backup since."""
        restored = [row for row in self.present if row.kind == Holding.Kind.RESTORED and not row.dispute]
        found = {bytes(self.share.identity.public)} if self.share.is_missing else set()
        for report in self.reports:
            since = (row.since for row in restored if bytes(row.party) == bytes(report.party))
            if not any(report.missing_at is not None and time > report.missing_at for time in since):
                found.add(bytes(report.party))
        return found

    @property
    def present(self) -> list[Holding]:
        """The holdings of the generation of `share`."""
        return [holding for holding in self.exposure.holdings if bytes(holding.gid) == bytes(self.share.gid or b"")]

    @property
    def protecting(self) -> list[Holding]:
        """`present`, without this vertex's backups under a replaced backup key, which may be exposed or destroyed."""
        if not self.backup_key_replaced:
            return self.present
        own_backup = bytes(self.share.identity.public), Holding.Kind.BACKUP
        return [holding for holding in self.present if (bytes(holding.party), holding.kind) != own_backup]


def _keygen_ids(share: KeyShare) -> list[str]:
    return [encode_keygen_id(bytes.fromhex(party)) for party in share.parties]


def ledgers_of(shares: Sequence[KeyShare], user: ApiUser | None = None) -> list[KeyLedger]:
    """Return the ledger of each share's key, as operators or this API user see it."""
    later = later_keys([share.public_key for share in shares])
    found = exposures([share.identity_id for share in shares], later)
    rows = [row for exposure in found.values() for row in exposure.holdings]
    copies = {
        key_id: [row for quorum in quorums_in_copies(erased, found[key_id].holdings) for row in quorum.holdings]
        for key_id, erased in uncovered_holdings(found, later).items()
    }
    kits, parties = defaultdict(list), {row.keygen_id for row in rows}.union(*map(_keygen_ids, shares))
    parties.update(row.keygen_id for erased in copies.values() for row in erased)
    for standing_kit in with_drills(read_kits(Q(public_key__in=[share.public_key for share in shares]), user=user)):
        kits[bytes(standing_kit.kit.public_key)].append(standing_kit)
        parties.update(map(encode_keygen_id, standing_kit.kit.header.parties))
    names = {row.keygen_id: row.holder for row in rows if row.holder} | verified_names(parties)
    unverified = party_names({row.keygen_id for row in rows} - names.keys())
    reported = {party: name for party, name in unverified.items() if isinstance(name, ReportedName)}
    known = KeyShare.objects.filter(identity__in=[*found, *later], gid__in={bytes(row.gid) for row in rows})
    numbers = {bytes(gid or b"").hex(): number for gid, number in known.values_list("gid", "generation")}
    earlier = PartyIdentity.objects.filter(id__in=list(later)).values_list("id", "public")
    own = defaultdict(set)
    for key_id, party in earlier:
        own[later[key_id]].add(bytes(party))
    reports = defaultdict(list)
    for report in ShareReport.objects.filter(state=ShareState.MISSING, gid__in=[share.gid for share in shares]):
        reports[bytes(report.gid)].append(report)
    under_former_key = without_current_backup([share.id for share in shares])
    return [
        KeyLedger(
            share=share,
            exposure=found[share.identity_id],
            numbers=numbers,
            names=names,
            kits=kits[bytes(share.public_key or b"")],
            reported=reported,
            earlier_parties=own[share.identity_id],
            reports=reports[bytes(share.gid or b"")],
            keystore_copies=copies[share.identity_id],
            backup_key_replaced=share.id in under_former_key,
        )
        for share in shares
    ]


def ledgers_with_missing_shares(
    key_ids: Collection[UUID] | None = None, user: ApiUser | None = None
) -> list[KeyLedger]:
    """Return the ledgers of the keys in use of which a holder reports a share as missing. The default is all keys."""
    reported = ShareReport.objects.filter(state=ShareState.MISSING).values("gid")
    ids = KeyShare.objects.filter(gid__in=reported).values("id").union(missing_shares().values("id"))
    shares = KeyShare.objects.filter(id__in=ids, state__in=KeyShare.SIGNING)
    shares = shares if key_ids is None else shares.filter(identity__in=key_ids)
    found = list(shares.select_related("identity").defer("sealed_share").order_by("created_at"))
    ledgers = ledgers_of(found, user) if found else []
    return [ledger for ledger in ledgers if (survival := ledger.survival) and survival.missing]


def rejoined_keys() -> dict[UUID, UUID]:
    """Return the `later_keys` of all keys that the ledger lists."""
    is_listed = Q(identity__in=standing().values("key_id")) | Q(identity__in=keys_in_copies())
    with_holdings = KeyShare.objects.filter(is_listed).values("public_key")
    return later_keys(with_holdings.union(Kit.objects.values("public_key")))


def ledgers_of_keys(key_ids: Collection[UUID], user: ApiUser | None = None) -> list[KeyLedger]:
    """Return the ledgers of these `Key`s, in the same order."""
    return ledgers_of(list(map(present_share, key_ids)), user)


def to_data(ledger: KeyLedger) -> dict[str, Any]:
    """Return a key's ledger for the API."""
    share, exposure = ledger.share, ledger.exposure
    times = [*(row.since for row in exposure.holdings), *(standing_kit.kit.since for standing_kit in ledger.kits)]
    times += [row.since for row in ledger.keystore_copies]
    return {
        "key_id": str(share.id),
        "name": share.title,
        "public_key": public_key_hex(share.scheme, share.public_key),
        "could_sign": exposure.could_sign or bool(ledger.kits or ledger.keystore_copies),
        "old_quorum": exposure.has_old_quorum,
        "whole_key": exposure.has_whole_key,
        "since": min(times, default=None),
        "generations": [_generation(generation, ledger) for generation in exposure.generations],
        "kits": kits_of(ledger),
        "keystore_copies": keystore_copies_of(ledger),
        "survives": survival._asdict() if (survival := ledger.survival) else None,
    }


def erasures_of(ledger: KeyLedger) -> dict[str, Any]:
    """Return the facts about the erased shares of a key's latest generations for the API, the newest first."""
    of_key = Q(identity__public__in=[ledger.share.identity.public, *ledger.earlier_parties], gid__isnull=False)
    shares = KeyShare.objects.filter(of_key).order_by("-created_at").values_list("created_at", "gid")
    # A joiner had no share of a reshare's old generation, and a leaver has none of the new one.
    reshares = Reshare.objects.filter(of_key).exclude(new_gid=None).order_by("-created_at")
    limit = MAX_GENERATIONS + 1
    rows: list[tuple[Any, ...]] = [*shares[:limit], *reshares.values_list("created_at", "new_gid", "gid")[:limit]]
    rows.sort(key=lambda row: row[0], reverse=True)
    gids = list(dict.fromkeys(bytes(gid) for _, *named in rows for gid in named))
    claims = sorted(claims_about(gids[:MAX_GENERATIONS]), key=lambda claim: gids.index(bytes.fromhex(claim.gid)))
    return {"erasures": list(map(claim_data, claims)), "erasures_truncated": len(gids) > MAX_GENERATIONS}


def keystore_copies_of(ledger: KeyLedger) -> list[dict[str, Any]]:
    """Return the holders whose keystores' copies could help to sign, for the API and for pages."""
    by_party = defaultdict(list)
    for row in ledger.keystore_copies:
        by_party[bytes(row.party)].append(row)
    return [
        {
            "keygen_id": encode_keygen_id(party),
            "holder": ledger.names.get(encode_keygen_id(party)),
            "here": party in {bytes(ledger.share.identity.public), *ledger.earlier_parties},
            "shares": len(rows),
            "last_erased_at": max(row.ended_at or row.since for row in rows),
        }
        for party, rows in by_party.items()
    ]


def kits_of(ledger: KeyLedger) -> list[dict[str, Any]]:
    """Return a key's kits, for the API and for pages."""
    return [
        {
            "kit_id": standing_kit.kit.id,
            "since": standing_kit.kit.since,
            "threshold": standing_kit.kit.header.threshold,
            "protects": standing_kit.protects,
            "lapses_on": standing_kit.lapses_on,
            "is_lapsing": standing_kit.is_lapsing,
            "custodians": list(_custodians(standing_kit, ledger)),
        }
        for standing_kit in ledger.kits
    ]


def _custodians(listed: StandingKit, ledger: KeyLedger) -> Iterator[dict[str, Any]]:
    share = ledger.share
    present = set(share.parties) - ({bytes(share.identity.public).hex()} if share.state in KeyShare.ENDED else set())
    for number, custodian in enumerate(listed.kit.header.custodians, 1):
        day = listed.agreeing[number].counts_from if number in listed.agreeing else None
        owner = None if custodian.owner == OUTSIDE else encode_keygen_id(custodian.owner)
        yield {
            "fingerprint": fingerprint(custodian.key),
            "keygen_id": owner,
            "holder": ledger.names.get(owner or ""),
            "has_left": owner is not None and custodian.owner.hex() not in present,
            "drilled": number in listed.drilled,
            "drilled_on": day,
            "drill_age": max(0, (listed.today - day).days) if day else None,
        }


def _generation(remains: Remains[Holding], ledger: KeyLedger) -> dict[str, Any]:
    return {
        "gid": remains.gid,
        "generation": ledger.numbers.get(remains.gid),
        "state": remains.state,
        "threshold": remains.threshold,
        "parties": remains.parties,
        "holdings": [_entry(rows, ledger) for rows in as_listed(remains.holdings)],
    }


def _entry(rows: list[Holding], ledger: KeyLedger) -> dict[str, Any]:
    """Return a holding. For an import that several parties may have, prefer this vertex's, and name no holder."""
    first, *others = possible = sorted((_holding(row, ledger) for row in rows), key=lambda holding: not holding["here"])
    if not others:
        return first
    holders = {holding["keygen_id"]: holding["holder"] for holding in possible}
    unnamed = dict.fromkeys(("holder", "reported_holder", "reported_by"))
    return first | unnamed | {"possible_holders": holders, "disputed": any(row.dispute for row in rows)}


def _holding(row: Holding, ledger: KeyLedger) -> dict[str, Any]:
    reported = ledger.reported.get(row.keygen_id)
    return {
        "holding_id": str(row.id),
        "holder": ledger.names.get(row.keygen_id),
        "reported_holder": reported and str(reported),
        "reported_by": reported and reported.reporter,
        "here": bytes(row.party) in {bytes(ledger.share.identity.public), *ledger.earlier_parties},
        "disputed": bool(row.dispute),
        **fields_of(row, "keygen_id", "kind", "count", "since", "lost_at", "stolen_at", "refused_at", "key_absent"),
    }


def names(ids: Collection[str]) -> dict[str, str]:
    """Return the key's name for the id of each holding and kit, and for each generation (hex) with holdings."""
    gids = [bytes.fromhex(text) for text in ids if re.fullmatch("[0-9a-f]{64}", text)]
    first = KeyShare.objects.filter(identity=OuterRef("key_id")).order_by("-created_at").values("name")[:1]
    rows = Holding.objects.filter(Q(id__in=uuids_in(ids)) | Q(origin__in=gids)).annotate(name=Subquery(first))
    found = rows.values_list("id", "origin", "name")
    newest = KeyShare.objects.filter(public_key=OuterRef("public_key")).order_by("-created_at").values("name")[:1]
    kits = Kit.objects.filter(id__in=[gid.hex() for gid in gids]).values_list("id", Subquery(newest))
    of_kits = {kit_id: name or "a key" for kit_id, name in kits}
    return of_kits | {
        identifier: name or "a key" for pk, gid, name in found for identifier in (str(pk), bytes(gid).hex())
    }
