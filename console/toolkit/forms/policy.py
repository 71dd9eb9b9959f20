"""The form of a new policy: its rules, its grants and its callers. The form of a policy's schedule."""

from collections.abc import Collection
from typing import Any
from uuid import UUID

from django import forms

from audit.names import uuids_in
from console.toolkit.forms.fields import Name, ServiceForm, Several, Text, Tick, whole_number
from console.toolkit.forms.rules import kind_title
from console.toolkit.wording.rule_kinds import NOUNS
from keys.models import Policy, Rule
from keys.policies import editing
from keys.serializers.policies import MAX_RULES
from peers.models import Peer

OFFERED = 50  # number of the newest rules that the form offers


class _Days(Text):
    """The days between two refreshes. Its value is None if the field is empty."""

    def __init__(self) -> None:
        super().__init__(label="Days between refreshes", required=False, help_text="Leave it empty for no schedule.")

    def clean(self, value: Any) -> int | None:
        if not (text := super().clean(value)):
            return None
        if not 1 <= (days := whole_number(text)) <= Policy.MAX_REFRESH_DAYS:
            raise forms.ValidationError(
                f"Enter 1 to {Policy.MAX_REFRESH_DAYS} days, or leave it empty for no schedule."
            )
        return days


def _confirms_refresh() -> Tick:
    hint = "Otherwise each refresh waits for operators. This permission applies only in a key's own policy."
    return Tick("Erase old shares without an operator, but only in a refresh", hint)


class ScheduleForm(ServiceForm):
    """The schedule of an existing policy."""

    refresh_every_days = _Days()
    confirms_refresh = _confirms_refresh()


class PolicyForm(ServiceForm):
    """A new policy. `ticked` has the ids of rules that the form must offer, however old they are."""

    name = Name()
    rules = Several("Rules", {}, required=False, help_text="A call must pass all of them.")
    no_rules = Tick("No rules: this policy refuses nothing")
    allows = Several(
        "Permissions",
        {action: f"{NOUNS[action][1].capitalize()} may bypass the rules" for action in Policy.GRANTED},
        required=False,
        help_text="These actions give the key to a holder that can sign without the rules.",
    )
    confirms_deletion = Tick(
        "Erase old shares without an operator",
        "This also covers reshares. It applies only in a key's own policy.",
    )
    confirms_refresh = _confirms_refresh()
    refresh_every_days = _Days()
    callers = Several(
        "Peers that may ask for signatures",
        {},
        required=False,
        help_text="Peers can ask only if a rule checks what is signed. That can be a rule on payments, Ethereum "
        "transactions, signed requests or message prefixes, operator approval of signatures, or a rule server.",
    )
    callers_sign_anything = Tick(
        "These peers need no such rule", "This lets them get a signature for anything that no rule refuses."
    )

    def __init__(self, data: Any, ticked: Collection[str]) -> None:
        ids = uuids_in(ticked)
        super().__init__(data, initial={"rules": ids})
        rules = Rule.objects.only("name", "kind")
        newest = list(rules.order_by("-created_at")[: OFFERED + 1])
        offered = sorted({*newest[:OFFERED], *rules.filter(pk__in=ids)}, key=lambda rule: rule.name)
        self._offer("rules", [(str(rule.pk), f"{rule.name} ({kind_title(rule.kind)})") for rule in offered])
        self._offer("callers", [(name, name) for name in Peer.objects.order_by("name").values_list("name", flat=True)])
        if len(newest) > OFFERED:
            more = f"Only the newest {OFFERED} are shown. You can add older ones from the policy's page."
            self.fields["rules"].help_text = f"{self.fields['rules'].help_text} {more}"

    def _offer(self, name: str, choices: list[tuple[str, str]]) -> None:
        field = self.fields[name]
        assert isinstance(field, Several)
        field.choices = choices
        field.error_messages["invalid_choice"] = "One of your choices no longer exists. Check the remaining ones."

    def clean_rules(self) -> list[UUID]:
        if len(self.cleaned_data["rules"]) > MAX_RULES:
            raise forms.ValidationError(f"Tick at most {MAX_RULES} rules. You can add more from the policy's page.")
        return list(map(UUID, self.cleaned_data["rules"]))

    def clean(self) -> None:
        given = self.cleaned_data
        if "rules" in given and bool(given["rules"]) == given["no_rules"]:
            both = "You ticked rules and “No rules”. Choose one."
            self.add_error("rules", both if given["no_rules"] else "Tick at least one rule, or “No rules”.")
        if given["callers_sign_anything"] and given.get("callers") == []:
            self.add_error(
                "callers_sign_anything", "No peer is ticked. Tick one, or untick the permission to sign anything."
            )

    def save(self, actor: str) -> Policy:
        """Store the policy of a valid form. Raise ApiError if the service refuses it."""
        fields = {name: value for name, value in self.cleaned_data.items() if name != "no_rules"}
        return editing.policy_create(**fields, actor=actor)
