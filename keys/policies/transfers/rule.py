"""The rule `transfers` as a built-in kind: its refusals, and what a message uses up."""

from collections.abc import Iterator
from datetime import datetime
from typing import Any

from keys.chains.allowed import Allowed, Asset
from keys.chains.table import FAMILIES, families_in, family_at, family_of
from keys.policies.claims import DAY, Approval, Claim, Count, Limit, asset_subject
from keys.policies.request import GuardedCall
from keys.policies.rule_kind import BuiltIn
from keys.policies.transfers.judging import Judgement
from keys.policies.transfers.parameters import TransfersParameters
from transactions.addresses import family_of_address
from transactions.chains import chain_name
from transactions.effects import Unreadable


class Transfers(BuiltIn):
    """A rule that allows signatures only of messages whose effects are within its limits, or named in it."""

    name = "transfers"
    Parameters = TransfersParameters  # type: ignore[assignment]

    def mistake(self, parameters: dict[str, Any]) -> str | None:
        return next(mistakes(Allowed.of(parameters)), None)

    def missing_limit(self, parameters: dict[str, Any]) -> str | None:
        for asset in map(Asset.of, parameters["assets"]):
            if not asset.contract and asset.max_per_day is None:
                return (
                    f"assets: The coin of {chain_name(asset.chain)} needs `max_per_day`, because repeated fees could "
                    "otherwise drain the account."
                )
        return None

    def refusal(self, call: GuardedCall, parameters: dict[str, Any], now: datetime) -> str | None:
        if call.action != "sign":
            return None
        allowed = Allowed.of(parameters)
        try:
            if not call.family.is_listed(allowed):
                return call.family.why_unlisted(allowed)
            reading = call.reading or call.read()
        except Unreadable as error:
            return str(error)
        if call.family.has_sender and not call.sender:
            return f"the key has no {call.family.title} account at this derivation path"
        return next(Judgement(call, reading, allowed).faults(), None)

    def claims(self, call: GuardedCall, parameters: dict[str, Any]) -> list[Claim]:
        if call.action != "sign":
            return []
        judgement = Judgement(call, call.reading or call.read(), Allowed.of(parameters))
        # Under a common limit each key has its own count too, which a later rule of that key takes over.
        holders = [call.subject] if parameters["daily_limit_of"] == "key" else ["", call.subject]
        slot, inputs = call.family.slot(judgement.reading, call.sender), call.family.inputs(judgement.reading)
        claims: list[Claim] = [
            Count(
                DAY,
                amount,
                limit,
                limit_text=asset.text(limit),
                subject=_subject(holder, asset),
                slot=slot,
                inputs=inputs,
            )
            for asset, amount in judgement.amounts(fees=True).items()
            if amount and (limit := asset.max_per_day) is not None
            for holder in holders
        ]
        amounts = judgement.amounts(fees=False).items()
        if any(asset.approve_above is not None and amount > asset.approve_above for asset, amount in amounts):
            claims.append(Approval())
        return claims

    def limits(self, parameters: dict[str, Any], holder: str) -> list[Limit]:
        is_shared = parameters["daily_limit_of"] == "policy"
        return [
            Limit(
                DAY,
                asset.max_per_day,
                _subject(holder, asset),
                frozenset([(asset.chain, asset.contract)]),
                _subject("", asset) if is_shared else "",
            )
            for asset in map(Asset.of, parameters["assets"])
            if asset.max_per_day is not None
        ]

    def judges_content(self, parameters: dict[str, Any]) -> bool:
        return True


def _subject(holder: str, asset: Asset) -> str:
    return asset_subject(holder, asset.chain, asset.contract)


def mistakes(allowed: Allowed) -> Iterator[str]:
    """Yield each valid parameter that can't be what its author means, with its name first."""
    yield from _of_lists(allowed)
    yield from _of_recipients(allowed)
    for asset in allowed.assets.values():
        if asset.approve_above is not None and asset.max_amount is not None and asset.approve_above >= asset.max_amount:
            most = asset.text(asset.max_amount)
            yield (
                f"assets: No payment would need approval, because payments above {most} are rejected. Lower "
                "`approve_above`."
            )
    for family in FAMILIES.values():
        yield from family.mistakes(allowed)


def _of_recipients(allowed: Allowed) -> Iterator[str]:
    if allowed.recipients is None:
        return
    families = families_in(allowed)
    for address in allowed.recipients:
        if (family := family_at(address)) not in families:
            name = family.title
            yield f"recipients: {address} is an address on {name}, but `assets` lists no {name} asset. Add one."
        else:
            yield from family.recipient_mistakes(address)
    reached = set(map(family_of_address, allowed.recipients))
    for asset in allowed.assets.values():
        if (
            isinstance(asset.chain, str)
            and asset.max_amount != 0
            and not (asset.chain in reached or allowed.own_accounts)
        ):
            name = family_of(asset.chain).title
            advice = "" if asset.contract else ' To use its coin only for fees, set `max_amount` to "0".'
            yield (
                f"recipients: Every payment on {name} would be rejected, because no {name} recipient is listed. Add "
                f"one.{advice}"
            )


def _of_lists(allowed: Allowed) -> Iterator[str]:
    if not allowed.assets and not allowed.typed_data:
        yield "assets: An empty list would reject every payment. List at least one asset."
    if allowed.recipients == [] and not (
        allowed.own_accounts or allowed.calls or allowed.typed_data or allowed.deploys
    ):
        yield "recipients: An empty list would reject every payment. To allow all recipients, omit the parameter."
    if allowed.recipients is None and allowed.own_accounts:
        yield (
            "own_accounts: Without `recipients`, any recipient is allowed. To allow only the key's own accounts, set "
            "`recipients` to []."
        )
