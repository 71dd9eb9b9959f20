"""Typed data that moves tokens: Permit (EIP-2612), authorized transfers (EIP-3009) and Uniswap's Permit2.

Each is known by the exact text of its types, because the contract verifies the hash of that text.
"""

from msgspec.structs import replace

from transactions.effects import Effect
from transactions.ethereum.typed_data import TypedData

PERMIT2 = "0x000000000022D473030F116dDEE9F6B43aC78BA3"  # the same on all chains

_PERMIT = "Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)"
_AUTHORIZATION = "(address from,address to,uint256 value,uint256 validAfter,uint256 validBefore,bytes32 nonce)"
_AUTHORIZATIONS = (f"TransferWithAuthorization{_AUTHORIZATION}", f"ReceiveWithAuthorization{_AUTHORIZATION}")

_DETAILS = "PermitDetails(address token,uint160 amount,uint48 expiration,uint48 nonce)"
_PERMISSIONS = "TokenPermissions(address token,uint256 amount)"
_SPENDER = "address spender,uint256 nonce,uint256 deadline"
# The types of Permit2, and the field that has their tokens and amounts.
_PERMIT2_TYPES = {
    f"PermitSingle(PermitDetails details,address spender,uint256 sigDeadline){_DETAILS}": "details",
    f"PermitBatch(PermitDetails[] details,address spender,uint256 sigDeadline){_DETAILS}": "details",
    f"PermitTransferFrom(TokenPermissions permitted,{_SPENDER}){_PERMISSIONS}": "permitted",
    f"PermitBatchTransferFrom(TokenPermissions[] permitted,{_SPENDER}){_PERMISSIONS}": "permitted",
}
# Permit2 fixes the beginning of these types. The spender adds one field, the witness, and gives it its meaning.
_WITH_WITNESS = (
    f"PermitWitnessTransferFrom(TokenPermissions permitted,{_SPENDER},",
    f"PermitBatchWitnessTransferFrom(TokenPermissions[] permitted,{_SPENDER},",
)


def permit_effects(data: TypedData) -> list[Effect]:
    """Return the transfers or approvals of typed data, or nothing if it is not one of these standards."""
    named, values = data.as_other(), data.values
    if named.chain is None or not named.contract:
        return []
    types = data.structs.encode_type(data.primary_type)
    if named.contract == PERMIT2:
        return _permit2_effects(data, types)
    if types == _PERMIT:
        approval = replace(named, kind="approval", owner=values["owner"], to=values["spender"])
        return [replace(approval, asset=named.contract, amount=values["value"])]
    if types in _AUTHORIZATIONS:
        transfer = replace(named, kind="transfer", owner=values["from"], to=values["to"])
        return [replace(transfer, asset=named.contract, amount=values["value"])]
    return []


def _permit2_effects(data: TypedData, types: str) -> list[Effect]:
    if types in _PERMIT2_TYPES:
        return _approvals(data, _PERMIT2_TYPES[types])
    if (
        types.startswith(_WITH_WITNESS)
        and len(data.values) == 5
        and data.structs.encode_type("TokenPermissions") == _PERMISSIONS
    ):
        return [*_approvals(data, "permitted"), data.as_other()]
    return []


def _approvals(data: TypedData, field: str) -> list[Effect]:
    """Return an approval for each token. Permit2's transfers are approvals, because the spender picks recipients."""
    tokens = data.values[field]
    approval = replace(data.as_other(), kind="approval", to=data.values["spender"])
    return [
        replace(approval, asset=each["token"], amount=each["amount"])
        for each in (tokens if isinstance(tokens, list) else [tokens])
    ]
