"""The decision to move many keys, and the facts that operators read before it.

Each key has facts of its own. If they change before the approval, only this key is left out.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping
from typing import Any
from uuid import UUID

import msgspec
from django.db import transaction
from django.utils import timezone
from vertex_input.repeated_rules import RepeatedRules

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, OperatorAnswer, Question
from audit.services.decisions import KIT_RISK
from keys.models import Rule
from keys.policies.received_rules import merged_conflict, rules_attach_before_joining
from reshare.models import Move, MovedKey, Reshare
from reshare.orders import moves
from reshare.orders.kits import kit_lines, risks_in
from vertex.errors import ApiError

_LISTED = 20  # maximum number of keys that a fact names
CHANGED_KEYS = "keys_that_will_not_move"  # an entry of the statement
NEVER_SIGN = "keys_whose_rules_allow_nothing"
State = Move.State
_COMMITTED = (Reshare.State.COMMITTED, Reshare.State.COMPLETE, Reshare.State.CLEAN)
_BEGUN = (Reshare.State.WAITING, Reshare.State.RUNNING, Reshare.State.VOTING, *_COMMITTED)


class MoveKeys(DecisionKind):
    """The decision to move keys. It covers their reshares and the deletion of the old shares."""

    name = "move"
    title = "Approve this reshare"
    meaning = (
        "The new holders will receive shares of these keys. This vertex's old shares are then erased without further "
        "approval, unless they have backups. If you don't know one of the vertices yet, verify its fingerprint with "
        "its operators."
    )
    done = "The reshare is approved on this vertex."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        move = moves.locked(subject)
        if move.state not in (State.WAITING, State.PAUSED):
            raise ApiError("already_voted", f"this quorum change is already {move.state}")
        keys = list(move.keys.order_by("id"))
        exported = any(key.facts["exports"] for key in keys if not key.refused)
        involved = audit.owner_actors(move.user.owner_name if move.user is not None else None)
        involved |= moves.owner_actors(move.id)  # a key may have changed its owner since
        statement = statement_of(move, keys)
        if changed := _changed(move):
            statement[CHANGED_KEYS] = [{"key_id": key.facts["key_id"], "name": key.facts["name"]} for key in changed]
        return Question(statement, move.user_id, involved, has_exports=exported)

    @audit.recorded_last()
    def carry_out(self, decision: Decision) -> None:
        move = moves.locked(decision.subject)
        self.prepare(move, decision)
        _settle_exports(move, decision)
        move.state, move.approved_at = State.APPROVED, timezone.now()
        move.proposed_by, move.approved_by = decision.proposed_by, decision.decided_by
        move.save()
        transaction.on_commit(lambda: moves.go_on(move.id))  # with reshares that a pause has stopped

    def prepare(self, move: Move, decision: Decision) -> None:
        """Settle which keys an approval covers, and give the joining ones their policies."""
        named = [key["key_id"] for key in decision.statement.get(CHANGED_KEYS, ())]
        move.keys.filter(refused="", facts__key_id__in=named).update(refused=moves.CHANGED)
        moves.leave_out_changed(_undecided(move))
        if move.state == State.WAITING:
            _leave_in_one_move(move)
            _attach_policies(move, decision.decided_by or "")

    def lock(self, subject: str) -> None:
        Move.objects.select_for_update().filter(id=UUID(subject)).first()

    def may_reject(self, subject: str) -> bool:
        return Move.objects.filter(id=UUID(subject), state=State.WAITING).exists()

    def reject(self, subject: str, answer: OperatorAnswer) -> None:
        Move.objects.filter(id=UUID(subject), state=State.WAITING).update(state=State.REJECTED)


def _settle_exports(move: Move, decision: Decision) -> None:
    """Record whether the approval states that exports are destroyed. The end of a pause takes no statement back."""
    exported = move.keys.filter(facts__exports__gt=0)
    if move.state == State.WAITING:
        exported.update(keeps_exports=True)
    if not decision.keeps_exports:
        covered = exported.filter(refused="").exclude(share=None)
        moves.record_statement(move, dict(covered.values_list("share", "facts__exports")))


def _changed(move: Move) -> list[MovedKey]:
    """Return the keys whose old shares have changed since the request. An approval leaves them out."""
    keys = [key for key in _undecided(move) if key.facts["gid"]]
    changed = set(moves.changed_among(keys))
    return [key for key in keys if key.pk in changed]


def _undecided(move: Move) -> list[MovedKey]:
    """Return the keys about which an approval decides.

    Committed reshares go on. If the move was paused, this vertex has no old share of the keys with which it joins, so
    operators have nothing to decide about them.
    """
    committed = Reshare.objects.filter(moved__move=move, state__in=_COMMITTED)
    keys = move.keys.filter(refused="").exclude(attempts__in=committed).order_by("id")
    return [key for key in keys if move.state == State.WAITING or key.facts["gid"]]


def _leave_in_one_move(move: Move) -> None:
    """Leave each key in one move only, so that operators can pause it there.

    This is the newest move, but a key that is moving already stays in its older one.
    """
    mine = move.keys.filter(refused="")
    older = MovedKey.objects.filter(share__in=mine.values("share"), refused="").exclude(move=move)
    older = older.filter(move__state__in=(State.APPROVED, State.PAUSED))
    # A share that came to this vertex with a move is still named in that move.
    older = older.exclude(attempts__state__in=(Reshare.State.COMPLETE, Reshare.State.CLEAN))
    moving = list(older.filter(attempts__state__in=_BEGUN).values_list("share", flat=True))
    replaced = list(older.exclude(share__in=moving).values_list("id", flat=True))
    mine.filter(share__in=moving).update(
        refused="this key is part of an earlier quorum change that has already started"
    )
    MovedKey.objects.filter(id__in=replaced).update(refused=f"quorum change {move.id} replaces this one")


@audit.recorded_last()
def _attach_policies(move: Move, actor: str) -> None:
    """Attach the policies of the old quorum to the keys with which this vertex joins it.

    Leave out the keys whose policies this vertex can't use, for example because it may not call a rule's server.
    """
    same: defaultdict[tuple[UUID | None, bytes], list[MovedKey]] = defaultdict(list)
    all_keys = list(move.keys.select_related("share").order_by("id"))
    rules = RepeatedRules(policy for key in all_keys for policy in key.facts["received_policies"])
    made: dict[bytes, Rule] = {}
    for key in all_keys:
        if not key.refused and key.share is not None and key.facts["received_policies"]:
            received = _encode(list(map(rules.brief, key.facts["received_policies"])))
            same[key.share.policy_id, received].append(key)
    for number, keys in enumerate(same.values(), 1):
        shares = [key.share_id for key in keys if key.share_id is not None]
        about, policies = f"move {move.id} {number}", list(map(rules.whole, keys[0].facts["received_policies"]))
        try:
            rules_attach_before_joining(about=about, received=policies, keys=shares, made=made, actor=actor)
        except ApiError as error:
            reason = f"this vertex can't use the key's policies: {error.message}"
            move.keys.filter(share__in=shares).update(refused=reason[:300])


def statement_of(move: Move, keys: list[MovedKey]) -> dict[str, Any]:
    """Return what operators read before they decide. Unusual facts come first.

    `all_facts` is the hash of the facts about each key, so that the decision is about exactly these.
    """
    facts = [key.facts for key in keys if not key.refused]
    unusual = {
        KIT_RISK: [key for key in facts if risks_in(key)],
        "keys_with_exported_copies": [key for key in facts if key["exports"]],
        "keys_that_a_policy_refuses_to_move": [key for key in facts if key["refused_by"]],
        "keys_whose_quorum_changes_its_size": [key for key in facts if _size(key["old"]) != _size(key["new"])],
        "keys_that_need_a_leaving_vertex": [key for key in facts if _needs_leaver(key)],
        "keys_without_rules": [key for key in facts if not (key["policies"] or key["received_policies"])],
    }
    rules = RepeatedRules(policy for key in keys for policy in _policies(key.facts))
    unusual[NEVER_SIGN] = _never_signing(facts, rules)
    policies = {_encode(rules.brief(policy)): policy for key in facts for policy in _policies(key)}
    quorums = Counter(map(quorums_text, facts))
    kits = [line for key in facts for line in kit_lines(key)]
    return {
        **{name: _names(found) for name, found in unusual.items() if found},
        **({"recovery_kits": kits} if kits else {}),
        "user": move.user.name if move.user else ", ".join(sorted({key["user"] for key in facts if "user" in key})),
        "keys": len(facts),
        "quorums": [f"{number} × {quorum}" for quorum, number in quorums.most_common()],
        "vertices": move.vertices,
        "policies": [rules.once(policies[encoded]) for encoded in sorted(policies)],
        "all_facts": audit.statement_hash({"keys": [key.facts for key in keys]}).hex(),
    }


def _encode(value: Any) -> bytes:
    return msgspec.json.encode(value, order="deterministic")


def _policies(facts: Mapping[str, Any]) -> list[dict[str, Any]]:
    return [*facts["policies"], *facts["received_policies"]]


def _never_signing(facts: list[dict[str, Any]], rules: RepeatedRules) -> list[dict[str, Any]]:
    """Return the keys that could never sign here under their merged rules. A plan's terms have their own check."""
    verdicts: dict[bytes, str | None] = {}
    found = []
    for key in facts:
        if key["received_policies"] and "joining" not in key["new"]:
            if (case := _encode(list(map(rules.brief, _policies(key))))) not in verdicts:
                merged = (rule for policy in _policies(key) for rule in rules.whole(policy)["rules"])
                verdicts[case] = merged_conflict((rule | {"name": rules.id_of(rule)} for rule in merged), None)
            if verdicts[case]:
                found.append(key)
    return found


def _needs_leaver(facts: Mapping[str, Any]) -> bool:
    """Return whether a key can't move if the leaving vertices take no part."""
    return len(facts["old"]["parties"].keys() & facts["new"]["parties"].keys()) < facts["old"]["threshold"]


def _size(quorum: Mapping[str, Any]) -> tuple[int, int]:
    return quorum["threshold"], len(_vertices(quorum))


def _vertices(quorum: Mapping[str, Any]) -> list[str]:
    """Return a quorum's vertices. Through one vertex, the `joining` ones have no parties before the decision."""
    return sorted([*quorum["parties"].values(), *quorum.get("joining", ())])


def quorums_text(facts: Mapping[str, Any]) -> str:
    """Return a key's change as a statement's `quorums` has it."""
    return f"{_quorum(facts['old'])} → {_quorum(facts['new'])}"


def _quorum(quorum: Mapping[str, Any]) -> str:
    return f"{quorum['threshold']} of {', '.join(_vertices(quorum))}"


def _names(facts: list[dict[str, Any]]) -> str:
    """Return the names of keys as text, shortened if there are many."""
    named = ", ".join(f"{key['name']} ({key['public_key'][:12]}…)" for key in facts[:_LISTED])
    return f"{len(facts)}: {named}" + (f" and {len(facts) - _LISTED} more" if len(facts) > _LISTED else "")
