"""The names of reshares and moves. Workers need them too, so they are apart from the queries for pages."""

import re
from collections.abc import Collection

from django.db.models import Count, Q

from audit.names import uuids_in
from reshare.models import Move, Reshare

_DIGEST = re.compile(r"[0-9a-f]{64}")


def names(ids: Collection[str]) -> dict[str, str]:
    """Return names for the ids of reshares and moves, and for the `gid`s of the shares that reshares replace.

    A reshare is named after its key, and its new threshold and size if these change. A `gid` is named after the key.
    """
    digests = [bytes.fromhex(text) for text in ids if _DIGEST.fullmatch(text)]
    rows = Reshare.objects.filter(Q(id__in=uuids_in(ids)) | Q(rid__in=digests) | Q(gid__in=digests))
    found: dict[str, str] = {}
    for row in rows.select_related("old_share", "new_share"):
        name = f"the reshare of {row.key_title}"
        if (row.old_threshold, len(row.old_parties)) != (row.new_threshold, len(row.new_parties)):
            name += f" to {row.new_threshold} of {len(row.new_parties)}"
        if (row.old_parties, row.old_threshold) == (row.new_parties, row.new_threshold):
            name = f"the refresh of {row.key_title}"
        found |= {str(row.id): name, row.attempt: name, bytes(row.gid or b"").hex(): row.key_title}
    moves = Move.objects.filter(id__in=uuids_in(ids)).annotate(number=Count("keys"))
    return found | {
        str(move.id): f"the reshare of {move.number} key{'' if move.number == 1 else 's'}" for move in moves
    }
