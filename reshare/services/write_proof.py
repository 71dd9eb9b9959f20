"""The proof for auditors about a move, a key or a period, and this vertex's report about it."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from typing import cast
from uuid import UUID

from django.conf import settings
from django.db.models import Q, QuerySet
from msgspec.structs import replace

from audit.models import Decision, Holding
from audit.names import describe_actor
from audit.peer_names import former_cards, peers_by_digits
from audit.services.decisions import REQUEST_REASON
from keys import clock, vertex_identity
from keys.cards.signed import digits_of
from keys.erasures.facts import Claim
from keys.erasures.selectors import claims_about
from keys.models import KeyShare, Receipt, Scheme, Statement
from keys.names import verified_names
from keys.receipts.signed import parse_unverified
from keys.selectors import public_key_hex
from keys.shares.generations import later_keys
from keys.shares.kits import certificates_of
from mpc.identity import decode_keygen_id, encode_keygen_id
from reshare.engine.queries import decisions_about_each
from reshare.evidence.preimages import verified_statement
from reshare.history.reasons import OwnDecision, reasons_for
from reshare.ledger.entries import GenerationEvidence
from reshare.ledger.selectors import KeyLedger, ledgers_with_missing_shares
from reshare.models import Move, MovedKey, Reshare, SharingOrder
from reshare.orders.kits import header_in
from reshare.possession.selectors import held_step, open_holders
from reshare.proofs import lines
from reshare.proofs.evidence import PartyStatements
from reshare.proofs.lines import MAX_RESHARES, EndedCard, Held, KeyLine, MovedLine, MoveLine, RequestReason, ReshareLine
from reshare.proofs.outcomes import DecisionRecord
from reshare.proofs.reading import read
from reshare.proofs.report import Report, report_of
from reshare.services.keys_in_period import keys_in_period
from reshare.services.proof_scopes import Scope
from vertex.errors import ApiError

_COMPLETE = (Reshare.State.COMPLETE, Reshare.State.CLEAN)


def proof_of(scope: Scope) -> str:
    """Return the text of a proof. Raise ApiError if the scope is empty or too large."""
    rows = _loaded(scope.attempts.exclude(rid=None))
    asked = MovedKey.objects.filter(Q(id__in=scope.moved) | Q(id__in=[row.moved_id for row in rows]))
    asked = asked.filter(facts__public_key__regex="^[0-9a-f]{64,66}$")  # a refused request may have named no key
    moved = list(asked.select_related("move", "share").defer("share__sealed_share").order_by("id")[: MAX_RESHARES + 1])
    _check_size(max(len(rows), len(moved)))
    titles, public_keys = _keys(scope, rows, moved)
    in_period = keys_in_period(*scope.period, scope.user) if scope.period else []
    if not (titles or in_period):
        raise ApiError("not_found", f"there is no reshare or move to report for {scope.text}")
    # Each key comes with its whole ledger, so that no narrow scope hides a share or a copy.
    ledger = list(Holding.objects.filter(key_id__in=public_keys).order_by("since", "id"))
    holdings = [holding for holding in ledger if not holding.is_present_share]  # such a row only records a loss
    kits = certificates_of(titles, user=scope.user)
    kit_gids = {header_in(kit).gid for found in kits.values() for kit in found.values()}
    own, inherited = connecting_attempts(public_keys, rows, holdings, kit_gids)
    _check_size(len(rows) + len(own) + len(inherited))
    rows = sorted([*rows, *_loaded(Reshare.objects.filter(id__in=own)), *inherited], key=lambda row: row.created_at)
    keys = {key: _KeyParts(key, title, list(kits[key].values())) for key, title in titles.items()}
    for row in rows:
        keys[_public_key(row)].attempts.append(row)
    for holding in holdings:
        keys[public_keys[holding.key_id]].holdings.append(holding)
    _add_erasures(keys, public_keys)
    for key_ledger in ledgers_with_missing_shares(list(public_keys), scope.user):
        keys[public_keys[key_ledger.share.identity_id]].missing = _missing(key_ledger)
    names = _names({party for key in keys.values() for party in key.parties}, moved, ledger)
    cards = [EndedCard(card.name, card.digits, card.ended_at, card.replaced_by) for card in former_cards()]
    start = lines.Start(f"vertex-moves/{lines.FORMAT}", settings.VERTEX_NAME, clock.now(), scope.text, cards, in_period)
    with_reasons = scope.user is None  # operators don't write them for API users
    history: list[lines.Line] = [*_reshares(rows, with_reasons), *_moves(moved, rows, with_reasons)]
    return lines.encode([start, *(key.line(names) for key in keys.values()), *history])


def report_about(proof: str) -> Report:
    """Verify this vertex's proof as an auditor does, with its own card and its peers' present and former ones."""
    evidence, own = read(proof), vertex_identity.public_pem()
    used = {digits for key in evidence.keys.values() for bound in key.vertices().values() for digits in bound}
    former = {card.digits: card.name for card in former_cards() if card.digits in used}
    cards = {**former, **peers_by_digits(), **({digits_of(own): settings.VERTEX_NAME} if own else {})}
    return report_of(evidence, cards, "writer")


def _loaded(attempts: QuerySet[Reshare]) -> list[Reshare]:
    return list(attempts.select_related("identity").defer("hellos").order_by("created_at", "id")[: MAX_RESHARES + 1])


def _check_size(reshares: int) -> None:
    if reshares > MAX_RESHARES:
        text = f"a report can include at most {MAX_RESHARES:,} reshares: request a shorter period or a single key"
        raise ApiError("bad_request_params", text)


def _public_key(row: Reshare | KeyShare) -> str:
    return public_key_hex(row.scheme, row.public_key) or ""


def _named_key(moved: MovedKey) -> str:
    """Return the public key of a move's key. A joining vertex may have got a BIP340 key with its parity byte."""
    named = str(moved.facts["public_key"])
    return named[-64:] if moved.share and moved.share.scheme == Scheme.BIP340 else named


def _keys(scope: Scope, rows: Sequence[Reshare], moved: Sequence[MovedKey]) -> tuple[dict[str, str], dict[UUID, str]]:
    """Return the title of each public key in a proof, and the public key of each of this vertex's keys in it."""
    titles = {_named_key(key): key.facts["name"] for key in moved}
    titles = {_public_key(row): "a key" for row in rows} | titles
    public_keys = {row.identity_id: _public_key(row) for row in rows}
    asked = [key.share.identity_id for key in moved if key.share]
    shares = KeyShare.objects.filter(identity__in=[*public_keys, *asked, *scope.keys]).exclude(public_key=None)
    for share in shares.order_by("identity", "-created_at").distinct("identity").defer("sealed_share"):
        public_keys[share.identity_id], titles[_public_key(share)] = _public_key(share), share.title
    # A vertex that has left a key and joined it again has two ledgers of it.
    same = KeyShare.objects.filter(public_key__in=shares.values("public_key")).exclude(activated_at=None)
    same = same if scope.user is None else same.filter(user=scope.user)
    for key_id, scheme, public_key in same.values_list("identity", "scheme", "public_key").distinct():
        if (named := public_key_hex(scheme, public_key) or "") in titles:
            public_keys[key_id] = named
    # So does a vertex whose first attempt to join was aborted.
    for earlier, later in later_keys(shares.values("public_key")).items():
        if later in public_keys:
            public_keys[earlier] = public_keys[later]
    return titles, public_keys


@dataclass
class _KeyParts:
    """The rows from which a key's line is made."""

    public_key: str
    title: str
    kits: list[str]
    attempts: list[Reshare] = field(default_factory=list)
    holdings: list[Holding] = field(default_factory=list)
    erasures: list[Claim] = field(default_factory=list)
    missing: lines.MissingShares | None = None

    @cached_property
    def _covered(self) -> list[Holding]:
        """The holdings that stand, and the ended ones of the generations in this proof."""
        gids = {bytes(gid or b"") for row in self.attempts if row.digest for gid in (row.gid, row.new_gid)}
        return [holding for holding in self.holdings if not holding.ended_at or not gids or bytes(holding.gid) in gids]

    @cached_property
    def parties(self) -> set[str]:
        """The parties (hex) that occur in the key's lines."""
        found = {party for row in self.attempts if row.digest for party in (*row.old_parties, *row.new_parties)}
        found.update(party.hex() for kit in self.kits for party in header_in(kit).parties)
        return found.union(bytes(holding.party).hex() for holding in self._covered)

    def line(self, names: Mapping[str, str]) -> KeyLine:
        return KeyLine(
            public_key=self.public_key,
            name=self.title,
            names={party: names[party] for party in sorted(self.parties) if names[party]},
            declarations=[bytes(holding.declaration).hex() for holding in self._covered if holding.declaration],
            held=[_held(holding) for holding in self._covered if not holding.ended_at],
            kits=self.kits,
            reshares=list(dict.fromkeys(row.attempt for row in self.attempts)),
            erasures=self.erasures,
            missing=self.missing,
        )


def _add_erasures(keys: Mapping[str, _KeyParts], public_keys: Mapping[UUID, str]) -> None:
    """Give each key the facts about the erased shares of its generations in this proof."""
    by_gid = {bytes(gid): key for key in keys.values() for row in key.attempts for gid in (row.gid, row.new_gid) if gid}
    unreshared = [key_id for key_id, public_key in public_keys.items() if not keys[public_key].attempts]
    for key_id, gid in KeyShare.objects.filter(identity__in=unreshared, generation=1).values_list("identity", "gid"):
        by_gid[bytes(gid or b"")] = keys[public_keys[key_id]]  # its share may have been deleted
    for claim in claims_about(list(by_gid), with_own_signed=True):
        by_gid[bytes.fromhex(claim.gid)].erasures.append(claim)


def _names(parties: set[str], moved: Sequence[MovedKey], holdings: Sequence[Holding]) -> dict[str, str]:
    """Return the best name for each party (hex): a peer's, the ledger's, or the one that operators were shown."""
    quorums = (key.facts[quorum]["parties"] for key in moved for quorum in ("old", "new"))
    shown = {party: name for quorum in quorums for party, name in quorum.items()}
    names = {party: shown.get(encode_keygen_id(bytes.fromhex(party)), "") for party in parties}
    return (
        names
        | {bytes(holding.party).hex(): holding.holder for holding in holdings if holding.holder}
        | verified_names(parties)
    )


def _held(row: Holding) -> Held:
    party, gid, kind = bytes(row.party).hex(), bytes(row.gid).hex(), cast("lines.Kind", row.kind)
    return Held(party, gid, kind, row.is_old, row.since, row.lost_at, row.threshold, row.stolen_at, row.refused_at)


def _missing(ledger: KeyLedger) -> lines.MissingShares | None:
    if (survival := ledger.survival) is None:
        return None
    holders = {party.hex(): ledger.names.get(encode_keygen_id(party), "") for party in sorted(ledger.missing)}
    gid = bytes(ledger.share.gid or b"").hex()
    return lines.MissingShares(gid, holders, survival.by_shares, survival.lost_vertices, survival.condition)


def _new_holders(row: Reshare) -> lines.HolderClaims | None:
    holders = [
        lines.HolderState(
            party=holder.party.hex(),
            status=holder.status,
            loss=holder.loss,
            is_waived=holder.is_waived,
            proved_at=holder.proved_at,
            asked_since=holder.asked_since,
            is_unresponsive=holder.is_unresponsive,
            warning=holder.warning,
        )
        for holder in open_holders(row)
    ]
    waivers = [
        lines.Waiver(party, waiver["status"], datetime.fromisoformat(waiver["at"]))
        for party, waiver in sorted(row.waivers.items())
    ]
    return lines.HolderClaims(holders, held_step(row), waivers) if holders or waivers else None


def _reshares(rows: Sequence[Reshare], with_reasons: bool) -> Iterator[ReshareLine]:
    described = Statement.objects.filter(digest__in=[row.digest for row in rows if row.digest])
    preimages = {bytes(statement.digest): bytes(statement.preimage) for statement in described}
    stored = defaultdict(list)
    receipts = Receipt.objects.filter(subject__in=[row.rid for row in rows]).order_by("id")
    for rid, encoded in receipts.values_list("subject", "encoded"):
        stored[bytes(rid).hex()].append(bytes(encoded))
    accepted = defaultdict[bytes, set[str]](set)
    for order in SharingOrder.objects.filter(gid__in=[row.gid for row in rows], kind=SharingOrder.Kind.AGREE):
        accepted[bytes(order.gid)].update(order.about.get("unsigned", ()))
    decided = decisions_about_each([row.id for row in rows]) if rows else []
    explained = reasons_for(rows, decided)
    askers = {actor: describe_actor(actor) for actor in {reasons.asked_by for reasons in explained} if actor}
    for row, records, reasons in zip(rows, decided, explained, strict=True):
        unsigned = accepted[_gid(row)].union(row.unsigned if row.identity_id else ())
        line = _reshare(row, preimages.get(bytes(row.digest or b"")), stored[row.attempt], records, unsigned)
        given = _given(decision for decision in reasons.decisions if with_reasons and decision.about == "deletion")
        yield replace(line, asked_by=askers.get(reasons.asked_by or ""), reasons=given)


def _given(decisions: Iterable[OwnDecision]) -> list[lines.GivenReason]:
    answers = (answer for decision in decisions for answer in decision.answers)
    return [
        lines.GivenReason(actor, text) for actor, text in answers if text and actor.startswith(("operator", "admin"))
    ]


def _reshare(
    row: Reshare, preimage: bytes | None, stored: list[bytes], records: list[DecisionRecord], unsigned: Collection[str]
) -> ReshareLine:
    party = bytes(row.identity.public) if row.identity_id else b""  # this vertex had none in an inherited attempt
    own, kept = PartyStatements(), []
    for encoded in stored:
        if preimage and lines.is_evidence(receipt := parse_unverified(encoded), verified_statement(preimage)):
            kept.append(encoded.hex())
            if receipt.party == party:
                own.add(receipt)
    signed = [record for record in records if record.public(party) in own.decisions]
    return ReshareLine(
        public_key=_public_key(row),
        rid=row.attempt,
        state=row.state,
        time=row.created_at,
        preimage=preimage.hex() if preimage else None,
        receipts=kept,
        decisions={party.hex(): signed} if signed else {},
        unsigned_decisions=[record for record in records if record not in signed and record.about == "deletion"],
        unsigned=sorted(decode_keygen_id(flagged).hex() for flagged in unsigned),
        new_holders=_new_holders(row),
    )


def _moves(moved: Sequence[MovedKey], rows: Sequence[Reshare], with_reasons: bool) -> Iterator[MoveLine]:
    last = {row.moved_id: row.attempt for row in sorted(rows, key=lambda row: row.completed_at is not None)}
    keys = defaultdict(list)
    for key in moved:
        reason = key.refused or (None if key.move.state == Move.State.APPROVED else f"it is {key.move.state}")
        keys[key.move].append(MovedLine(_named_key(key), last.get(key.pk), reason))
    records, given = defaultdict(list), defaultdict[UUID, list[lines.GivenReason]](list)
    decisions = Decision.objects.filter(kind="move", subject__in=list(map(str, keys))).defer("statement")
    for row in decisions.order_by("decided_at"):
        if row.decided_by and row.decided_at:
            decided = row.state == Decision.State.TAKEN, row.proposed_by, row.decided_by, row.decided_at
            records[UUID(row.subject)].append(
                DecisionRecord(str(row.id), "move", *decided, bytes(row.statement_hash).hex())
            )
            given[UUID(row.subject)] += _given([OwnDecision.of(row, "move")] if with_reasons else [])
    stated = decisions.values_list("subject", f"statement__{REQUEST_REASON}")
    reasons = {UUID(subject): RequestReason(**reason) for subject, reason in stated if reason}
    for move, found in keys.items():
        yield MoveLine(str(move.id), move.created_at, records[move.id], found, reasons.get(move.id), given[move.id])


def connecting_attempts(
    key_ids: Collection[UUID], asked: Sequence[Reshare], holdings: Sequence[Holding], kit_gids: Collection[bytes]
) -> tuple[list[UUID], list[Reshare]]:
    """Return the other attempts of these keys that a verifier needs: the ids of rows, and unsaved inherited rows.

    They are those of the generations that `asked` or a standing holding is about, and of the generations that connect
    them with each other and with the kits.
    """
    rows = Reshare.objects.filter(identity__in=key_ids).exclude(rid=None).only("rid", "gid", "new_gid", "state")
    own = {row.attempt: row for row in rows}
    known = {row.attempt: row for row in _inherited(holdings, own.values())} | own
    successors = {_gid(row): bytes(row.new_gid or b"") for row in known.values() if row.state in _COMPLETE}
    needed = {*map(_gid, asked), *(bytes(holding.origin) for holding in holdings if not holding.ended_at)}
    named = needed.union(kit_gids)
    for gid in named:
        path = [gid]
        while (following := successors.get(path[-1])) and following not in named:
            path.append(following)
        if following:
            needed.update(path)
    included = {row.attempt for row in asked}
    more = [row for rid, row in known.items() if _gid(row) in needed and rid not in included]
    return [row.id for row in more if row.attempt in own], [row for row in more if row.attempt not in own]


def _inherited(holdings: Sequence[Holding], own: Collection[Reshare]) -> Iterator[Reshare]:
    """Yield the attempts of which this vertex knows only from other vertices' receipts."""
    replaced, dealt = {_gid(row) for row in own if row.state in _COMPLETE}, {bytes(row.new_gid or b"") for row in own}
    unexplained = {
        GenerationEvidence(holding.key_id, bytes(holding.origin)): holding.since
        for holding in holdings
        if holding.is_old and bytes(holding.gid) not in (dealt if holding.kind == Holding.Kind.PARKED else replaced)
    }
    for account, since in unexplained.items():
        for row in account.decided:
            given_up = Reshare.State.ABORTED if row.rid in account.facts.aborted else Reshare.State.SUPERSEDED
            row.state = Reshare.State.COMPLETE if row.rid in account.facts.completed else given_up
            row.created_at = since
            yield row


def _gid(row: Reshare) -> bytes:
    return bytes(row.gid or b"")
