"""The ledger's recovery kits with their drills, and their intake from operators and other vertices.

A kit counts as protection only when a threshold of its custodians have current drills, because fewer could be forged.
Share backups don't list kits, so a restored party learns of them from peers or other dealers. If all dealers were
restored, operators must add a saved receipts file.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, date, timedelta
from functools import cached_property
from typing import NamedTuple

from celery import shared_task
from django.db import transaction
from django.db.models import Q, QuerySet
from vertex_input.errors import InputError

from audit import services as audit
from audit.models import Kit, KitDrill
from audit.services.people import PROPOSE, check_permission
from keys import clock
from keys.models import KeyShare
from keys.shares.kits import read_kits, record_kit, store_kit
from mpc.errors import Malformed
from mpc.hashing import TH
from mpc.kit.header import Header
from mpc.kit.recovery import DatedDrill, Drill, check_dated_drill, check_drill
from mpc.shares import chain_code_hash
from mpc.wire import decode, encode
from vertex.celery import enqueue_on_commit
from vertex.errors import ApiError
from vertex.kits import files
from vertex.kits.days import day_of

# Anybody can invent drills for fewer than m custodians. Beyond this number for a kit, only operators add any.
MAX_RECEIVED_DRILLS = 64
DRILL_LIFE = timedelta(days=365)
NOTICE = timedelta(days=30)  # the time before a kit lapses at which operators are warned
_CLOCKS = timedelta(days=1)  # an offline machine may take its local time for UTC


@dataclass(frozen=True)
class StandingKit:
    """A kit with its drills, on the day `today`."""

    kit: Kit
    drills: list[KitDrill]
    today: date

    @cached_property
    def agreeing(self) -> dict[int, KitDrill]:
        """The drills that have the same points, by their custodians' numbers. Of several such sets, the best one.

        Nobody can invent m drills with the same points, so invented ones never take the place of such a set.
        """
        sets = defaultdict[tuple[bytes, ...], dict[int, KitDrill]](dict)
        for row in self.drills:
            sets[row.drill.points][row.drill.number] = row
        return max(sets.values(), key=lambda found: (self._end_of(found) or date.min, len(found)), default={})

    def _end_of(self, drills: Mapping[int, KitDrill]) -> date | None:
        days, needed = sorted(drill.counts_from for drill in drills.values()), self.kit.header.threshold
        return days[-needed] + DRILL_LIFE if len(days) >= needed else None

    @property
    def drilled(self) -> set[int]:
        """The numbers of the custodians whose drills agree and still count."""
        return {number for number, drill in self.agreeing.items() if self.today < drill.counts_from + DRILL_LIFE}

    @property
    def lapses_on(self) -> date | None:
        """The first day on which too few drills count, or None if there have never been enough."""
        return self._end_of(self.agreeing)

    @property
    def protects(self) -> bool:
        """True if enough custodians have proved within a year that they can open their copies."""
        return self.lapses_on is not None and self.today < self.lapses_on

    @property
    def is_lapsing(self) -> bool:
        """True if the kit has protected its key, and no longer does or soon won't."""
        return self.lapses_on is not None and self.lapses_on <= self.today + NOTICE

    def to_pass_on(self) -> list[KitDrill]:
        """Return the drills that another vertex gets. The agreeing ones come first, so that the limit spares them."""
        return sorted(self.drills, key=lambda drill: drill not in self.agreeing.values())[:MAX_RECEIVED_DRILLS]


class CheckedDrill(NamedTuple):
    """A drill with valid proofs. `stored_on` is another vertex's unsigned statement about a drill without a date."""

    drill: Drill
    dated: DatedDrill | None = None
    stored_on: date | None = None

    @property
    def name(self) -> str:
        """The id of its `KitDrill`."""
        return TH("ledger drill", self.drill.kit, bytes((self.drill.number,)), *self.drill.points).hex()


def _today() -> date:
    return clock.now().astimezone(UTC).date()


def with_drills(kits: Sequence[Kit]) -> list[StandingKit]:
    """Return these kits with their drills."""
    drills, today = defaultdict(list), _today() if kits else date.min
    for drill in KitDrill.objects.filter(kit_id__in=[kit.id for kit in kits]).order_by("since", "id"):
        drills[drill.kit_id].append(drill)
    return [StandingKit(kit, drills[kit.id], today) for kit in kits]


def lapsing_kits() -> list[tuple[KeyShare, StandingKit]]:
    """Return the present share of each key whose protection by kits has ended or ends soon, with its best kit."""
    oldest = clock.now() - DRILL_LIFE + NOTICE + timedelta(days=1)
    aging = KitDrill.objects.filter(Q(day__lte=oldest.date()) | Q(since__lte=oldest)).values("kit_id")
    present = KeyShare.objects.filter(state__in=KeyShare.SIGNING).defer("sealed_share")
    public_keys = {bytes(kit.public_key) for kit in read_kits(Q(id__in=aging), user=None)}
    kits = with_drills(read_kits(Q(public_key__in=public_keys), user=None))
    best = {
        (standing.kit.header.public_key, standing.kit.header.chain_code_hash): standing
        for standing in sorted(kits, key=lambda standing: standing.lapses_on or date.min)
    }
    shares = present.filter(public_key__in=public_keys).order_by("created_at")
    held = {
        (bytes(share.public_key or b""), chain_code_hash(bytes(share.chain_code or b""))): share for share in shares
    }
    return [(held[key], standing) for key, standing in best.items() if key in held and standing.is_lapsing]


def shares_with_kits() -> QuerySet[KeyShare]:
    """Return all shares of the keys that have a kit."""
    return KeyShare.objects.filter(public_key__in=Kit.objects.values("public_key"))


def take_kits(certificates: Collection[bytes]) -> int:
    """Store verified certificates, and have a worker journal them. Return the number of new ones."""
    new = [certificate for certificate in certificates if store_kit(certificate)]
    if new:
        enqueue_on_commit(journal_kit_task, [certificate.hex() for certificate in new])
    return len(new)


@shared_task(name="reshare.journal_kit")
def journal_kit_task(certificates: list[str]) -> None:
    """Write kits to the journal. If this task is lost, the next start or reshare does so."""
    for certificate in certificates:
        record_kit(bytes.fromhex(certificate))


def _decoded(encoded: bytes) -> CheckedDrill:
    """Return a drill with or without a date, not checked yet. Raise Malformed."""
    with suppress(Malformed):
        dated = decode(DatedDrill, encoded)
        return CheckedDrill(dated.drill, dated)
    return CheckedDrill(decode(Drill, encoded))


def checked_drills(
    encoded: Sequence[bytes], headers: Mapping[bytes, Header], stored_on: Mapping[str, date] = {}
) -> list[CheckedDrill]:
    """Return drills of these kits, which are given by id. `stored_on` has days by drills' names. Raise Malformed."""
    found = list(map(_decoded, encoded))
    for drill, dated, _ in found:
        if drill.kit not in headers:
            raise Malformed(f"the kit {drill.kit.hex()[:12]} is not in this vertex's ledger")
        if dated is None:
            check_drill(headers[drill.kit], drill)
        else:
            check_dated_drill(headers[drill.kit], dated)
    latest = max((drill.dated for drill in found if drill.dated), key=lambda dated: dated.days, default=None)
    if latest is not None and day_of(latest) > _today() + _CLOCKS:
        whose = f"the drill of custodian {latest.drill.number}"
        raise Malformed(
            f"{whose} is dated {day_of(latest)}, which is in the future: correct that machine's clock and repeat the "
            "drill"
        )
    return [drill._replace(stored_on=stored_on.get(drill.name)) for drill in found]


def add_drills(text: str, *, actor: str) -> int:
    """Verify and store an operator's drills. Return the number of new ones. Raise ApiError, and then store none."""
    check_permission(actor, PROPOSE)
    try:
        blocks = list(dict.fromkeys(files.blocks_in(text, files.DRILL, "the text")))
        kits = read_kits(Q(id__in={_decoded(block).drill.kit.hex() for block in blocks}), user=None)
        drills = checked_drills(blocks, {kit.header.id: kit.header for kit in kits})
    except InputError as error:
        raise ApiError("bad_request_params", str(error)) from error
    except Malformed as error:
        raise ApiError("bad_request_params", f"a drill is not valid here: {error}") from error
    return sum(1 for drill in _newest(drills) if _store_drill(drill, actor))


def take_drills(drills: Sequence[CheckedDrill], *, actor: str) -> int:
    """Store checked drills from another vertex, and return the number of new ones.

    A limit applies, except to those that are stored and to a kit's m drills with equal points, which nobody can invent.
    """
    newest = _newest(drills)
    stored = {
        row.id: row.drill
        for row in KitDrill.objects.filter(kit_id__in={received.drill.kit.hex() for received in newest})
    }
    agreeing = Counter(
        (drill.kit, drill.points)
        for drill in (stored | {received.name: received.drill for received in newest}).values()
    )
    fitting = (
        received
        for received in newest
        if received.name in stored
        or agreeing[received.drill.kit, received.drill.points] >= len(received.drill.points)
        or KitDrill.objects.filter(kit_id=received.drill.kit.hex()).count() < MAX_RECEIVED_DRILLS
    )
    return sum(1 for drill in fitting if _store_drill(drill, actor))


def _newest(drills: Sequence[CheckedDrill]) -> list[CheckedDrill]:
    """Return one drill of each name: the one with the latest date."""
    return list(
        {
            drill.name: drill for drill in sorted(drills, key=lambda drill: drill.dated.days if drill.dated else -1)
        }.values()
    )


@transaction.atomic
def _store_drill(checked: CheckedDrill, actor: str) -> bool:
    """Store a drill unless a newer one has its name, and return whether it is new.

    Only a later date renews a drill. A copy without its date never does, and `stored_on` can only make a drill older.
    """
    (drill, dated, stored_on), now = checked, clock.now()
    fields = {"kit_id": drill.kit.hex(), "encoded": encode(drill), "since": now}
    is_new = KitDrill.objects.get_or_create(id=checked.name, defaults=fields)[1]
    row = KitDrill.objects.filter(id=checked.name)
    if dated is not None:
        older = row.filter(Q(dated=None) | Q(day__lt=day_of(dated)))
        is_new = bool(older.update(dated=encode(dated), day=day_of(dated)))
    elif stored_on is not None:
        row.filter(Q(day=None) | Q(day__gt=stored_on), dated=None).update(day=stored_on)
    if is_new:
        Kit.objects.filter(id=drill.kit.hex()).update(changed_at=now, due_at=now)
        data = {"number": drill.number} | ({"day": day_of(dated).isoformat()} if dated else {})
        audit.record(action="kit.drilled", actor=actor, subject=drill.kit.hex(), data=data)
    return is_new
