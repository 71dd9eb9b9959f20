"""The guide on a new vertex's first page. It is computed from the database, so nobody has to dismiss it."""

from dataclasses import dataclass

from django.conf import settings

from audit.services.people import APPROVE, PROPOSE
from keys.models import ApiUser, KeyShare, Operator
from keys.models.people import EMERGENCY
from peers.models import Peer


@dataclass(frozen=True, slots=True)
class FirstSteps:
    """The steps before the first key, each true once it is done. `two_person` is whether two operators must decide."""

    operators: bool
    peers: bool
    owner: bool
    two_person: bool


def first_steps() -> FirstSteps | None:
    """Return the state of the guide, or None once this vertex has had a key. Keys in rooms need no peers."""
    used = (*KeyShare.SIGNING, KeyShare.State.SUPERSEDED, KeyShare.State.ERASED)
    if KeyShare.objects.filter(state__in=used).exists():
        return None
    two_person = bool(settings.VERTEX_TWO_PERSON)
    can_decide = _number_with(APPROVE) >= 1 and _number_with(PROPOSE) >= (2 if two_person else 1)
    return FirstSteps(can_decide, Peer.objects.filter(suspended_at=None).exists(), ApiUser.objects.exists(), two_person)


def _number_with(permission: str) -> int:
    people = Operator.objects.filter(is_active=True, groups__permissions__codename=permission.partition(".")[2])
    return people.exclude(groups__name=EMERGENCY).distinct().count()
