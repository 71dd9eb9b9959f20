"""The recovery kits of the keys in a move, which the initiator states so that joining vertices can show them.

The initiator needs no trust. The dealers name the kits again, and one that operators were not shown fails the attempt.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from audit.models import Holding
from keys.models import ApiUser
from keys.shares.kits import certificates_of, encodings_of
from mpc.errors import Malformed
from mpc.kit.header import certified
from peers.plans.content import KeyInPlan, PlanContent
from reshare.orders.kits import distinct, kit_facts

KITS_IN_PLAN = 250_000  # bytes of certificates, so that the plan fits into a letter


def keys_that_fit(keys: Sequence[KeyInPlan]) -> int:
    """Return how many of these keys one plan can have, by the size of their kits' certificates."""
    kits = map(distinct, certificates_of([key.public_key for key in keys], user=None).values())
    return max(1, KITS_IN_PLAN // max(1, *(sum(map(len, certificates.values())) // 2 for certificates in kits)))


def with_kits(plan: PlanContent) -> PlanContent:
    """Return a move with what this vertex's ledger has about its keys."""
    kits = map(distinct, certificates_of([key.public_key for key in plan.keys], user=None).values())
    certificates = [bytes.fromhex(certificate) for found in kits for certificate in found.values()]
    return replace(plan, certificates=certificates, restored=sorted(_restored(plan)))


def _restored(plan: PlanContent) -> set[str]:
    gids = [bytes.fromhex(key.gid or "") for key in plan.keys]
    rows = Holding.objects.filter(origin__in=gids, kind=Holding.Kind.RESTORED)
    return {bytes(gid).hex() for gid in rows.values_list("gid", flat=True)}


def facts_about_kits(plan: PlanContent, user: ApiUser | None) -> list[dict[str, Any]]:
    """Return each key's facts about kits, from the plan and from the kits here that `user` may see."""
    stated = defaultdict[bytes, dict[str, str]](dict)
    for certificate in plan.certificates:
        try:
            header = certified(certificate)
        except Malformed:
            break  # a dishonest initiator could as well have left the kits out
        stated[header.public_key][header.id.hex()] = certificate.hex()
    kits = certificates_of([key.public_key for key in plan.keys], user=user)
    for public_key, known in kits.items():
        for encoded in encodings_of(public_key):
            known.update(stated[encoded])
    return [kit_facts(kits[key.public_key], restored=key.gid in plan.restored) for key in plan.keys]
