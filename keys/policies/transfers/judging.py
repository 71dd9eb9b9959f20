"""The judgement of one message's effects under one rule `transfers`. It reads no counts."""

import json
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from keys.effects import is_unlimited
from keys.policies.request import GuardedCall
from keys.policies.transfers.allowed import Allowed, Asset
from keys.policies.transfers.recipients import recipient_faults
from transactions.chains import SOLANA, chain_name
from transactions.effects import Effect, Reading
from transactions.ethereum import PERMIT2, keccak256

# The types with which owners let a Safe pay, or sign in its name (EIP-1271, ERC-4337).
SAFE_TYPES = ("SafeTx", "SafeMessage", "SafeOp")
# The selectors of well-known functions that spend a token's balance: those of ERC-20 and of its extensions.
SPENDING = frozenset(
    f"0x{keccak256(signature.encode())[:4].hex()}"
    for signature in (
        *(f"{name}(address,uint256)" for name in ("transfer", "approve", "increaseAllowance", "increaseApproval")),
        *(f"{name}AndCall(address,uint256{more})" for name in ("transfer", "approve") for more in ("", ",bytes")),
        *(f"transferFromAndCall(address,address,uint256{more})" for more in ("", ",bytes")),
        *("transferFrom(address,address,uint256)", "send(address,uint256,bytes)", "authorizeOperator(address)"),
        "multicall(bytes[])",
    )
)
_QUOTED = 100  # characters of a caller's text in a refusal


@dataclass(frozen=True)
class Judgement:
    """A readable message, the call that would sign it, and what a rule allows. The rule has the message's family."""

    call: GuardedCall
    reading: Reading
    allowed: Allowed

    def faults(self) -> Iterator[str]:
        """Yield each reason why the rule refuses the message."""
        if self.reading.form == "text":
            yield from self._of_text()
            return
        if self.reading.form == "transaction" and self.reading.chain is None:
            yield "the transaction names no chain, so it is valid on all: add a chain id (EIP-155)"
        for effect in self.reading.effects:
            yield from self._of_effect(effect)
        for asset, amount in self.amounts(fees=False).items():
            if asset.max_amount is not None and amount > asset.max_amount:
                is_endless = any(is_unlimited(each) and self._asset(each) == asset for each in self.reading.effects)
                text = "unlimited" if is_endless else asset.text(amount)
                yield f"the amount is {text}, which is above `max_amount`, {asset.text(asset.max_amount)}"

    def amounts(self, *, fees: bool) -> Counter[Asset]:
        """Return the most that the message can take of each listed asset, with or without the fees in a chain's coin.

        A fee in a token is always included, because no `max_fee` bounds it.
        """
        amounts = Counter[Asset]()
        for effect in self.reading.effects:
            if (asset := self._asset(effect)) is not None and (fees or effect.kind != "fee" or asset.contract):
                amounts[asset] += effect.amount
        return amounts

    def _asset(self, effect: Effect) -> Asset | None:
        """Return the listed asset that an effect moves, or None."""
        moves = effect.kind in ("transfer", "approval", "fee")
        return self.allowed.assets.get((effect.chain, effect.asset)) if moves else None

    def _of_text(self) -> Iterator[str]:
        if self.allowed.texts == "none":
            form = "" if self.call.key.scheme == "ed25519" else " (EIP-191)"
            yield f"the message is a text{form}, and `texts` is none"
        elif self.allowed.texts != "any" and any(effect.kind != "text" for effect in self.reading.effects):
            yield "the text (EIP-191) is not readable, and may be the hash of a payment: only `texts` any allows it"

    def _of_effect(self, effect: Effect) -> Iterator[str]:
        asset = self._asset(effect)
        if effect.kind == "deploy":
            if effect.code_hash not in self.allowed.deploys:
                yield f"the transaction deploys a contract: to allow it, add {effect.code_hash} to `deploys`"
        elif effect.kind == "fee":
            yield from self._of_fee(effect, asset)
        elif effect.kind == "durable_nonce":
            if not self.allowed.durable_nonces:
                yield "the transaction has a durable nonce, so it never expires: only `durable_nonces` true allows it"
        elif asset is not None:
            if not self._needs_no_recipient(effect):
                role = "spender" if effect.kind == "approval" else "recipient"
                yield from recipient_faults(self.call, self.allowed, effect, role)
        elif effect.chain == SOLANA and effect.kind == "other":
            yield from self._of_instruction(effect)
        elif effect.chain == SOLANA or (effect.kind == "transfer" and not effect.asset):
            yield _unlisted(effect)
        else:
            yield from self._of_other(effect)

    def _of_fee(self, fee: Effect, asset: Asset | None) -> Iterator[str]:
        if not fee.amount and (self.reading.form != "transaction" or fee.chain == SOLANA):
            return  # a Safe's transaction without a refund, or a Solana transaction for which another account pays
        if asset is None:
            yield _unlisted(fee)
        elif asset.contract:  # the caller has chosen its amount and its receiver, as in a transfer
            yield from recipient_faults(self.call, self.allowed, fee, "refund's receiver")
        elif fee.amount > (most := asset.max_fee or 0):
            yield f"the fee may be {asset.text(fee.amount)}, which is above `max_fee`, {asset.text(most)}"

    def _needs_no_recipient(self, effect: Effect) -> bool:
        """Return whether an effect revokes an approval, fills a gap of nonces, or is the value of a named call."""
        if isinstance(effect.chain, str):  # only Ethereum has these
            return False
        if effect.kind == "approval":
            return not effect.amount
        if effect.asset:
            return False
        if not effect.amount and effect.to == self.call.sender:
            return True
        # The call or the deployment is judged as an effect of its own.
        if not effect.to:
            return any(each.kind == "deploy" for each in self.reading.effects)
        return any(
            each.contract == effect.to and (each.chain, each.contract, each.selector) in self.allowed.calls
            for each in self.reading.effects
        )

    def _of_instruction(self, effect: Effect) -> Iterator[str]:
        """Judge a Solana instruction that the reader doesn't know. It passes only by its name."""
        data = effect.selector.removeprefix("0x")
        what = f"the instruction {f'0x{data}' if data else 'without data'} of the program {effect.contract} on Solana"
        if effect.owner:
            yield f"{what} gets the signer's account and could evade all limits, so this rule can't allow it"
        elif not any(
            (chain, program) == (SOLANA, effect.contract) and effect.selector.startswith(beginning)
            for chain, program, beginning in self.allowed.calls
        ):
            yield f"{what} is not in `calls`"

    def _of_other(self, effect: Effect) -> Iterator[str]:
        """Judge an Ethereum effect that moves no listed asset in a known way. It passes only by its name."""
        chain = chain_name(effect.chain)
        if effect.selector or not effect.type:
            what, place = f"the call of {effect.selector or 'no function'} at {effect.contract} on {chain}", "calls"
            is_named = (effect.chain, effect.contract, effect.selector) in self.allowed.calls
        else:
            domain = f"the domain {_quoted(effect.domain)}" if effect.domain else "a domain without name"
            what = f"typed data of the type {_quoted(effect.type)} in {domain}"
            what, place = f"{what}, for {effect.contract or 'no contract'} on {chain},", "typed_data"
            is_named = (effect.chain, effect.contract, effect.domain, effect.type) in self.allowed.typed_data
        if self._may_evade(effect):
            yield f"{what} could evade the limits of a listed asset, so this rule can't allow it"
        elif not is_named:
            token = f", and the token {effect.asset} is not in `assets`" if effect.asset else ""
            yield f"{what} is not in `{place}`{token}"

    def _may_evade(self, effect: Effect) -> bool:
        """Return whether an effect that no limit counts could move a listed asset."""
        tokens = self.allowed.tokens_on(effect.chain)
        if effect.contract in tokens or effect.asset in tokens:
            return effect.kind != "other" or not effect.selector or effect.selector in SPENDING
        if effect.kind != "other":
            return False
        # An old Safe's inner call is unknown. A Safe's call to itself can add an owner or a module that has no limits.
        if effect.type in SAFE_TYPES or (effect.owner and effect.owner == effect.contract):
            return bool(self.allowed.ethereum_assets)
        is_witness = any(each.kind == "approval" for each in self.reading.effects)  # its tokens are effects too
        return effect.contract == PERMIT2 and bool(tokens) and not is_witness


def _unlisted(effect: Effect) -> str:
    paid = "the fee is paid in" if effect.kind == "fee" else "the message pays in"
    asset = f"the token {effect.asset}" if effect.asset else "the coin"
    advice = "" if effect.asset else ": add an asset without `contract`, with `max_fee`"
    return f"{paid} {asset} of {chain_name(effect.chain)}, which is not in `assets`{advice}"


def _quoted(text: str) -> str:
    """Return a caller's text in quotes, short and in ASCII, so that it can't pass for a part of the refusal."""
    return json.dumps(text[:_QUOTED])
