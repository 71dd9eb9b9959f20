"""Requests of API users to move many keys to other vertices, and the progress of such a move."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any, Literal, NotRequired, TypedDict
from uuid import UUID

from django.db import transaction
from django.db.models import F
from django.db.models.lookups import Exact
from vertex_input.repeated_rules import RepeatedRules

from audit import services as audit
from audit.models import Decision
from audit.peer_names import peers_by_digits, with_peers
from keys import clock
from keys.models import ApiUser, KeyShare, PartyIdentity
from keys.names import verified_names
from keys.party_lists import PartyList, own_list, read_list
from keys.policies.check import refusal_now
from keys.policies.content import LIMIT, rules_size
from keys.selectors import keygen_id, public_key_hex
from keys.shares.kits import certificates_of
from keys.shares.permissions import require
from mpc.identity import decode_keygen_id, encode_keygen_id
from mpc.schemes import scheme_of
from mpc.wire import MAX_RULES_BYTES
from reshare.engine.held_keys import held_keys
from reshare.models import Move, MovedKey, Reshare
from reshare.orders.kept_backups import waiting_decision
from reshare.orders.kits import NAMED_BY_DEALERS, kit_facts, verified_kits
from reshare.orders.move_decision import MoveKeys
from reshare.orders.moves import LIFE, own_facts
from reshare.quorum_risks import Holder, Quorum, newly_signing_alone
from reshare.services import queries
from vertex.errors import ApiError

MAX_KEYS = 1_000  # maximum number of keys in one move
MAX_WAITING = 100  # maximum number of moves of one user that wait for operators
UNSIGNED = "a vertex without a party list"  # the old quorum's vertex that takes no part in the move
_OTHER_USER = " (another user)"
Stage = Literal["refused", "waiting", "moving", "stored", "committed", "moved", "failed"]
_STAGES: dict[str, Stage] = {
    Reshare.State.WAITING: "moving",
    Reshare.State.RUNNING: "moving",
    Reshare.State.VOTING: "stored",
    Reshare.State.COMMITTED: "committed",
    Reshare.State.COMPLETE: "moved",
    Reshare.State.CLEAN: "moved",
}
PlanReader = Callable[[Move], dict[str, Any] | None]
_PLAN_READERS: list[PlanReader] = []


class WantedKey(TypedDict):
    """A key to move, and its new quorum.

    A vertex that joins the quorum names a key made by `create`. It doesn't know the old quorum, so the request
    describes that too.
    """

    key_id: UUID
    keygen_ids: list[str]
    new_threshold: int
    old_keygen_ids: NotRequired[list[str]]
    old_threshold: NotRequired[int]
    public_key: NotRequired[bytes]
    policies: NotRequired[list[dict[str, Any]]]
    kits: NotRequired[list[bytes]]
    restored: NotRequired[bool]


def move_request(*, user: ApiUser, keys: Sequence[WantedKey], party_lists: Sequence[str]) -> Move:
    """Ask operators to decide about these keys at once.

    A key that can't move is refused with a reason, and the others are not. If all are refused, the move is rejected at
    once. Raise ApiError if a party list is not valid, or if too many moves already wait.
    """
    if Move.objects.filter(user=user, state=Move.State.WAITING, created_at__gt=_asked_since()).count() >= MAX_WAITING:
        raise ApiError(
            "too_many_requests",
            f"{MAX_WAITING} quorum changes are already waiting for approval, and operators must decide on them first",
        )
    shares = {
        share.id: share
        for share in KeyShare.objects.filter(user=user, id__in=[key["key_id"] for key in keys]).select_related(
            "identity", "user"
        )
    }
    if len(shares) != len(keys):
        raise ApiError("key_id_not_exists", "a key does not exist, or is listed twice")
    received, own_lists = list(map(read_list, party_lists)), _own_parties(keys, shares.values())
    vertices = _vertices([*received, *(party_list for party_list in own_lists if party_list.user == user.name)])
    names = {party: party_list.vertex for party_list in received for party in party_list.parties}
    for party_list in own_lists:  # operators must notice another user, whose name the caller must not learn
        label = party_list.vertex if party_list.user == user.name else party_list.vertex + _OTHER_USER
        names |= dict.fromkeys(party_list.parties, label)
    own = own_facts(shares)
    joining = [key for key in keys if shares[key["key_id"]].gid is None]
    for key, facts in zip(joining, _received_kits(joining, user), strict=True):
        own[key["key_id"]] |= facts
    rules = _received_rules(joining)
    rows = [_moved_key(shares[key["key_id"]], key, names, own[key["key_id"]], rules) for key in keys]
    refused = all(row.refused for row in rows)
    with transaction.atomic():
        state = Move.State.REJECTED if refused else Move.State.WAITING
        move = Move.objects.create(user=user, vertices=vertices, state=state)
        for row in rows:
            row.move = move
        MovedKey.objects.bulk_create(rows)
        if not refused:
            audit.request_decision(kind=MoveKeys.name, subject=str(move.id), arguments={}, asked_by=f"user:{user.id}")
    return move


def _received_kits(joining: Sequence[WantedKey], user: ApiUser) -> list[dict[str, Any]]:
    """Return each joining key's facts about kits: those of the request, and those that the user knows here."""
    public_keys = [key.get("public_key", b"").hex() for key in joining]
    known = certificates_of(public_keys, user=user)
    failed = MovedKey.objects.filter(move__user=user, facts__has_key=NAMED_BY_DEALERS).exclude(refused="")
    for facts in failed.filter(facts__public_key__in=public_keys).values_list("facts", flat=True):
        known[facts["public_key"]] |= facts[NAMED_BY_DEALERS]
    return [
        kit_facts(
            verified_kits(key.get("kits", ()), public_key) | known[public_key], restored=key.get("restored", False)
        )
        for key, public_key in zip(joining, public_keys, strict=True)
    ]


def _received_rules(joining: Sequence[WantedKey]) -> RepeatedRules:
    """Return the rules that joining keys bring. Raise ApiError if `same_as` names parameters that no rule has."""
    policies = [policy for key in joining for policy in key.get("policies", [])]
    rules = RepeatedRules(policies)
    for rule in (rule for policy in policies for rule in policy["rules"]):
        if not rules.knows(rule):
            raise ApiError("bad_request_params", "same_as: no rule in this request has parameters with this hash")
    return rules


def _own_parties(keys: Sequence[WantedKey], shares: Iterable[KeyShare]) -> list[PartyList]:
    """Return all parties on this vertex that hold one of these keys before or afterwards, by their users."""
    listed = {party for key in keys for party in (*key["keygen_ids"], *key.get("old_keygen_ids", ()))}
    identities = {_identity(party) for party in listed}
    identities |= {bytes.fromhex(party) for share in shares for party in share.parties}
    found = PartyIdentity.objects.filter(public__in=identities).values_list("shares__user__name", "public")
    users: defaultdict[str, list[bytes]] = defaultdict(list)
    for user, public in found.distinct():
        users[user].append(bytes(public))
    return [own_list(user, parties) for user, parties in users.items()]


def _identity(party: str) -> bytes:
    try:
        return decode_keygen_id(party)
    except ValueError as error:
        raise ApiError("bad_request_params", f"{party[:20]}…: {error}") from error


def _vertices(lists: Iterable[PartyList]) -> dict[str, str]:
    """Return the digits and the user of each vertex by its name. Raise ApiError if a name has several of them."""
    vertices: dict[str, str] = {}
    for party_list in lists:
        identified = f"{party_list.digits}, user {party_list.user}"
        if vertices.setdefault(party_list.vertex, identified) != identified:
            text = (
                f"party_lists: two vertices use the name {party_list.vertex}, or that vertex's lists refer to "
                "different users"
            )
            raise ApiError("bad_request_params", text)
    return vertices


def digits_in(identified: str) -> str:
    """Return the digits in a value of `Move.vertices`."""
    return identified.partition(",")[0]


def _moved_key(
    share: KeyShare, key: WantedKey, names: Mapping[str, str], own: dict[str, Any], rules: RepeatedRules
) -> MovedKey:
    joins = share.gid is None
    old = (
        key.get("old_keygen_ids", []) if joins else [encode_keygen_id(bytes.fromhex(party)) for party in share.parties]
    )
    threshold = key.get("old_threshold", 0) if joins else share.threshold
    public_key = key.get("public_key", b"").hex() if joins else public_key_hex(share.scheme, share.public_key)
    new = sorted(key["keygen_ids"])
    facts = {
        "key_id": str(share.id),
        "name": share.title,
        "public_key": public_key,
        "old": {"threshold": threshold, "parties": {party: names.get(party, UNSIGNED) for party in old}},
        "new": {"threshold": key["new_threshold"], "parties": {party: names.get(party, "") for party in new}},
        "received_policies": [policy for policy in key.get("policies", []) if policy["rules"]] if joins else [],
        "refused_by": "" if joins else refusal_now(share, "reshare", {"key_id": share.id, "keygen_ids": new}),
        **own,
    }
    try:
        audit.statement_hash({"keys": [facts | {"policies": []}]})  # this vertex's own policies are valid
    except ValueError as error:
        raise ApiError("bad_request_params", f"policies: {error}") from error
    refused = _problem(share, facts) if len(set(new)) == len(new) else "a keygen id is listed twice"
    refused = refused or _too_large(facts, rules)
    return MovedKey(
        share=share,
        new_parties=sorted(_identity(party).hex() for party in new),
        new_threshold=0 if refused else key["new_threshold"],  # operators decide nothing about this reshare
        facts=facts,
        refused=refused[:300],
    )


def _problem(share: KeyShare, facts: Mapping[str, Any]) -> str:
    """Return the reason why a key can't move now, or empty text."""
    old, new = facts["old"], facts["new"]
    for party, vertex in new["parties"].items():
        if not vertex:
            return f"the party {party} is not in any vertex's signed party list"
    try:
        require(share, "join" if share.gid is None else "reshare")
    except ApiError as error:
        return error.message
    if not (old["parties"] and old["threshold"] and facts["public_key"]):
        return "a joining vertex needs old_keygen_ids, old_threshold and public_key"
    if not 2 <= old["threshold"] <= len(old["parties"]):
        return "old_threshold is out of range for the old quorum"
    if len(facts["public_key"]) // 2 not in scheme_of(share.scheme).key_lengths:
        return f"public_key has the wrong length for the {share.scheme} scheme"
    if keygen_id(share) not in old["parties"] | new["parties"]:
        return "this vertex is in neither quorum"
    if not 2 <= new["threshold"] <= len(new["parties"]):
        return "new_threshold is out of range for the new quorum"
    return _lone_signer(old, new)


def _lone_signer(old: Mapping[str, Any], new: Mapping[str, Any]) -> str:
    """Return the reason if the party lists show that one vertex would newly sign alone, or empty text."""

    def quorum(facts: Mapping[str, Any]) -> Quorum:
        vertices = {party: name.removesuffix(_OTHER_USER) for party, name in facts["parties"].items()}
        holders = [Holder(party, party if name == UNSIGNED else name) for party, name in vertices.items()]
        return Quorum(holders, facts["threshold"])

    for risk in newly_signing_alone(quorum(old), quorum(new)):
        vertex = new["parties"][risk.holders[0]].removesuffix(_OTHER_USER)
        return f"the vertex {vertex} would get {risk.number} shares, and could then sign alone"
    return ""


def _too_large(facts: Mapping[str, Any], rules: RepeatedRules) -> str:
    """Return the reason why an old vertex can't send a key's rules to the joining parties, or empty text."""
    if facts["new"]["parties"].keys() <= facts["old"]["parties"].keys():
        return ""
    received = (rules_size([policy], rules.size) for policy in facts["received_policies"])
    size = max((rules_size(facts["policies"]), *received))
    text = f"the key's rules are too large to send: they take {size:,} bytes as JSON, which exceeds {LIMIT}"
    return f"{text}. Attach a smaller policy, or reshare this key separately" if size > MAX_RULES_BYTES else ""


def move_lines(moves: Sequence[Move]) -> list[dict[str, Any]]:
    """Return the data of these moves without their keys, with the same number of queries for any number of moves.

    A move's decision is the last one that was taken, or else the newest.
    """
    by_id = {move.id: move for move in moves}
    rows = Decision.objects.filter(kind=MoveKeys.name, subject__in=list(map(str, by_id)))
    decisions = dict(rows.order_by(Exact(F("state"), Decision.State.TAKEN), "created_at").values_list("subject", "id"))
    peers, stages = peers_by_digits(), defaultdict[UUID, Counter[str]](Counter)
    for move_id, state, is_refused, number in queries.keys_by_last_attempt(by_id):
        stages[move_id][_stage(state, is_refused=is_refused, has_lapsed=bool(_lapsed(by_id[move_id])))] += number
    return [
        {
            "move_id": str(move.id),
            "state": move.state,
            "decision_id": str(decisions[str(move.id)]) if str(move.id) in decisions else None,
            "vertices": move.vertices,
            "peer_names": {
                name: peers[digits_in(description)]
                for name, description in move.vertices.items()
                if digits_in(description) in peers
            },
            "created_at": move.created_at.isoformat(),
            "approved_at": move.approved_at.isoformat() if move.approved_at is not None else None,
            "stages": dict(stages[move.id]),
        }
        for move in moves
    ]


def move_detail(move: Move) -> dict[str, Any]:
    """Return a move with the progress of each key."""
    keys = _progress(move)
    names = verified_names(
        {party for key in keys for side in ("old", "new") for party in key["facts"][side]["parties"]}
    )
    for key in keys:
        key["reason"] = key["reason"] and with_peers(key["reason"], names)
    plan = next((found for describe in _PLAN_READERS if (found := describe(move)) is not None), None)
    stages = dict(Counter(key["stage"] for key in keys))
    waiting = waiting_decision(move.id) if any(key["facts"]["exports"] for key in keys) else None
    backups = waiting.to_data() if waiting is not None else None
    progress = {"stages": stages, "keys": keys, "party_names": names, "plan": plan, "backups_decision": backups}
    held = held_keys(move.id)
    return move_lines([move])[0] | progress | {"held_keys": held.number, "held_for": held.vertices}


def register(reader: PlanReader) -> None:
    """Add a function that returns the plan of a move through one vertex, and None for other moves."""
    _PLAN_READERS.append(reader)


def _asked_since() -> datetime:
    """Return the time since which a request must have been made, so that operators can still approve it."""
    return clock.now() - audit.PROPOSAL_LIFE


def _lapsed(move: Move) -> str:
    """Return the reason why no reshare can begin any more under this move, or empty text."""
    if move.state == Move.State.WAITING and move.created_at < _asked_since():
        return f"operators did not decide within {audit.PROPOSAL_LIFE.days} days: ask again"
    if move.approved_at is not None and move.approved_at < clock.now() - LIFE:
        return f"the approval is older than {LIFE.days} days: ask again"
    return ""


def _progress(move: Move) -> list[dict[str, Any]]:
    lapsed = _lapsed(move)
    return [_key_progress(lapsed, *row) for row in queries.keys_with_last_attempt(move.id)]


def _stage(state: str | None, *, is_refused: bool, has_lapsed: bool) -> Stage:
    """Return a key's stage, given the state of its last attempt."""
    stage = _STAGES.get(state, "failed") if state is not None else "waiting"
    if stage in ("waiting", "failed"):
        return "refused" if is_refused or has_lapsed else stage
    return "refused" if is_refused and stage in ("moving", "stored") else stage


def _key_progress(
    lapsed: str,
    row: MovedKey,
    state: str | None,
    rid: str | None,
    error: dict[str, str] | None,
    left: list[str],
    is_lost: bool,
) -> dict[str, Any]:
    """Return a key's progress, given its last attempt. `left` are the parties that have not erased their shares."""
    old = row.facts["old"]["parties"]
    stage = _stage(state, is_refused=bool(row.refused), has_lapsed=bool(lapsed))
    refused = (row.refused or lapsed) if stage == "refused" else ""
    if refused and state in _STAGES:
        why = row.refused.removesuffix(": ask again")
        refused = f"{why}. Its reshare is still in progress and will complete if enough vertices confirm the deletion"
    return {
        "key_id": str(row.share_id or row.facts["key_id"]),
        "public_key": row.facts["public_key"],
        "keygen_ids": sorted(encode_keygen_id(bytes.fromhex(party)) for party in row.new_parties),
        "facts": row.facts,
        "stage": stage,
        "rid": rid,
        "waits_for": sorted({old[party] for party in left if party in old}),
        "waits_for_parties": sorted(party for party in left if party in old),
        "lost": is_lost,
        "reason": refused or (error["err_msg"] if error and stage == "failed" else None),
    }
