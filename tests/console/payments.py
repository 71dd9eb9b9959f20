"""Helpers for tests of payments in the console: a key that needs approval, and Ethereum payments that wait for it."""

from typing import Any

import pytest

from audit.models import Decision
from keys.models import ApiUser, KeyShare, Policy
from keys.policies.check import policy_check
from tests.audit.console import client_of
from tests.console.factories import SEALED, share
from tests.console.pages import url, visible
from tests.keys.address_book.messages import GENERATOR
from vertex.errors import ApiError

SHOWN = "0xd8dA6BF26964aF9D7eEd9e03E53415D37aA96045"
TO = bytes.fromhex(SHOWN[2:])
PAY: dict[str, Any] = {"to": TO, "value": 3 * 10**17}
TRANSFER = bytes.fromhex("a9059cbb") + TO.rjust(32, b"\0") + (1_500_000).to_bytes(32, "big")


@pytest.fixture
def key() -> KeyShare:
    policy = Policy.objects.create(name="p")
    policy.rules.create(name="by hand", kind="operator_approval", parameters={"actions": ["sign"]})
    user = ApiUser.objects.create(name="treasury")
    stored = {"sealed_share": SEALED, "data_key": "1" * 32, "public_key": GENERATOR}
    return share(user, name="Hot wallet", state="active", policy=policy, **stored)


def held(key: KeyShare, msg: bytes, hash_algo: str = "keccak256", **more: Any) -> Decision:
    with pytest.raises(ApiError) as refused:
        policy_check(share=key, action="sign", fields={"msg": msg, "hash_algo": hash_algo, **more})
    return Decision.objects.get(id=refused.value.decision_id)


def signed_lately(key: KeyShare) -> str:
    page = visible(client_of("viewer").get(url(KeyShare, "change", key.pk)))
    return page.partition("Recent signatures")[2].partition("Its policies")[0]
