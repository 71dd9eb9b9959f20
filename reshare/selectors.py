"""Queries about reshares and their progress, for the API and the console."""

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet

from audit.peer_names import with_peers
from keys import clock
from keys.accounts.tokens import TokenPrincipal
from keys.erasures.selectors import claim_data
from keys.models import KeyShare, ProtocolSession
from keys.names import party_digits, plain_names, verified_names
from keys.receipts import receipts
from keys.selectors import fields_of, public_key_hex, seen_by
from keys.validation.key_ids import KeyId, PublicKey
from mpc.identity import encode_keygen_id
from reshare.engine.recovery_options import options_for
from reshare.history.events import quorums_of
from reshare.history.reasons import GivenWaiver, OwnDecision
from reshare.history.selectors import Participant, ReshareAccount, account_of
from reshare.history.timeline import timeline_of
from reshare.models import Reshare
from reshare.orders import decisions
from reshare.possession.old_quorum import loss_data
from reshare.possession.reading import one_reading
from reshare.possession.selectors import held_step, holder_data, open_holders, open_old_quorum, vote_deadline
from reshare.quorum_risks import QuorumRisk
from reshare.rule.types import VOTES, Kind
from reshare.status.observing import situation_of
from reshare.status.risks import ROLES, risks_of_reshare
from reshare.status.sentences import plain_words
from reshare.status.situation import Situation
from vertex.errors import ApiError

State = Reshare.State


def reshares_seen_by(principal: TokenPrincipal) -> QuerySet[Reshare]:
    """Return the reshares that this principal may read: a user's own, or all for admins."""
    rows = Reshare.objects.select_related("identity", "session", "old_share", "new_share", "user__owner")
    return seen_by(principal, rows)


def filter_reshares(
    rows: QuerySet[Reshare], *, key_id: KeyId | None = None, state: str | None = None, rid: bytes | None = None
) -> QuerySet[Reshare]:
    """Return the reshares that match all given filters. `key_id` is an old share, a new share or a public key."""
    if key_id is not None:
        is_meant = Q(public_key__in=key_id.stored_forms) if isinstance(key_id, PublicKey) else Q(id=key_id)
        shares = list(KeyShare.objects.filter(is_meant).values_list("id", flat=True))
        rows = rows.filter(Q(old_share__in=shares) | Q(new_share__in=shares))
    if state is not None:
        rows = rows.filter(state=state)
    return rows if rid is None else rows.filter(rid=rid)


def reshare_of(rows: QuerySet[Reshare], name: str, *, decision: str | None = None) -> Reshare:
    """Return the reshare that a `reshare_id` or a `rid` (hex) names. Raise ApiError `not_found` if there is none.

    A vertex with several parties has a row for each. A `rid` then names one that allows `decision` (a key of
    `decisions.CHOICES`), or else one that can vote because it has an old share.
    """
    name = name.lower().removeprefix("0x")
    try:
        named = rows.filter(rid=bytes.fromhex(name)) if len(name) == 64 else rows.filter(id=UUID(name))
    except ValueError:
        named = rows.none()
    found = sorted(named, key=lambda row: (row.old_share_id is None, row.id))
    if not found:
        raise ApiError("not_found", "there is no such reshare")
    if decision is None or len(found) == 1:
        return found[0]
    return next((row for row in found if decisions.CHOICES[decision].refusal(row) is None), found[0])


def progress(account: ReshareAccount) -> dict[str, Any]:
    """Return which receipts each party has signed, and how many are still needed.

    These are the counts of the commit rule, so `confirmed` includes the holders that only followed.
    """
    parties = list(map(_signed_by, account.participants))
    signers = Counter(kind for party in account.participants for kind in party.received)
    erasures = {(receipt.k, receipt.party) for receipt in account.receipts if receipt.kind == Kind.DELETED}
    deleted = max(Counter(ballot for ballot, _ in erasures).values(), default=0)
    needed = account.reshare.deletions_required or 0
    return {
        "parties": parties,
        "stored": signers[Kind.STORED],
        "confirmed": signers[Kind.CONFIRMED],
        "deleted": deleted,
        "confirmations_needed": max(0, needed - signers[Kind.CONFIRMED]),
        "deletions_needed": max(0, needed - deleted),
        "old_shares_left": len(account.old_holders) - signers[Kind.DELETED],
    }


def _signed_by(party: Participant) -> dict[str, Any]:
    signed, is_new = party.received, party.is_in_new_quorum
    return {
        "keygen_id": party.keygen_id,
        "digits": party_digits(party.keygen_id),
        "here": party.here,
        "role": party.role,
        "stored": Kind.STORED in signed if is_new else None,
        "failed": Kind.FAILED in signed if is_new else None,
        "vote": next((kind.lower() for kind in reversed(signed) if kind in VOTES), None),
        "deleted": Kind.DELETED in signed if party.old_share is not None else None,
        "completed": Kind.COMPLETED in signed if is_new else None,
    }


def _old_holder(party: Participant) -> dict[str, Any]:
    return {
        "keygen_id": party.keygen_id,
        "position": party.vote,
        "decided_by": party.conduct.decided_by if party.conduct else None,
        "old_share": party.old_share,
        "erasure_cause": party.erasure_cause,
        "has_copies": party.has_copies,
        "erasure": claim_data(party.claim) if party.claim else None,
    }


def reshare_line(row: Reshare) -> dict[str, Any]:
    """Return the data of one reshare for the list of reshares."""
    return {
        "reshare_id": str(row.id),
        "rid": row.attempt or None,
        "key_id": str(row.new_share_id) if row.new_share_id else None,
        "old_key_id": str(row.old_share_id) if row.old_share_id else None,
        "public_key": public_key_hex(row.scheme, row.public_key),
        **fields_of(row, "state", "role", "scheme", "created_at", "completed_at", "lost_at", "alarms"),
    }


def _own_decision(decision: OwnDecision, with_reasons: bool) -> dict[str, Any]:
    return asdict(decision) | ({} if with_reasons else {"reason": None, "proposed_reason": None})


def _waiver(waiver: GivenWaiver, with_reasons: bool) -> dict[str, Any]:
    decision = _own_decision(waiver.decision, with_reasons) if waiver.decision else None
    return {"keygen_id": waiver.keygen_id, "status": waiver.status, "time": waiver.time, "decision": decision}


def _risk(risk: QuorumRisk, role: str, names: Mapping[str, str]) -> dict[str, Any]:
    text, rank = risk.text(lambda parties: plain_names(parties, names)), risk.rank_for(role).name.lower()
    return {"kind": risk.kind, "rank": rank, "keygen_ids": list(risk.holders), "text": text}


def _situation(situation: Situation, names: Mapping[str, str]) -> dict[str, Any]:
    words = plain_words(situation, lambda parties, word: plain_names(parties, names, word), clock.now())
    delivery = situation.observed.reach.delivery
    return {
        "phase": situation.phase,
        "waits_for": list(situation.waits_for),
        "needed": situation.needed,
        "since": situation.since,
        "text": words.headline,
        "advice": words.advice,
        "actions": [
            {"action": action, "effect": effect, "text": words.effects[action]}
            for action, effect in situation.actions.items()
        ],
        "untold": list(situation.observed.reach.untold),
        "carry_file_to": list(delivery.recipients) if delivery else [],
    }


@one_reading()
def reshare_detail(
    row: Reshare,
    account: ReshareAccount | None = None,
    *,
    with_reasons: bool = False,
    situation: Situation | None = None,
) -> dict[str, Any]:
    """Return the data of one reshare for its own page: quorums, progress, decisions, and how long nobody could sign.

    Operators write their reasons for each other and for auditors, so an API user must not get them.
    """
    pause = pause_of(row)
    options, old = options_for(row), open_old_quorum(row)
    account = account or account_of(row)
    steps = progress(account)
    is_known = all(party["completed"] is not False for party in steps["parties"])
    names = verified_names([party.keygen_id for party in account.participants])
    error = row.session.error if row.session is not None else None
    return {
        **reshare_line(row),
        **fields_of(row, "k", "deletions_required", "conflicts"),
        "gid": bytes(row.gid).hex() if row.gid is not None else None,
        "digest": bytes(row.digest).hex() if row.digest is not None else None,
        **quorums_of(row),
        **steps,
        "old_holders": list(map(_old_holder, account.old_holders)),
        "asked_by": account.reasons.asked_by,
        "own_decisions": [_own_decision(decision, with_reasons) for decision in account.reasons.decisions],
        "new_holders": list(map(holder_data, open_holders(row))),
        "old_losses": list(map(loss_data, old.losses)),
        "old_quorum_short": old.is_short,
        "held": held_step(row),
        "vote_deadline": vote_deadline(row),
        "timeline": [
            {"time": time, "step": step, "keygen_id": party.keygen_id if party else None}
            for time, step, party in timeline_of(account)
        ],
        "party_names": names,
        "situation": _situation(situation or situation_of(row, account), names),
        "risks": [_risk(risk, ROLES[row.role], names) for risk in risks_of_reshare(row, names)],
        "waivers": [_waiver(waiver, with_reasons) for waiver in account.reasons.waivers],
        "complete": row.state in (State.COMPLETE, State.CLEAN),
        "clean": row.state == State.CLEAN,
        "known_by_all": row.state == State.CLEAN and row.ended_at is not None and is_known,
        "ways_on": options.to_data() if options is not None else None,
        "decisions": decisions.describe_decisions(row),
        "pause_seconds": round(pause.total_seconds(), 3) if pause is not None else None,
        "waiting": _waiting(row.session),
        "error": error | {"err_msg": with_peers(error["err_msg"])} if error else None,
    }


def pause_of(row: Reshare) -> timedelta | None:
    """Return for how long signing with this key may have been impossible, or None if the reshare is not complete.

    The time runs from the first erasure of an old share until this vertex knew that the reshare was complete.
    """
    if row.completed_at is None or row.rid is None:
        return None
    times = [row.erased_at] if row.erased_at is not None else []
    for _, receipt in receipts.find(bytes(row.rid)):
        stated = receipt.body.get("time") if receipt.kind == receipts.DELETED else None
        with suppress(ValueError, TypeError):
            time = datetime.fromisoformat(str(stated))
            times += [time] if time.tzinfo is not None else []
    return max(timedelta(0), row.completed_at - min(times)) if times else None


def _waiting(session: ProtocolSession | None) -> str | None:
    """Return a text about what the protocol waits for, or None if it has ended."""
    states = ProtocolSession.State
    if session is None or session.state in (states.SETTLING, states.DONE, states.FAILED):
        return None
    if session.state in (states.JOINING, states.WAITING):
        return f"room {session.room} is not full: {session.room_size or '?'} parties are needed"
    return f"round {session.round}: messages from the other parties"


def receipt_lines(row: Reshare) -> list[dict[str, Any]]:
    """Return the stored receipts about an attempt, decoded for the console."""
    if row.rid is None:
        return []
    return [
        {"kind": receipt.kind, "keygen_id": encode_keygen_id(receipt.party), "k": receipt.k, "encoded": encoded.hex()}
        for encoded, receipt in receipts.find(bytes(row.rid))
    ]
