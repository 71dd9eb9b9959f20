"""The facts about money on a key's page: its Ethereum address, its daily limit and its last payments."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial, reduce
from operator import or_
from typing import Any, NamedTuple

from django.db.models import Q
from django.utils.html import format_html
from django.utils.safestring import SafeString

from audit.models import Decision, Event
from audit.names import uuids_in
from console.pages.payments import effects_of
from console.toolkit.labels import Text
from console.toolkit.phrases import html
from keys.address_book.book import Book
from keys.address_book.phrases import capitalized
from keys.address_book.vocabulary import Vocabulary, vocabularies
from keys.address_book.wording import Wording
from keys.effects import effects_in
from keys.message_digest import digest_of
from keys.models import KeyShare, ProtocolSession, Rule, Scheme
from keys.sessions.signing_requests import items_of
from keys.shares import addresses
from transactions.chains import ETHEREUM, amount, chain_name
from transactions.effects import Effect
from transactions.ethereum import checksum_address

_DIGITS = 5
_RELEASE_DISTANCE = 5_000  # number of events before a signature in which the page looks for its release
_APPROVALS = 50  # number of a key's latest approved calls in which the page looks for a signature's transaction


class Signed(NamedTuple):
    """The event of a signature, the sentence for its effects, and the peer that asked. Unknown texts are empty."""

    event: Event
    payment: SafeString | str
    peer: str


def ethereum_address(share: KeyShare) -> str:
    """Return the address of an ECDSA key without a derivation path. Empty for other keys."""
    if share.scheme != Scheme.ECDSA or share.public_key is None:
        return ""
    try:
        return addresses.ethereum_address(bytes(share.public_key), b"", ())
    except ValueError:  # the page of a damaged row must still open
        return ""


def daily_limits(share: KeyShare) -> list[Text]:
    """Return the most that this key can send in a day, as text, for each asset that a rule limits or lists."""
    policies = [policy for policy in (share.policy, share.user.default_policy) if policy is not None]
    rules = [rule for policy in policies for rule in policy.rules.all()]
    lines: list[Text] = []
    if limits := [rule.parameters for rule in rules if rule.parameters.get("max_value_per_day") is not None]:
        lowest = min(limits, key=lambda each: int(each["max_value_per_day"]))
        chains = lowest.get("chain_ids", [ETHEREUM])
        lines += _totals(share, int(lowest["max_value_per_day"]), lambda wei: amount(wei, chains))
    return [*lines, *_asset_limits(share, [rule for rule in rules if rule.kind == "transfers"])] or ["no limit"]


def _asset_limits(share: KeyShare, rules: Sequence[Rule]) -> Iterator[Text]:
    """Yield a heading and the totals for each asset that all of these rules `transfers` list. Others are refused."""
    listed = [{(each["chain"], each.get("contract", "")): each for each in rule.parameters["assets"]} for rule in rules]
    assets = [asset for asset in (listed[0] if listed else ()) if all(asset in each for each in listed)]
    decimals = {asset: {each[asset]["decimals"] for each in listed} for asset in assets if asset[1]}
    wording = Wording((), Vocabulary(Book.of(contract for _, contract in assets), decimals))
    for asset in assets:
        chain, contract = asset
        name = ("the token ", *wording.party(contract, chain)) if contract else ("the coin",)
        yield format_html(
            '<span class="vx-limit-of">{}</span>', html(capitalized((*name, f" on {chain_name(chain)}:")))
        )
        limits = [
            (int(each[asset]["max_per_day"]), rule.parameters.get("daily_limit_of") == "policy")
            for rule, each in zip(rules, listed, strict=True)
            if each[asset].get("max_per_day") is not None
        ]
        if not limits:
            yield "no limit"
            continue
        here, is_shared = min(limits)
        yield from _totals(share, here, partial(_amount, wording, chain, contract))
        if is_shared:
            yield "Other keys with this rule use up the same limit"


def _amount(wording: Wording, chain: int, contract: str, units: int) -> Text:
    return html(wording.amount(Effect(kind="transfer", chain=chain, asset=contract, amount=units)))


def _totals(share: KeyShare, here: int, shown: Callable[[int], Text]) -> list[Text]:
    """Return what a limit at each vertex allows in all: first if all vertices are honest, then if some are not.

    It can be more than the limit at one vertex. A transaction needs only some of the vertices, and each vertex counts
    only the transactions that it signs. A vertex that was taken over counts nothing.
    """
    if not (threshold := share.threshold):
        return [format_html("{} at this vertex. The total depends on the key's quorum", shown(here))]
    parties = len(share.parties)
    total = {f: shown(_divided(here * (parties - f), threshold - f)) for f in (0, 1, 2, threshold - 1) if f < threshold}
    return [
        format_html("{} in all, if each of the {} vertices allows {}", total.pop(0), parties, shown(here)),
        *(
            format_html("{} if {} of them {} taken over", most, f, "is" if f == 1 else "are")
            for f, most in total.items()
        ),
    ]


def _divided(wei: int, by: int) -> int:
    """Return a quotient. If it isn't exact, round it up to `_DIGITS` digits, so that it fits on a line."""
    if wei % by == 0:
        return wei // by
    step: int = 10 ** max(len(str(wei // by)) - _DIGITS, 0)
    return (wei // (by * step) + 1) * step


def with_payments(events: Sequence[Event]) -> list[Signed]:
    """Return each event of a signature with its effects and the peer that asked. The number of queries is fixed."""
    ids = uuids_in([event.data.get("session", "") for event in events])
    sessions = ProtocolSession.objects.filter(pk__in=ids).only("params", "peer")
    peers = {str(session.pk): session.peer for session in sessions}
    items = [item for session in sessions for item in items_of(session) if "digest" in item]
    known = {item["digest"]: found for item in items if (found := effects_in(item) or _outlined(item.get("payment")))}
    for find in (_released, _approved):
        if unknown := [event for event in events if event.data.get("digest") not in known]:
            known = find(unknown) | known
    signed = [(event.subject, known.get(event.data.get("digest"), ())) for event in events]
    words = vocabularies(signed)
    return [
        Signed(
            event,
            html(capitalized(Wording(effects, words[key_id]).phrase())) if effects else "",
            event.data.get("peer") or peers.get(event.data.get("session"), ""),
        )
        for event, (key_id, effects) in zip(events, signed, strict=True)
    ]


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


def _released(events: Sequence[Event]) -> dict[str, Sequence[Effect]]:
    """Return the effects that the releases of these signatures have recorded, by their digests in hex."""
    near = reduce(
        or_, (Q(subject=each.subject, seq__range=(each.seq - _RELEASE_DISTANCE, each.seq)) for each in events)
    )
    digests = [event.data.get("digest", "") for event in events]
    found = Event.objects.filter(near, action="sign.released", data__digest__in=digests, data__has_key="effects")
    return {data["digest"]: effects_in(data) for data in found.values_list("data", flat=True)}


def _approved(events: Sequence[Event]) -> dict[str, Sequence[Effect]]:
    """Return the effects that operators have approved for the keys of these events, by their digests in hex."""
    key_ids = {event.subject for event in events}
    used = Decision.objects.filter(kind="call", state=Decision.State.USED, statement__key_id__in=key_ids)
    statements = used.order_by("-created_at").values_list("statement", flat=True)[:_APPROVALS]
    return {
        digest_of(bytes.fromhex(statement["request"]["msg"]), "keccak256").hex(): effects
        for statement in statements
        if "msg" in statement.get("request", {}) and (effects := effects_of(statement))
    }
