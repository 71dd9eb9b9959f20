"""Warnings for approvers: which kits and how many old shares could remain after the change that they decide on.

They are no part of a statement, because another party's backup must not cancel an operator's answer.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from audit.holdings import standing
from audit.models import Decision, Deletion, Holding
from audit.names import uuids_in
from audit.risks import Risk, danger, note
from keys.models import KeyShare, Receipt
from keys.names import verified_names
from keys.selectors import keygen_id
from keys.shares.kits import certificates_of
from mpc.identity import encode_keygen_id
from reshare.ledger.kits import shares_with_kits
from reshare.models import MovedKey
from reshare.orders.kits import risks
from reshare.orders.move_decision import MoveKeys
from reshare.services.move_keys import UNSIGNED

Statements = Mapping[str, Mapping[str, Any]]  # by the subjects of their decisions
_UNNAMED = "another holder"
_RESTORED = note(
    "A share of this key was restored from a backup. Backups don't record recovery kits, so a kit may exist that "
    "isn't listed here.",
    "Ask the other holders whether the key has one.",
)
_WHOLE_KEY = danger(
    "A copy of the whole key exists, and new shares don't revoke it.",
    "Have the copy destroyed, or move the funds to a new key.",
)


class _Change(NamedTuple):
    """A generation (hex) that a decision replaces, and the keygen ids of its parties that take no part."""

    subject: str
    gid: str
    threshold: int
    absent: frozenset[str]
    about_kits: list[Risk]


def of_deletions(statements: Statements) -> dict[str, list[Risk]]:
    """Return the warnings for each deletion. An old party takes no part if it has signed nothing about the attempt."""
    known = {
        subject: statement for subject, statement in statements.items() if {"rid", "old", "key"} <= statement.keys()
    }
    rows = Receipt.objects.filter(subject__in=[bytes.fromhex(statement["rid"]) for statement in known.values()])
    signed = {(bytes(rid).hex(), encode_keygen_id(bytes(party))) for rid, party in rows.values_list("subject", "party")}
    own = Deletion.objects.filter(id__in=uuids_in(known)).values_list("attempt", "keygen_id")
    present = signed | set(own)
    kits = certificates_of({statement["key"]["public_key"] for statement in known.values()}, user=None)
    return _warnings(
        [
            _Change(
                subject,
                statement["key"]["gid"],
                statement["old"]["threshold"],
                frozenset(party for party in statement["old"]["parties"] if (statement["rid"], party) not in present),
                [kit.warning() for kit in risks(kits[statement["key"]["public_key"]], statement["new"])],
            )
            for subject, statement in known.items()
        ],
        silent="has not responded yet",
    )


def of_moves(statements: Statements) -> dict[str, list[Risk]]:
    """Return the warnings for each move. A vertex that joins knows the absent parties, but no backups yet."""
    changes = []
    keys = MovedKey.objects.filter(move__in=list(map(UUID, uuids_in(statements))), refused="")
    columns = (f"facts__{name}" for name in ("gid", "old", "new", "kits", "restored"))
    for move_id, gid, old, new, kits, restored in keys.values_list("move", *columns):
        about_kits = [kit.warning() for kit in risks(kits or {}, new)]
        if restored:
            about_kits.append(_RESTORED)
        absent = _absent(old, statements[str(move_id)])
        changes.append(_Change(str(move_id), gid or "", old["threshold"], absent, about_kits))
    return _warnings(changes, silent="is not taking part")


def named_absent(share: KeyShare) -> dict[str, datetime]:
    """Return the keygen ids of the parties that a move of this share has named as absent, with the last such time."""
    moves = MovedKey.objects.filter(share=share, facts__gid=bytes(share.gid or b"").hex())
    quorums = {str(move_id): old for move_id, old in moves.values_list("move", "facts__old")}
    decisions = Decision.objects.filter(kind=MoveKeys.name, subject__in=list(quorums)).order_by("created_at")
    return {
        party: decision.created_at
        for decision in decisions
        for party in _absent(quorums[decision.subject], decision.statement)
    }


def _absent(old: Mapping[str, Any], statement: Mapping[str, Any]) -> frozenset[str]:
    """Return the parties that take no part in a move, given a key's old quorum and the decision's statement."""
    named = {UNSIGNED, *statement.get("plan", {}).get("absent", ())}
    return frozenset(party for party, name in old["parties"].items() if name in named)


def of_calls(statements: Statements) -> dict[str, list[Risk]]:
    """Return the kits' warnings for each call that deletes a share or reshares a key in a room."""
    shares = shares_with_kits().filter(
        id__in=uuids_in([statement.get("key_id", "") for statement in statements.values()])
    )
    by_id = {str(share.id): share for share in shares.select_related("identity").defer("sealed_share")}
    public_keys = {key_id: bytes(share.public_key or b"").hex() for key_id, share in by_id.items()}
    kits, found = certificates_of(set(public_keys.values()), user=None), {}
    for subject, statement in statements.items():
        if (share := by_id.get(statement.get("key_id", ""))) is not None:
            others = {encode_keygen_id(bytes.fromhex(party)) for party in share.parties} - {keygen_id(share)}
            asked = {"keygen_ids": others, "new_threshold": share.threshold} | statement["request"]
            quorum = {"parties": asked["keygen_ids"], "threshold": asked["new_threshold"]}
            found[subject] = [kit.warning() for kit in risks(kits[public_keys[statement["key_id"]]], quorum)]
    return found


def of_reshare_calls(statements: Statements) -> dict[str, list[Risk]]:
    """Return the warnings for each reshare in a room. Nobody knows yet which of the leaving holders will take part."""
    keys = {subject: statement.get("key_id", "") for subject, statement in statements.items()}
    shares = KeyShare.objects.filter(id__in=uuids_in(keys.values())).exclude(gid=None)
    old = {str(key): (bytes(gid).hex(), t) for key, gid, t in shares.values_list("id", "gid", "threshold") if gid and t}
    kits = of_calls(statements)
    changes = [
        _Change(subject, *old[key], frozenset(), kits.get(subject, [])) for subject, key in keys.items() if key in old
    ]
    return _warnings(changes, silent="")


def _warnings(changes: list[_Change], *, silent: str) -> dict[str, list[Risk]]:
    copies, whole = defaultdict[str, dict[str, str]](dict), set[str]()
    rows = standing().filter(origin__in=[bytes.fromhex(change.gid) for change in changes])
    rows = rows.exclude(kind=Holding.Kind.AUTOMATIC)  # their vertices delete them
    for row in rows.filter(kind__in=(*Holding.COPIES, Holding.Kind.RESTORED)):
        if row.is_whole_key:
            whole.add(bytes(row.gid).hex())
        elif row.kind == Holding.Kind.BACKUP:
            copies[bytes(row.gid).hex()].setdefault(row.keygen_id, "has a backup")
        elif not row.dispute:
            copies[bytes(row.gid).hex()][row.keygen_id] = "was restored from a backup, and its old keystore may exist"
    names = verified_names(set[str]().union(*copies.values(), *(change.absent for change in changes)))
    found = defaultdict[str, Counter[Risk]](Counter)
    for change in changes:
        found[change.subject].update(_remaining(change, copies[change.gid], names, silent))
        for risk, number in Counter(change.about_kits).items():
            such = f" There are {number} such kits." if number > 1 else ""
            found[change.subject][risk._replace(text=risk.text + such)] += 1
        if change.gid in whole:
            found[change.subject][_WHOLE_KEY] += 1
    sizes = Counter(change.subject for change in changes)
    return {
        subject: [
            risk._replace(text=f"{keys} of {sizes[subject]} keys: {risk.text}") if sizes[subject] > 1 else risk
            for risk, keys in counted.items()
        ]
        for subject, counted in found.items()
    }


def _remaining(change: _Change, copies: Mapping[str, str], names: Mapping[str, str], silent: str) -> Iterator[Risk]:
    """Yield the warning about old shares that could remain. `silent` are the words for a party that takes no part."""
    if not (left := change.absent.union(copies)):
        return
    causes = sorted(f"{names.get(party, _UNNAMED)} {copies.get(party, silent)}" for party in left)
    if not change.gid:
        causes.append("there may also be backups, which this vertex can't see until it has joined")
    noun = "shares" if len(left) > 1 else "share"
    figure = f"{len(left)} old {noun} could remain, and signing takes {change.threshold}"
    text = f"{figure}: {'; '.join(causes)}."
    if len(left) >= change.threshold:
        advice = "Get these companies to agree to destroy their old shares and backups once the new shares are stored."
        yield danger(f"An old quorum could continue to sign. {text}", advice)
    else:
        yield note(text, "Check the Old shares page afterwards.")
