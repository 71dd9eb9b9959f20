"""The forms that enrol a custodian, and that ask all vertices for recovery kits."""

from collections.abc import Sequence
from typing import Any

from django import forms

from console.toolkit.request_forms import Asked
from console.toolkit.terms_form import RequestForm, vertices_field
from console.toolkit.typed_fields import Text, Tick, whole_number
from keys.models import KeyShare
from peers.kits.custodians import all_custodians, described
from peers.kits.requests import kit_request
from peers.plans.members import Members
from peers.plans.requests import Caller

_OUTSIDE = "(outside)"  # no peer can have this name


def owner_text(owner: str | None) -> str:
    """Return the owner of a custodian in words."""
    return "outside all companies" if owner is None else f"owned by {owner}"


class ChallengeForm(RequestForm):
    """The public key of a custodian."""

    public_key = Text(label="Public key", max_length=2000, help_text="The custodian makes it with “vertex kit new”.")


class EnrolForm(ChallengeForm):
    """A custodian that has decrypted this vertex's challenge."""

    def __init__(self, data: Any, members: Members) -> None:
        super().__init__(data, members)
        owners = [(self.own, f"{self.own} (this vertex)"), *((name, name) for name in members.names(members.peers))]
        self.fields |= {
            "code": Text(label="Code", help_text="The custodian reads it from the challenge with “vertex kit answer”."),
            "fingerprint": Text(label="Fingerprint", help_text="Let the custodian read it to you by phone."),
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


class KitForm(RequestForm):
    """The custodians of the kits of `shares`."""

    def __init__(self, data: Any, members: Members, shares: Sequence[KeyShare]) -> None:
        super().__init__(data, members)
        self._shares, enrolled = shares, [described(each, members) for each in all_custodians()]
        labels = {x["name"]: f"{x['name']}, {owner_text(x['owner'])}: {x['fingerprint']}" for x in enrolled}
        self.fields = {
            "custodians": vertices_field(
                "Custodians",
                labels,
                "If you tick none, each of a key's companies has its one custodian. "
                "Enrol them under “Keys”, “Recovery kits”.",
            ),
            "threshold": Text(
                label="Threshold",
                required=False,
                help_text="So many custodians can recover. By default as for the key.",
            ),
            "accept_kit_risk": Tick(
                "Exception: allow a kit that fewer companies can open than must sign",
                "The operators of each vertex must then confirm that too.",
            ),
        }

    def clean_threshold(self) -> int | None:
        return whole_number(text) if (text := self.cleaned_data["threshold"]) else None

    def ask(self, caller: Caller) -> Asked:
        """Make the request of a valid form. Raise ApiError if no key can get a kit."""
        given: dict[str, Any] = self.cleaned_data | {"custodians": self.cleaned_data["custodians"] or None}
        return Asked(*kit_request(caller, shares=self._shares, every=True, **given))
