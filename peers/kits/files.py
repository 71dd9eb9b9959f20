"""The stored kits and their download. A kit has its key's chain code, so it is guarded like an xpub."""

from collections.abc import Collection
from contextlib import ExitStack
from tempfile import SpooledTemporaryFile
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.http import FileResponse

from audit import services as audit
from keys.models import ApiUser, KeyShare
from keys.shares.generations import present_share
from peers.models import KitFile
from vertex.errors import ApiError
from vertex.kits.files import KIT, block

_IN_MEMORY = 4 << 20  # bytes; a longer download is streamed from a temporary file


def stored_kits(user: ApiUser | None = None) -> QuerySet[KitFile]:
    """Return the verified kits of all keys or of a user's keys, without their data."""
    kits = KitFile.objects.exclude(data=None).defer("data")
    return kits if user is None else kits.filter(key_id__in=KeyShare.objects.filter(user=user).values("identity"))


def unfinished_kits(plan_ids: Collection[UUID]) -> QuerySet[KitFile]:
    """Return the kits of these plans that may exist although this vertex has no file of them."""
    return KitFile.objects.filter(plan_id__in=plan_ids, data=None).order_by("created_at")


def download(kits: QuerySet[KitFile], *, actor: str) -> FileResponse:
    """Return some of `stored_kits` as one file, and record an event for each. Raise `not_found` if there are none."""
    if not (rows := sorted(kits, key=lambda kit: (kit.index, kit.created_at))):
        remedy = (
            "Check that all vertices have approved the request, and that it has finished. A vertex that joined or was "
            "restored later doesn't have the file"
        )
        raise ApiError("not_found", f"this vertex has no file for this kit. {remedy}: download it from a peer")
    with ExitStack() as on_error:
        file = on_error.enter_context(SpooledTemporaryFile(_IN_MEMORY))
        for row in rows:
            data = KitFile.objects.values_list("data", flat=True).get(id=row.id)
            file.write(block(KIT, bytes(data or b""), Key=row.public_key, Kit=row.id).encode())
        with transaction.atomic(), audit.recorded_last():
            for row in rows:
                share_id = str(present_share(row.key_id).id)
                audit.record(action="kit.downloaded", actor=actor, subject=share_id, data={"kit": row.id})
        on_error.pop_all()
    file.seek(0)
    name = f"kit-{rows[0].id[:12]}.txt" if len(rows) == 1 else f"kits-{rows[0].plan_id.hex[:12]}.txt"
    return FileResponse(file, as_attachment=True, filename=name, content_type="text/plain")
