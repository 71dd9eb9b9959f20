"""The ledger's recovery kits with their drills, and their intake from operators and other vertices."""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from celery import shared_task
from django.db import transaction
from django.db.models import Q, QuerySet

from audit import services as audit
from audit.models import Kit, KitDrill
from audit.services.people import PROPOSE, check_permission
from keys import clock
from keys.kits import files
from keys.models import KeyShare
from keys.shares.kits import read_kits, record_kit, store_kit
from mpc.errors import Malformed
from mpc.hashing import TH
from mpc.kit.header import Header
from mpc.kit.recovery import Drill, check_drill, drilled
from mpc.wire import decode, encode
from vertex.celery import app
from vertex.errors import ApiError
from vertex_input.errors import InputError

# Anybody can invent drills for fewer than m custodians. Beyond this number for a kit, only operators add any.
MAX_RECEIVED_DRILLS = 64
_TASK = "reshare.journal_kit"


class StandingKit(NamedTuple):
    """A kit with its drills."""

    kit: Kit
    drills: list[KitDrill]

    @property
    def drilled(self) -> set[int]:
        """The numbers of the custodians whose drills agree."""
        return drilled(each.drill for each in self.drills)

    @property
    def protects(self) -> bool:
        """True if enough custodians have proved that they can open their copies."""
        return len(self.drilled) >= self.kit.header.threshold


def with_drills(kits: Sequence[Kit]) -> list[StandingKit]:
    """Return these kits with their drills."""
    drills = defaultdict(list)
    for each in KitDrill.objects.filter(kit_id__in=[kit.id for kit in kits]).order_by("since", "id"):
        drills[each.kit_id].append(each)
    return [StandingKit(kit, drills[kit.id]) for kit in kits]


def shares_with_kits() -> QuerySet[KeyShare]:
    """Return all shares of the keys that have a kit."""
    return KeyShare.objects.filter(public_key__in=Kit.objects.values("public_key"))


def take_kits(certificates: Collection[bytes]) -> int:
    """Store verified certificates, and have a worker journal them. Return the number of new ones."""
    new = [each for each in certificates if store_kit(each)]
    if new:
        arguments = [[each.hex() for each in new]]
        transaction.on_commit(lambda: app.send_task(_TASK, args=arguments, queue="life"), robust=True)
    return len(new)


@shared_task(name=_TASK)
def journal_kit_task(certificates: list[str]) -> None:
    """Write kits to the journal. If this task is lost, the next start or reshare does so."""
    for each in certificates:
        record_kit(bytes.fromhex(each))


def checked_drill(encoded: bytes, headers: Mapping[bytes, Header]) -> Drill:
    """Return a drill of one of these kits, which are given by id. Raise Malformed."""
    drill = decode(Drill, encoded)
    if drill.kit not in headers:
        raise Malformed(f"the kit {drill.kit.hex()[:12]} is not in this vertex's ledger")
    check_drill(headers[drill.kit], drill)
    return drill


def add_drills(text: str, *, actor: str) -> int:
    """Verify and store an operator's drills. Return the number of new ones. Raise ApiError, and then store none."""
    check_permission(actor, PROPOSE)
    try:
        blocks = list(dict.fromkeys(files.blocks_in(text, files.DRILL, "the text")))
        kits = read_kits(Q(id__in={decode(Drill, each).kit.hex() for each in blocks}), user=None)
        headers = {kit.header.id: kit.header for kit in kits}
        drills = [checked_drill(each, headers) for each in blocks]
    except InputError as error:
        raise ApiError("bad_request_params", str(error)) from error
    except Malformed as error:
        raise ApiError("bad_request_params", f"a drill is not valid here: {error}") from error
    return sum(_store_drill(each, actor) for each in drills)


def take_drills(drills: Sequence[Drill], *, actor: str) -> int:
    """Store checked drills from another vertex, and return the number of new ones.

    A limit applies, except to a kit's m drills with equal points, which nobody can invent.
    """
    agreeing = Counter((kit, points) for kit, points, _ in {(x.kit, x.points, x.number) for x in drills})
    fitting = (
        x
        for x in drills
        if agreeing[x.kit, x.points] >= len(x.points)
        or KitDrill.objects.filter(kit_id=x.kit.hex()).count() < MAX_RECEIVED_DRILLS
    )
    return sum(_store_drill(each, actor) for each in fitting)


@transaction.atomic
def _store_drill(drill: Drill, actor: str) -> bool:
    kit_id, now = drill.kit.hex(), clock.now()
    name = TH("ledger drill", drill.kit, bytes((drill.number,)), *drill.points).hex()
    fields = {"kit_id": kit_id, "encoded": encode(drill), "since": now}
    if is_new := KitDrill.objects.get_or_create(id=name, defaults=fields)[1]:
        Kit.objects.filter(id=kit_id).update(changed_at=now, due_at=now)
        audit.record(action="kit.drilled", actor=actor, subject=kit_id, data={"number": drill.number})
    return is_new
