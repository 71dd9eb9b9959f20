"""The letters by which peers send each other the receipts and declarations that their ledgers lack.

While a holding stands, its vertex sends a digest of that generation's evidence to the key's other holders, ever more
rarely. If the digests differ, both send their evidence. No room is needed, and any letter may be lost.

We compare digests because a restored peer would have lost what it had acknowledged. Open attempts are compared only
if one of the two vertices has a party that is outside the room, or overdue. A vertex first applies its own evidence,
because no digest reveals a receipt that is stored but not applied. That also syncs the two `Key`s of a vertex that
joined twice, which a reshare couldn't do without risking a deadlock.
"""

import time
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import asdict, dataclass, field
from datetime import timedelta
from typing import Any
from uuid import UUID, uuid4

import msgspec
from celery import shared_task
from django.conf import settings
from django.db.models import F, QuerySet
from django.db.models.functions import Least, Now

from audit.holdings import standing, take_due
from audit.models import Holding, Kit
from keys.models import KeyShare
from keys.shares.generations import present_share
from peers import ledger_pacing
from peers.letters.kinds import MAX_LISTED, MAX_POSSESSION, LedgerEvidence, WhichParties
from peers.letters.opening import ReceivedLetter
from peers.letters.sending import send_if_possible
from peers.models import Peer
from peers.parties.exchange import answer_question, question_for
from peers.parties.statements import held_by
from peers.queries import holders_of
from reshare.engine.losses import wake_lost
from reshare.ledger import proofs_by_letter
from reshare.ledger.entries import GenerationEvidence, accounts_of
from reshare.ledger.intake import record_reached, share_between_keys, take_in_worker
from reshare.ledger.proofs_by_letter import Correspondence
from reshare.models import Reshare
from vertex import redis_commands
from vertex.celery import enqueue, enqueue_on_commit
from vertex.liveness import reconciled
from vertex.scheduling import claim_due, lanes

_AT_ONCE = 40  # holdings of one sweep
_MANY = 10  # generations that make a backlog
_LAST_TURN = 3  # a leaver asks for the receipts, gets them, and sends its DELETED
_LETTER_BYTES = 650_000  # of JSON, which the letter's signature encodes once more
_LEFT_TO_ROOM = timedelta(minutes=10)  # how long a reshare counts as new
_A_MINUTE = 20_000  # the work for one peer: 1 for a signature, and 10 for a digest, an entry or a possession message


def sweep(*, has_peers: bool = True) -> None:
    """Have a worker check the holdings and kits that are due. Kits stay due until there is a peer."""
    if ledger_pacing.is_resting():
        return
    holdings = take_due(_AT_ONCE, later=_being_reshared())
    due = sorted({*holdings, *(_take_due_kits(_AT_ONCE) if has_peers else ())})
    generations = [(str(key_id), gid.hex()) for key_id, gid in due]
    if len(generations) >= _MANY:
        ledger_pacing.begin_work()
        enqueue(backlog_task, generations)
    elif generations:
        enqueue(ledger_task, generations)


@shared_task(name="peers.ledger_backlog")
def backlog_task(generations: list[tuple[str, str]]) -> None:
    """Compare many generations, and then let the sweep rest for a multiple of the time that this took.

    When a large move's deadline passes, all its holdings fall due. Comparing them at full speed would keep slow workers
    from the proofs that end them.
    """
    with ledger_pacing.followed_by_rest():
        _send_digests(generations)


def _being_reshared() -> QuerySet[Reshare, Any]:
    """Return the generations on whose new reshare a worker is working right now.

    Their room brings the same receipts at a fraction of the cost. A vertex that is behind differs from all its peers,
    and comparisons with them would keep it from catching up.
    """
    running = Reshare.objects.filter(session__finished_at=None, session__lease_until__gt=Now(), gid__isnull=False)
    return running.filter(created_at__gt=Now() - _LEFT_TO_ROOM).values_list("gid", flat=True)


def on_news(*, key_id: UUID, gid: bytes, **_: Any) -> None:
    """Have a worker compare one generation now. If the task is lost, a sweep does that a little later."""
    enqueue_on_commit(ledger_task, [(str(key_id), gid.hex())])


def _take_due_kits(limit: int) -> list[tuple[UUID, bytes]]:
    """Return the keys and present generations whose kits to compare with peers. The pause doubles up to a day."""
    again_at = Now() + Least(timedelta(days=1), Now() - F("changed_at") + timedelta(seconds=4))
    if not (due := claim_due(Kit.objects.all(), "public_key", limit=limit, due_at=again_at)):
        return []
    shares = KeyShare.objects.filter(public_key__in=[key for (key,) in due], state__in=KeyShare.SIGNING)
    return [(key_id, bytes(gid)) for key_id, gid in shares.values_list("identity_id", "gid") if gid]


@shared_task(name="peers.ledger")
def ledger_task(generations: list[tuple[str, str]]) -> None:
    """Compare a few generations, unless the workers have no time for that. A later sweep then does it."""
    lanes.run("ledger", _send_digests_in_turn, generations)


def _send_digests_in_turn(generations: list[tuple[str, str]]) -> None:
    with ledger_pacing.turn() as has_turn:
        if has_turn:
            _send_digests(generations)


def _send_digests(generations: list[tuple[str, str]]) -> None:
    """Send the digests of these keys' generations to their holders. Ask all peers about parties without a name.

    First apply the evidence that this vertex has stored already, because no peer would send that again.
    """
    for origin in sorted({bytes.fromhex(gid) for _, gid in generations}) if reconciled() else ():
        wake_lost(origin)
        share_between_keys(origin)
    if not (peers := list(Peer.objects.values_list("name", flat=True))):
        return
    letters, unnamed = defaultdict[str, _Comparison](_Comparison), dict[bytes, bytes]()
    for key_id, gid in generations:
        account = GenerationEvidence(UUID(key_id), bytes.fromhex(gid))
        audience = account.audience()
        holders = {bytes(party): name for party, name in holders_of(audience)}
        _name_holders(account, holders)
        correspondence = Correspondence(account.gid, account.signed)
        for name in set(filter(None, holders.values())):
            letters[name].add(account, correspondence, {party for party, holder in holders.items() if holder == name})
        shares = KeyShare.objects.filter(identity=account.key_id).exclude(chain_code=None)
        for code in shares.values_list("chain_code", flat=True)[:1] if audience - holders.keys() else ():
            unnamed |= dict.fromkeys(audience - holders.keys(), bytes(code or b""))
    for name in peers if unnamed else list(letters):
        send_if_possible(name, msgspec.structs.replace(question_for(uuid4(), unnamed), **asdict(letters[name])))


@dataclass
class _Comparison:
    """The fields of `WhichParties` that begin an exchange with one peer."""

    ledger: dict[str, str] = field(default_factory=dict)
    drill_days: dict[str, str] = field(default_factory=dict)
    attempts: dict[str, str] = field(default_factory=dict)
    possession: list[bytes] = field(default_factory=list)
    without_room: list[str] = field(default_factory=list)

    def add(self, account: GenerationEvidence, correspondence: Correspondence, parties: set[bytes]) -> None:
        """Add a generation in which the peer has these parties."""
        gid = account.gid.hex()
        self.ledger[gid] = account.digest
        if account.drill_days:
            self.drill_days[gid] = account.drill_days
        if gid not in self.attempts and correspondence.is_needed_by(parties):
            self.attempts[gid] = account.attempts_digest
            self.possession = [*self.possession, *correspondence.messages_for(parties)][:MAX_POSSESSION]
            self.without_room += [gid] if correspondence.lacks_room else []


def _name_holders(account: GenerationEvidence, holders: Mapping[bytes, str | None]) -> None:
    """Store the names of the holders, so that they outlast the removal of a peer."""
    for row in standing().filter(key_id=account.key_id, origin=account.gid, holder="", party__in=list(holders)):
        Holding.objects.filter(id=row.id).update(holder=holders[bytes(row.party)] or settings.VERTEX_NAME)


def answer(received: ReceivedLetter, letter: WhichParties) -> None:
    """Handle the letter with which a peer begins an exchange. One that has lost a room never waits for a turn."""
    with nullcontext(True) if letter.without_room else ledger_pacing.turn() as has_turn:
        if has_turn:
            answer_question(received, letter)
            first = LedgerEvidence(0, letter.ledger, drill_days=letter.drill_days, attempts=letter.attempts)
            compare(received, first, letter.possession, letter.without_room)


def compare(
    received: ReceivedLetter,
    letter: LedgerEvidence,
    possession: Sequence[bytes] = (),
    without_room: Collection[str] = (),
) -> None:
    """Store a peer's evidence, and answer with this vertex's about the generations that still differ."""
    letter = _without_running_reshares(letter)
    entries, peer = letter.entries, received.peer
    work = 10 * len(letter.digests) + sum(10 + len(entry.receipts) + len(entry.declarations) for entry in entries)
    work += sum(len(entry.later_backups) for entry in entries)
    work += sum(10 * len(entry.kits) + len(entry.drills) + 2 * len(entry.dated_drills) for entry in entries)
    messages = len(possession) + sum(len(entry.reports) for entry in entries)
    if not work or not reconciled() or is_flood(peer, work + 10 * messages):
        return
    take_in_worker(entries, actor=peer.actor)
    proofs_by_letter.receive([bytes.fromhex(gid) for gid in letter.attempts], possession)
    readable = {gid: _accounts_for(peer, gid) for gid in letter.digests if _is_needed(letter, gid)}
    for gid, accounts in readable.items():
        for account in accounts if gid in without_room else ():
            proofs_by_letter.record_outside(account.gid, held_by(peer.name, account.audience()))
        for account in accounts if letter.attempts.get(gid) else ():
            if account.attempts_digest == letter.attempts[gid]:
                record_reached(account.gid, held_by(peer.name, account.audience()))
    if letter.turn < _LAST_TURN:
        for response in _letters(_differences(letter, readable), letter):
            received.answer(response)


def _without_running_reshares(letter: LedgerEvidence) -> LedgerEvidence:
    """Leave out the generations that are being reshared, unless a party is outside the room. The sender retries."""
    gids = {*map(bytes.fromhex, letter.digests.keys() - letter.attempts.keys())}
    running = {bytes(gid).hex() for gid in _being_reshared().filter(gid__in=gids)}
    return msgspec.structs.replace(
        letter,
        digests={gid: digest for gid, digest in letter.digests.items() if gid not in running},
        entries=[entry for entry in letter.entries if entry.gid.hex() not in running],
    )


def _is_needed(letter: LedgerEvidence, gid: str) -> bool:
    """Return whether this vertex has a use for its own account of a generation. The last letter gets no response."""
    return letter.turn < _LAST_TURN or gid in letter.attempts


def is_flood(peer: Peer, number: int) -> bool:
    """Count this much work for a peer's letter, and return whether the peer has asked for too much this minute."""
    name = f"{settings.VERTEX_NAME}:ledger:{peer.id.hex}:{int(time.time() // 60)}"
    read, _ = redis_commands.send(("INCRBY", name, number), ("EXPIRE", name, 120))
    return bool(read > _A_MINUTE)


def _differences(
    letter: LedgerEvidence, readable: Mapping[str, Sequence[GenerationEvidence]]
) -> Iterator[tuple[str, GenerationEvidence | None]]:
    """Yield each generation that differs, with this vertex's account of it.

    A peer outside the key gets the same answer as for an unknown generation.
    """
    for gid, accounts in readable.items():
        if not accounts and not letter.turn:
            yield gid, None
        for account in accounts:
            if (
                account.digest != letter.digests[gid]
                or letter.drill_days.get(gid, account.drill_days) != account.drill_days
                or (gid in letter.attempts and letter.attempts[gid] != account.attempts_digest)
            ):
                yield gid, account


def _accounts_for(peer: Peer, gid: str) -> list[GenerationEvidence]:
    """Return the accounts that a peer may get. A leaver can't know later holders, so it answers all its peers."""
    return [
        account
        for account in accounts_of(bytes.fromhex(gid))
        if held_by(peer.name, account.audience()) or present_share(account.key_id).state in KeyShare.ENDED
    ]


def _letters(
    differences: Iterator[tuple[str, GenerationEvidence | None]], asked: LedgerEvidence
) -> Iterator[LedgerEvidence]:
    """Yield responses that are small enough. A generation's digests travel with its last entry."""
    letter, size = LedgerEvidence(asked.turn + 1), 0
    for gid, account in differences:
        for entry in account.entries(with_open=gid in asked.attempts) if account else ():
            length = len(msgspec.json.encode(entry))
            if letter.entries and (size + length > _LETTER_BYTES or len(letter.entries) == MAX_LISTED):
                yield letter
                letter, size = LedgerEvidence(letter.turn), 0
            letter.entries.append(entry)
            size += length
        letter.digests[gid] = account.digest if account else ""
        if account and account.drill_days:
            letter.drill_days[gid] = account.drill_days
        if gid in asked.attempts:
            letter.attempts[gid] = account.attempts_digest if account else ""
    if letter.digests:
        yield letter
