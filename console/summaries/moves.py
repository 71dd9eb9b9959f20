"""The summary of the decision about a move with rooms, whose vertices are known by their party lists."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from django.conf import settings
from django.utils.html import format_html, format_html_join
from vertex_input.repeated_rules import RepeatedRules

from audit.names import uuids_in
from audit.risks import Risk, caution
from console.summaries.quorum_risks import NO_RULES, UNUSUAL, move_warnings, taken_policies, warning_of
from console.summaries.words import may_fold, policies_text
from console.toolkit.wording.day_totals import RuledKey, lists_every_limit, totals_of_move
from console.toolkit.wording.labels import Change, Fact, Text, bold, counted, joined, quoted, whole
from console.toolkit.wording.parties import (
    QUORUM,
    ClaimedName,
    change_text,
    compared_quorums,
    is_verified,
    vertex_label,
)
from console.toolkit.wording.summaries import Case, Summary
from console.toolkit.wording.vertices import Vertices, known_digits
from peers.models import Plan
from peers.plans.content import parse
from reshare.models import Move, MovedKey
from reshare.orders.kept_backups import waiting_decision
from reshare.orders.move_decision import CHANGED_KEYS, quorums_text
from reshare.quorum_risks import Holder, Quorum, Standing, assess
from reshare.services.move_keys import UNSIGNED

_QUORUMS = re.compile(r"(\d+) × (\d+) of (.*) → (\d+) of (.*)")
_COMMA = re.compile(r", (?![^()]*\))")  # not one in a remark such as "(x, y)"
_OPEN_KEYS = 20  # a longer list of keys is folded


class _Change(NamedTuple):
    """A line of a statement's `quorums`. The vertices have the names that they give themselves."""

    keys: int
    old_threshold: int
    old: list[str]
    new_threshold: int
    new: list[str]


def _changes(statement: Mapping[str, Any]) -> Iterator[_Change]:
    for line in statement["quorums"]:
        if (found := _QUORUMS.fullmatch(line)) is None:
            raise ValueError("a line of quorums has an unknown form")
        yield _Change(int(found[1]), int(found[2]), _COMMA.split(found[3]), int(found[4]), _COMMA.split(found[5]))


def load_moves(cases: Sequence[Case]) -> dict[str, dict[str, Any]]:
    """Return whether each move is paused, the digits of the peers, and the old parties without a party list."""
    ids = uuids_in([case.subject for case in cases])
    paused = set(map(str, Move.objects.filter(id__in=ids, state=Move.State.PAUSED).values_list("id", flat=True)))
    incomplete = uuids_in([case.subject for case in cases if UNSIGNED in str(case.statement.get("quorums"))])
    keys = MovedKey.objects.filter(move__in=list(map(UUID, incomplete)), refused="")
    unsigned: defaultdict[str, set[str]] = defaultdict(set)
    for move, parties in keys.values_list("move", "facts__old__parties"):
        unsigned[str(move)] |= {party for party, name in parties.items() if name == UNSIGNED}
    known = known_digits()
    return {
        subject: {"paused": subject in paused, "known": known, "unsigned": sorted(unsigned[subject])} for subject in ids
    }


def move_summary(case: Case) -> Summary:
    """Return the summary of the decision to move keys, or to continue their paused move."""
    statement, changes = case.statement, list(_changes(case.statement))
    vertices = Vertices(statement["vertices"], case.loaded["known"])
    leaving = {name for quorums in changes for name in Counter(quorums.old) - Counter(quorums.new)}
    joining = {name for quorums in changes for name in Counter(quorums.new) - Counter(quorums.old)}
    leavers = [vertices.name_of(name) for name in leaving - {UNSIGNED}]
    if UNSIGNED in leaving:
        leavers += [name for name in _absent(case) if name is None or name not in leavers]
    joiners = [vertices.name_of(name) for name in sorted(joining)]
    change = change_text(leavers, joiners, [(quorums.old_threshold, quorums.new_threshold) for quorums in changes])
    verb = "continue the paused reshare of" if case.is_open and case.loaded["paused"] else "change the quorum of"
    leaves = all(name.partition(" (")[0] != settings.VERTEX_NAME for quorums in changes for name in quorums.new)
    joins = all(name.partition(" (")[0] != settings.VERTEX_NAME for quorums in changes for name in quorums.old)
    return Summary(
        format_html("{} {}: {}", verb, counted(statement["keys"], "key"), change),
        "The old shares are then erased, which can't be undone.",
        [
            *_warnings(case, changes, vertices, "leaves" if leaves else "joins" if joins else "stays"),
            *move_warnings(statement, without=(NO_RULES,) if leaves else ()),
        ],
        _facts(case, vertices),
        changed_ids(statement),
        replaces=["keys", "quorums", "vertices", "policies", "user", CHANGED_KEYS, *UNUSUAL],
        advice=left_out_advice(case.subject),
        changes=_rows(case, changes, vertices),
        unchanged=_policies(statement, folded=True),
    )


def _absent(case: Case) -> list[str | None]:
    """Return the peers whose parties have no party list, and None if another vertex has such a party."""
    names = map(case.names.get, case.loaded["unsigned"])
    return list(dict.fromkeys(name if is_verified(name) else None for name in names)) or [None]


def _warnings(case: Case, changes: Sequence[_Change], vertices: Vertices, role: str) -> Iterator[Risk]:
    def quorum(names: Iterable[str], threshold: int) -> Quorum:
        holders = []
        for place, name in enumerate(names):
            standing = Standing.STRANGER if isinstance(vertices.name_of(name), ClaimedName) else Standing.TRUSTED
            vertex = f"{name} {place}" if name == UNSIGNED else name.partition(" (")[0]
            holders.append(Holder(name, vertex, standing, is_absent=name == UNSIGNED))
        return Quorum(holders, threshold)

    def words(names: Sequence[str]) -> Text:
        known = _absent(case) if UNSIGNED in names else [vertices.name_of(name) for name in names]
        return joined(dict.fromkeys(map(vertex_label, known)))

    for change in changes:
        for risk in assess(quorum(change.old, change.old_threshold), quorum(change.new, change.new_threshold)):
            yield warning_of(risk, role, words)
    if len(changes) > 1:
        yield caution(f"The keys change their quorums in {len(changes)} different ways.", "Check each one below.")


def _rows(case: Case, changes: Iterable[_Change], vertices: Vertices) -> Iterator[Change]:
    absent = _absent(case)

    def holders(names: list[str]) -> list[str | None]:
        only = absent[0] if len(absent) == 1 else None  # with several, the line doesn't show which one it means
        return [only if name == UNSIGNED else vertices.name_of(name) for name in names]

    for change, line in zip(changes, case.statement["quorums"], strict=True):
        thresholds = change.old_threshold, change.new_threshold
        _, old, new = compared_quorums(holders(change.old), holders(change.new), thresholds)
        yield Change(f"{QUORUM}, for {counted(change.keys, 'key')}", old, new)
        day = (Counter(change.old) | Counter(change.new)).total(), min(change.old_threshold, change.new_threshold)
        before, afterwards = (len(change.old), change.old_threshold), (len(change.new), change.new_threshold)
        yield from totals_of_move(
            case.statement["policies"], keys=ruled_keys(case, line), before=before, that_day=day, afterwards=afterwards
        )


def ruled_keys(case: Case, line: str = "") -> list[RuledKey]:
    """Return a move's keys with their own and received policies, or only those of one line of its `quorums`.

    The statement has the hash of these facts, and its terms say what a joining vertex attaches.
    """
    rows = list(MovedKey.objects.filter(move=UUID(case.subject)).values_list("facts", "refused", "share__scheme"))
    covered = [row for row in rows if not row[1]]
    texts = Plan.objects.filter(id=UUID(case.subject)).values_list("text", flat=True)
    schemes = {key.public_key: key.scheme for text in texts for key in parse(text).keys}  # a joiner has no share yet
    terms = case.statement.get("terms", {})
    chosen = [terms.get("policy"), terms.get("default_policy")]
    # A large rule is written out only in the first key that has it, which may be left out.
    rules = RepeatedRules(policy for facts, *_ in rows for policy in facts["received_policies"])
    keys = []
    for facts, _, scheme in covered if len(covered) == case.statement["keys"] else rows:
        if not line or line.partition(" × ")[2] == quorums_text(facts):
            received = taken_policies({"terms": terms, "policies": list(map(rules.whole, facts["received_policies"]))})
            keys.append(
                RuledKey(scheme or schemes.get(facts["public_key"], ""), [*facts["policies"], *received, *chosen])
            )
    return keys


def _facts(case: Case, vertices: Vertices) -> Iterator[Fact]:
    statement = case.statement
    for name, digits in statement["vertices"].items():
        known = vertices.name_of(name)
        remark = f" It calls itself “{name}”." if known != name else ""
        yield "fingerprint", format_html("{}: {}.{}", vertex_label(known), digits, remark)
    if peers := [name for name in _absent(case) if name is not None]:
        yield "absent peers", ", ".join(sorted(peers))
    yield "owner", statement["user"]
    yield from _keys(case)
    yield from ((label, statement[entry]) for entry, (label, _) in UNUSUAL.items() if entry in statement)
    yield from _policies(statement, folded=False)


def _policies(statement: Mapping[str, Any], *, folded: bool) -> Iterator[Fact]:
    """Yield the policies in their part of the page. A joiner's come from its API user, so they stay in sight."""
    policies = statement["policies"]
    is_holder = all(settings.VERTEX_NAME in change.old for change in _changes(statement))
    if folded == (is_holder and may_fold(policies) and lists_every_limit(policies)):
        yield "policies", policies_text(policies)


def changed_ids(statement: Mapping[str, Any]) -> Iterator[Fact]:
    """Yield the ids of the keys that an approval leaves out."""
    for key in statement.get(CHANGED_KEYS, ()):
        yield format_html("key id of {}", quoted(key["name"])), whole(key["key_id"])


def left_out_advice(move_id: str) -> Iterator[Risk]:
    """Yield the keys that a move has left out so far, with the reasons."""
    keys = MovedKey.objects.filter(move=UUID(move_id)).exclude(refused="")
    if rows := sorted(keys.values_list("facts__name", "facts__public_key", "refused"), key=str):
        yield caution(
            format_html("Left out {}", key_list(rows)), "Fix the cause, then request the reshare again for these keys."
        )


def _keys(case: Case) -> Iterator[Fact]:
    """Yield the keys of a move. The statement has their hash, and the number of those that are not left out.

    A key that is left out never returns, so an equal number means the same keys. Otherwise list all of the request.
    """
    columns = ("facts__name", "facts__public_key", "refused")
    rows = sorted(MovedKey.objects.filter(move=UUID(case.subject)).values_list(*columns), key=str)
    covered = [row for row in rows if not row[2]]
    listed = covered if len(covered) == case.statement["keys"] else rows
    if listed:
        label = "keys" if len(listed) == case.statement["keys"] else "keys of the request"
        yield label, key_list([(name, public_key, "") for name, public_key, _ in listed])


def key_list(keys: Sequence[tuple[str, str, Text]]) -> Text:
    """Return a list of keys, each given by its name, its public key and a remark. A long one is folded."""
    lines = ((bold(name), whole(key) if key else "", remark) for name, key, remark in keys)
    listed = format_html('<ul class="vx-keys">{}</ul>', format_html_join("", "<li>{} {} {}</li>", lines))
    if len(keys) <= _OPEN_KEYS:
        return listed
    return format_html("<details><summary>{}</summary>{}</details>", counted(len(keys), "key"), listed)


def load_deadlines(cases: Sequence[Case]) -> dict[str, datetime]:
    """Return the deadline of each open decision about a move's backups."""
    waiting = {case.subject: waiting_decision(UUID(case.subject)) for case in cases if case.is_open}
    return {subject: decision.until for subject, decision in waiting.items() if decision is not None}


def backups_summary(case: Case) -> Summary:
    """Return the summary of the decision that the backups of a move's old shares are destroyed."""
    exports = case.statement["exports"]
    what = format_html("the key {}", quoted(exports[0]["name"])) if len(exports) == 1 else f"{len(exports)} keys"
    keys = [
        (export["name"], export["public_key"], f"exported {counted(export['count'], 'time')}") for export in exports
    ]
    return Summary(
        format_html("declare that the old backups of {} are destroyed", what),
        "The signed statement can't be withdrawn.",
        facts=[("keys", key_list(keys))],
        ids=(
            (format_html("{} of {}", label, quoted(export["name"])), whole(export[entry]))
            for export in exports
            for entry, label in (("key_id", "key id"), ("rid", "id of the reshare"))
        ),
        replaces=["exports"],
        until=case.loaded,
    )
