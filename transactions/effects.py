"""The effects of a signature: what a signed message can do to the signer's assets. All chains' readers return these."""

from typing import Any, Literal

import msgspec

Kind = Literal["transfer", "approval", "fee", "deploy", "text", "durable_nonce", "other"]
ChainId = int | str  # the number of an Ethereum chain, "bitcoin" or "solana"


class Unreadable(ValueError):
    """The error for a message that is malformed, too large, too deep or of a refused kind. Its text names the fault."""


class Effect(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    """One thing that a signature can cause. Addresses are text in their chain's usual form, with its checksum.

    `transfer`: `amount` of `asset` goes `to` a recipient. `approval`: the spender `to` may take `amount` of `asset`.
    `fee`: at most `amount` of `asset` pays for the execution. `deploy`: a contract is made of the code `code_hash`.
    `text`: a text that a person can read is signed. `durable_nonce`: a Solana transaction stays valid until the nonce
    in the account `contract` is advanced. `other`: anything else.

    An Ethereum token's `transfer` or `approval` also has the `contract`, and the `selector` or `type`, of an `other`.
    That is because the reader can't know whether `asset` is a token, so a rule that doesn't list it sees an `other`.

    A Solana token's `transfer` has the mint as `asset` and the token program as `contract`. It goes to `token_account`.
    `to` is that account's owner if the message proves the owner, and otherwise the token account again.
    A Solana `other` has the program as `contract`. Its `owner` is the signer, if the program gets the signer's account.
    With a `type` instead, it is a known instruction that only maintains an `account` (`transactions.solana.upkeep`).
    """

    kind: Kind
    chain: ChainId | None = None  # None if the signature is valid on any chain
    asset: str = ""  # a token's contract, or empty for the chain's own asset
    amount: int = 0  # in the asset's smallest unit
    to: str = ""
    owner: str = ""  # the account that pays, if the message names one, such as a Safe
    contract: str = ""  # the contract that is called, or that verifies typed data
    selector: str = ""  # `0x` and the first four bytes of a call's data, or up to eight of a Solana instruction's
    type: str = ""  # the primary type of typed data. The caller has chosen this text
    domain: str = ""  # the name in the domain of typed data. The caller has chosen this text
    code_hash: str = ""  # `0x` and the Keccak-256 of a deployment's data
    trailing: int = 0  # the number of bytes after the arguments of a token's call
    token_account: str = ""  # the account that receives a Solana token
    account: str = ""  # the Solana account that is maintained, unless it comes from a lookup table

    def to_json(self) -> dict[str, Any]:
        """Return the fields that are set. Chain and amount are text, because large JSON numbers are not exact."""
        fields: dict[str, Any] = msgspec.to_builtins(self)
        if self.chain is not None:
            fields["chain"] = str(self.chain)
        return fields | ({"amount": str(self.amount)} if self.kind in ("transfer", "approval", "fee") else {})

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> "Effect":
        """Return the effect for a result of `to_json`. Unknown fields are ignored."""
        numbers = {name: int(fields[name]) for name in ("chain", "amount") if str(fields.get(name)).isdecimal()}
        return msgspec.convert(fields | numbers, cls)


class Reading(msgspec.Struct, frozen=True, kw_only=True):
    """All that a reader knows about a message. Of all transactions with one sender, `chain` and `nonce`, one is run."""

    form: Literal["transaction", "text", "typed_data"]
    effects: tuple[Effect, ...]
    chain: ChainId | None = None
    nonce: int | None = None  # the account's nonce, which only an Ethereum transaction has
    text: str | None = None  # the text of the effect `text`, or a Solana transaction's memos. The caller has chosen it
    coins: tuple[str, ...] = ()  # each `txid:index` that a Bitcoin transaction spends, sorted. A coin is spent once
    fault: str = ""  # the rest of a sentence about why a message of the form `text` is not readable
