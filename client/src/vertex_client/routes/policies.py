"""Routes about policies, their rules, the decisions of operators, and the emergency stop."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypedDict, TypeVar, Unpack

from vertex_client import arguments
from vertex_client.answers import (
    Decision,
    Evaluation,
    Page,
    Policies,
    PolicyChange,
    PolicyId,
    RuleId,
    Rules,
    StopState,
)
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read, read_nothing
from vertex_client.routes.custodians import ConfirmedCustodian

T = TypeVar("T")


class Terms(TypedDict, total=False):
    """The terms on which a vertex takes a share of a new key, or of a key whose quorum it joins. None is the default.

    * `user_id`: the key's owner at this vertex. By default its former owner there, or else a user that is named
      after the initiator, unless it has API keys.
    * `policy_id`: a policy of this vertex for the key.
    * `take_rules`: take the rules that the other parties pass on. By default True, unless there is a `policy_id`.
    * `decline_rules`: the ids of those of these rules not to take, from the statement's `plan.passed_rules`.
    * `callers`: the peers that may ask for signatures, or `[]` for none. By default the key's other parties, if a rule
      judges what is signed or `callers_sign_anything` is True.
    * `callers_sign_anything`: let the callers ask for signatures although no rule judges what is signed.
    * `keys_a_day`: for a new key only. Also approve this many keys of the same kind a day, in a standing approval.
    """

    user_id: str | None
    policy_id: str | None
    take_rules: bool | None
    decline_rules: Sequence[str] | None
    callers: Sequence[str] | None
    callers_sign_anything: bool | None
    keys_a_day: int | None


def _terms(terms: Terms) -> dict[str, Any]:
    if unknown := sorted(terms.keys() - Terms.__optional_keys__):
        raise TypeError(f"approve() got an unexpected keyword argument {unknown[0]!r}")
    lists = {"callers": terms.get("callers"), "decline_rules": terms.get("decline_rules")}
    listed = {name: arguments.listed(name, items) for name, items in lists.items() if items is not None}
    return without_none(**{**terms, **listed})


def _post(route: str, read_answer: Callable[[Any], T], **fields: Any) -> Call[T]:
    return Call("POST", f"/admin/policies/{route}", read_answer, without_none(**fields), as_admin=True)


def _delete(route: str, **fields: Any) -> Call[None]:
    return Call("DELETE", f"/admin/policies/{route}", read_nothing, without_none(**fields), as_admin=True)


def _listed(name: str, items: Sequence[str] | None) -> list[str] | None:
    """Return the items as a list. Refuse a mapping, because its keys would count even if their values are False."""
    if isinstance(items, str | Mapping):
        raise TypeError(f"{name} must be a list, not {type(items).__name__}")
    return None if items is None else list(items)


def _unchanged(data: Any) -> Any:
    return data


def _decide_call(approval_id: str, word: str, body: Mapping[str, Any]) -> Call[Any]:
    return Call("POST", path("approvals", approval_id, word), _unchanged, body, as_admin=True)


class PolicyRoutes:
    """Routes about policies, for admins only. Users may call `evaluate_policies`, `decisions` and `decision` too."""

    @Route
    def add_external_rule(self, *, name: str, url: str, pubkey: str, jwt_alg: str) -> Call[RuleId]:
        """Add a rule for which the vertex asks the server at `url` whether a call may pass.

        The vertex verifies the server's answers with `pubkey` (PEM) and `jwt_alg` (`ES256` or `RS256`)."""
        return _post("add-external-rule", read(RuleId), name=name, url=url, pubkey=pubkey, jwt_alg=jwt_alg)

    @Route
    def add_built_in_rule(self, *, name: str, kind: str, parameters: Mapping[str, Any] | None = None) -> Call[RuleId]:
        """Add a rule that the vertex checks itself. docs/reference/rules.md lists all kinds with parameters."""
        return _post("add-built-in-rule", read(RuleId), name=name, kind=kind, parameters=dict(parameters or {}))

    @Route
    def list_rules(self) -> Call[Rules]:
        """List all rules, by name."""
        return Call("GET", "/admin/policies/list-all-rules", read(Rules), as_admin=True, idempotent=True)

    @Route
    def delete_rule(self, rule_id: str) -> Call[None]:
        """Delete a rule that is in no policy."""
        return _delete("delete-rule", rule_id=rule_id)

    @Route
    def create_policy(
        self,
        name: str,
        rules: Sequence[str] | None = None,
        *,
        confirms_deletion: bool | None = None,
        allows: Sequence[str] | None = None,
        callers: Sequence[str] | None = None,
        callers_sign_anything: bool | None = None,
        refresh_every_days: int | None = None,
        confirms_refresh: bool | None = None,
    ) -> Call[PolicyId]:
        """Create a policy from the ids of its `rules`. Calls must pass all of them.

        * `allows`: any of `export`, `backup` and `reshare`. If the policy has rules about signatures, the vertex
          refuses exports and backups that are not listed here. Unlisted reshares need the approval of operators.
        * `confirms_deletion`: after a reshare, the old share is deleted without an operator's confirmation.
        * `callers`: the peers that may ask for signatures. The policy then needs a rule that judges what is signed.
        * `callers_sign_anything`: waive that rule. Use it only if one company runs all vertices.
        * `refresh_every_days`: the vertex refreshes the policy's keys on this schedule.
        * `confirms_refresh`: like `confirms_deletion`, but only after a refresh.
        """
        return _post(
            "create-policy",
            read(PolicyId),
            name=name,
            rules=_listed("rules", rules),
            confirms_deletion=confirms_deletion,
            allows=_listed("allows", allows),
            callers=_listed("callers", callers),
            callers_sign_anything=callers_sign_anything,
            refresh_every_days=refresh_every_days,
            confirms_refresh=confirms_refresh,
        )

    @Route
    def set_refresh_schedule(
        self, policy_id: str, refresh_every_days: int | None, *, confirms_refresh: bool | None = None
    ) -> Call[PolicyChange]:
        """Set how often a policy's keys are refreshed. None ends the schedule.

        Two operators decide if a policy in use gets the grant `confirms_refresh`, or asks for fewer refreshes."""
        body = without_none(policy_id=policy_id, confirms_refresh=confirms_refresh)
        body["refresh_every_days"] = refresh_every_days
        return Call("POST", "/admin/policies/set-refresh-schedule", read(PolicyChange), body, as_admin=True)

    @Route
    def list_policies(self) -> Call[Policies]:
        """List all policies, by name."""
        return Call("GET", "/admin/policies/list-all-policies", read(Policies), as_admin=True, idempotent=True)

    @Route
    def delete_policy(self, policy_id: str) -> Call[None]:
        """Delete a policy that no key and no user has."""
        return _delete("delete-policy", policy_id=policy_id)

    @Route
    def add_rule_to_policy(self, policy_id: str, rule_id: str) -> Call[Any]:
        """Add a rule to a policy. The answer is `{}`."""
        return _post("add-rule-to-policy", _unchanged, policy_id=policy_id, rule_id=rule_id)

    @Route
    def remove_rule_from_policy(self, policy_id: str, rule_id: str) -> Call[PolicyChange]:
        """Remove a rule from a policy."""
        return _post("remove-rule-from-policy", read(PolicyChange), policy_id=policy_id, rule_id=rule_id)

    @Route
    def remove_grants_from_policy(self, policy_id: str) -> Call[None]:
        """Remove the permissions `allows`, `callers`, `confirms_deletion` and `confirms_refresh` from a policy."""
        return _post("remove-grants-from-policy", read_nothing, policy_id=policy_id)

    @Route
    def attach_policy_to_key(
        self, policy_id: str, key_id: str, *, callers_sign_anything: bool | None = None
    ) -> Call[PolicyChange]:
        """Attach a policy to a key. Calls with the key must pass this policy and the default policy of its user.

        `callers_sign_anything` confirms the policy's waiver, which a vertex with two operators requires."""
        fields = {"policy_id": policy_id, "key_id": key_id, "callers_sign_anything": callers_sign_anything}
        return _post("attach-policy-to-key", read(PolicyChange), **fields)

    @Route
    def attach_received_policy(self, key_id: str) -> Call[PolicyId]:
        """Attach the policy that the old quorum sent when this vertex joined the key in a reshare."""
        return _post("attach-received-policy", read(PolicyId), key_id=key_id)

    @Route
    def detach_policy_from_key(self, key_id: str) -> Call[PolicyChange]:
        """Remove the policy of a key."""
        return _post("detach-policy-from-key", read(PolicyChange), key_id=key_id)

    @Route
    def change_key_owner(
        self, key_id: str, user_id: str, *, callers_sign_anything: bool | None = None
    ) -> Call[PolicyChange]:
        """Give a key to another user. Two operators decide.

        `callers_sign_anything` confirms the waiver of that user's default policy, if it has one."""
        body = without_none(key_id=key_id, user_id=user_id, callers_sign_anything=callers_sign_anything)
        return Call("POST", "/admin/change-key-owner", read(PolicyChange), body, as_admin=True)

    @Route
    def set_default_user_policy(
        self, user_id: str, policy_id: str | None, *, callers_sign_anything: bool | None = None
    ) -> Call[PolicyChange]:
        """Set a user's default policy. Calls with any of the user's keys must pass it. None removes the policy.

        `callers_sign_anything` confirms the policy's waiver, as in `attach_policy_to_key`."""
        body = {"user_id": user_id, "policy_id": policy_id} | without_none(callers_sign_anything=callers_sign_anything)
        return Call("POST", "/admin/policies/set-default-user-policy", read(PolicyChange), body, as_admin=True)

    @Route
    def evaluate_policies(self, key_id: str, action: str, request: Mapping[str, Any] | None = None) -> Call[Evaluation]:
        """Test whether a call with the body `request` would pass all rules. The test doesn't count towards limits."""
        body = {"key_id": key_id, "action": action, "request": dict(request or {})}
        return Call("POST", "/policies/evaluate", read(Evaluation), body, idempotent=True, read_only=True)

    @Route
    def decisions(
        self, *, limit: int | None = None, after: str | None = None, state: str | None = None, kind: str | None = None
    ) -> Call[Page[Decision]]:
        """List the decisions about the caller's keys and calls, or those of one state or kind. Admins see all."""
        query = without_none(limit=limit, after=after, state=state, kind=kind)
        return Call("GET", "/decisions", read(Page[Decision]), query=query, idempotent=True)

    @Route
    def decision(self, decision_id: str) -> Call[Decision]:
        """Return a decision. Once its state is `taken`, repeat the call that waits for it."""
        return Call("GET", path("decisions", decision_id), read(Decision), idempotent=True)

    @Route
    def approve(
        self,
        decision_id: str | None = None,
        *,
        reason: str | None = None,
        statement_hash: str | None = None,
        approval_id: str | None = None,
        exports_destroyed: bool | None = None,
        accept_kit_risk: bool | None = None,
        custodians: Sequence[ConfirmedCustodian] | None = None,
        **terms: Unpack[Terms],
    ) -> Call[Decision]:
        """Approve a decision (admin). If the vertex requires two people, another operator must approve it too.

        `terms` are for a decision by which this vertex gets a share. Other terms make a new decision, with a new id.
        `custodians` are for a kit that brings new ones.
        With `approval_id` instead of `decision_id`, approve a call from `approvals`. The answer is then a plain dict.
        """
        body = without_none(reason=reason, statement_hash=statement_hash, exports_destroyed=exports_destroyed)
        body |= _terms(terms) | without_none(accept_kit_risk=accept_kit_risk, custodians=custodians)
        if decision_id is not None and approval_id is None:
            return Call("POST", path("decisions", decision_id, "approve"), read(Decision), body, as_admin=True)
        if approval_id is not None and decision_id is None:
            return _decide_call(approval_id, "approve", body)
        raise TypeError("approve() needs exactly one id: give decision_id or approval_id")

    @Route
    def reject(self, decision_id: str, *, reason: str | None = None) -> Call[Decision]:
        """Reject a decision (admin). Until the rejection expires, the vertex refuses the call that needs approval."""
        return Call(
            "POST", path("decisions", decision_id, "reject"), read(Decision), without_none(reason=reason), as_admin=True
        )

    @Route
    def approvals(self, *, limit: int | None = None, after: str | None = None) -> Call[Any]:
        """List the decisions that the rule `operator_approval` has requested, as a dict. `decisions` lists all."""
        return Call("GET", "/approvals", _unchanged, query=without_none(limit=limit, after=after), idempotent=True)

    @Route
    def deny(self, approval_id: str, *, reason: str | None = None, statement_hash: str | None = None) -> Call[Any]:
        """Reject a call from `approvals` (admin), as `reject` does. The answer is a dict."""
        return _decide_call(approval_id, "deny", without_none(reason=reason, statement_hash=statement_hash))

    @Route
    def stopped(self) -> Call[StopState]:
        """Return whether operators have stopped the vertex (admin)."""
        return Call("GET", "/admin/stop", read(StopState), as_admin=True, idempotent=True)

    @Route
    def stop(self, *, reason: str | None = None) -> Call[StopState]:
        """Stop the vertex (admin). Until it is started again, it refuses to sign, deal shares, export and back up."""
        return Call("POST", "/admin/stop", read(StopState), without_none(reason=reason), as_admin=True, idempotent=True)

    @Route
    def start(self, *, reason: str | None = None) -> Call[Decision]:
        """Start a stopped vertex (admin). If the vertex requires two people, another operator must approve the call."""
        return Call("POST", "/admin/start", read(Decision), without_none(reason=reason), as_admin=True)
