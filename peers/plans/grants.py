"""The statements in a plan for whom each vertex signs: this vertex's own, those of the others, and their forecast."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Annotated, Any

import msgspec
from msgspec import Meta, Struct, structs
from vertex_input.repeated_rules import RepeatedRules

from keys.models import ApiUser, KeyShare, Rule
from keys.policies.callers import callers_by_share, callers_under, judges_content
from keys.policies.received_rules import why_unusable
from keys.policies.schedules import refresh_days
from peers.day_holders import day_holders
from peers.letters.plan_kinds import Callers
from peers.parties.statements import last_statements
from peers.plans import accounts, signatures
from peers.plans.access import MAX_ACCOUNTS, Access, Grant
from peers.plans.causes import LetterRefused
from peers.plans.members import fingerprint
from peers.plans.standing import covering
from peers.plans.state import KeyState, PlanState
from peers.plans.succession import Successions
from peers.plans.terms import default_owner
from reshare.orders.attempt_orders import policy_confirms
from reshare.orders.moves import own_facts
from reshare.quorum_risks import StatedRule

Policies = Sequence[Mapping[str, Any]]
_ALL_TEXTS = 160_000  # characters that the statements of a plan's vertices may fill with rules and accounts


class _Stated(Struct, frozen=True):
    """The text of `Callers`. `by_key` has a position in `grants` for each key."""

    grants: list[Grant]
    by_key: list[Annotated[int, Meta(ge=0)]]


def encode(grants: Iterable[Grant]) -> str:
    """Return the text of a statement about these keys. Equal grants stand once."""
    positions: dict[bytes, int] = {}
    by_key = [positions.setdefault(msgspec.json.encode(grant), len(positions)) for grant in grants]
    return msgspec.json.encode({"grants": list(map(msgspec.Raw, positions)), "by_key": by_key}).decode()


def _encode_within(grants: Sequence[Grant], limit: int) -> str:
    """Return the text of a statement. While it exceeds `limit`, leave out more and more accounts, then the rules."""
    for most in (MAX_ACCOUNTS, 100, 10, 0):
        grants = [
            structs.replace(grant, accounts=grant.accounts[:most], more_accounts=True)
            if len(grant.accounts) > most
            else grant
            for grant in grants
        ]
        if len(text := encode(grants)) <= limit:
            return text
    return encode(structs.replace(grant, rules=None) for grant in grants)


@lru_cache(maxsize=256)
def _decode(text: str) -> list[Grant]:
    stated = msgspec.json.decode(text, type=_Stated)
    return [stated.grants[position] for position in stated.by_key]


def state_own(state: PlanState, shares: Mapping[Any, KeyShare], passed_on: Sequence[Policies]) -> Callers:
    """Sign and store this vertex's statement. `shares` are its old ones by id, and `passed_on` each key's policies."""
    grants = _as_joiner(state) if state.joins else _as_holder(state, shares)
    judged = (
        structs.replace(grant, judges=any_judges(policies)) for grant, policies in zip(grants, passed_on, strict=True)
    )
    signed = signatures.sign_callers(
        state.digest, _encode_within(list(judged), _ALL_TEXTS // len(state.content.members))
    )
    state.keep_callers(state.own, signed)
    return signed


def any_judges(policies: Policies) -> bool:
    """Return whether one of these policies has a rule that judges what is signed, and that this vertex can use."""
    usable = (rule for policy in policies for rule in policy["rules"] if not why_unusable(rule))
    return any(judges_content(Rule(kind=rule["kind"], parameters=rule["parameters"])) for rule in usable)


def _numbers(state: PlanState, vertices: Collection[str]) -> list[int]:
    return [number for number, vertex in enumerate(state.content.members) if vertex in vertices]


def _as_joiner(state: PlanState) -> list[Grant]:
    owner = ApiUser.objects.filter(default_owner(state)).first()
    keys = [KeyShare(user=owner or ApiUser())]
    keys += [KeyShare(user=approval.user, policy_id=approval.policy_id) for approval in covering(state)]
    names = set[str]().union(*callers_by_share(keys).values())
    return [Grant(_numbers(state, state.members.vertices(names)), knows_signed_by=True)] * len(state.keys)


def _as_holder(state: PlanState, shares: Mapping[Any, KeyShare]) -> Iterator[Grant]:
    plan, members, successions = state.content, state.members, Successions(state)
    callers, days = callers_by_share(shares.values()), day_holders(shares.values())
    last = last_statements({party for share in shares.values() for party in share.parties})
    paths = accounts.own_paths(shares.values()) if plan.joining else {}
    rules = _own_rules(state, shares) if plan.leaving or plan.unnamed else {}
    for key in state.keys:
        if key.stage != "idle":
            yield Grant()
            continue
        share = shares[key.share_id]
        held = {
            fingerprint(last[party].peer.identity_key): last[party].callers for party in share.parties if party in last
        }
        leaving = members.names({*plan.leaving, *held} - {*plan.new})
        stated = {holder: {*vertices} for holder, vertices in held.items() if vertices is not None}
        omitted = [vertices for holder, vertices in stated.items() if holder not in plan.old]
        yield Grant(
            callers=_numbers(state, members.vertices(callers[share.id])),
            adds=_numbers(state, members.vertices(successions.of(share, leaving)["joining"])),
            reports={
                plan.members.index(leaver): _numbers(state, stated[leaver])
                for leaver in plan.leaving
                if leaver in stated
            },
            refused=_numbers(
                state, [vertex for vertex in plan.new if any(vertex not in granted for granted in omitted)]
            ),
            former=days[share.id].parties - len(share.parties),
            threshold=days[share.id].threshold,
            refresh_days=refresh_days(share),
            confirms_refresh=policy_confirms(share, refresh=True),
            rules=rules.get(share.id),
            accounts=list(map(list, paths.get(share.id, ()))),
        )


def _own_rules(state: PlanState, shares: Mapping[Any, KeyShare]) -> dict[Any, list[StatedRule]]:
    """Return the rules of each share. A vertex that stays states only their ids, which suffice for a comparison."""
    ids, leaves = RepeatedRules([]), state.own in state.content.leaving

    def stated(rule: Mapping[str, Any]) -> StatedRule:
        return StatedRule(ids.id_of(rule), rule["name"], rule["kind"]) if leaves else StatedRule(ids.id_of(rule))

    return {
        share_id: [stated(rule) for policy in facts["policies"] for rule in policy["rules"]]
        for share_id, facts in own_facts(shares).items()
    }


def take(state: PlanState, vertex: str, callers: Callers | None) -> None:
    """Verify and store another vertex's first statement, until operators are asked. Raises LetterRefused."""
    if callers is None or vertex in state.callers or vertex not in state.others or state.plan.opened_at is not None:
        return
    try:
        is_signed = signatures.are_callers_of(state.members.pem(vertex), state.digest, callers)
        is_valid = is_signed and len(_decode(callers.text)) == len(state.keys)
    except (msgspec.MsgspecError, IndexError, RecursionError):
        is_valid = False
    if not is_valid:
        raise LetterRefused("invalid")
    state.keep_callers(vertex, callers)


def access_of(state: PlanState, key: KeyState, chosen: Mapping[str, Collection[str]] = {}) -> Access:
    """Return the statements about one key. `Access` describes `chosen`."""
    stated = {vertex: _decode(statement.text)[key.index] for vertex, statement in state.callers.items()}
    return Access(state.content, stated, chosen)


def withdrawn(state: PlanState) -> list[KeyState]:
    """Return the idle keys that have lost a caller here since this vertex's statement. A joiner would sign for it."""
    plan, idle = state.content, state.in_stage("idle")
    if state.joins or not (idle and plan.joining and state.own in state.callers):
        return []
    shares = KeyShare.objects.filter(planned__plan=state.plan, planned__done=False)
    callers = callers_under(shares.values_list("id", "policy", "user__default_policy"))
    stated, names = _decode(state.callers[state.own].text), state.members.name
    keeping = {number: names(vertex) for number, vertex in enumerate(plan.members) if vertex in plan.new}
    return [
        key
        for key in idle
        if not {keeping[position] for position in stated[key.index].callers if position in keeping}
        <= callers[key.share_id]
    ]


def forecast_of(state: PlanState, key: KeyState) -> dict[str, Any]:
    """Return the names of the vertices whose signing a plan changes with default terms, and the holders of its day."""
    plan, names, access = state.content, state.members.names, access_of(state, key)
    joining = [vertex for vertex in plan.joining if vertex != state.own]
    passing = [access.stated.get(vertex) for vertex in state.present if plan.passes_rules(vertex)]
    is_judged = any(grant is None or grant.judges for grant in passing)
    stating = [vertex for vertex in joining if vertex in access.stated]
    by_default = access.default_callers if is_judged else set()
    idle = [vertex for vertex in stating if not (by_default - {vertex} or access.stated[vertex].callers)]
    forecast: dict[str, Any] = {
        "sign_for_all": names({*joining} - {*stating}),
        "sign_for_none": names(vertex for vertex in idle if vertex != plan.initiator),
    }
    if plan.kind == "key":
        unproposed = {*access.new_callers(without=state.own)} - access.default_callers
        return forecast | {"new_without_this_vertex": names(unproposed)}
    if not state.joins:  # otherwise they depend on the terms
        forecast["new_callers"] = names(access.new_callers())
        forecast["without_quorum"] = names(access_of(state, key, dict.fromkeys(idle, ())).without_quorum())
    holders = len(plan.members) + plan.unnamed + access.former
    return forecast | {
        "new_without_this_vertex": names(access.new_callers(without=state.own)),
        "day": {"holders": holders, "threshold": access.smallest_threshold, "former": access.former},
    }


def merged(forecasts: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Return the forecast of several keys: each vertex that one of them names, and the day that allows the most."""
    lists = {
        name: sorted({vertex for forecast in forecasts for vertex in forecast[name]})
        for name in forecasts[0]
        if name != "day"
    }
    return lists | {
        "day": max((forecast["day"] for forecast in forecasts), key=lambda day: day["holders"] / day["threshold"])
    }
