"""The letters by which peers send each other the receipts and declarations that their ledgers lack.

While a holding stands, its vertex sends a digest of that generation's evidence to the key's other holders, ever more
rarely. If the digests differ, both send their evidence. No room is needed, and any letter may be lost.

We compare digests because a restored peer would have lost what it had acknowledged. Only attempts with an outcome are
passed on, since an open one would make an absent party's share `retiring`. A vertex first applies its own evidence,
because no digest reveals a receipt that is stored but not applied. That also syncs the two `Key`s of a vertex that
joined twice, which a reshare couldn't do without risking a deadlock.
"""

import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta
from uuid import UUID, uuid4

import msgspec
from celery import shared_task
from django.conf import settings
from django.db.models import F
from django.db.models.functions import Least, Now

from audit.holdings import standing, take_due
from audit.models import Holding, Kit
from keys.models import KeyShare
from keys.shares.generations import present_share
from peers.letters.kinds import MAX_LISTED, LedgerEvidence
from peers.letters.opening import ReceivedLetter
from peers.letters.sending import send_if_possible
from peers.models import Peer
from peers.parties.exchange import question_for
from peers.parties.statements import held_by
from peers.queries import holders_of
from reshare.engine.losses import wake_lost
from reshare.ledger.entries import GenerationEvidence, LedgerEntry, accounts_of
from reshare.ledger.intake import share_between_keys, take_in_worker
from vertex import redis_commands
from vertex.celery import enqueue
from vertex.liveness import reconciled
from vertex.scheduling import claim_due

_AT_ONCE = 40  # holdings of one sweep
_LAST_TURN = 3  # a leaver asks for the receipts, gets them, and sends its DELETED
_LETTER_BYTES = 650_000  # of JSON, which the letter's signature encodes once more
_A_MINUTE = 20_000  # the work for one peer: 1 for a signature, and 10 for a digest or an entry


def sweep(*, has_peers: bool = True) -> None:
    """Have a worker check the holdings and kits that are due. Kits stay due until there is a peer."""
    if due := sorted({*take_due(_AT_ONCE), *(_take_due_kits(_AT_ONCE) if has_peers else ())}):
        enqueue(ledger_task, [(str(key_id), gid.hex()) for key_id, gid in due])


def _take_due_kits(limit: int) -> list[tuple[UUID, bytes]]:
    """Return the keys and present generations whose kits to compare with peers. The pause doubles up to a day."""
    again_at = Now() + Least(timedelta(days=1), Now() - F("changed_at") + timedelta(seconds=4))
    if not (due := claim_due(Kit.objects.all(), "public_key", limit=limit, due_at=again_at)):
        return []
    shares = KeyShare.objects.filter(public_key__in=[key for (key,) in due], state__in=KeyShare.SIGNING)
    return [(key_id, bytes(gid)) for key_id, gid in shares.values_list("identity_id", "gid") if gid]


@shared_task(name="peers.ledger")
def ledger_task(generations: list[tuple[str, str]]) -> None:
    """Send the digests of these keys' generations to their holders. Ask all peers about parties without a name.

    First apply the evidence that this vertex has stored already, because no peer would send that again.
    """
    digests, unnamed = defaultdict[str, dict[str, str]](dict), dict[bytes, bytes]()
    drill_days = {}
    for origin in sorted({bytes.fromhex(gid) for _, gid in generations}) if reconciled() else ():
        wake_lost(origin)
        share_between_keys(origin)
    if not (peers := list(Peer.objects.values_list("name", flat=True))):
        return
    for key_id, gid in generations:
        account = GenerationEvidence(UUID(key_id), bytes.fromhex(gid))
        audience = account.audience()
        holders = {bytes(party): name for party, name in holders_of(audience)}
        _name_holders(account, holders)
        for name in filter(None, holders.values()):
            digests[name][gid], drill_days[gid] = account.digest, account.drill_days
        shares = KeyShare.objects.filter(identity=account.key_id).exclude(chain_code=None)
        for code in shares.values_list("chain_code", flat=True)[:1] if audience - holders.keys() else ():
            unnamed |= dict.fromkeys(audience - holders.keys(), bytes(code or b""))
    for name in peers if unnamed else list(digests):
        days = {gid: drill_days[gid] for gid in digests[name] if drill_days[gid]}
        question = question_for(uuid4(), unnamed)
        send_if_possible(name, msgspec.structs.replace(question, ledger=digests[name], drill_days=days))


def _name_holders(account: GenerationEvidence, holders: Mapping[bytes, str | None]) -> None:
    """Store the names of the holders, so that they outlast the removal of a peer."""
    for row in standing().filter(key_id=account.key_id, origin=account.gid, holder="", party__in=list(holders)):
        Holding.objects.filter(id=row.id).update(holder=holders[bytes(row.party)] or settings.VERTEX_NAME)


def compare(
    received: ReceivedLetter,
    digests: Mapping[str, str],
    entries: Sequence[LedgerEntry] = (),
    *,
    turn: int = 0,
    drill_days: Mapping[str, str] = {},
) -> None:
    """Store a peer's entries, and answer with this vertex's evidence about the generations that still differ."""
    work = 10 * len(digests) + sum(10 + len(entry.receipts) + len(entry.declarations) for entry in entries)
    work += sum(10 * len(entry.kits) + len(entry.drills) + 2 * len(entry.dated_drills) for entry in entries)
    if not work or not reconciled() or _is_flood(received.peer, work):
        return
    take_in_worker(entries, actor=received.peer.actor)
    if turn < _LAST_TURN:
        for letter in _letters(_differences(received.peer, digests, drill_days, turn), turn + 1):
            received.answer(letter)


def _is_flood(peer: Peer, number: int) -> bool:
    name = f"{settings.VERTEX_NAME}:ledger:{peer.id.hex}:{int(time.time() // 60)}"
    read, _ = redis_commands.send(("INCRBY", name, number), ("EXPIRE", name, 120))
    return bool(read > _A_MINUTE)


def _differences(
    peer: Peer, digests: Mapping[str, str], drill_days: Mapping[str, str], turn: int
) -> Iterator[tuple[str, GenerationEvidence | None]]:
    """Yield each generation that differs, with this vertex's account of it.

    A peer outside the key gets the same answer as for an unknown generation.
    """
    for gid, digest in digests.items():
        accounts = [account for account in accounts_of(bytes.fromhex(gid)) if _may_read(peer, account)]
        if not accounts and not turn:
            yield gid, None
        for account in accounts:
            if account.digest != digest or drill_days.get(gid, account.drill_days) != account.drill_days:
                yield gid, account


def _may_read(peer: Peer, account: GenerationEvidence) -> bool:
    """Return whether a peer may get an account. A leaver can't know later holders, so it answers all its peers."""
    return bool(held_by(peer.name, account.audience())) or present_share(account.key_id).state in KeyShare.ENDED


def _letters(differences: Iterator[tuple[str, GenerationEvidence | None]], turn: int) -> Iterator[LedgerEvidence]:
    """Yield letters that are small enough. A generation's digest travels with its last entry."""
    letter, size = LedgerEvidence(turn), 0
    for gid, account in differences:
        for entry in account.entries() if account else ():
            length = len(msgspec.json.encode(entry))
            if letter.entries and (size + length > _LETTER_BYTES or len(letter.entries) == MAX_LISTED):
                yield letter
                letter, size = LedgerEvidence(turn), 0
            letter.entries.append(entry)
            size += length
        letter.digests[gid] = account.digest if account else ""
        if account and account.drill_days:
            letter.drill_days[gid] = account.drill_days
    if letter.digests:
        yield letter
