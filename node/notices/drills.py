"""Notices of recovery kits that soon stop counting as protection, because their drills are too old."""

from collections.abc import Iterator

from keys.models import Message
from node.notices.notice import Notice, quoted
from reshare.ledger.kits import lapsing_kits


def lapsing_drills() -> Iterator[Notice]:
    """Yield a notice for each key whose kit lapses. It stands until new drills come, so it causes one message."""
    for share, standing in lapsing_kits():
        verb = "stops" if standing.protects else "stopped"
        yield Notice(
            topic=f"drills:{standing.kit.id}:{standing.lapses_on}",
            kind=Message.Kind.EXPIRES,
            sentence=f"The recovery kit of {quoted(share.title)} {verb} counting on {standing.lapses_on}. "
            "Ask its custodians for new drills",
            page=f"keys/keyshare/{share.id}/change/",
        )
