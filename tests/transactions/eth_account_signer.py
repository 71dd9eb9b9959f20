"""A program that signs a JSON list of jobs with eth-account. Tests don't import it: that raises the recursion limit."""

import json
import sys
from typing import Any

from eth_account import Account
from eth_account.messages import encode_defunct


def sign(key: str, form: str, content: Any) -> dict[str, Any]:
    account = Account.from_key(key)
    if form == "transaction":
        signed = account.sign_transaction(content)
        result = signed.raw_transaction
    else:
        text = form == "text"
        signed = account.sign_message(encode_defunct(hexstr=content)) if text else account.sign_typed_data(**content)
        result = signed.message_hash
    return {"address": account.address, "result": bytes(result).hex(), "r": signed.r, "s": signed.s, "v": signed.v}


if __name__ == "__main__":
    json.dump([sign(*job) for job in json.load(sys.stdin)], sys.stdout)
