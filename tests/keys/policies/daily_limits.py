"""Helpers for tests of the `transfers` rule's daily limits: limited assets, and the ways to use up a limit."""

from collections.abc import Callable, Sequence

from coincurve import PrivateKey
from django.db import transaction

from keys.models import KeyShare, RuleCount
from keys.policies.check import Denied, Permit, policy_check, use_permits
from keys.policies.counts import Planned
from keys.policies.request import GuardedCall
from tests.keys.policed import Fields, passes
from tests.keys.policies.messages import COIN, DAI, TOKEN, sent

LIMITED = [each | {"max_per_day": "100"} for each in (COIN, COIN | {"chain": 10}, TOKEN, TOKEN | {"contract": DAI})]
OTHER_KEY = PrivateKey.from_int(2).public_key.format()


def coins(value: int, nonce: int = 0, **changed: int) -> Fields:
    return sent(value=value, nonce=nonce, **{"fee": 0} | changed)


def totals() -> list[int]:
    return sorted(int(row.amount) for row in RuleCount.objects.all())


def use(key: KeyShare, *requests: Fields) -> None:
    """Use up what requests need in one transaction, without the checks before it."""
    with transaction.atomic():
        use_permits([Permit(GuardedCall.from_fields(key, "sign", each)) for each in requests])


def one_by_one(key: KeyShare, requests: Sequence[Fields]) -> list[bool]:
    return [passes(key, **each) for each in requests]


def only_at_the_release(key: KeyShare, requests: Sequence[Fields]) -> list[bool]:
    return [_passes(use, key, each) for each in requests]


def in_one_batch(key: KeyShare, requests: Sequence[Fields]) -> list[bool]:
    planned = Planned()
    passed = [_passes(policy_check, share=key, action="sign", fields=each, planned=planned) for each in requests]
    use(key, *(each for each, checked in zip(requests, passed, strict=True) if checked))
    return passed


def _passes(step: Callable[..., object], *arguments: object, **keywords: object) -> bool:
    try:
        step(*arguments, **keywords)
    except Denied:
        return False
    return True
