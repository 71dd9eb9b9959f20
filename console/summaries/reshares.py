"""Summaries of the decisions about one reshare: the deletion of an old share, and the orders for one that hangs."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import timedelta
from typing import Any

from django.db.models import F, QuerySet
from django.utils.html import format_html

from audit.models import Deletion
from audit.names import RemovedName, names_of, uuids_in
from audit.risks import Risk, caution, danger, note
from audit.statement import DeletionStatement
from console.summaries.quorum_risks import party_warnings
from console.summaries.words import key_text
from console.toolkit.wording.events import actor_name
from console.toolkit.wording.labels import Fact, Text, as_sentence, counted, facts, joined, whole
from console.toolkit.wording.old_quorum import claims_text
from console.toolkit.wording.parties import (
    change_of,
    is_verified,
    keygen_ids,
    parties_text,
    party_ids,
    party_label,
    quorum_change,
)
from console.toolkit.wording.summaries import Case, Summary, asker
from console.toolkit.wording.vertices import Vertices, known_digits
from reshare.models import Reshare
from reshare.possession.status import holders_now
from reshare.rule.types import HolderStatus
from reshare.status.risks import Attendance, PartyChange, attendances, risks_of

# The wish and the final sentence of each order. The blank is for the key.
ORDERS = {
    "supersede": (
        "let another reshare replace the unfinished reshare of {}",
        "Once the other reshare is complete, the new shares of this one are permanently discarded.",
    ),
    "carry": ("carry on the unfinished reshare of {}", "The old shares are then erased, which can't be undone."),
    "agree": (
        "ignore the alarm on the reshare of {}",
        "The reshare then continues and may erase shares, which can't be undone.",
    ),
    "discard": (
        "destroy this vertex's new share from the aborted reshare of {}",
        "A destroyed share can't be recovered.",
    ),
}
_WAIVED = {
    HolderStatus.LOST: "lost its share",
    HolderStatus.SILENT: "not responding",
    HolderStatus.UNPAIRED: "lacks a pair state",
}
_UNDECIDED = (Reshare.State.RUNNING, Reshare.State.VOTING)


def signed_names(reshares: QuerySet[Reshare]) -> dict[str, dict[str, str]]:
    """Return the names that the party lists of a move prove or claim, by `rid` in hex and by keygen id."""
    columns = ("moved__move__vertices", "moved__facts__old__parties", "moved__facts__new__parties")
    rows = list(reshares.filter(moved__isnull=False, rid__isnull=False).values_list("rid", *columns))
    known, found = known_digits() if rows else None, {}
    for rid, listed, old, new in rows:
        vertices = Vertices(listed, known)
        names = {party: vertices.name_of(name) for party, name in {**(old or {}), **(new or {})}.items()}
        found[bytes(rid).hex()] = {party: name for party, name in names.items() if name is not None}
    return found


def with_signed(names: Mapping[str, str], signed: Mapping[str, str]) -> dict[str, str]:
    """Return `names` with those of `signed_names`. A verified name stays, also that of a removed peer."""
    proved = {party: name for party, name in names.items() if is_verified(name) or isinstance(name, RemovedName)}
    return {**names, **signed, **proved}


def party_names(parties: Iterable[str], reshares: QuerySet[Reshare]) -> dict[str, str]:
    """Return the best name for each keygen id: a verified one, one from these reshares' moves, or a stored one."""
    signed = {party: name for by_party in signed_names(reshares).values() for party, name in by_party.items()}
    return with_signed(names_of(parties), signed)


def load_deletions(cases: Sequence[Case]) -> dict[str, dict[str, Any]]:
    """Return who asked for each deletion, its key, and the time at which its reshare aborts without enough votes."""
    deletions = Deletion.objects.filter(id__in=uuids_in([case.subject for case in cases]))
    rows = list(deletions.values("id", "attempt", "key_id", "keygen_id", "requested_by"))
    reshares = Reshare.objects.filter(rid__in=[bytes.fromhex(row["attempt"]) for row in rows])
    ends, keys = {}, {}
    for reshare in reshares.only("rid", "state", "began_at", "vote_by", "old_share_id", "new_share_id"):
        keys[reshare.attempt] = reshare.old_share_id or reshare.new_share_id
        if reshare.state in _UNDECIDED and reshare.began_at is not None and reshare.vote_by is not None:
            ends[reshare.attempt] = reshare.began_at + timedelta(seconds=reshare.vote_by)
    signed, attended = signed_names(reshares), attendances({row["attempt"] for row in rows})
    return {
        str(row["id"]): {
            "party": row["keygen_id"],
            "attendance": attended[row["attempt"]],
            "key_id": str(row["key_id"] or keys.get(row["attempt"])),
            "asked_by": row["requested_by"],
            "until": ends.get(row["attempt"]),
            "signed": signed.get(row["attempt"], {}),
        }
        for row in rows
    }


def deletion_change(statement: DeletionStatement, names: Mapping[str, str]) -> Text:
    """Return the change of quorums for which an old share is deleted."""
    old, new = statement.old, statement.new
    change = change_of(old.parties, new.parties, (old.threshold, new.threshold), names)
    is_refresh = (set(old.parties), old.threshold) == (set(new.parties), new.threshold)
    return format_html("this is a refresh, so {}", change) if is_refresh else change


def deletion_summary(case: Case) -> Summary:
    """Return the summary of the decision to delete this vertex's old share."""
    statement, loaded = DeletionStatement.parse(case.statement), case.loaded or {}
    old, new, names = statement.old, statement.new, with_signed(case.names, loaded.get("signed", {}))
    change = deletion_change(statement, names)
    key = key_text(case, loaded.get("key_id", statement.key.key_id))
    risks = risks_of(
        PartyChange.of_statement(statement), loaded.get("attendance", Attendance()), names, statement.stored
    )
    warnings = list(party_warnings(risks, "stays" if loaded.get("party") in new.parties else "leaves", names))
    if statement.exports:
        text = "This share was exported. Its copies are not erased with it."
        warnings.append(caution(text, "Keep them until the deletion's page tells you to destroy them."))
    return Summary(
        format_html("erase this vertex's old share of {}: {}", key, change),
        "An erased share can't be recovered.",
        warnings,
        _deletion_facts(statement, loaded.get("asked_by"), names),
        _deletion_ids(statement, names),
        replaces=list(case.statement),
        until=loaded.get("until"),
        changes=[quorum_change(old.parties, new.parties, (old.threshold, new.threshold), names)],
        heading=format_html("{} Erase this vertex's old share of {}?", as_sentence(change), key),
    )


def _deletion_facts(statement: DeletionStatement, asked_by: str | None, names: Mapping[str, str]) -> Iterator[Fact]:
    yield "asked by", asker(asked_by, names) if asked_by else "unknown"
    yield "public key", whole(statement.key.public_key)
    yield "new shares stored by", parties_text(statement.stored, names) or "none"
    yield "deletions needed", str(statement.deletions_required)
    for export in statement.exports:
        yield "exported copy", format_html("{}, by {}, {}", export.time, actor_name(export.caller, names), export.kind)


def _deletion_ids(statement: DeletionStatement, names: Mapping[str, str]) -> list[Fact]:
    """Return the ids and hashes of a deletion, as facts to fold away."""
    ids = {
        "scheme": statement.key.scheme,
        "old key id": statement.key.key_id,
        "new key id": statement.new.key_id,
        "generation": f"{statement.key.generation} → {statement.new.generation}",
        "id of the old shares (gid)": statement.key.gid,
        "id of the reshare (rid)": statement.rid,
        "digest": statement.digest,
    }
    parties = party_ids([*statement.old.parties, *statement.new.parties], names)
    return [*facts({label: value for label, value in ids.items() if value}), *parties]


def load_reshares(cases: Sequence[Case]) -> dict[str, dict[str, Any]]:
    """Return the key and the quorums of the reshare of each order."""
    reshares = Reshare.objects.filter(id__in=uuids_in([case.subject for case in cases]))
    signed = signed_names(reshares)
    columns = ("id", "rid", "old_parties", "new_parties", "old_threshold", "new_threshold")
    return {
        str(row["id"]): {
            "key_id": str(row["old_key"] or row["new_key"]),
            "old": keygen_ids(row["old_parties"]),
            "new": keygen_ids(row["new_parties"]),
            "thresholds": (row["old_threshold"], row["new_threshold"]),
            "signed": signed.get(bytes(row["rid"] or b"").hex(), {}),
        }
        for row in reshares.values(*columns, old_key=F("old_share"), new_key=F("new_share"))
    }


def order_summary(case: Case) -> Summary:
    """Return the summary of a decision to supersede, carry on, agree to or discard a reshare."""
    text, final = ORDERS[case.kind]
    loaded, statement = case.loaded, case.statement
    old, new, names = loaded["old"], loaded["new"], with_signed(case.names, loaded["signed"])
    change = change_of(old, new, loaded["thresholds"], names)
    wish = format_html("{}, in which {}", format_html(text, key_text(case, loaded["key_id"])), change)
    warnings = []
    if statement["two_faces"]:
        liars = joined(party_label(party, names) for party in statement["two_faces"])
        text = format_html("Conflicting receipts were signed by {}.", liars)
        warnings.append(danger(text, "Ask that company why, and then reshare the key without it."))
    if statement["restored"]:
        text = "This vertex's keystore is older than receipts that it has signed, or someone with a backup signed them."
        warnings.append(danger(text, "Approve only if your own company has restored the keystore."))
    if statement.get("unsigned"):
        parties = joined(party_label(party, names) for party in statement["unsigned"])
        text = format_html("Receipts in the name of {} were not signed by its vertex.", parties)
        warnings.append(danger(text, "Approve only if that company has sent them. A forgery can lose the key."))
    changes, ids = [quorum_change(old, new, loaded["thresholds"], names)], party_ids([*old, *new], names)
    return Summary(wish, final, warnings, ids=ids, replaces=["two_faces", "restored", "unsigned"], changes=changes)


def override_summary(case: Case) -> Summary:
    """Return the summary of the decision to give up the new shares although the old ones may be lost."""
    loaded, losses = case.loaded, case.statement["losses"]
    old, new, names = loaded["old"], loaded["new"], with_signed(case.names, loaded["signed"])
    claims = claims_text(((loss["keygen_id"], loss["cause"]) for loss in losses), names)
    doubt = claims or "Too few old holders have shown that they still have their shares."
    return Summary(
        format_html("give up the new shares of {} although old shares may be lost", key_text(case, loaded["key_id"])),
        "If too few old shares exist, the key is lost for good.",
        [danger(doubt, "Approve only if the old shares have just signed, or the key is no longer needed.")],
        ids=party_ids([*old, *new], names),
        replaces=["losses"],
    )


def waiver_summary(case: Case) -> Summary:
    """Return the summary of the decision to go ahead without the proofs of some new holders."""
    loaded, holders = case.loaded, case.statement["holders"]
    old, new, names = loaded["old"], loaded["new"], with_signed(case.names, loaded["signed"])
    who = parties_text((holder["keygen_id"] for holder in holders), names)
    return Summary(
        format_html("go ahead with the reshare of {} without a proof from {}", key_text(case, loaded["key_id"]), who),
        "The old shares can then be erased, which can't be undone.",
        facts=[(_WAIVED[holder["status"]], party_label(holder["keygen_id"], names)) for holder in holders],
        ids=party_ids([*old, *new], names),
        replaces=["holders"],
        advice=_waiver_advice(case) if case.is_open else (),
        changes=[quorum_change(old, new, loaded["thresholds"], names)],
    )


def _waiver_advice(case: Case) -> Iterator[Risk]:
    """Yield how many holders would pass without the operators' word, and how many keys the waiver covers."""
    row = Reshare.objects.select_related("identity", "moved").get(id=case.subject)
    holders, needed = holders_now(row), row.new_threshold
    passing = sum(1 for holder in holders if not (holder.loss or holder.is_unresponsive))
    text = f"Only {passing} of the {len(holders)} new holders would pass without a waiver"
    advice = "Ask each waived holder's operators to check that its new share is there."
    if passing < needed:
        yield danger(f"{text}, but signing takes {needed}. If you are wrong, the key is lost for good.", advice)
    elif passing < len(holders) - needed + 1:
        yield caution(f"{text}, so the waived ones alone are a quorum that nobody has checked.", advice)
    if row.moved is not None:
        keys = Reshare.objects.filter(moved__move=row.moved.move_id, state__in=Reshare.OPEN).count()
        yield note(f"This waiver covers {counted(keys, 'key')}: all that this reshare has in progress.", "")
