"""The request for recovery kits. What can't work is refused here, before any operator is asked.

If fewer companies could open the kit than must sign, the request and every approval need `accept_kit_risk`. All outside
custodians count as one company. A request waits up to seven days for a stopped vertex, a suspended share or a running
reshare. A key that is exported or changes quorum in the meantime gets no kit.
"""

from collections.abc import Sequence
from itertools import combinations
from typing import Any, TypedDict

from django.db import transaction

from audit import services as audit
from keys.models import KeyShare
from mpc.kit.header import MAX_CUSTODIANS, fewest_owners
from peers.kits.custodians import all_custodians, check_name, conflict_of, find_custodian, parse_key
from peers.models import Custodian, Plan
from peers.plans.content import MAX_BROUGHT_NAME, KeyInPlan, KitCustodian
from peers.plans.members import Members
from peers.plans.quorums import PartyHolders, Quorums
from peers.plans.requests import Requester, in_parts, obstacles, raise_first, store_plans
from peers.plans.storing import key_in_plan
from vertex.errors import ApiError

_BAD = "bad_request_params"
_CONFLICTS = {
    "custodian": (
        "operators removed this custodian key. If it is still safe to use, they must enrol it again with a challenge"
    ),
    "custodian_name": "another custodian on this vertex already has this name. Choose a different name",
}


class NewCustodian(TypedDict):
    """A custodian that a request brings. `owner` is a vertex's name, or None for a custodian outside."""

    name: str
    public_key: str
    owner: str | None


def kit_request(
    caller: Requester,
    *,
    shares: Sequence[KeyShare],
    custodians: Sequence[str] | None = None,
    new_custodians: Sequence[NewCustodian] = (),
    threshold: int | None = None,
    accept_kit_risk: bool = False,
    every: bool = False,
) -> tuple[list[Plan], dict[str, str]]:
    """Ask for one kit of each key. Return the plans, and why keys were left out, by public key.

    A kit has the `custodians` and the `new_custodians`, or else the one custodian of each of the key's vertices. By
    default it has its key's threshold. With `every`, a key that can't get a kit stops no other.
    """
    if not shares:
        raise ApiError(_BAD, "there are no keys in use to create a recovery kit for")
    members, enrolled = Members.read(), list(all_custodians())
    holders, named = PartyHolders(members, shares), _named(custodians, _brought(new_custodians, members))
    with transaction.atomic(), audit.recorded_last():
        errors, groups, kits = (
            obstacles(shares, every_move=True),
            dict[Quorums, list[KeyInPlan]](),
            dict[Quorums, Any](),
        )
        for share in (share for share in shares if share.id not in errors):
            try:
                quorum = _quorum(holders, share)
                chosen = named or [
                    _only_one_of(vertex, enrolled, members) for vertex in sorted(quorum.old, key=members.name)
                ]
                kits[quorum] = _kit(quorum, members, chosen, threshold, accept_kit_risk=accept_kit_risk)
                groups.setdefault(quorum, []).append(key_in_plan(share))
            except ApiError as error:
                errors[share.id] = error
        if not every or not groups:
            raise_first(errors, shares if len(shares) > 1 else ())
        left_out = {key_in_plan(share).public_key: errors[share.id].message for share in shares if share.id in errors}
        states = store_plans(caller, "kit", members, in_parts(groups), left_out=left_out, further=kits)
        return [state.plan for state in states], left_out


def _quorum(holders: PartyHolders, share: KeyShare) -> Quorums:
    vertices = holders.of(share)[0]
    if len(set(vertices)) < len(vertices):
        raise ApiError(
            _BAD, "one vertex holds several shares of this key: first reshare it so that each vertex holds one"
        )
    return holders.change(share, vertices, share.threshold or 0, (), keeps_all=True)


def _brought(new_custodians: Sequence[NewCustodian], members: Members) -> list[Custodian]:
    """Return the custodians that a request brings, unsaved. They may be enrolled already, with the same owner."""
    brought = []
    for new in new_custodians:
        try:
            if len(new["name"]) > MAX_BROUGHT_NAME:
                raise ApiError(_BAD, f"name: it is too long. Use at most {MAX_BROUGHT_NAME} characters")
            check_name(new["name"])
            key = parse_key(new["public_key"])
            owner = None if new["owner"] is None else members.named(new["owner"], "owner")
            if code := conflict_of(KitCustodian(key.hex(), owner, new["name"]), may_enrol=True):
                raise ApiError(_BAD, _conflict_text(code, key, members))
        except ApiError as error:
            raise ApiError(_BAD, f"new_custodians: {new['name']}: {error.message}") from error
        brought.append(Custodian(name=new["name"], key=key, owner=owner))
    return brought


def _conflict_text(code: str, key: bytes, members: Members) -> str:
    if (enrolled := Custodian.objects.filter(key=key).first()) is None:
        return _CONFLICTS.get(code, _CONFLICTS["custodian"])
    owner = members.name(enrolled.owner) if enrolled.owner else "- (outside)"
    return f"this key is already enrolled here as {enrolled.name} with the owner {owner}. Specify the same owner"


def _named(names: Sequence[str] | None, brought: Sequence[Custodian]) -> list[Custodian]:
    """Return the brought custodians, and the enrolled ones with these names."""
    found, brought_names = list(brought), {custodian.name.lower() for custodian in brought}
    for name in names or ():
        if name.lower() in brought_names:
            continue
        if (custodian := find_custodian(name)) is None:
            known = ", ".join(enrolled.name for enrolled in all_custodians()[:20]) or "none"
            raise ApiError(_BAD, f'custodians: "{name}" is not enrolled here. Enrol it, or choose from: {known}')
        found.append(custodian)
    for first, second in combinations(found, 2):
        if first.name.lower() == second.name.lower():
            raise ApiError(_BAD, f"custodians: {first.name} is listed twice")
        if bytes(first.key) == bytes(second.key):
            raise ApiError(
                _BAD,
                f"custodians: {first.name} and {second.name} have the same key. Each custodian needs a separate key",
            )
    if names is not None and not found:
        raise ApiError(_BAD, "custodians: list at least one, or omit this field to use one custodian from each company")
    return found


def _only_one_of(vertex: str, enrolled: Sequence[Custodian], members: Members) -> Custodian:
    owned, owner = [custodian for custodian in enrolled if custodian.owner == vertex], members.name(vertex)
    if not owned:
        raise ApiError(
            _BAD,
            f"custodians: no custodian of {owner} is enrolled here. Add new custodians to the request, or choose "
            "other enrolled ones",
        )
    if len(owned) > 1:
        raise ApiError(
            _BAD, f"custodians: {owner} has several custodians enrolled here. Specify which ones the kit should use"
        )
    return owned[0]


def _kit(
    quorum: Quorums, members: Members, chosen: Sequence[Custodian], threshold: int | None, *, accept_kit_risk: bool
) -> dict[str, Any]:
    """Return the fields of a plan that describe its kits."""
    needed = quorum.old_threshold if threshold is None else threshold
    if len(chosen) > MAX_CUSTODIANS:
        raise ApiError(_BAD, f"custodians: you listed {len(chosen)}, but a kit can have at most {MAX_CUSTODIANS}")
    if not 1 <= needed <= len(chosen):
        text = (
            f"threshold: a kit can't require {needed} of {len(chosen)} custodians. Add custodians or change the "
            "threshold"
        )
        raise ApiError("bad_n_and_t_params", text)
    for choice in chosen:
        if choice.owner is not None and choice.owner not in quorum.old:
            text = (
                f"custodians: {choice.name} belongs to {members.name(choice.owner)}, which holds no share of this key"
            )
            raise ApiError(_BAD, f"{text}. Choose a different custodian")
    fewest = fewest_owners(needed, [choice.owner or "" for choice in chosen])
    if fewest < quorum.old_threshold and not accept_kit_risk:
        owners = "a single owner" if fewest == 1 else f"only {fewest} owners"
        text = (
            f"the custodians of {owners} could recover a key that takes {quorum.old_threshold} companies to sign with"
        )
        advice = "Raise the threshold, choose other custodians, or use `accept_kit_risk`"
        raise ApiError(_BAD, f"{text}. All outside custodians count as one owner. {advice}")
    listed = [
        KitCustodian(bytes(custodian.key).hex(), custodian.owner, custodian.name if custodian._state.adding else "")
        for custodian in chosen
    ]
    return {"custodians": listed, "kit_threshold": needed, "few_owners": fewest < quorum.old_threshold}
