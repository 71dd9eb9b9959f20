"""`python web3_client.py ACTION AMOUNT`: a web3.py program. It prints its result, or a refusal's data, as JSON."""

import json
import os
import sys
from pathlib import Path

from eth_account import Account
from eth_account.messages import encode_defunct
from web3 import Web3
from web3.exceptions import Web3RPCError

w3 = Web3(Web3.HTTPProvider(os.environ["WALLET_URL"] + "/geth"))
token = w3.eth.contract(os.environ["TOKEN"], abi=json.loads(Path("out/Token.sol/Token.json").read_text())["abi"])
address, recipient = os.environ["ADDRESS"], os.environ["RECIPIENT"]


def pay(amount):
    sent = token.functions.transfer(recipient, amount).transact({"from": address})
    return w3.eth.wait_for_transaction_receipt(sent).status


def sign_transaction(amount):
    fields = {"from": address, "nonce": w3.eth.get_transaction_count(address)}
    return w3.eth.sign_transaction(
        token.functions.transfer(recipient, amount).build_transaction(fields)
    ).raw.to_0x_hex()


def sign_text(amount):
    """Return the signer that eth-account recovers."""
    text = f"Zoë owes {amount} €"
    return Account.recover_message(encode_defunct(text=text), signature=w3.eth.sign(address, text=text))


def permit(amount):
    """Return the data of the call that gives the recipient this allowance."""
    domain = {"name": "Test Dollar", "version": "1", "chainId": w3.eth.chain_id, "verifyingContract": token.address}
    nonce, deadline = token.functions.nonces(address).call(), 2**256 - 1
    message = {"owner": address, "spender": recipient, "value": amount, "nonce": nonce, "deadline": deadline}
    types = {
        "EIP712Domain": fields("string name, string version, uint256 chainId, address verifyingContract"),
        "Permit": fields("address owner, address spender, uint256 value, uint256 nonce, uint256 deadline"),
    }
    document = {"types": types, "primaryType": "Permit", "domain": domain, "message": message}
    signature = w3.eth.sign_typed_data(address, document)
    r, s, v = signature[:32], signature[32:64], signature[64]
    return token.encode_abi("permit", [address, recipient, amount, deadline, v, r, s])


def fields(declared):
    return [dict(zip(("type", "name"), each.split(), strict=True)) for each in declared.split(",")]


ACTIONS = {action.__name__: action for action in (pay, sign_transaction, sign_text, permit)}
try:
    print(json.dumps(ACTIONS[sys.argv[1]](int(sys.argv[2]))))
except Web3RPCError as error:
    print(json.dumps(error.rpc_response["error"].get("data") or error.rpc_response))
