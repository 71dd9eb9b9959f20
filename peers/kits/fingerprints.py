"""The check that operators can't copy a new custodian's fingerprint from text that a peer has chosen.

A request's own reason and key names are withheld (`PlanContent.brings_custodians`). This covers the text that pages
must show. It finds digits with any separators, but not every disguise.
"""

import re
from collections.abc import Iterator
from unicodedata import normalize

from django.db.models import Q

from peers.models import Custodian, Plan
from peers.plans.content import LIFE, parse
from peers.plans.facts import titles_of
from peers.plans.state import PlanState
from vertex.kits.custodians import digits, fingerprint

_PUBLIC = 8  # a fingerprint's first digits are also the checksum of the public key, which operators see
_PART = 8  # so many digits in a row are no accident


def quoting_text(state: PlanState) -> str | None:
    """Return which text has part of a fingerprint that operators must still type for this plan, or None."""
    if not state.content.brings_custodians or state.plan.approved_at is not None:
        return None
    keys = {bytes.fromhex(custodian.key) for custodian in state.content.custodians}
    enrolled = {bytes(key): name for key, name in Custodian.objects.filter(key__in=keys).values_list("key", "name")}
    parts = {part for key in keys - enrolled.keys() for part in _parts(digits(fingerprint(key))[_PUBLIC:])}
    for place, texts in _visible_texts(state, list(enrolled.values())):
        if not parts.isdisjoint(_parts("".join(texts))):
            return place
    return None


def _visible_texts(state: PlanState, enrolled: list[str]) -> Iterator[tuple[str, list[str]]]:
    yield "the request's id", [state.plan.id.hex]
    yield "a custodian's name", [*(custodian.name for custodian in state.content.custodians), *enrolled]
    yield "a key's name", titles_of(state.content)
    recent = Q(ended_at=None) | (Q(created_at__gt=state.now - LIFE) & ~Q(reason=""))
    for text, approved_at in Plan.objects.filter(recent).values_list("text", "approved_at"):
        if not (other := parse(text)).brings_custodians or approved_at is not None:
            names = [*(key.name for key in other.keys), *other.absent_names.values()]
            yield f"the request {other.id}", [other.reason, *names]


def _parts(text: str) -> Iterator[str]:
    bare = re.sub("[^0-9a-f]", "", normalize("NFKC", text).lower())
    return (bare[start : start + _PART] for start in range(len(bare) - _PART + 1))
