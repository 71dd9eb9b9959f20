"""The forms that ask all vertices for a new key, a new quorum, a refresh, or the replacement of a peer."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from django import forms

from audit.losses import lost_among
from console.toolkit.forms.fields import Name, Number, Tick
from console.toolkit.forms.terms import RequestForm, TermsForm, vertices_field
from console.toolkit.wording.parties import NO_PEER
from keys.models import ApiUser, KeyShare, Scheme
from mpc.identity import encode_keygen_id
from peers.models import Peer, Plan
from peers.plans import requests
from peers.plans.members import Members
from peers.plans.quorums import PartyHolders
from peers.plans.requests import Requester
from peers.plans.terms import Terms
from reshare.ledger.selectors import ledgers_of

_THRESHOLD = "The number of vertices needed to sign. At least 2."
_ABSENT = "The reshare continues without an absent vertex. Its share is not erased, but can't sign with the new shares."


class RequestedPlans(NamedTuple):
    """The outcome of a form. `left_out` has the reason for each key that is in no plan, by public key."""

    plans: Sequence[Plan]
    left_out: dict[str, str]


class NewKeyForm(TermsForm):
    """A new key of this vertex and some peers."""

    def __init__(self, data: Any, members: Members) -> None:
        super().__init__(data, members, initiator=members.name(members.own), quorum=members.peers)
        self.initial["threshold"] = 2
        peers = {name: name for name in self.active_peers}
        self.fields = {
            "name": Name(),
            "scheme": forms.ChoiceField(label="Scheme", choices=Scheme.choices, widget=forms.RadioSelect),
            "parties": vertices_field("Peers that get a share", peers, "This vertex gets one too.", required=True),
            "threshold": Number(label="Threshold", help_text=_THRESHOLD),
            **self.fields,
        }
        self.fields["user_id"].error_messages["required"] = "Choose the API user whose software will use the key."
        self.fields["callers"].help_text = (
            "All vertices are asked to sign for this vertex, and for the peers that you tick. "
            "They do so by default only if your policy or the owner's has a rule that checks what is signed."
        )

    def default_owner(self, initiator: str) -> str | None:
        """Return None if there are users, because a new one would have no API key with which to use the key."""
        return None if ApiUser.objects.exists() else f"a new API user {initiator}, without an API key yet"

    def clean(self) -> None:
        super().clean()
        given = self.cleaned_data
        if "parties" in given and (
            outside := [caller for caller in given.get("callers", ()) if caller not in given["parties"]]
        ):
            self.add_error("callers", f"{outside[0]} gets no share, so it can't ask for signatures.")

    def ask(self, caller: Requester) -> RequestedPlans:
        """Make the request of a valid form. Raise ApiError if it is refused."""
        given = self.cleaned_data
        key = {name: given[name] for name in ("scheme", "name", "threshold")}
        key["callers"] = [self.own, *given["callers"]]
        plan = requests.key_request(caller, parties=[self.own, *given["parties"]], terms=Terms(**self.terms()), **key)
        return RequestedPlans([plan], {})


class QuorumForm(RequestForm):
    """A new quorum for one key. It begins with the present one, without the vertices that are recorded as lost."""

    renamed = {"new_threshold": "threshold"}

    def __init__(self, data: Any, members: Members, share: KeyShare) -> None:
        vertices, self._strangers = PartyHolders(members, [share]).of(share)
        self._share, self._old = share, members.names(vertices)
        lost = _lost_holders([share])
        staying, absent = [name for name in self._old if name not in lost], sorted(lost)
        super().__init__(data, members, initial={"parties": staying, "absent": absent, "threshold": share.threshold})
        offered = {self.own: f"{self.own} (this vertex)"} | {name: name for name in self.active_peers}
        others = {name: name if name in offered else f"{name} (suspended)" for name in self._old if name != self.own}
        self.fields = {
            "parties": vertices_field("Vertices that hold a share afterwards", offered, required=True),
            "threshold": Number(label="Threshold", help_text=_THRESHOLD),
            "absent": vertices_field(
                "Absent: vertices that leave, and refuse or are gone",
                others | {party: f"{NO_PEER}, with the id {party}" for party in self._strangers},
                _ABSENT,
            ),
            "callers": vertices_field(
                "Propose the vertices that may ask for signatures",
                offered,
                "If you tick none, a company that joins accepts requests from those who may ask all holders today. "
                "If it replaces one company, it gets that company's permissions.",
            ),
        }

    def clean(self) -> None:
        given = self.cleaned_data
        same = (set(given.get("parties", ())), given.get("threshold")) == (set(self._old), self._share.threshold)
        if same and not self._strangers and not given.get("absent"):
            self.add_error("parties", "This is the current quorum. Change it, or refresh the shares on the key's page.")

    def ask(self, caller: Requester) -> RequestedPlans:
        """Make the request of a valid form. Raise ApiError if it is refused."""
        given = self.cleaned_data
        quorum = {"parties": given["parties"], "new_threshold": given["threshold"], "absent": given["absent"]}
        quorum["callers"] = given["callers"] or None
        return RequestedPlans([requests.reshare_request(caller, share=self._share, **quorum)], {})


class RefreshForm(RequestForm):
    """New shares of one key for the same quorum."""

    def __init__(self, data: Any, members: Members, share: KeyShare) -> None:
        super().__init__(data, members)
        self._share = share

    def ask(self, caller: Requester) -> RequestedPlans:
        """Make the request. Raise ApiError if it is refused."""
        return RequestedPlans([requests.refresh_request(caller, share=self._share)], {})


class ReplacementForm(RequestForm):
    """The vertex that takes a peer's place in `shares`."""

    renamed = {"to": "joining"}

    def __init__(self, data: Any, members: Members, peer: Peer, shares: Sequence[KeyShare]) -> None:
        super().__init__(data, members, initial={"absent": peer.name in _lost_holders(shares[:1])})
        self._leaving, self._shares = peer.name, shares
        self.fields = {
            "joining": forms.ChoiceField(
                label="Peer that joins",
                choices=[(name, name) for name in self.active_peers if name != peer.name],
                widget=forms.RadioSelect,
                help_text="It must be a peer of every vertex that takes part.",
                error_messages={"required": "Choose a peer.", "invalid_choice": "“%(value)s” is not an active peer."},
            ),
            "absent": Tick(f"{peer.name} is absent: it refuses, or is gone", _ABSENT),
        }

    def ask(self, caller: Requester) -> RequestedPlans:
        """Make the request of a valid form. Raise ApiError if no key can move."""
        change = {"leaving": self._leaving, "joining": self.cleaned_data["joining"]}
        absent = [self._leaving] if self.cleaned_data["absent"] else []
        return RequestedPlans(
            *requests.replacement_request(caller, shares=self._shares, absent=absent, every=True, **change)
        )


def _lost_holders(shares: Sequence[KeyShare]) -> set[str]:
    """Return the names of the present holders of these shares' keys that operators have recorded as lost."""
    return {
        name
        for ledger in ledgers_of(shares)
        for party in lost_among(ledger.present)
        if (name := ledger.names.get(encode_keygen_id(party))) is not None
    }
