"""The early end of calls that still wait for other parties.

A call ends early if a changed policy refuses it, or if its API key was revoked.
"""

from django.db import transaction
from django.db.models import QuerySet

from keys.calls.caller import check_caller, revoked_error
from keys.models import KeyShare, ProtocolSession
from keys.policies.check import Denied, Permit, check_again
from keys.sessions.params import permit_of
from keys.sessions.services import UNSTARTED, session_fail
from vertex.errors import ApiError


def end_refused_sessions(shares: QuerySet[KeyShare]) -> None:
    """End waiting signatures, exports and reshares of these shares if a changed policy refuses them.

    The sessions end after the commit. Batches go on, because their requests are checked again one by one.
    """
    judged = ("sign", "export", "reshare")
    waiting = ProtocolSession.objects.filter(share__in=shares, state__in=UNSTARTED, kind__in=judged)

    def end() -> None:
        for session in waiting.select_related("share"):
            if (permit := permit_of(session)) is None:
                continue
            try:
                check_again(Permit.from_data(session.share, permit))
            except Denied as denied:
                session_fail(session_id=session.id, error=denied, actor="system")

    transaction.on_commit(end)


def end_if_refused(session: ProtocolSession) -> None:
    """End a session that begins to wait if its API key was revoked, or if a policy now refuses it."""
    try:
        with transaction.atomic():
            check_caller(session.operation)
        if (permit := permit_of(session)) is not None:
            check_again(Permit.from_data(session.share, permit))
    except ApiError as refused:
        session_fail(session_id=session.id, error=refused, actor="system")


def end_sessions_of_token(public_id: str) -> None:
    """End the waiting calls that were made with a revoked API key. The calls end after the commit."""
    waiting = ProtocolSession.objects.filter(operation__token=public_id, state__in=UNSTARTED)

    def end() -> None:
        for session_id in list(waiting.values_list("id", flat=True)):
            session_fail(session_id=session_id, error=revoked_error(), actor="system")

    transaction.on_commit(end)
