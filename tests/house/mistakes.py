"""Mistakes that mypy must reject. Each `ignore` fails `make lint` when its line passes. Nothing runs this."""

from keys.models import ProtocolSession
from keys.sessions.lease import Lease
from keys.sessions.replay import ReplayedRunner
from keys.sessions.signing_requests import items_of
from keys.sessions.timing import Timing
from keys.signing.handler import SignHandler
from peers.signing.requests import SETTLE_TASK
from reshare.orders.wake import ADVANCE_TASK
from reshare.params import ReshareParams, reshare_params
from reshare.tasks import advance_task
from vertex.celery import enqueue


def misspelt_parameters(session: ProtocolSession) -> list[object]:
    params = reshare_params(session)
    return [
        params["confirm"],  # type: ignore[typeddict-item]
        params.get("confirm"),  # type: ignore[typeddict-item]
        ReshareParams(confirm=True),  # type: ignore[typeddict-unknown-key]
        ReshareParams(confirms="no"),  # type: ignore[typeddict-item]
        session.params["confirms"],  # type: ignore[typeddict-item]
        items_of(session)[0]["digests"],  # type: ignore[typeddict-item]
    ]


def wrong_arguments(session: ProtocolSession) -> None:
    enqueue(advance_task, session.id)  # type: ignore[misc]
    enqueue(advance_task)  # type: ignore[misc]
    enqueue(ADVANCE_TASK, session.id)  # type: ignore[misc]
    enqueue("reshare.advance", "id")  # type: ignore[arg-type]
    SETTLE_TASK.bind(advance_task)  # type: ignore[arg-type]


def replayed_signature(session: ProtocolSession, lease: Lease) -> None:
    ReplayedRunner(session, SignHandler(), lease, Timing(session))  # type: ignore[arg-type]
