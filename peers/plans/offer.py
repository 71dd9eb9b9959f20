"""The effect of a plan's terms: what operators read about them, and the owner and policies that they create."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, NamedTuple

import msgspec

from keys.accounts.issued import api_keys_issued
from keys.models import ApiUser, Policy, Rule
from keys.policies.admission import check_rules_of_new_key
from keys.policies.callers import effective_callers, judges_content, lock_callers
from keys.policies.changes import lock_policy
from keys.policies.content import content_of
from keys.policies.received_rules import policy_with_rules, shared_rules, why_unusable, without_rules
from keys.policies.schedules import shortest
from keys.users import user_without_key
from keys.validation.name_forms import shortened
from peers.plans.facts import passed_on, title_of
from peers.plans.grants import Policies, access_of, any_judges
from peers.plans.losses import PassedRules
from peers.plans.party_proofs import rules_of_new_key
from peers.plans.state import KeyState, PlanState
from peers.plans.terms import Terms, default_owner, former_owner, lock_terms, policy_hash, waiver_condition
from vertex.errors import ApiError, get_or_refuse


class _Group(NamedTuple):
    """Keys that get the same passed-on policies, callers and schedule."""

    received: Policies
    callers: list[str]
    keys: list[KeyState]
    refresh_days: int | None
    confirms_refresh: bool


@dataclass
class Offer:
    """The effect that a plan's terms would have now. It locks the rows on which that depends."""

    state: PlanState

    def __post_init__(self) -> None:
        lock_terms(self.state, self.terms)

    @cached_property
    def terms(self) -> Terms:
        return msgspec.convert(self.state.plan.terms, Terms)

    @cached_property
    def owner(self) -> ApiUser | None:
        """The owner, or None if it is still to be created."""
        users = ApiUser.objects.select_related("owner", "default_policy").filter(retired_at=None)
        if self.terms.user_id is None:
            return users.filter(default_owner(self.state)).first()
        return get_or_refuse(users, "user_id_not_exists", "the owner does not exist", id=self.terms.user_id)

    @cached_property
    def _is_former_owner(self) -> bool:
        return self.owner is not None and self.owner.id == former_owner(self.state.content)

    @cached_property
    def policy(self) -> Policy | None:
        """The chosen policy, locked."""
        return lock_policy(self.terms.policy_id) if self.terms.policy_id is not None else None

    @property
    def takes_rules(self) -> bool:
        return self.terms.policy_id is None if self.terms.take_rules is None else self.terms.take_rules

    @property
    def waiver(self) -> bool:
        return self.terms.callers_sign_anything

    def _wanted(self, key: KeyState) -> list[str]:
        """Return the peers that are to ask for signatures with a key."""
        if self.terms.callers is not None:
            return self.terms.callers
        if self.policy is not None and self.policy.callers:
            return sorted(self.policy.callers)
        default = access_of(self.state, key).default_callers
        return self.state.members.names(default - {self.state.own})

    def _schedule(self, key: KeyState) -> tuple[int | None, bool]:
        """Return the schedule and the grant that come with a key's rules. A policy of this vertex keeps its grants."""
        if not self.takes_rules:
            return None, False
        days, confirms = access_of(self.state, key).schedule(self.state.present)
        return days, confirms and self.policy is None

    @cached_property
    def _default(self) -> Policy | None:
        return self.owner.default_policy if self.owner is not None else None

    @cached_property
    def _callers_of_owner(self) -> set[str]:
        """The new quorum's peers that the owner's default policy lets ask, whatever the terms are."""
        granted = effective_callers(self._default, self._default.rules.all()) if self._default else []
        return set(granted).intersection(self.state.members.names(self.state.content.new))

    def _effective(self, group: _Group) -> list[str]:
        return sorted({*group.callers, *self._callers_of_owner}, key=str.lower)

    @property
    def _with_waiver(self) -> list[str]:
        """The peers that need no rule that judges what is signed."""
        of_owner = self._callers_of_owner if self._default and self._default.callers_sign_anything else set()
        return sorted(of_owner.union(*(group.callers for group in self._groups if self.waiver)), key=str.lower)

    @property
    def _initiator(self) -> str:
        return self.state.members.name(self.state.content.initiator)

    def _taken_policies(self) -> list[Policies]:
        """Return each key's passed-on policies without the declined rules. Equal ones are the same object."""
        by_key = passed_on(self.state) if self.takes_rules else [[] for _ in self.state.content.keys]
        distinct = {id(policy): policy for policies in by_key for policy in policies}
        taken = dict(zip(distinct, without_rules(distinct.values(), self.terms.decline_rules), strict=True))
        return [[taken[id(policy)] for policy in policies if taken[id(policy)]["rules"]] for policies in by_key]

    @cached_property
    def _passed(self) -> PassedRules:
        return PassedRules(self.state)

    def _conflicts(self) -> list[str]:
        """Return the reasons why some keys could never sign under these terms."""
        keys = self.state.in_stage("idle") if self.takes_rules else []
        own = [rule for policy in (self.policy, self._default) if policy for rule in content_of(policy)["rules"]]
        reasons = {self._passed.conflict(key, self.terms.decline_rules, own) for key in keys}
        return sorted(filter(None, reasons))[:5]

    def _unknown_rules(self) -> set[str]:
        """Return the declined ids that no passed-on rule has."""
        declined = set(self.terms.decline_rules)
        return declined and declined - {rule["id"] for rule in self._passed.of_all_keys()}

    @cached_property
    def _groups(self) -> list[_Group]:
        """The keys that are not left out."""
        received, groups = self._taken_policies(), dict[tuple[object, ...], _Group]()
        for key in self.state.in_stage("idle"):
            policies, wanted = received[key.index], self._wanted(key)
            schedule = self._schedule(key)
            if (same := (*map(id, policies), *wanted, schedule)) not in groups:
                counts = self.waiver or any(map(judges_content, self._own_rules)) or any_judges(policies)
                groups[same] = _Group(policies, wanted if counts else [], [], *schedule)
            groups[same].keys.append(key)
        return list(groups.values())

    @cached_property
    def _own_rules(self) -> list[Rule]:
        return list(self.policy.rules.all()) if self.policy is not None else []

    @cached_property
    def problems(self) -> list[str]:
        """The reasons why operators can't approve these terms."""
        rules = {id(rule): rule for group in self._groups for policy in group.received for rule in policy["rules"]}
        advice = "Choose a policy of this vertex, and don't take the rules that are passed on"
        whys = {why for rule in rules.values() if (why := why_unusable(rule))}
        found = [f"this vertex can't use a rule that is passed on: {why}. {advice}" for why in sorted(whys)[:5]]
        if unknown := self._unknown_rules():
            found.append(f"decline_rules: no rule with the id {min(unknown)} is passed on")
        # One person can create a user with a peer's name, and keep its first API key.
        is_named_after_peer = self.terms.user_id is None and not self._is_former_owner
        if is_named_after_peer and self.owner is not None and api_keys_issued(self.owner):
            text = f"user_id: the API user {self.owner.name} has API keys, so it isn't the owner by default"
            found.append(f"{text}. Choose it or another user as the owner")
        if self.terms.callers and not all({*self.terms.callers} <= {*self._effective(group)} for group in self._groups):
            text = "callers: no rule would judge what they have signed"
            found.append(f"{text}. Choose a policy with such a rule, or set callers_sign_anything")
        if self.waiver and not any(group.callers for group in self._groups):
            found.append("callers_sign_anything: there are no callers. Name peers in `callers`, or leave it out")
        if self.terms.callers is not None and (more := sorted(self._callers_of_owner - {*self.terms.callers})):
            text = f"callers: the owner's default policy lets {', '.join(more)} ask anyway"
            found.append(f"{text}. Name them too, or choose another owner")
        if self._has_other_rules():
            text = "the peers were offered other rules than this owner and this policy have"
            found.append(f"{text}. Reject this request, and ask for the key again")
        return found

    def _has_other_rules(self) -> bool:
        """Return whether this vertex has asked for the key, and has passed on rules that these terms don't give it."""
        if (offered := self.state.rules.get(self.state.own)) is None:
            return False
        before = [
            (rule.kind, rule.parameters) for position in offered.by_key[0] for rule in offered.policies[position].rules
        ]
        now = [
            (rule["kind"], rule["parameters"]) for policy in rules_of_new_key(self.state) for rule in policy["rules"]
        ]
        return any(rule not in before or rule not in now for rule in before + now)

    def check(self) -> None:
        """Raise ApiError if operators can't approve these terms."""
        if self.problems:
            raise ApiError("bad_request_params", self.problems[0])
        lock_callers({name for group in self._groups for name in group.callers}, sign_anything=self.waiver)
        user = self.owner or ApiUser()
        for scheme in {key.scheme for key in self.state.content.keys}:
            check_rules_of_new_key(user, scheme, self.policy)

    def statement(self) -> dict[str, Any]:
        """Return the terms as operators read them. Unchanged terms keep their form, so that a first answer counts."""
        callers = [(self._effective(group), group.keys) for group in self._groups]
        terms = {
            "owner": self.owner.name if self.owner is not None else self._initiator,
            "policy": content_of(self.policy) if self.policy is not None else None,
            "default_policy": content_of(self._default) if self._default is not None else None,
            "take_rules": self.takes_rules,
            "callers": sorted({name for names, _ in callers for name in names}, key=str.lower),
            "keys_without_callers": sum(len(keys) for names, keys in callers if not names),
            "callers_sign_anything": self.waiver or bool(self._with_waiver),
            "keys_a_day": self.terms.keys_a_day,
            "problems": self.problems,
        }
        return {name: value for name, value in self._further_facts(callers).items() if value} | terms

    def _further_facts(self, callers: Sequence[tuple[list[str], list[KeyState]]]) -> dict[str, Any]:
        """Return the facts that a statement omits if they are empty, so that stored answers about it still count."""
        state, owner, new, titles = self.state, self.owner, set[str](), dict[str, list[str]]()
        for names, keys in callers:
            titles.setdefault(", ".join(names), []).extend(title_of(state.content.keys[key.index]) for key in keys)
            for key in keys if state.plan.kind == "move" else ():
                new.update(access_of(state, key, {state.own: state.members.vertices(names)}).new_callers())
        schedules = Counter((group.refresh_days, group.confirms_refresh) for group in self._groups for _ in group.keys)
        return {
            "api_keys_of_owner": owner and api_keys_issued(owner),
            "is_former_owner": self._is_former_owner,
            "operator_of_owner": owner and owner.owner_name,
            "declined_rules": self.takes_rules and sorted({*self.terms.decline_rules}),
            "conflicts": self._conflicts(),
            "new_callers": state.members.names(new),
            "keys_by_callers": len(titles.keys() - {""}) > 1 and titles,
            "schedules": [
                {"refresh_every_days": days, "confirms_refresh": confirms, "keys": keys}
                for (days, confirms), keys in schedules.items()
                if days
            ],
        }

    @property
    def condition(self) -> str:
        """The sentence that each operator must confirm, or empty text."""
        return waiver_condition(self._with_waiver) if self._with_waiver else ""

    def accept(self, actor: str) -> None:
        """Create the owner and the policies, and record them for the keys that a worker will create."""
        self.check()
        owner = self.state.plan.owner = self.owner or user_without_key(name=self._initiator, actor=actor)
        made: dict[bytes, Rule] = {}
        for number, group in enumerate(self._groups, 1):
            policy = self._policy_for(group, number, owner, made, actor) or owner.default_policy
            content = policy_hash(policy)
            for key in group.keys:
                self.state.update(key, policy_id=policy.id if policy else None, policy_hash=content)
        new = Rule.objects.filter(id__in=[rule.id for rule in made.values()])
        new.update(received_from=self.state.content.initiator)

    def _policy_for(
        self, group: _Group, number: int, owner: ApiUser, made: dict[bytes, Rule], actor: str
    ) -> Policy | None:
        """Return the chosen policy if it is all that the keys need. Otherwise create one with its rules and grants."""
        own, callers, waiver = self.policy or Policy(), sorted(group.callers), self.waiver and bool(group.callers)
        has_callers = sorted(effective_callers(own, self._own_rules)) == sorted(own.callers) == callers
        if has_callers and own.callers_sign_anything == waiver and not (group.received or group.refresh_days):
            return self.policy
        plan = self.state.content
        what = shortened(plan.keys[0].name, 100) or "key" if len(plan.keys) == 1 else "keys"
        about = f"{what} from {self._initiator} ({self.state.digest.hex()[:12]}.{number})"
        grants = {"confirms_deletion": own.confirms_deletion, "allows": own.allows}
        policy = Policy(name=about, callers=callers, callers_sign_anything=waiver, **grants)
        policy.refresh_every_days = shortest(own.refresh_every_days, group.refresh_days)
        policy.confirms_refresh = own.confirms_refresh or group.confirms_refresh
        held, known = self._own_rules, shared_rules(owner, self.state.rules)
        return policy_with_rules(
            policy, about=about, held=held, known=known, received=group.received, made=made, actor=actor
        )
