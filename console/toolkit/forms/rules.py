"""A form for each kind of rule. An empty field never turns a guard off: the operator must choose "No limit"."""

import re
from typing import Any

from django import forms
from django.conf import settings

from console.toolkit.forms.fields import (
    Amount,
    Lines,
    Number,
    Several,
    Text,
    Tick,
    Time,
    whole_number,
)
from console.toolkit.forms.rule_base import RuleForm
from console.toolkit.forms.transfers import TransfersForm
from console.toolkit.wording.rule_kinds import NOUNS, UNITS
from keys.chains.message_digest import HASH_ALGOS
from keys.models import Rule
from keys.policies import editing
from keys.policies.builtin import KINDS
from keys.policies.external import ALGORITHMS
from keys.policies.request import ACTIONS
from keys.policies.signed_by import ListedKey
from keys.policies.windows import WEEKDAYS
from keys.serializers.policies import MAX_PEM, MAX_URL
from transactions.chains import CHAINS, chain_name

_ACTIONS = {action: NOUNS[action][1].capitalize() for action in ACTIONS}
_LIMITS = ("max_value", "max_value_per_day", "max_fee")
_WITH_FEES = {"max_value": "one transaction", "max_value_per_day": "a day"}
_NAMED_KEY = "Payments service\n-----BEGIN PUBLIC KEY-----\n…\n-----END PUBLIC KEY-----"
_PRIVATE_KEY = re.compile(r"-+BEGIN [A-Z ]*PRIVATE KEY.*?(PRIVATE KEY-*|\Z)", re.DOTALL)
_ONE_ETH = 10**18


def _concerned() -> Several:
    return Several("It applies to", _ACTIONS, initial=list(ACTIONS))


class EthereumForm(RuleForm):
    kind = "ethereum"
    title = "Ethereum transactions"
    purpose = "Sign only transactions, and limit their chains, recipients and amounts. Only for ECDSA keys."

    chains = Several("Chains", {chain: chain_name(chain) for chain in CHAINS if isinstance(chain, int)}, required=False)
    chain_ids = Lines(label="Other chains", help_text="One chain id per line.", required=False)
    to = forms.ChoiceField(
        label="Recipients",
        choices=[("listed", "Only the addresses below"), ("any", "Any address"), ("none", "None: only new contracts")],
        initial="listed",
        widget=forms.RadioSelect,
    )
    recipients = Lines(label="Addresses", help_text="One per line.", separators=r"\s,;", required=False)
    max_value = Amount(
        "Most for one transaction, in ETH",
        "It includes the maximum fee. On a chain with another coin, all amounts are in that coin.",
    )
    no_max_value = Tick("No limit for one transaction")
    max_value_per_day = Amount(
        "Most for each key in a day, in ETH",
        "It includes the maximum fees. Each vertex counts only what it signs, so to limit a 2-of-3 key to 1 ETH a "
        "day, set 0.66 at each vertex.",
    )
    max_fee = Amount("Highest fee of one transaction, in ETH")
    calldata = Tick("Transactions may carry data", "They can then call contracts, and move tokens in any amount.")
    contract_creation = Tick("Transactions may create contracts")

    def clean_chain_ids(self) -> list[int]:
        typed = map(whole_number, self.cleaned_data["chain_ids"])
        chains = list(dict.fromkeys([*map(int, self.cleaned_data.get("chains", ())), *typed]))
        if not chains:
            raise forms.ValidationError("Tick a chain above, or enter its id here.")
        return chains

    def parameters(self) -> dict[str, Any]:
        given = self.cleaned_data
        for name in _LIMITS:
            self.check_limit(name)
        if given.get("max_fee") is not None:
            self._check_fee(int(given["max_fee"]))
        if "to" in given and "recipients" in given:
            self._check_recipients(given["to"], given["recipients"])
        found = super().parameters()
        if given.get("to") == "any":
            found.pop("recipients", None)
        return found

    def _check_fee(self, fee: int) -> None:
        """Refuse a highest fee that would limit nothing, because a lower limit includes the fee."""
        for name, period in _WITH_FEES.items():
            if (limit := self.cleaned_data.get(name)) is not None and fee > int(limit):
                gwei = "It looks like a gas price in gwei. Enter the total fee in ETH, such as 0.002."
                advice = gwei if fee >= _ONE_ETH else "Enter a lower fee, or raise that limit."
                self.add_error("max_fee", f"This exceeds the limit for {period}, which includes fees. {advice}")
                return

    def _check_recipients(self, to: str, addresses: list[str]) -> None:
        if to == "listed" and not addresses:
            self.add_error("recipients", "Enter at least one address, or choose “Any address”.")
        elif to != "listed" and addresses:
            self.add_error("recipients", "Choose “Only the addresses below”, or delete these addresses.")
        elif to == "none" and not self.cleaned_data["contract_creation"]:
            self.add_error(
                "to",
                "This rule would refuse every transaction. Allow recipients, or let transactions create contracts.",
            )


class OperatorApprovalForm(RuleForm):
    kind = "operator_approval"
    title = "An operator's approval"
    purpose = "Hold each request until an approver has reviewed it. Small Ethereum transfers can be exempt."

    actions = _concerned()
    above = Amount(
        "Exempt Ethereum transfers without data up to, in ETH",
        "It includes the maximum fee and applies on every chain, in that chain's coin. Leave it empty to exempt "
        "nothing.",
    )

    def parameters(self) -> dict[str, Any]:
        if self.cleaned_data.get("above") is not None and "sign" not in self.cleaned_data.get("actions", ACTIONS):
            self.add_error("above", "No payment would need an approval. Tick “Signatures”, or delete this amount.")
        return super().parameters()


class SignedByForm(RuleForm):
    kind = "signed_by"
    title = "Signed requests"
    purpose = "Accept only requests signed by the listed keys, so that a stolen API key can't make payments."

    keys = forms.CharField(
        label="The public keys that may sign requests",
        help_text="For each key, enter a name on one line and paste the PEM key (Ed25519 or P-256) below it.",
        max_length=MAX_PEM,
        widget=forms.Textarea(
            attrs={"class": "vx-input", "rows": 12, "spellcheck": "false", "placeholder": _NAMED_KEY}
        ),
    )
    required = Number(label="How many of them must sign a request")

    def clean_keys(self) -> list[dict[str, str]]:
        if "PRIVATE KEY" in self.cleaned_data["keys"]:
            shown = _PRIVATE_KEY.sub("", self.cleaned_data["keys"])
            self.data = dict(self.data.items()) | {"keys": shown}
            raise forms.ValidationError(
                "You pasted a private key. Generate a new key pair and paste only its public key."
            )
        *parts, rest = re.split(r"(-----BEGIN [A-Z ]+-----[^-]*-----END [A-Z ]+-----)", self.cleaned_data["keys"])
        if rest.strip():
            raise forms.ValidationError("A key is missing or cut off. Paste each from -----BEGIN to its last -----.")
        keys = []
        for number, (name, pem) in enumerate(zip(parts[::2], parts[1::2], strict=True), 1):
            if len(name.strip().splitlines()) != 1:
                raise forms.ValidationError(f"Key {number} needs exactly one line above it, with its name.")
            key = ListedKey(data={"name": name.strip().removesuffix(":"), "public_key": pem})
            if not key.is_valid():
                raise forms.ValidationError([f"Key {number}: {texts[0]}" for texts in key.errors.values()])
            keys.append(key.validated_data)
        return keys


class RateForm(RuleForm):
    kind = "rate"
    title = "Number of calls"
    purpose = "Limit the number of calls per key in a period."

    calls = Number(label="Most calls for each key")
    seconds = Number(label="Length of a period", initial="1")
    unit = forms.ChoiceField(
        label="Unit of the length",
        choices=[(unit, f"{unit}s".capitalize()) for unit in UNITS],
        widget=forms.RadioSelect,
    )
    actions = _concerned()

    def parameters(self) -> dict[str, Any]:
        found, most = super().parameters(), KINDS[self.kind].Parameters().fields["seconds"].max_value  # type: ignore[attr-defined]
        if "seconds" in found and "unit" in self.cleaned_data:
            found["seconds"] *= UNITS[self.cleaned_data["unit"]]
            if found["seconds"] > most:
                self.add_error("seconds", f"A period can last at most {most // UNITS['day']} days.")
        return found


class TimeWindowForm(RuleForm):
    kind = "time_window"
    title = "Days and hours"
    purpose = "Allow calls only at certain times of the week."

    weekdays = Several("Days", {day: day.capitalize() for day in WEEKDAYS})
    begin = Time(label="From", help_text="For example, 09:00. For a whole day, use 00:00 to 24:00.")
    end = Time(label="Until", help_text="For example, 17:30. A time earlier than “From” means the next day.")
    timezone = Text(label="Time zone", initial="UTC", help_text="For example, Europe/Berlin.")
    actions = _concerned()

    def parameters(self) -> dict[str, Any]:
        found = super().parameters()
        if found.get("begin") == "24:00":
            self.add_error("begin", "A day begins at 00:00.")
        elif "end" in found and found.get("begin") == found["end"]:
            self.add_error("end", "This is the same as “From”. For a whole day, use 00:00 to 24:00.")
        elif "begin" in found and "end" in found and self["end"].data.strip() != found["end"]:
            self._check_short_end(found["begin"], found["end"])
        return found

    def _check_short_end(self, begin: str, end: str) -> None:
        """Refuse "9:00 until 5:00", which may mean the afternoon, but would allow calls all night."""
        afternoon = f"{int(end[:2]) + 12}{end[2:]}"
        if end < begin < afternoon:
            self.add_error("end", f"Enter {afternoon} for the afternoon, or {end} for the next morning.")


class AllowedActionsForm(RuleForm):
    kind = "allowed_actions"
    title = "Allowed actions"
    purpose = "Refuse some actions altogether, such as exports."

    actions = Several("Allow only", _ACTIONS)


class MessagePrefixForm(RuleForm):
    kind = "message_prefix"
    title = "Beginning of messages"
    purpose = "Sign only messages that begin with certain bytes."

    prefixes = Lines(label="Prefixes", help_text="In hex, one per line.")


class HashAlgorithmsForm(RuleForm):
    kind = "hash_algorithms"
    title = "Hash algorithms"
    purpose = "Restrict the hash algorithms used for ECDSA signatures."

    algorithms = Several(
        "Allow only", {name: name for name in HASH_ALGOS} | {"none": "none: the requester sends any hash"}
    )


class RuleServerForm(RuleForm):
    kind = Rule.EXTERNAL
    title = "A rule server"
    purpose = "Have your own server approve each request. The server itself must refuse reshares, exports and backups."

    url = Text(label="The server's URL", max_length=MAX_URL)
    pubkey = forms.CharField(
        label="The server's public key",
        help_text="A PEM key: P-256 for ES256, or RSA with at least 2048 bits for RS256.",
        max_length=MAX_PEM,
        widget=forms.Textarea(attrs={"class": "vx-input", "rows": 5, "spellcheck": "false"}),
    )
    jwt_alg = forms.ChoiceField(
        label="Algorithm of its answers",
        choices=[(algorithm, algorithm) for algorithm in ALGORITHMS],
        widget=forms.RadioSelect,
    )

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        hosts = ", ".join(sorted(settings.VERTEX_RULE_HOSTS)) or "none so far"
        self.fields["url"].help_text = f"Its host must be listed in VERTEX_RULE_HOSTS: {hosts}."

    def clean(self) -> None:
        """Check nothing more, because the service checks the URL and the key."""

    def save(self, actor: str) -> Rule:
        fields = self.cleaned_data | {"pubkey": self.cleaned_data["pubkey"].replace("\r\n", "\n")}
        return editing.external_rule_add(**fields, actor=actor)


_FORMS: list[type[RuleForm]] = [
    TransfersForm,
    *(form for form in RuleForm.__subclasses__() if form.__module__ == __name__),
]
RULE_FORMS: dict[str, type[RuleForm]] = {form.kind: form for form in _FORMS}


def kind_title(kind: str) -> str:
    """Return what the console calls a kind of rule."""
    return RULE_FORMS[kind].title if kind in RULE_FORMS else kind
