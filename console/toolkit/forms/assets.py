"""The assets of the form for the rule `transfers`. Buttons add and remove them, and each has its own fields."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from django import forms
from django.core.exceptions import ValidationError
from django.http import QueryDict

from console.chains.table import hints_of
from console.toolkit.forms import transfer_fields as typed
from console.toolkit.forms.fields import Amount, Text, Tick
from console.toolkit.forms.rule_base import RuleForm
from console.toolkit.wording.assets import NamedAsset
from keys.address_book.book import Book
from keys.models import NamedAddress
from transactions.chains import chain_name
from transactions.effects import ChainId

_BY_ADDRESS = {"new_chain": typed.any_chain, "new_contract": typed.address, "new_decimals": typed.decimals}
_NEW = ("new_asset", *_BY_ADDRESS)
# For each limit of an asset: its label, and that of its tick.
_LIMITS = {
    "max_amount": ("Most for one payment", "No limit for one payment"),
    "max_per_day": ("Most in a day", "No limit for a day"),
    "approve_above": ("An operator approves above", "No payment needs an approval"),
}


class AmountGroup(NamedTuple):
    """The amounts about one asset, or about one chain's fees. `names` has each parameter's field."""

    title: str
    asset: NamedAsset
    names: dict[str, str]
    key: str = ""  # empty for fees


class AssetsForm(RuleForm):
    """A form whose fields depend on its assets. A step that adds or removes one checks nothing else."""

    assets = typed.Carried(required=False)
    new_asset = forms.Field(label="Add an asset", required=False, widget=forms.Select(attrs={"class": "vx-input"}))
    new_chain = Text(
        label="The chain's id", help_text="For example, 1 for Ethereum, 8453 for Base, or solana.", required=False
    )
    new_contract = Text(
        label="The token's address",
        help_text="On Solana, its mint. Leave it empty for the chain's coin.",
        required=False,
    )
    new_decimals = Text(
        label="The token's decimals", help_text="You can look them up in a block explorer.", required=False
    )

    def __init__(self, data: QueryDict | None = None) -> None:
        self.sent = data.copy() if data is not None else QueryDict(mutable=True)
        super().__init__(self.sent if data is not None else None)
        tokens = list(NamedAddress.objects.exclude(decimals=None).order_by("name"))
        self.fields["new_asset"].widget.choices = typed.offered_assets(tokens)
        self._tokens, self._mistakes = Book(tokens), dict[str, Any]()
        self._chosen: dict[str, dict[str, Any]] = {}
        for key in self.sent.getlist("assets"):
            with suppress(ValidationError):  # the preview shows all that is left
                if key != self.sent.get("remove") and len(self._chosen) < typed.MAX_ASSETS:
                    stored = typed.stored_of(key)
                    self._chosen[typed.key_of(stored)] = stored
        adds = self.sent.get("step") == "add" or any(self.sent.get(name, "").strip() for name in _NEW)
        self._arranges = adds or "remove" in self.sent
        added = self._add() if adds else ""
        self.sent.setlist("assets", list(self._chosen))
        self.limits = [self._limits_of(key, stored) for key, stored in self._chosen.items()]
        self.fees = [self._fees_of(chain) for chain in self.chains]
        if added:
            self.fields[f"max_amount_{added}"].widget.attrs["autofocus"] = True

    @property
    def chains(self) -> list[ChainId]:
        """The chains of the chosen assets."""
        return list(dict.fromkeys(stored["chain"] for stored in self._chosen.values()))

    def shown_groups(self) -> Iterator[tuple[AmountGroup, list[list[forms.BoundField]]]]:
        """Yield each group with its fields. An amount and its tick stand together."""
        for group in (*self.limits, *self.fees):
            pairs = ((name, f"no_{name}") for name in group.names.values())
            yield group, [[self[name] for name in pair if name in self.fields] for pair in pairs]

    def fee_warnings(self) -> Iterator[str]:
        """Yield a warning for each highest fee that is probably in another unit than its author means."""
        for group in self.fees:
            fee = int(self.cleaned_data.get(group.names["max_fee"]) or 0)
            if warning := hints_of(group.asset.chain).fee_warning(group.asset, fee):
                yield f"{group.title}: {warning}"

    def full_clean(self) -> None:
        super().full_clean()
        if self._arranges:
            self.errors.clear()
            for name, error in self._mistakes.items():
                self.add_error(name, error)

    def is_valid(self) -> bool:
        return super().is_valid() and not self._arranges

    def asset_parameters(self) -> list[dict[str, Any]]:
        """Return the parameter `assets`, and add errors for limits that are missing or don't fit each other."""
        if not self._chosen and not self.sent.get("typed_data", "").strip():
            self.add_error("new_asset", "Choose at least one asset that may be paid.")
        found = {group.key: self._chosen[group.key] | self._amounts(group) for group in self.limits}
        for group in self.limits:
            self._check_asset(group, found[group.key])
        for group in self.fees:
            # A chain's coin that is no asset of the rule pays only fees.
            coin = found.setdefault(str(group.asset.chain), {"chain": group.asset.chain, "max_amount": "0"})
            coin |= self._amounts(group)
            if "max_per_day" in coin and int(coin.get("max_fee", 0)) > int(coin["max_per_day"]):
                advice = "Enter a lower fee, or raise that limit."
                self.add_error(group.names["max_fee"], f"This exceeds the daily limit, which includes fees. {advice}")
        return list(found.values())

    def _add(self) -> str:
        """Add the asset of the fields for a new one, and return its key. After a mistake return empty text."""
        given = {name: text for name in _NEW if (text := self.sent.get(name, "").strip())}
        read: dict[str, Any] = {}
        for name, text in given.items():
            try:
                read[name] = _BY_ADDRESS.get(name, typed.stored_of)(text)
            except ValidationError as error:
                self._mistakes[name] = error
        if {"new_chain", "new_contract"} <= set(read):
            try:
                typed.contract(read["new_contract"], read["new_chain"])
            except ValidationError as error:
                self._mistakes["new_contract"] = error
        if self._mistakes or (stored := self._new_asset(read)) is None:
            return ""
        if any(_place(asset) == _place(stored) for asset in self._chosen.values()):
            self._mistakes["new_asset"] = "The rule already has this asset."
        elif len(self._chosen) >= typed.MAX_ASSETS:
            self._mistakes["new_asset"] = f"This form takes at most {typed.MAX_ASSETS} assets."
        else:
            self._chosen[key := typed.key_of(stored)] = stored
            self.sent.update(dict.fromkeys(_NEW, ""))
            return key
        return ""

    def _new_asset(self, read: dict[str, Any]) -> dict[str, Any] | None:
        """Return the asset that the fields for a new one describe. Record a mistake if they describe none."""
        chain, contract, decimals = (read.get(name) for name in _BY_ADDRESS)
        entry = self._tokens.token(contract, chain) if contract else None
        if set(read) == {"new_asset"}:
            return dict(read["new_asset"])
        if not read or "new_asset" in read:
            self._mistakes["new_asset"] = "Either choose an asset from this list, or describe one below."
        elif chain is None:
            self._mistakes["new_chain"] = "Enter the id of the token's chain."
        elif contract is None and decimals is None:
            return {"chain": chain}
        elif contract is None:
            self._mistakes["new_contract"] = "Enter the token's address. For the chain's coin, delete the decimals."
        elif entry is None and decimals is None:
            self._mistakes["new_decimals"] = "Enter the decimals, because the address book doesn't have this token."
        elif entry is not None and decimals not in (None, entry.decimals):
            self._mistakes["new_decimals"] = f"In the address book this is {entry}, with {entry.decimals} decimals."
        else:
            return {"chain": chain, "contract": contract, "decimals": entry.decimals if entry else decimals}
        return None

    def _limits_of(self, key: str, stored: dict[str, Any]) -> AmountGroup:
        asset = NamedAsset.of(stored, self._tokens)
        for name, (label, tick) in _LIMITS.items():
            fees = "It includes the fees." if name == "max_per_day" and not asset.contract else ""
            self.fields[f"{name}_{key}"] = Amount(f"{label}, in {asset.unit}", fees, asset=asset)
            if not fees:
                self.fields[f"no_{name}_{key}"] = Tick(tick)
        return AmountGroup(asset.title, asset, {name: f"{name}_{key}" for name in _LIMITS}, key)

    def _fees_of(self, chain: ChainId) -> AmountGroup:
        coin, names = NamedAsset.coin(chain), {"max_fee": f"max_fee_{chain}"}
        hint = hints_of(chain).fee_hint
        self.fields[names["max_fee"]] = Amount(f"Highest fee of a transaction, in {coin.unit}", hint, asset=coin)
        if str(chain) not in self._chosen:
            names["max_per_day"] = f"fees_per_day_{chain}"
            self.fields[names["max_per_day"]] = Amount(f"Most fees in a day, in {coin.unit}", asset=coin)
        return AmountGroup(f"Fees on {chain_name(chain)}", coin, names)

    def _amounts(self, group: AmountGroup) -> dict[str, str]:
        for name in group.names.values():
            if name != group.names.get("max_fee"):
                self.check_limit(name)
            elif name in self.cleaned_data and self.cleaned_data[name] is None:
                example = hints_of(group.asset.chain).usual_fee
                self.add_error(name, f"Enter the maximum fee per transaction, such as {example}.")
        return {parameter: text for parameter, name in group.names.items() if (text := self.cleaned_data.get(name))}

    def _check_asset(self, group: AmountGroup, stored: dict[str, Any]) -> None:
        if stored.get("decimals", group.asset.decimals) != group.asset.decimals:
            changed = f"The address book now gives this token {group.asset.decimals} decimals."
            self.add_error(group.names["max_amount"], f"{changed} Remove the asset, and add it again.")
        elif "approve_above" in stored and int(stored["approve_above"]) >= int(stored.get("max_amount", 2**256)):
            never = "No payment would ever reach approval, because anything above the per-payment limit is refused."
            self.add_error(group.names["approve_above"], f"{never} Enter a lower amount, or raise that limit.")


def _place(stored: dict[str, Any]) -> tuple[ChainId, str | None]:
    return stored["chain"], stored.get("contract")
