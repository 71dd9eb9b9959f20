"""The words by which messages name keys, companies and causes. A request's reason enters no message."""

from collections.abc import Iterable, Mapping
from typing import Any
from uuid import UUID

from django.db.models import Q

from audit.models import Deletion
from audit.names import uuids_in
from audit.risks import Rank
from audit.services import DeleteShare
from audit.statement import DeletionStatement
from keys import clock
from keys.names import plain_names, unverified_label, verified_names
from keys.notifications.messages.formats import without_links
from mpc.identity import encode_keygen_id
from node.notices.notice import quoted
from peers.models import Plan
from peers.plans.causes import PlanRefusal, worded
from peers.plans.content import parse
from peers.plans.members import Members
from peers.plans.progress import is_uncertain, refusal_of, report_of
from peers.plans.quorums import planned_risks
from peers.plans.state import read
from reshare.history.selectors import account_of
from reshare.models import BulkDeletionItem, MovedKey, Reshare
from reshare.orders import bulk_deletions
from reshare.possession.selectors import open_old_quorum
from reshare.selectors import progress
from reshare.status.observing import situation_of
from reshare.status.risks import PartyChange, attendances, risks_of
from reshare.status.sentences import PlainWords, plain_words
from vertex.errors import ApiError
from wallets.ethereum.accounts import signer_of
from wallets.models import Payment

_NAMED = 3  # names of one list


def listed(names: Iterable[str]) -> str:
    """Return the first of these names in quotes, and the number of the others."""
    found = list(names)
    more = f" and {len(found) - _NAMED} more" if len(found) > _NAMED else ""
    return ", ".join(map(quoted, found[:_NAMED])) + more


def companies(parties: Iterable[str]) -> str:
    """Return the verified holders of these keygen ids."""
    ids = set(parties)
    names = verified_names(ids)
    unnamed = sorted(map(unverified_label, ids - names.keys()))
    return " and ".join(filter(None, [listed(sorted(set(names.values()))), *unnamed]))


def situation_in_words(reshare: Reshare) -> PlainWords:
    """Return where a reshare stands, as its pages say it."""
    situation = situation_of(reshare)
    parties = (encode_keygen_id(bytes.fromhex(party)) for party in (*reshare.old_parties, *reshare.new_parties))
    names = {party: quoted(name) for party, name in verified_names(set(parties)).items()}
    return plain_words(situation, lambda some, word: plain_names(some, names, word), clock.now())


def holders_concerned(reshare: Reshare, trouble: str) -> str:
    """Return the companies that have caused a reshare's alarm, have `failed`, or have `aborted`. May be empty."""
    if trouble == "old_shares_lost":
        return companies(holder.keygen_id for holder in open_old_quorum(reshare).losses)
    parties = progress(account_of(reshare))["parties"]
    by_trouble = {
        "failed": [party["keygen_id"] for party in parties if party["failed"]],
        "aborted": [party["keygen_id"] for party in parties if party["vote"] == "aborted"],
        "two_faces": [party for party, *_ in reshare.conflicts],
        "unsigned_receipt": reshare.unsigned,
    }
    return companies(by_trouble.get(trouble, ()))


def cause_of_abort(reshare: Reshare) -> str:
    """Return why a reshare was aborted. After a failure, all others vote to abort by themselves."""
    if failed := holders_concerned(reshare, "failed"):
        return f"{failed} could not store a new share"
    return f"{holders_concerned(reshare, 'aborted') or 'its holders'} rejected it, or ran out of time"


def dangers_of(kind: str, subject: str, statement: Mapping[str, Any]) -> str:
    """Return the dangers of the reshare that a decision confirms, in sentences. May be empty."""
    if kind == "move" and "plan" in statement:
        role, risks = statement["plan"]["role"], planned_risks(statement["plan"])
        return " ".join(f"Danger: {risk.text(listed)}" for risk in risks if risk.rank_for(role) == Rank.DANGER)
    if kind not in (DeleteShare.name, bulk_deletions.KIND):
        return ""
    covered = Q(bulk_items__bulk=subject, bulk_items__state=BulkDeletionItem.State.WAITING)
    deletions = list(Deletion.objects.filter(Q(id=subject) if kind == DeleteShare.name else covered))
    changes = [PartyChange.of_statement(DeletionStatement.parse(deletion.statement)) for deletion in deletions]
    names = verified_names({party for change in changes for party in (*change.old, *change.new)})
    attended, texts = attendances({deletion.attempt for deletion in deletions}), []
    for deletion, change in zip(deletions, changes, strict=True):
        role = "stays" if deletion.keygen_id in change.new else "leaves"
        risks = risks_of(change, attended[deletion.attempt], names)
        texts += [f"Danger: {risk.text(companies)}" for risk in risks if risk.rank_for(role) == Rank.DANGER]
    return " ".join(dict.fromkeys(texts))


def wait_of_deletion(deletion_id: str) -> str:
    """Return whom the reshare of a deletion waits for, in a sentence. May be empty."""
    deletion = Deletion.objects.filter(id=deletion_id).only("attempt", "party").first()
    if deletion is None:
        return ""
    reshare = Reshare.objects.filter(rid=bytes.fromhex(deletion.attempt), identity__public=deletion.party).first()
    return situation_in_words(reshare).headline if reshare else ""


def key_of_payment(payment: Payment) -> list[str]:
    """Return the name of a payment's key, if that can still sign."""
    try:
        return [signer_of(payment.user, payment.sender).share.title]
    except ApiError:
        return []


def names_in(subject: str, statement: Mapping[str, Any]) -> list[str]:
    """Return the keys or companies of a decision that is about several."""
    names = [holding["key"] for holding in statement.get("holdings", ())]
    names += [each["name"] for entry in ("peers", "deletions") for each in statement.get(entry, ())]
    moved = MovedKey.objects.filter(move__in=list(map(UUID, uuids_in([subject]))), refused="").order_by("id")
    return [*dict.fromkeys(names), *moved.values_list("facts__name", flat=True)]


def refusal_of_move(move_id: str) -> PlanRefusal | None:
    """Return why a move through one vertex has left keys out. The stored sentence may have details, so word it anew."""
    state = read(Plan.objects.get(id=UUID(move_id)))
    if (refusal := report_of(state) or refusal_of(state)) is None:
        return None
    plain = PlanRefusal(refusal.cause, without_links(worded(refusal.cause, state.members, ()).text))
    return plain.as_uncertain() if is_uncertain(state) else plain


def move_in_words(subject: str) -> str | None:
    """Return a move's keys, leavers and joiners, or None if this is not the id of a move through one vertex."""
    if (plan := Plan.objects.filter(id__in=uuids_in([subject]), kind="move").first()) is None:
        return None
    content, members = parse(plan.text), Members.read()
    keys = listed(MovedKey.objects.filter(move=plan.id).order_by("id").values_list("facts__name", flat=True))
    words = [keys if members.own in content.old else f"{keys} as named by {quoted(members.name(content.initiator))}"]
    words += [f"{quoted(name)} leaves" for name in members.names(content.leaving)]
    words += [f"{quoted(name)} joins" for name in members.names(content.joining)]
    return ", ".join(words)
