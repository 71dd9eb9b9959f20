"""The methods of one chain's route: those that this vertex answers, and those that it passes to the node."""

from typing import Any

from transactions.ethereum import checksum_address
from vertex.errors import ApiError
from vertex.version import VERSION
from wallets.ethereum import signatures
from wallets.ethereum.accounts import addresses_of
from wallets.ethereum.chain import ChainClient, NodeFailed, reason_of
from wallets.ethereum.node import NodeBusy, NodeRefused, NodeUnavailable
from wallets.ethereum.params import BadParams, address, data, expect, transaction_request
from wallets.ethereum.payments.finding import Payer
from wallets.ethereum.payments.paying import pay
from wallets.ethereum.refusals import PaymentError
from wallets.ethereum.requests import signed_bytes
from wallets.json_rpc import INVALID_PARAMS, REFUSED, UNKNOWN_METHOD, Place, RpcError
from wallets.steps import Steps

# A list, because a node may also have methods that administer it or use its own accounts.
PASSED_ON = frozenset(
    {
        *("eth_blockNumber", "eth_syncing", "web3_clientVersion", "eth_sendRawTransaction"),
        *("eth_call", "eth_estimateGas", "eth_createAccessList", "eth_getLogs"),
        *("eth_gasPrice", "eth_maxPriorityFeePerGas", "eth_blobBaseFee", "eth_feeHistory"),
        *("eth_getBalance", "eth_getCode", "eth_getStorageAt", "eth_getProof", "eth_getTransactionCount"),
        *("eth_getBlockByNumber", "eth_getBlockByHash", "eth_getBlockReceipts"),
        *("eth_getBlockTransactionCountByNumber", "eth_getBlockTransactionCountByHash"),
        *("eth_getTransactionByHash", "eth_getTransactionReceipt"),
        *("eth_getTransactionByBlockNumberAndIndex", "eth_getTransactionByBlockHashAndIndex"),
    }
)


class Methods:
    """The methods for one HTTP request. With `geth`, `eth_signTransaction` answers with an object."""

    def __init__(self, chain: ChainClient, payer: Payer, *, geth: bool) -> None:
        self._chain, self._payer, self._geth = chain, payer, geth

    def call(self, method: str, params: list[Any], place: Place) -> Steps[Any]:
        """Return the result of one call. Raise RpcError or ApiError."""
        try:
            return (yield from self._result(method, params, place))
        except BadParams as error:  # after INVALID_PARAMS, viem sends a payment again under another method's name
            raise RpcError.of(error, REFUSED if method == "eth_sendTransaction" else INVALID_PARAMS) from error
        except (NodeFailed, PaymentError) as error:
            raise RpcError.of(error, REFUSED, **error.facts) from error

    def _result(self, method: str, params: list[Any], place: Place) -> Steps[Any]:
        chain = self._chain
        match method:
            case "eth_chainId":
                return hex(chain.id)
            case "net_version":
                return str(chain.id)
            case "health_status":
                return VERSION
            case "web3_clientVersion" if not chain.has_node:
                return f"Vertex/{VERSION}"
            case "eth_accounts" | "eth_requestAccounts":
                return addresses_of(chain.asker.user)
            case "eth_sendTransaction":
                request = transaction_request(expect(params, "transaction")[0], chain.id)
                return (yield from pay(chain, self._payer, request, place))
            case "eth_signTransaction":
                request = transaction_request(expect(params, "transaction")[0], chain.id)
                signed = yield from signatures.sign_transaction(chain, request)
                return signatures.geth_answer(*signed) if self._geth else f"0x{signed_bytes(*signed).hex()}"
            case "personal_sign":
                text, sender = expect(params, "message", "address", spare=1)  # some clients add an empty password
                return (yield from signatures.sign_text(chain, _sender(sender), data("the message", text)))
            case "eth_sign":
                sender, text = expect(params, "address", "message")
                return (yield from signatures.sign_text(chain, _sender(sender), data("the message", text)))
            case "eth_signTypedData" | "eth_signTypedData_v4":
                sender, document = expect(params, "address", "typed data")
                return (yield from signatures.sign_typed_data(chain, _sender(sender), document))
        if method not in PASSED_ON:
            raise RpcError.of(ApiError("not_found", f"the method {method[:60]!r} is not supported"), UNKNOWN_METHOD)
        return (yield from self._pass_on(method, params))

    def _pass_on(self, method: str, params: list[Any]) -> Steps[Any]:
        try:
            yield from self._chain.check()
            return (yield from self._chain.ask(method, *params))
        except (NodeRefused, NodeBusy) as error:  # libraries retry after a provider's own codes
            refusal = error.refusal if isinstance(error, NodeBusy) else error
            raise RpcError.of_node(refusal.code, refusal.message, refusal.data) from error
        except NodeUnavailable as error:
            raise ApiError("not_ready", reason_of(error)) from error


def _sender(given: Any) -> str:
    return checksum_address(address("the address", given))
