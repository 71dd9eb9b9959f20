"""The forms that enrol a custodian, and that ask all vertices for recovery kits."""

import re
from collections.abc import Sequence
from typing import Any

from django import forms

from audit.services.decisions import ConfirmedCustodian
from console.toolkit.forms.fields import Lines, Text, Tick, as_sentence, whole_number
from console.toolkit.forms.requests import RequestedPlans
from console.toolkit.forms.terms import RequestForm, vertices_field
from keys.models import KeyShare
from peers.kits.custodians import all_custodians, described
from peers.kits.decision import check_confirmed, fingerprint_of
from peers.kits.requests import NewCustodian, kit_request
from peers.plans.members import Members
from peers.plans.requests import Requester
from vertex.errors import ApiError
from vertex.kits.custodians import PREFIX

_OUTSIDE = "(outside)"  # no peer can have this name
_NEW_CUSTODIAN = re.compile(rf"([^\s,;:]+)[\s,;:]++(.+?)[\s,;:]++(?:Public key:\s*)?({PREFIX}.*)", re.IGNORECASE)


def owner_text(owner: str | None) -> str:
    """Return the owner of a custodian in words."""
    return "outside all companies" if owner is None else f"owned by {owner}"


class ChallengeForm(RequestForm):
    """The public key of a custodian."""

    public_key = Text(
        label="Public key", max_length=2000, help_text="The custodian generates it with “vertex kit new”."
    )


class EnrolForm(ChallengeForm):
    """A custodian that has decrypted this vertex's challenge."""

    def __init__(self, data: Any, members: Members) -> None:
        super().__init__(data, members)
        owners = [(self.own, f"{self.own} (this vertex)"), *((name, name) for name in members.names(members.peers))]
        self.fields |= {
            "code": Text(label="Code", help_text="The custodian reads it from the challenge with “vertex kit answer”."),
            "fingerprint": Text(label="Fingerprint", help_text="Ask the custodian to read it to you over the phone."),
            "name": Text(label="Your name for the custodian"),
            "owner": forms.ChoiceField(
                label="Company that has the private key",
                choices=[*owners, (_OUTSIDE, "none of them: the custodian is outside")],
                widget=forms.RadioSelect,
                help_text="All vertices must choose the same company.",
            ),
        }

    def clean_owner(self) -> str | None:
        return None if self.cleaned_data["owner"] == _OUTSIDE else str(self.cleaned_data["owner"])


class ConfirmCustodianForm(forms.Form):
    """A new custodian of a kit's statement. Its fingerprint is shown only after an operator has typed it."""

    def __init__(self, data: Any, custodian: dict[str, Any], *, was_typed: bool) -> None:
        name, self._custodian = custodian["name"], custodian
        super().__init__(data, prefix=name)
        self.fields = {
            "fingerprint": Text(
                label=f"Fingerprint of {name}",
                initial=fingerprint_of(custodian) if was_typed else "",
                disabled=was_typed,
                error_messages={"required": f"Ask {name} to read you the fingerprint, and enter it here."},
            ),
            "owner": forms.BooleanField(
                label=f"{name} has read me this fingerprint, and the key is {owner_text(custodian['owner'])}",
                error_messages={"required": "Confirm this, or reject the kit."},
            ),
        }

    def clean_fingerprint(self) -> str:
        try:
            check_confirmed(confirmed := self.confirmed(), [self._custodian])
        except ApiError as error:
            raise forms.ValidationError(as_sentence(error.message.removeprefix("custodians: "))) from error
        return confirmed.fingerprint

    def confirmed(self) -> ConfirmedCustodian:
        """Return the answer of a valid form."""
        return ConfirmedCustodian(self._custodian["name"], self.cleaned_data["fingerprint"], self._custodian["owner"])


class KitForm(RequestForm):
    """The custodians of the kits of `shares`."""

    def __init__(self, data: Any, members: Members, shares: Sequence[KeyShare]) -> None:
        super().__init__(data, members)
        self._shares, enrolled = shares, [described(custodian, members) for custodian in all_custodians()]
        labels = {
            custodian["name"]: f"{custodian['name']}, {owner_text(custodian['owner'])}: {custodian['fingerprint']}"
            for custodian in enrolled
        }
        self.fields = {
            "custodians": vertices_field(
                "Enrolled custodians",
                labels,
                "If you don't select or add any, the kit uses the one enrolled custodian of each company that holds "
                "the key.",
            ),
            "new_custodians": Lines(
                label="New custodians",
                max_length=2000,
                required=False,
                help_text="One per line: a name, the vertex of their company or - for none, and the public key from "
                f"“vertex kit new”. For example: ann {self.own} vertex-custodian-a361…",
            ),
            "threshold": Text(
                label="Threshold",
                required=False,
                help_text="The number of custodians needed to recover the key. Defaults to the key's threshold.",
            ),
            "accept_kit_risk": Tick(
                "Exception: allow a kit that fewer companies can open than must sign",
                "The operators of each vertex must then confirm that too.",
            ),
        }

    def clean_new_custodians(self) -> list[NewCustodian]:
        brought = []
        for number, line in enumerate(self.cleaned_data["new_custodians"], 1):
            if line.lower().startswith("fingerprint:") and PREFIX not in line.lower():  # `vertex kit new` prints it too
                continue
            if not (found := _NEW_CUSTODIAN.fullmatch(line)):
                raise forms.ValidationError(f"Line {number} is incomplete. Enter a name, a vertex and a public key.")
            name, owner, public_key = found.groups()
            brought.append(NewCustodian(name=name, owner=None if owner == "-" else owner, public_key=public_key))
        return brought

    def clean_threshold(self) -> int | None:
        return whole_number(text) if (text := self.cleaned_data["threshold"]) else None

    def ask(self, caller: Requester) -> RequestedPlans:
        """Make the request of a valid form. Raise ApiError if no key can get a kit."""
        given: dict[str, Any] = self.cleaned_data | {"custodians": self.cleaned_data["custodians"] or None}
        return RequestedPlans(*kit_request(caller, shares=self._shares, every=True, **given))
