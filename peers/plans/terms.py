"""The terms on which this vertex takes its first share of a plan's keys: their owner, their rules and their callers."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any
from uuid import UUID

import msgspec

from audit import services as audit
from keys.models import ApiUser, Policy, Rule
from keys.policies.admission import check_rules_of_new_key
from keys.policies.callers import effective_callers, judges_content, lock_callers
from keys.policies.changes import lock_policy
from keys.policies.content import content_of
from keys.policies.received_rules import policy_with_rules, why_unusable
from keys.services.users import user_without_key
from peers.plans.facts import passed_on
from peers.plans.state import KeyState, PlanState
from vertex.errors import ApiError, get_or_refuse

MAX_KEYS_A_DAY = 1_000_000


class Terms(msgspec.Struct, frozen=True, omit_defaults=True):
    """The choices of this vertex's operators. None stands for the default.

    * `user_id`: the owner. By default the user with the initiator's name, which is created if there is none.
    * `policy_id`: a policy of this vertex.
    * `take_rules`: whether the keys get the rules that the other vertices pass on. By default only without a policy.
    * `callers`: by default those of the policy, or else the keys' other parties, wherever the grant would count.
    * `keys_a_day`: the limit of a standing approval, or 0 for none.
    """

    user_id: UUID | None = None
    policy_id: UUID | None = None
    take_rules: bool | None = None
    callers: list[str] | None = None
    callers_sign_anything: bool = False
    keys_a_day: int = 0


def policy_hash(policy: Policy | None) -> str:
    """Return the hash of a policy's content. One operator can change a policy while no key has it."""
    return audit.statement_hash({"policy": content_of(policy) if policy is not None else None}).hex()


def waiver_condition(callers: Sequence[str]) -> str:
    """Return the sentence that operators confirm before these peers get the waiver."""
    return f"confirm that {', '.join(callers)} can have anything signed, because no rule has to judge it"


@dataclass
class Offer:
    """The effect that a plan's terms would have now."""

    state: PlanState

    @cached_property
    def terms(self) -> Terms:
        return msgspec.convert(self.state.plan.terms, Terms)

    @cached_property
    def owner(self) -> ApiUser | None:
        """The owner, or None if it is still to be created."""
        users = ApiUser.objects.select_related("owner", "default_policy")
        if self.terms.user_id is None:
            return users.filter(name=self._initiator).first()
        return get_or_refuse(users, "user_id_not_exists", "the owner does not exist", id=self.terms.user_id)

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

    @cached_property
    def callers(self) -> list[str]:
        """The peers that are to ask for signatures."""
        if self.terms.callers is not None:
            return self.terms.callers
        if self.policy is not None and self.policy.callers:
            return sorted(self.policy.callers)
        return self.state.members.names(each for each in self.state.content.new if each != self.state.own)

    @property
    def _initiator(self) -> str:
        return self.state.members.name(self.state.content.initiator)

    @cached_property
    def _groups(self) -> list[tuple[list[dict[str, Any]], list[KeyState]]]:
        """The keys that are not left out, grouped by the passed-on policies that they get."""
        received = passed_on(self.state)
        groups: dict[tuple[int, ...], tuple[list[dict[str, Any]], list[KeyState]]] = {}
        for key in self.state.in_stage("idle"):
            policies = received[key.index] if self.takes_rules else []
            groups.setdefault(tuple(map(id, policies)), (policies, []))[1].append(key)
        return list(groups.values())

    @cached_property
    def _own_rules(self) -> list[Rule]:
        return list(self.policy.rules.all()) if self.policy is not None else []

    def _grant_counts(self, received: Sequence[Mapping[str, Any]]) -> bool:
        usable = (rule for policy in received for rule in policy["rules"] if not why_unusable(rule))
        rules = (*self._own_rules, *(Rule(kind=rule["kind"], parameters=rule["parameters"]) for rule in usable))
        return self.waiver or any(map(judges_content, rules))

    @cached_property
    def problems(self) -> list[str]:
        """The reasons why operators can't approve these terms."""
        rules = {id(rule): rule for policies, _ in self._groups for policy in policies for rule in policy["rules"]}
        advice = "Choose a policy of this vertex, and don't take the rules that are passed on"
        whys = {why for rule in rules.values() if (why := why_unusable(rule))}
        found = [f"this vertex can't use a rule that is passed on: {why}. {advice}" for why in sorted(whys)[:5]]
        if self.terms.callers and not all(self._grant_counts(received) for received, _ in self._groups):
            text = "callers: no rule would judge what they have signed"
            found.append(f"{text}. Choose a policy with such a rule, or set callers_sign_anything")
        if self.waiver and not self.callers:
            found.append("callers_sign_anything: there are no callers. Name peers in `callers`, or leave it out")
        return found

    def check(self) -> None:
        """Raise ApiError if operators can't approve these terms. Lock the callers."""
        if self.problems:
            raise ApiError("bad_request_params", self.problems[0])
        lock_callers(self.callers, sign_anything=self.waiver)
        user = self.owner or ApiUser()
        for scheme in {key.scheme for key in self.state.content.keys}:
            check_rules_of_new_key(user, scheme, self.policy)

    def statement(self) -> dict[str, Any]:
        """Return the terms as operators read them."""
        default = self.owner.default_policy if self.owner is not None else None
        closed = sum(len(keys) for received, keys in self._groups if not self._grant_counts(received))
        return {
            "owner": self.owner.name if self.owner is not None else self._initiator,
            "policy": content_of(self.policy) if self.policy is not None else None,
            "default_policy": content_of(default) if default is not None else None,
            "take_rules": self.takes_rules,
            "callers": self.callers if closed < len(self.state.in_stage("idle")) else [],
            "keys_without_callers": closed,
            "callers_sign_anything": self.waiver,
            "keys_a_day": self.terms.keys_a_day,
            "problems": self.problems,
        }

    @property
    def condition(self) -> str:
        """The sentence that each operator must confirm, or empty text."""
        return waiver_condition(self.callers) if self.waiver else ""

    def accept(self, actor: str) -> None:
        """Create the owner and the policies, and record them for the keys that a worker will create."""
        self.check()
        owner = self.state.plan.owner = self.owner or user_without_key(name=self._initiator, actor=actor)
        made: dict[bytes, Rule] = {}
        for number, (received, keys) in enumerate(self._groups, 1):
            policy = self._policy_for(received, number, made, actor) or owner.default_policy
            content = policy_hash(policy)
            for key in keys:
                self.state.update(key, policy=policy, policy_hash=content)

    def _policy_for(
        self, received: Sequence[Mapping[str, Any]], number: int, made: dict[bytes, Rule], actor: str
    ) -> Policy | None:
        """Return the chosen policy if it is all that the keys need. Otherwise create one with its rules and grants."""
        own, callers = self.policy or Policy(), self.callers if self._grant_counts(received) else []
        granted = sorted(effective_callers(own, self._own_rules))
        if not received and (granted, sorted(own.callers), own.callers_sign_anything) == (
            callers,
            callers,
            self.waiver,
        ):
            return self.policy
        plan = self.state.content
        what = plan.keys[0].name[:100] or "key" if len(plan.keys) == 1 else "keys"
        about = f"{what} from {self._initiator} ({self.state.digest.hex()[:12]}.{number})"
        grants = {"confirms_deletion": own.confirms_deletion, "allows": own.allows}
        policy = Policy(name=about, callers=callers, callers_sign_anything=self.waiver, **grants)
        return policy_with_rules(policy, about=about, held=self._own_rules, received=received, made=made, actor=actor)
