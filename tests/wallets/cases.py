"""The values and steps that tests of payments share."""

from contextlib import suppress
from datetime import timedelta
from unittest.mock import Mock

import pytest

from tests.keys.policed import bind, rule
from tests.wallets.concurrent import Killed
from tests.wallets.pool import ETHER, GWEI, SENDER
from tests.wallets.scene import FRIEND, OTHER, Scene
from transactions.ethereum import Unsigned
from vertex.errors import ApiError
from wallets import signing
from wallets.ethereum.payments import settlement

ONCE, TWICE = [(0, FRIEND, ETHER)], [(0, FRIEND, ETHER), (1, FRIEND, ETHER)]
FILLED = [(0, SENDER.lower(), 0), (1, OTHER, ETHER)]
SEND, COUNT, LOOK_UP = "eth_sendRawTransaction", "eth_getTransactionCount", "eth_getTransactionByHash"
REFUSED, UNSURE = "policy_validation_failed", "may_be_signed"
BY_PEER = ApiError(REFUSED, "beta refused", peers=[{"name": "beta", "outcome": "refused", "err_type": REFUSED}])
NO_QUORUM = ApiError("executor_result", "no quorum", peers=[{"name": "beta", "outcome": "silent"}])
HOUR = timedelta(hours=1)
DEAR = 2_000 * GWEI
NAMED = {"nonce": "0x0", "gas": hex(21_000), "maxFeePerGas": hex(20 * GWEI), "maxPriorityFeePerGas": "0x1"}
HIGHER = NAMED | {"maxFeePerGas": hex(30 * GWEI), "maxPriorityFeePerGas": "0x2"}


def limit(scene: Scene, **limits: int) -> None:
    asset = {"chain": 1, "max_fee": str(ETHER)} | {name: str(wei) for name, wei in limits.items()}
    bind(scene.key, rule("transfers", assets=[asset]))


def peer_limits(transaction: Unsigned) -> ApiError | None:
    """Refuse a value above 5 ETH, and a price of `DEAR` or more."""
    return BY_PEER if transaction.value > 5 * ETHER or transaction.max_fee_per_gas >= DEAR else None


def pay_slowly(scene: Scene, monkeypatch: pytest.MonkeyPatch, **changed: str) -> None:
    """Ask for a payment whose signing outlasts the request."""
    scene.local_failures = ["slow"]
    with monkeypatch.context() as patch:
        patch.setattr(signing.Asker, "left_to_sign", 0.0)
        assert scene.pay(**changed) == UNSURE


def pay_unanswered(scene: Scene, monkeypatch: pytest.MonkeyPatch, **changed: str) -> None:
    """Ask for a payment whose process dies during signing, so that no response names its nonce."""
    with monkeypatch.context() as patch, suppress(Killed):
        patch.setattr(settlement, "settle", Mock(side_effect=Killed))
        pay_slowly(scene, monkeypatch, **changed)
