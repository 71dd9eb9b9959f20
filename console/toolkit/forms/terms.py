"""The form for the terms on which this vertex takes a share, and the words for the errors of requests to peers."""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar
from uuid import UUID

from django import forms
from django.core.exceptions import ValidationError
from django.db.models import Q, QuerySet

from audit.names import uuids_in
from console.toolkit.forms.fields import Number, ServiceForm, Several, Text, Tick, whole_number
from console.toolkit.wording.labels import with_capital
from keys.models import ApiUser, Policy
from keys.policies.admission import NeverSigns
from keys.validation.name_forms import has_name
from peers.plans.members import Members
from peers.plans.terms import MAX_KEYS_A_DAY, Terms
from vertex.errors import ApiError

OFFERED = 200  # with more users or policies, operators type a name
_FIELD = re.compile(r"(?:\A|(?<=: ))([a-z_]+): ")
_FIELD_LABELS = {"accept_kit_risk": "the exception", "callers_sign_anything": "the permission to sign anything"}
# `Offer.problems` are hashed into decisions' statements, so they can't be reworded at their source.
_STORED_PROBLEMS = {
    "set callers_sign_anything": "tick the permission to sign anything",
    "Name peers in `callers`, or leave it out": "Tick peers, or untick the permission to sign anything",
    "would judge": "would check",
    "there are no callers": "no peer may ask",
}


def in_console_words(text: str) -> str:
    """Return a service's message with the forms' labels instead of the API's field names."""
    for api, console in (_STORED_PROBLEMS | _FIELD_LABELS).items():
        text = text.replace(api, console)
    return text.replace("`", "")


def without_field(message: str) -> str:
    """Return a service's message without the name of the field that it begins with, if any."""
    found = _FIELD.match(message)
    return message if found is None else message[found.end() :]


class RequestForm(ServiceForm):
    """A form that names vertices. `renamed` has its field for each field of the API that has another name."""

    renamed: ClassVar[dict[str, str]] = {}

    def __init__(self, data: Any, members: Members, **kwargs: Any) -> None:
        super().__init__(data, **kwargs)
        self.members = members
        self.own = members.name(members.own)
        self.active_peers = members.names(filter(members.is_active, members.peers))

    def refuse(self, error: ApiError) -> None:
        """Show a service's error beside the field that it names. A key's name may stand before that field."""
        named = ((self.renamed.get(match[1], match[1]), match) for match in _FIELD.finditer(error.message))
        field, found = next((pair for pair in named if pair[0] in self.fields), (None, None))
        text = error.message if found is None else error.message[: found.start()] + error.message[found.end() :]
        text = in_console_words(text).removesuffix(".")
        begins_with_name = self.members.find(text.partition(" ")[0]) is not None or (found and found.start())
        self.add_error(field, f"{text}." if begins_with_name else f"{with_capital(text)}.")


def vertices_field(label: str, labels: dict[str, str], help_text: str = "", *, required: bool = False) -> Several:
    """Return checkboxes for vertices."""
    gone = {"invalid_choice": "“%(value)s” is no longer available. Check your other choices."}
    return Several(label, labels, required=required, help_text=help_text, error_messages=gone)


class _Row(Text):
    """A user or a policy, by its name or id. Its value is the id, or None for `default` if there is one."""

    def __init__(
        self, label: str, rows: QuerySet[ApiUser] | QuerySet[Policy], default: str | None, help_text: str
    ) -> None:
        self._rows = rows
        listed = list(self._rows.order_by("name").values_list("id", "name")[: OFFERED + 1])
        self._typed = len(listed) > OFFERED
        if self._typed:
            empty = f" If this is empty: {default}." if default else ""
            widget, help_text = None, f"Type its name or id.{empty} {help_text}"
        else:
            widget = forms.Select({"class": "vx-input"}, [("", f"({default or 'choose one'})"), *listed])
        super().__init__(label=label, required=default is None, widget=widget, help_text=help_text)

    def prepare_value(self, value: Any) -> Any:
        if self._typed and isinstance(value, UUID):
            return self._rows.filter(id=value).values_list("name", flat=True).first()
        return value

    def clean(self, value: Any) -> UUID | None:
        if not (text := super().clean(value)):
            return None
        by_id = Q(id__in=uuids_in([text]))
        meant = by_id | has_name(self._rows, text) if self._typed else by_id
        found = list(self._rows.filter(meant).values_list("id", flat=True)[:2])
        if len(found) != 1:
            raise ValidationError(
                "More than one has this name. Enter the id instead." if found else "It doesn't exist. Choose again."
            )
        return found[0]


class _KeysADay(Number):
    """The limit of a standing approval. Its value is 0 for none."""

    def clean(self, value: Any) -> int:
        number = whole_number(str(value or "").strip() or "0")
        if number > MAX_KEYS_A_DAY:
            raise ValidationError(f"Enter at most {MAX_KEYS_A_DAY}.")
        return number


class TermsForm(RequestForm):
    """The owner, the rules and the callers of keys. `more` has the optional fields `take_rules` and `keys_a_day`.

    `quorum` has the vertices that will hold shares. Only they can ask for signatures. `former` is the user that
    owned the keys before this vertex left them. Operators can decline each of the `passed_rules`.
    """

    def __init__(
        self,
        data: Any,
        members: Members,
        *,
        initiator: str,
        quorum: Iterable[str],
        more: Sequence[str] = (),
        terms: Terms | None = None,
        former: ApiUser | None = None,
        passed_rules: Iterable[Mapping[str, Any]] = (),
    ) -> None:
        super().__init__(data, members, initial=_initial(terms or Terms()))
        declinable = {rule["id"]: f"“{rule['name']}”, from {', '.join(rule['holders'])}" for rule in passed_rules}
        fields = {
            "user_id": _Row(
                "Owner",
                ApiUser.objects.filter(retired_at=None),
                f"the former owner, {former.name}" if former else self.default_owner(initiator),
                "The API user that owns the key at this vertex. Its default policy applies too.",
            ),
            "policy_id": _Row(
                "Policy",
                Policy.objects.all(),
                "no policy of this vertex",
                "If the key needs extra rules or different permissions, it gets a copy of this policy.",
            ),
            "take_rules": Tick(
                "Take the rules that the other vertices pass on", "They apply in addition to the policy."
            ),
            "decline_rules": Several(
                "Except these rules",
                declinable,
                required=False,
                help_text="Tick those that shouldn't apply at this vertex.",
            ),
            "callers": vertices_field(
                "Peers that may ask for signatures",
                {name: name for name in members.names(vertex for vertex in quorum if vertex in members.peers)},
                "If you tick none, the policy's peers are used, or else the default shown in the decision. Peers can "
                "ask only if a rule checks what is signed.",
            ),
            "no_callers": Tick("No peer may ask for signatures"),
            "callers_sign_anything": Tick(
                "Permission to sign anything: peers need no rule that checks what is signed",
                "This lets them get a signature for anything that no rule refuses.",
            ),
            "keys_a_day": _KeysADay(
                label="Standing approval: keys a day",
                required=False,
                help_text=f"The number of keys like this one that {initiator} can create in 24 hours without further "
                "approval. Limits apply per key, unless the rule counts all keys together.",
            ),
        }
        left_out = {"take_rules", "keys_a_day"} - set(more)
        if not declinable:
            left_out.add("decline_rules")
        self.fields |= {name: field for name, field in fields.items() if name not in left_out}

    def default_owner(self, initiator: str) -> str | None:
        """Return the words for the owner if none is chosen, or None if the operator must choose one."""
        return f"the API user {initiator}, if it has no API keys"

    def clean(self) -> None:
        given = self.cleaned_data
        if given["no_callers"] and given.get("callers"):
            self.add_error("callers", "You ticked peers and “No peer”. Choose one.")

    def refuse(self, error: ApiError) -> None:
        """Show rules that would let the key never sign as the policy's error, or else as the owner's."""
        if isinstance(error, NeverSigns):
            field = "policy_id" if self.cleaned_data["policy_id"] else "user_id"
            error = ApiError(error.err_type, f"{field}: {error.message}")
        super().refuse(error)

    def terms(self) -> dict[str, Any]:
        """Return the fields of `Terms` from a valid form."""
        given = {name: value for name, value in self.cleaned_data.items() if name in Terms.__struct_fields__}
        return given | {"callers": [] if self.cleaned_data["no_callers"] else given["callers"] or None}


class OwnerForm(ServiceForm):
    """A key's new owner."""

    def __init__(self, data: Any) -> None:
        super().__init__(data)
        users = ApiUser.objects.filter(retired_at=None)
        self.fields["user_id"] = _Row("New owner", users, None, "Its default policy will apply to the key.")


class CallersChoiceForm(forms.Form):
    """The choice that an approval requires if no rule checks what peers would have signed. It has no default."""

    may_ask = forms.ChoiceField(
        label="Who may ask this vertex for signatures? (required)",
        choices=[
            ("nobody", "No peer. This vertex signs only when the key's owner here asks."),
            ("peers", "Peers that I choose on the next page."),
        ],
        widget=forms.RadioSelect,
        error_messages={"required": "Choose one."},
    )

    def __init__(self, data: Any, callers: Sequence[str] = ()) -> None:
        """`callers` may ask with some of the keys already, so that the choice is about the other keys."""
        super().__init__(data)
        if callers:
            field: Any = self.fields["may_ask"]
            nobody = "No peer, for the keys without callers. The other keys keep the callers on this page."
            field.choices = [("nobody", nobody), *field.choices[1:]]

    def wants_peers(self) -> bool:
        """Return whether the operator has submitted the choice that needs the form for the terms."""
        return self.is_valid() and self.cleaned_data["may_ask"] == "peers"


def _initial(terms: Terms) -> dict[str, Any]:
    return {
        "user_id": terms.user_id,
        "policy_id": terms.policy_id,
        "take_rules": terms.policy_id is None if terms.take_rules is None else terms.take_rules,
        "decline_rules": terms.decline_rules,
        "callers": terms.callers,
        "no_callers": terms.callers == [],
        "callers_sign_anything": terms.callers_sign_anything,
        "keys_a_day": terms.keys_a_day or "",
    }
