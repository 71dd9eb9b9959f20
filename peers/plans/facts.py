"""The facts about a plan that operators read. They use this vertex's own names for all vertices."""

from collections.abc import Mapping
from datetime import UTC
from typing import Any
from uuid import uuid4

import msgspec
from vertex_input.repeated_rules import RepeatedRules

from audit.peer_names import holders_of
from audit.services.decisions import REQUEST_REASON
from keys.models import KeyShare, Scheme
from keys.models.shares import key_title
from keys.names import store_reported_name
from keys.party_lists import digits_of
from keys.policies.check import refusal_now
from mpc.identity import encode_keygen_id
from peers.plans import grants, losses, queries
from peers.plans.content import KeyInPlan, PlanContent
from peers.plans.members import STRANGER
from peers.plans.moved_kits import facts_about_kits
from peers.plans.state import KeyState, PlanState
from peers.plans.succession import Successions
from reshare.models import MovedKey
from reshare.orders.moves import own_facts
from reshare.services.move_keys import UNSIGNED

_NO_SHARE = {"gid": "", "in_use": True, "exports": 0, "policies": [], "refused_by": ""}


def keygen_id(party: str) -> str:
    """Return the keygen id of a party's identity (hex)."""
    return encode_keygen_id(bytes.fromhex(party))


def title_of(key: KeyInPlan) -> str:
    """Return a key's name, or a description if the initiator has given it none."""
    return key.name or f"{Scheme(key.scheme).label} key {key.public_key[:8]}".strip()


def titles_of(plan: PlanContent) -> list[str]:
    """Return the titles of a stored plan's keys. If it brings custodians, use this vertex's own names for them."""
    if not plan.brings_custodians:
        return list(map(title_of, plan.keys))
    shares = KeyShare.objects.filter(planned__plan=plan.id).values_list(
        "planned__index", "name", "scheme", "created_at"
    )
    titles = {index: name or key_title(scheme, created_at) for index, name, scheme, created_at in shares}
    return [titles.get(index, "unknown key") for index in range(len(plan.keys))]


def quorums_of(state: PlanState) -> dict[str, Any]:
    """Return who asks, stays, leaves and joins, the thresholds, and the deadline."""
    plan, names = state.content, state.members.names
    unproven = state.plan.unseated or {"vertices": [], "names": [STRANGER] * plan.unnamed}
    leaving, absent = (
        [*names(vertex for vertex in vertices if vertex not in unproven["vertices"]), *unproven["names"]]
        for vertices in (plan.leaving, state.plan.absent)
    )
    return {
        "initiator": state.members.name(plan.initiator),
        "staying": names(vertex for vertex in plan.old if vertex in plan.new),
        "leaving": leaving,
        "joining": names(plan.joining),
        "absent": absent,
        "old_threshold": plan.old_threshold,
        "new_threshold": plan.new_threshold,
        "until": f"{state.plan.deadline.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}",
        **_renewing(state),
    }


def _renewing(state: PlanState) -> dict[str, str]:
    """Return the entry for the vertex that replaces its parties. Other plans have no such entry."""
    return {"renews": state.members.name(state.content.initiator)} if state.content.renews else {}


def reason_of(state: PlanState) -> dict[str, dict[str, str]]:
    """Return a statement's entry for the initiator's reason. A request without a reason has no entry.

    If the request brings custodians, the reason is withheld until operators have typed their fingerprints and approved.
    """
    if state.content.brings_custodians and state.plan.approved_at is None:
        return {}
    given_by = state.members.name(state.content.initiator)
    return {REQUEST_REASON: {"given_by": given_by, "text": state.plan.reason}} if state.plan.reason else {}


def role_of(plan: PlanContent, vertex: str) -> str:
    """Return `stays`, `leaves` or `joins`."""
    return "joins" if vertex not in plan.old else "stays" if vertex in plan.new else "leaves"


def digits_by_name(state: PlanState) -> dict[str, str]:
    """Return the digits of each vertex that takes part."""
    pems = {state.members.name(vertex): state.members.pem(vertex) for vertex in state.present}
    return {name: digits_of(pem) for name, pem in pems.items() if pem is not None}


def passed_on(state: PlanState) -> list[list[dict[str, Any]]]:
    """Return the different policies that the other vertices pass on for each key. Equal ones are the same object."""
    by_key: list[dict[bytes, dict[str, Any]]] = [{} for _ in state.content.keys]
    for vertex, rules in sorted(state.rules.items()):
        policies = [(msgspec.json.encode(policy), msgspec.to_builtins(policy)) for policy in rules.policies]
        for found, positions in zip(by_key, rules.by_key, strict=True):
            found |= dict(policies[position] for position in positions if vertex != state.own)
    return [[policy for policy in found.values() if policy["rules"]] for found in by_key]


def store_key_facts(state: PlanState, *, with_forecast: bool = False) -> None:
    """Store the present facts about each key of a move, in the form that moves with rooms have."""
    shares = KeyShare.objects.select_related("user").defer("sealed_share").filter(planned__plan=state.plan).in_bulk()
    own, successions = own_facts(shares), Successions(state)
    holders = holders_of({keygen_id(party) for key in state.content.keys for party in key.parties})
    received = passed_on(state) if state.joins else [[] for _ in state.keys]
    rules = RepeatedRules(policy for policies in received for policy in policies)
    # A peer can name any public key. The user of a joining vertex reads the facts only if operators give it the key.
    reader = None if state.joins or state.plan.move is None else state.plan.move.user
    kits = facts_about_kits(state.content, reader)
    passed = losses.PassedRules(state) if with_forecast else None
    for key in state.keys:
        facts = _public_facts(state, key, holders)
        facts["received_policies"] = list(map(rules.once, received[key.index]))
        if (share := shares.get(key.row.share_id)) is None:
            facts |= {"key_id": str(uuid4()), **_NO_SHARE}
        else:
            leaving = [name for party, name in facts["old"]["parties"].items() if party not in facts["new"]["parties"]]
            facts |= {"key_id": str(share.id), "name": share.title, "user": share.user.name, **own[share.id]}
            facts["refused_by"] = refusal_now(share, "reshare", {"key_id": share.id})
            facts["callers"] = successions.of(share, leaving)
        if passed is not None:
            facts |= {"outlook": grants.forecast_of(state, key), **losses.facts_of(state, key, passed)}
        queries.store_facts_later(key.row, facts | kits[key.index])


def _public_facts(state: PlanState, key: KeyState, holders: Mapping[str, str | None]) -> dict[str, Any]:
    """Return a key's name and quorums. `joining` has the vertices whose parties are made after the decision.

    A vertex that `renews` stays, so its old party stands for it in the new quorum.
    """
    plan, members, about = state.content, state.members, state.content.keys[key.index]
    proven = {keygen_id(proof.party): vertex for vertex, proof in state.proofs[key.index].items() if vertex in plan.old}
    old = {
        party: members.name(proven[party]) if party in proven else holders.get(party) or UNSIGNED
        for party in map(keygen_id, about.parties)
    }
    staying = {party: old[party] for party, vertex in proven.items() if vertex in plan.new}
    new = {"threshold": plan.new_threshold, "parties": staying, "joining": members.names(plan.joining)}
    return {
        "name": title_of(about),
        "public_key": about.public_key,
        "old": {"threshold": plan.old_threshold, "parties": old},
        "new": new | _renewing(state),
    }


def name_absent_parties(state: PlanState) -> None:
    """Store the initiator's word on the absent vertices. A joiner can't verify their parties, because they are silent.

    The plan doesn't say which party is at which of them, so each gets all names.
    """
    about = quorums_of(state)
    if set(about["absent"]) <= {STRANGER}:
        return
    quorums = MovedKey.objects.filter(move=state.plan.move, refused="").values_list("facts__old__parties", flat=True)
    parties = {party for quorum in quorums for party, name in quorum.items() if name == UNSIGNED}
    store_reported_name(parties, " or ".join(sorted(set(about["absent"]))), reporter=about["initiator"])
