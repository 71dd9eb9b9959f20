"""The form for the rule `transfers`. It stores a rule only if its preview has shown exactly that rule."""

import json
from collections import defaultdict
from collections.abc import Iterator
from functools import cached_property
from typing import Any, NamedTuple

from django import forms
from django.core.exceptions import ValidationError
from django.db.models.functions import Lower
from django.http import QueryDict
from django.utils.html import format_html
from django.utils.safestring import SafeString
from vertex_input.amounts import written

from console.toolkit.forms import transfer_fields as typed
from console.toolkit.forms.assets import AssetsForm
from console.toolkit.forms.fields import Lines, Several, Tick
from console.toolkit.wording.labels import whole
from console.toolkit.wording.number_words import in_words
from console.toolkit.wording.rules import rule_sentences, sentences_html
from console.toolkit.wording.transfers import TRANSFERS
from keys.models import NamedAddress
from keys.policies.builtin import KINDS
from mpc.hashing import TH
from transactions.chains import chain_name
from vertex.errors import ApiError

OFFERED = 30  # recipients of the address book that have a checkbox
_PERMISSIONS = ("calls", "typed_data", "deploys")
_RARE = (*_PERMISSIONS, "texts", "durable_nonces")
_UNCOUNTED = "Tokens that these move don't count towards any limit."


class Meaning(NamedTuple):
    """A typed amount as the vertex has understood it."""

    label: str
    digits: str
    words: str
    exact: str


class Preview(NamedTuple):
    """The rule that a valid form would store, in words. The button that stores it sends `digest` back."""

    sentences: SafeString
    amounts: list[tuple[str, list[Meaning]]]
    digest: str


def _choice(label: str, choices: dict[str, str], **kwargs: Any) -> forms.ChoiceField:
    """Return radio buttons, of which the first is chosen in a new form."""
    first = next(iter(choices))
    return forms.ChoiceField(label=label, choices=choices, initial=first, widget=forms.RadioSelect, **kwargs)


class TransfersForm(AssetsForm):
    kind = TRANSFERS
    title = "Payments"
    purpose = "Limit which coins and tokens may be paid, how much, and to whom. For Ethereum, Bitcoin and Solana."
    template = "console/parts/transfers_form.html"

    daily_limit_of = _choice(
        "A limit for a day counts",
        {"key": "For each key", "policy": "For all keys with this rule together"},
        help_text="Each vertex counts only what it signs, so to limit a 2-of-3 key to 30,000 a day, set 20,000 at each "
        "vertex.",
    )
    to = _choice("Payments may go to", {"listed": "Only the recipients below", "any": "Any address"})
    named = Several("From the address book", {}, required=False)
    recipients = Lines(label="Other recipients", help_text="One address or address book name per line.", required=False)
    own_accounts = Tick("Accounts of the same key, such as its deposit addresses")
    calls = typed.CallsField(
        label="Other calls of contracts",
        help_text=f"One chain id, address and selector per line: 1 0xC02a… 0xd0e30db0. {_UNCOUNTED} For Solana, enter "
        "solana, a program and the first 1 to 8 bytes of its data. The program must not use the signer's account.",
        required=False,
    )
    typed_data = typed.TypedDataField(
        label="Other typed data (EIP-712)",
        help_text="One type per line, followed by its domain fields: Order chain=1 contract=0x9008… domain=Gnosis "
        f"Protocol. {_UNCOUNTED}",
        required=False,
    )
    deploys = Lines(
        label="New contracts", help_text="One per line: the Keccak-256 hash of the deployment data.", required=False
    )
    texts = _choice(
        "Texts that may be signed",
        {
            "none": "None",
            "readable": "Those that a person can read, such as a website's sign-in",
            "any": "Any bytes, which can move a Safe's funds",
        },
    )
    durable_nonces = Tick(
        "Solana transactions with a durable nonce",
        "They never expire, so someone could collect signatures over many days and send them all at once.",
    )

    def __init__(self, data: QueryDict | None = None) -> None:
        super().__init__(data)
        ticked, entries = self.sent.getlist("named"), NamedAddress.objects.filter(decimals=None).order_by(Lower("name"))
        # A ticked address stays, also if the address book has lost it since.
        self._entries: dict[str, list[NamedAddress]] = defaultdict(list)
        first = list(entries[: OFFERED + 1])
        if len(first) > OFFERED:
            self.fields["named"].help_text = f"Only the first {OFFERED} are listed. Enter the names of others below."
        for entry in dict.fromkeys([*first[:OFFERED], *entries.filter(address__in=filter(str.isalnum, ticked))]):
            self._entries[entry.address].append(entry)
        offered = dict.fromkeys([*self._entries, *ticked])
        self.fields["named"].choices = [(address, self._label(address)) for address in offered]  # type: ignore[attr-defined]

    def _label(self, address: str) -> SafeString:
        names = [f"{entry} ({_chains_of(entry)})" if entry.chain else entry.name for entry in self._entries[address]]
        return format_html("<bdi>{}</bdi> {}", ", ".join(names) or "No longer named", whole(address))

    def clean_named(self) -> list[str]:
        for address in self.cleaned_data["named"]:
            if (entries := self._entries[address]) and self.chains and not any(map(self._holds, entries)):
                only = f"The address book has “{entries[0]}” only for {_chains_of(entries[0])}."
                raise ValidationError(f"{only} If the address is right for this rule too, enter it below.")
        return list(map(typed.address, self.cleaned_data["named"]))

    def clean_recipients(self) -> list[str]:
        lines = self.cleaned_data["recipients"]
        names = [line.lower() for line in lines if not typed.is_like_address(line)]
        entries = NamedAddress.objects.annotate(small=Lower("name")).filter(decimals=None, small__in=names)
        addresses = defaultdict(set)
        for entry in filter(self._holds, entries):
            addresses[entry.name.lower()].add(entry.address)
        return [_recipient(line, addresses[line.lower()]) for line in lines]

    def _holds(self, entry: NamedAddress) -> bool:
        """Return whether an entry of the address book is for a chain of this rule."""
        if entry.chain:
            return entry.chain_id in self.chains
        return not self.chains or any(isinstance(chain, int) for chain in self.chains)

    def parameters(self) -> dict[str, Any]:
        assets, given = self.asset_parameters(), self.cleaned_data
        found = {name: value for name, value in super().parameters().items() if value != []}
        if not given.get("durable_nonces"):
            found.pop("durable_nonces", None)
        found.pop("assets", None)
        found.pop("recipients", None)
        if {"to", "named", "recipients"} <= set(given):
            listed = list(dict.fromkeys([*given["named"], *given["recipients"]]))
            chosen = listed or given["own_accounts"]
            if given["to"] == "any":
                if chosen:
                    self.add_error("to", "Choose “Only the recipients below”, or remove the recipients.")
            elif chosen or any(self.sent.get(name, "").strip() for name in _PERMISSIONS):
                found["recipients"] = listed
            else:
                self.add_error("to", "Choose a recipient below, or “Any address”.")
        return found if self.errors else {"assets": assets} | found

    def clean(self) -> None:
        """Also refuse what the service would refuse, so that no preview shows a rule that can't be stored."""
        super().clean()
        kind = KINDS[self.kind]
        if not self.errors and (mistake := kind.mistake(kind.validated(self._parameters))) is not None:
            self.refuse(ApiError("bad_request_params", mistake))

    def is_ready(self) -> bool:
        return self.preview is not None and self.sent.get("store") == self.preview.digest

    @cached_property
    def preview(self) -> Preview | None:
        """The rule in words, or None if the form is not valid."""
        if not self.is_valid():
            return None
        sentences = rule_sentences(self.kind, self._parameters)
        digest = TH("rule preview", json.dumps([self._parameters, sentences]).encode()).hex()
        return Preview(sentences_html(sentences, folded=False), list(self._meanings()), digest)

    @property
    def has_rare(self) -> bool:
        """True if a field that is folded away has an error, or differs from a new form."""
        return self.is_bound and any(name in self.errors or name in self.changed_data for name in _RARE)

    def _meanings(self) -> Iterator[tuple[str, list[Meaning]]]:
        for group in (*self.limits, *self.fees):
            asset, meanings = group.asset, []
            for name in group.names.values():
                if (units := self.cleaned_data[name]) is not None:
                    label, number = str(self[name].label).partition(", in ")[0], written(int(units), asset.decimals)
                    meanings.append(Meaning(label, f"{number} {asset.unit}", in_words(number), asset.exact(int(units))))
            if meanings:
                yield group.title, meanings


def _chains_of(entry: NamedAddress) -> str:
    """Return the words for the chains on which a name holds."""
    if isinstance(entry.chain_id, str):
        return chain_name(entry.chain_id)
    return f"chain {entry.chain}" if entry.chain else "Ethereum and chains like it"


def _recipient(line: str, named: set[str]) -> str:
    """Return the address that a line has or names. `named` has the addresses of this name."""
    if typed.is_like_address(line):
        return typed.address(line)
    if len(named) == 1:
        return next(iter(named))
    problem = "different addresses" if named else "no recipient"
    raise ValidationError(f"The address book has {problem} named “{line[:100]}” on these chains. Enter the address.")
