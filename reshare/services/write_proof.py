"""The proof for auditors about a move, a key or a period, and this vertex's report about it."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import cast
from uuid import UUID

from django.conf import settings
from django.db.models import Q

from audit.models import Decision, Holding
from audit.peer_names import peers_by_digits
from keys import clock, vertex_identity
from keys.cards.signed import digits_of
from keys.models import KeyShare, Receipt, Scheme, Statement
from keys.names import verified_names
from keys.receipts.signed import parse_unverified
from keys.selectors import public_key_hex
from keys.shares.kits import certificates_of
from mpc.identity import encode_keygen_id
from reshare.engine.queries import decisions_about_each
from reshare.evidence.preimages import verified_statement
from reshare.models import Move, MovedKey, Reshare
from reshare.orders.kits import header_in
from reshare.proofs import lines
from reshare.proofs.evidence import Conduct
from reshare.proofs.lines import MAX_RESHARES, Held, KeyLine, MovedLine, MoveLine, ReshareLine
from reshare.proofs.outcomes import Record
from reshare.proofs.reading import read
from reshare.proofs.report import Report, report_of
from reshare.services.proof_scopes import Scope
from vertex.errors import ApiError


def proof_of(scope: Scope) -> str:
    """Return the text of a proof. Raise ApiError if the scope is empty or too large."""
    attempts = scope.attempts.exclude(rid=None).select_related("identity").defer("hellos")
    rows = list(attempts.order_by("created_at", "id")[: MAX_RESHARES + 1])
    asked = MovedKey.objects.filter(Q(id__in=scope.moved) | Q(id__in=[row.moved_id for row in rows]))
    asked = asked.filter(facts__public_key__regex="^[0-9a-f]{64,66}$")  # a refused request may have named no key
    moved = list(asked.select_related("move", "share").defer("share__sealed_share").order_by("id")[: MAX_RESHARES + 1])
    if max(len(rows), len(moved)) > MAX_RESHARES:
        text = f"a report can have at most {MAX_RESHARES:,} reshares: ask for a shorter period, or for one key"
        raise ApiError("bad_request_params", text)
    keys = list(_keys(scope, rows, moved))
    if not keys:
        raise ApiError("not_found", f"there is no reshare or move to report for {scope.text}")
    start = lines.Start(f"vertex-moves/{lines.FORMAT}", settings.VERTEX_NAME, clock.now(), scope.text)
    return lines.encode([start, *keys, *_reshares(rows), *_moves(moved, rows)])


def report_about(proof: str) -> Report:
    """Verify a proof as an auditor does, with the cards of this vertex and its peers."""
    own = vertex_identity.public_pem()
    return report_of(read(proof), {**peers_by_digits(), **({digits_of(own): settings.VERTEX_NAME} if own else {})})


def _public_key(row: Reshare | KeyShare) -> str:
    return public_key_hex(row.scheme, row.public_key) or ""


def _named_key(moved: MovedKey) -> str:
    """Return the public key of a move's key. A joining vertex may have got a BIP340 key with its parity byte."""
    named = str(moved.facts["public_key"])
    return named[-64:] if moved.share and moved.share.scheme == Scheme.BIP340 else named


def _keys(scope: Scope, rows: Sequence[Reshare], moved: Sequence[MovedKey]) -> Iterator[KeyLine]:
    """Yield each key with its whole ledger, so that no narrow scope hides a share or a copy."""
    titles = {_named_key(each): each.facts["name"] for each in moved}
    titles = {_public_key(row): "a key" for row in rows} | titles
    public_keys = {row.identity_id: _public_key(row) for row in rows}
    asked = [each.share.identity_id for each in moved if each.share]
    shares = KeyShare.objects.filter(identity__in=[*public_keys, *asked, *scope.keys]).exclude(public_key=None)
    for share in shares.order_by("identity", "-created_at").distinct("identity").defer("sealed_share"):
        public_keys[share.identity_id], titles[_public_key(share)] = _public_key(share), share.title
    holdings, parties = defaultdict(list), defaultdict(set)
    for each in Holding.objects.filter(key_id__in=public_keys).order_by("since", "id"):
        holdings[public_keys[each.key_id]].append(each)
        parties[public_keys[each.key_id]].add(bytes(each.party).hex())
    for row in rows:
        parties[_public_key(row)].update(row.old_parties, row.new_parties)
    kits = certificates_of(titles, user=scope.user)
    for public_key, found in kits.items():
        parties[public_key].update(party.hex() for kit in found.values() for party in header_in(kit).parties)
    names = _names(set().union(*parties.values()), moved, [each for found in holdings.values() for each in found])
    for public_key, title in titles.items():
        named = {party: names[party] for party in sorted(parties[public_key]) if names[party]}
        declared = [bytes(each.declaration).hex() for each in holdings[public_key] if each.declaration]
        held = [_held(each) for each in holdings[public_key] if not each.ended_at]
        yield KeyLine(public_key, title, named, declared, held, list(kits[public_key].values()))


def _names(parties: set[str], moved: Sequence[MovedKey], holdings: Sequence[Holding]) -> dict[str, str]:
    """Return the best name for each party (hex): a peer's, the ledger's, or the one that operators were shown."""
    quorums = (each.facts[quorum]["parties"] for each in moved for quorum in ("old", "new"))
    shown = {party: name for quorum in quorums for party, name in quorum.items()}
    names = {party: shown.get(encode_keygen_id(bytes.fromhex(party)), "") for party in parties}
    return names | {bytes(each.party).hex(): each.holder for each in holdings if each.holder} | verified_names(parties)


def _held(row: Holding) -> Held:
    party, gid, kind = bytes(row.party).hex(), bytes(row.gid).hex(), cast("lines.Kind", row.kind)
    return Held(party, gid, kind, row.is_old, row.since, row.lost_at, row.threshold)


def _reshares(rows: Sequence[Reshare]) -> Iterator[ReshareLine]:
    described = Statement.objects.filter(digest__in=[row.digest for row in rows if row.digest])
    preimages = {bytes(each.digest): bytes(each.preimage) for each in described}
    stored = defaultdict(list)
    receipts = Receipt.objects.filter(subject__in=[row.rid for row in rows]).order_by("id")
    for rid, encoded in receipts.values_list("subject", "encoded"):
        stored[bytes(rid).hex()].append(bytes(encoded))
    for row, records in zip(rows, decisions_about_each([row.id for row in rows]) if rows else (), strict=True):
        yield _reshare(row, preimages.get(bytes(row.digest or b"")), stored[row.attempt], records)


def _reshare(row: Reshare, preimage: bytes | None, stored: list[bytes], records: list[Record]) -> ReshareLine:
    party, own, kept = bytes(row.identity.public), Conduct(), []
    for encoded in stored:
        if preimage and lines.is_evidence(receipt := parse_unverified(encoded), verified_statement(preimage)):
            kept.append(encoded.hex())
            if receipt.party == party:
                own.add(receipt)
    signed = [each for each in records if each.public(party) in own.decisions]
    return ReshareLine(
        public_key=_public_key(row),
        rid=row.attempt,
        state=row.state,
        time=row.created_at,
        preimage=preimage.hex() if preimage else None,
        receipts=kept,
        decisions={party.hex(): signed} if signed else {},
        unsigned_decisions=[each for each in records if each not in signed and each.about == "deletion"],
    )


def _moves(moved: Sequence[MovedKey], rows: Sequence[Reshare]) -> Iterator[MoveLine]:
    last = {row.moved_id: row.attempt for row in sorted(rows, key=lambda row: row.completed_at is not None)}
    keys = defaultdict(list)
    for each in moved:
        reason = each.refused or (None if each.move.state == Move.State.APPROVED else f"it is {each.move.state}")
        keys[each.move].append(MovedLine(_named_key(each), last.get(each.pk), reason))
    records = defaultdict(list)
    decisions = Decision.objects.filter(kind="move", subject__in=list(map(str, keys))).defer("statement")
    for row in decisions.order_by("decided_at"):
        if row.decided_by and row.decided_at:
            decided = row.state == Decision.State.TAKEN, row.proposed_by, row.decided_by, row.decided_at
            records[UUID(row.subject)].append(Record(str(row.id), "move", *decided, bytes(row.statement_hash).hex()))
    return (MoveLine(str(move.id), move.created_at, records[move.id], found) for move, found in keys.items())
