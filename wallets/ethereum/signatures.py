"""The methods that only sign: transactions, texts and typed data. They reserve no nonce, and send nothing."""

from contextlib import suppress
from dataclasses import replace
from typing import Any
from uuid import UUID

import msgspec

from mpc.hashing import TH
from transactions.effects import Unreadable
from transactions.ethereum import Unsigned, keccak256, text_message, typed_data_message
from vertex.error_codes import ErrorCode
from vertex.errors import as_api_error
from wallets import signing
from wallets.ethereum import proposals
from wallets.ethereum.accounts import signer_of
from wallets.ethereum.chain import ChainClient
from wallets.ethereum.params import BadParams, TransactionRequest, access_list_json
from wallets.ethereum.payments.nonces import next_nonce
from wallets.ethereum.refusals import PaymentError
from wallets.ethereum.requests import body_of, round_fee, signed_bytes
from wallets.steps import Steps


def sign_transaction(chain: ChainClient, request: TransactionRequest) -> Steps[tuple[Unsigned, dict[str, Any]]]:
    """Return the transaction for a request, and its signature."""
    signer = signer_of(chain.asker.user, request.sender)
    transaction = yield from proposals.to_sign(chain, request)
    if request.nonce is None:
        transaction = replace(transaction, nonce=next_nonce(chain.id, request.sender, at_least=transaction.nonce))
    # Equal requests get the same id, so that an approval still holds if the repetition has other fees.
    payment_id = UUID(bytes=TH("signed payment", request.fingerprint, *request.blob_hashes)[:16], version=4)
    body = body_of(signer, transaction.encode(), payment=(payment_id, round_fee(transaction.max_fee)))
    try:
        return transaction, (yield from signing.sign(chain.asker, signer.share, body))
    except Exception as error:
        cause = as_api_error(error)
        is_unsigned = cause is error and cause.err_type not in ("may_be_signed", "internal_problem")
        if request.nonce is not None or (is_unsigned and cause.code != ErrorCode.IN_PROGRESS):
            raise cause from None
        # Even after an outage this isn't `not_ready`, which programs retry unchanged, and so with the next nonce.
        text = (
            "this vertex did not get the signature, but another party may have the transaction, with nonce "
            f"{transaction.nonce}. Add that nonce to the request before you retry, because eth_signTransaction ignores "
            "Idempotency-Key and could choose another"
        )
        facts = {"nonce": transaction.nonce, "advice": "check"}
        raise PaymentError("may_be_signed", text, facts, cause, digests=cause.digests) from error


def geth_answer(transaction: Unsigned, signature: dict[str, Any]) -> dict[str, Any]:
    """Return a signed transaction as Geth's `eth_signTransaction` does."""
    raw, parity = signed_bytes(transaction, signature), signature["v"]
    numbers = {
        "type": transaction.type,
        "chainId": transaction.chain_id or 0,
        "nonce": transaction.nonce,
        "gas": transaction.gas,
        "value": transaction.value,
        "gasPrice" if transaction.type < 2 else "maxFeePerGas": transaction.max_fee_per_gas,
        "v": parity if transaction.type else 35 + 2 * (transaction.chain_id or 0) + parity,
        "r": int(signature["r"], 16),
        "s": int(signature["s"], 16),
    }
    others: dict[str, Any] = {"to": _hex(transaction.to), "input": _hex(transaction.data), "hash": _hex(keccak256(raw))}
    if transaction.type >= 1:
        numbers["yParity"], others["accessList"] = parity, access_list_json(transaction.access_list)
    if transaction.type >= 2:
        numbers["maxPriorityFeePerGas"] = transaction.max_priority_fee_per_gas
    if transaction.type == 3:
        numbers["maxFeePerBlobGas"] = transaction.max_fee_per_blob_gas
        others["blobVersionedHashes"] = list(map(_hex, transaction.blob_hashes))
    return {"raw": _hex(raw), "tx": {name: hex(number) for name, number in numbers.items()} | others}


def sign_text(chain: ChainClient, sender: str, text: bytes) -> Steps[str]:
    """Return the signature (65 bytes in hex) of a text with the prefix of EIP-191."""
    signer = signer_of(chain.asker.user, sender)
    return _compact((yield from signing.sign(chain.asker, signer.share, body_of(signer, text_message(text)))))


def sign_typed_data(chain: ChainClient, sender: str, given: Any) -> Steps[str]:
    """Return the signature (65 bytes in hex) of typed data (EIP-712), given as an object or as its JSON."""
    if not isinstance(given, dict | str):
        raise BadParams(
            "the typed data must be an object with types, primaryType, domain and message, or that object as a JSON "
            "string"
        )
    chain.asker.check_time()  # an array of large documents takes long to hash
    document = given.encode() if isinstance(given, str) else msgspec.json.encode(given)
    try:
        message = typed_data_message(document)
    except Unreadable as error:
        raise BadParams(f"the typed data was rejected: {error}") from error
    if (named := _chain_of(document)) not in (None, chain.id):
        raise BadParams(f"the domain's chainId is {named}, but this URL is for chain {chain.id}")
    signer = signer_of(chain.asker.user, sender)
    return _compact((yield from signing.sign(chain.asker, signer.share, body_of(signer, message, document=document))))


def _chain_of(document: bytes) -> int | None:
    """Return the chain in the domain of valid typed data."""
    named = msgspec.json.decode(document)["domain"].get("chainId")
    with suppress(ValueError):
        return int(named, 16 if named[:2].lower() == "0x" else 10) if isinstance(named, str) else named
    return None


def _compact(signature: dict[str, Any]) -> str:
    return f"0x{signature['r']}{signature['s']}{27 + signature['v']:02x}"


def _hex(value: bytes | None) -> str | None:
    return f"0x{value.hex()}" if value is not None else None
