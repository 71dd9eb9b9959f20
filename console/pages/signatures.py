"""The last signatures on a key's page: what each one does, and how far a wallet's transaction has come."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import reduce
from operator import or_
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Q
from django.utils.safestring import SafeString

from audit.models import Decision, Event
from audit.names import uuids_in
from console.chains.table import hints_of
from console.pages.payments import effects_of
from console.toolkit.phrases import html
from keys.address_book.vocabulary import vocabularies
from keys.address_book.wording import Wording
from keys.chains.phrases import capitalized
from keys.effects import effects_for_log, effects_in
from keys.models import KeyShare, ProtocolSession
from keys.sessions.signing_requests import items_of
from transactions.effects import ChainId, Effect
from transactions.ethereum import checksum_address, keccak256
from wallets.ethereum.payments.nonces import holders
from wallets.ethereum.payments.states import Status, statuses
from wallets.models import Payment

_RELEASE_DISTANCE = 5_000  # number of events before a signature in which the page looks for its release
_APPROVALS = 50  # number of a key's latest approved calls in which the page looks for a signature's transaction
_PAYMENTS = 50  # number of an account's highest nonces in which the page looks for a signature's payment


class Sent(NamedTuple):
    """A transaction that this vertex sends for a wallet. If another version has paid it, `hash` is that one's."""

    payment_id: UUID
    hash: str
    nonce: int | None
    state: str
    may_change: bool  # whether the state is an outcome that is not final


class Signed(NamedTuple):
    """The event of a signature, the sentence for its effects, and the peer that asked. Unknown texts are empty.

    `more` is the number of further requests if a whole batch has failed.
    """

    event: Event
    payment: SafeString | str
    peer: str
    more: int
    sent: Sent | None


class _Request(NamedTuple):
    effects: Sequence[Effect] = ()
    sender: str = ""
    more: int = 0


def with_payments(share: KeyShare, events: Sequence[Event]) -> list[Signed]:
    """Return what is known about the events of a key's signatures. The number of queries is fixed."""
    ids = uuids_in([event.data.get("session", "") for event in events])
    sessions = {str(each.pk): each for each in ProtocolSession.objects.filter(pk__in=ids).only("params", "peer")}
    known = {event: _of_session(share, event, sessions.get(event.data.get("session"))) for event in events}
    for find in (_released, _approved):
        if unknown := [event for event in events if "digest" in event.data and not known[event].effects]:
            known |= find(unknown)
    words = vocabularies(
        [(event.subject, request.effects) for event, request in known.items()],
        [(event.subject, request.sender) for event, request in known.items() if request.sender],
    )
    sent = _sent({(effect.chain, each.sender) for each in known.values() for effect in each.effects})
    peers = {session_id: session.peer for session_id, session in sessions.items()}
    return [
        Signed(
            event,
            html(capitalized(Wording(effects, words[event.subject], sender=sender).phrase())) if effects else "",
            event.data.get("peer") or peers.get(event.data.get("session"), ""),
            more,
            sent.get((sender, event.data.get("digest"))) if event.action == "sign.done" else None,
        )
        for event, (effects, sender, more) in known.items()
    ]


def _of_session(share: KeyShare, event: Event, session: ProtocolSession | None) -> _Request:
    """Return the request of an event. An event without a digest is about all requests of its session."""
    digest = event.data.get("digest")
    items = [item for item in (items_of(session) if session else ()) if "digest" in item]
    if not (items := [item for item in items if digest in (None, item["digest"])]):
        return _Request()
    if digest is not None:
        # Several accounts may sign one message in a batch. Their events are equal, so take the accounts in turn.
        items = [items[event.seq % len(items)]]
    sender = effects_for_log(share, items[0], items[0].get("path", ())).get("sender", "")
    return _Request(effects_in(items[0]) or _outlined(items[0].get("payment")), sender, len(items) - 1)


def _outlined(payment: Mapping[str, Any] | None) -> Sequence[Effect]:
    """Return the effects for the entry `payment`, which a session of an older release has instead of `effects`."""
    if payment is None:
        return ()
    chain = int(payment["chain"]) if payment["chain"] is not None else None
    to = checksum_address(bytes.fromhex(payment["to"])) if payment["to"] is not None else ""
    transfer = Effect(kind="transfer", chain=chain, amount=int(payment["value"]), to=to)
    if to and not payment["bytes_of_data"]:
        return [transfer]
    deed = Effect(kind="other" if to else "deploy", chain=chain, contract=to)
    return [deed, transfer] if transfer.amount else [deed]


def _released(events: Sequence[Event]) -> dict[Event, _Request]:
    """Return the requests that the releases of these signatures have recorded."""
    near = reduce(
        or_, (Q(subject=each.subject, seq__range=(each.seq - _RELEASE_DISTANCE, each.seq)) for each in events)
    )
    digests = [event.data["digest"] for event in events]
    found = Event.objects.filter(near, action="sign.released", data__digest__in=digests, data__has_key="effects")
    released = {
        (data.get("session"), data["digest"]): _Request(effects_in(data), data.get("sender", ""))
        for data in found.values_list("data", flat=True)
    }
    return {event: released.get((event.data.get("session"), event.data["digest"]), _Request()) for event in events}


def _approved(events: Sequence[Event]) -> dict[Event, _Request]:
    """Return the requests of these signatures that operators have approved."""
    key_ids = {event.subject for event in events}
    used = Decision.objects.filter(kind="call", state=Decision.State.USED, statement__key_id__in=key_ids)
    statements = used.order_by("-created_at").values_list("statement", flat=True)[:_APPROVALS]
    approved = {
        hints_of(effects[-1].chain).logged_digest(each): effects for each in statements if (effects := effects_of(each))
    }
    return {event: _Request(approved.get(event.data["digest"], ())) for event in events}


def _sent(accounts: Collection[tuple[ChainId | None, str]]) -> dict[tuple[str, str | None], Sent]:
    """Return the latest transactions that this vertex watches for pairs of chain and sender, by sender and digest."""
    latest = [
        holders(chain, sender).exclude(signed=None).order_by("-nonce")[:_PAYMENTS]
        for chain, sender in accounts
        if sender and isinstance(chain, int)
    ]
    payments: Iterable[Payment] = latest[0].union(*latest[1:], all=True) if latest[1:] else next(iter(latest), ())
    found = statuses({each.payment_id for each in payments})
    return {
        (each.sender, keccak256(bytes(each.message or b"")).hex()): _version_sent(each, found[each.payment_id])
        for each in payments
        if each.payment_id in found
    }


def _version_sent(version: Payment, status: Status) -> Sent:
    """Return a version with its own outcome, because a replacement can be paid although its original is not."""
    has_run = version.outcome in (Payment.Outcome.PAID, Payment.Outcome.REVERTED)
    has_cancelled = has_run and status.versions.kind_of(version) == "cancellation"
    origin = status.versions.origin_of(version)
    state = status.of(origin if has_cancelled else version)
    shown = (has_run and version.mined_hash) or version.hash or ""
    return Sent(origin.id, shown, version.nonce, state, version.used_at is not None and not version.is_final)
