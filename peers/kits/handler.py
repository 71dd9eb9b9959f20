"""The session that makes one kit of a plan. It is never resumed, and checks the plan again before each commitment."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from typing import Any, ClassVar, cast
from uuid import UUID

from django.db import transaction
from django.utils import timezone

from audit import services as audit
from keys.calls.caller import guard_token_later
from keys.models import KeyShare, ProtocolSession
from keys.models.sessions import SessionParams
from keys.safeguards.stopping import check_running
from keys.selectors import public_key_hex
from keys.sessions.conflicts import check_share_is_free
from keys.sessions.dispatch import PROTOCOL
from keys.sessions.handler import OneShotHandler
from keys.sessions.lease import Lease
from keys.sessions.services import leave
from keys.sessions.start import Participant, SessionSpec, session_transaction
from keys.shares.identities import identity_open
from keys.shares.kits import record_kit
from keys.shares.permissions import require
from keys.shares.storage import share_open
from keystore import keystore
from mpc.kit.header import OUTSIDE, Custodian, Header, certified
from mpc.kit.making import AskConsent, KitRequest, ReleasePart, make_kit
from mpc.kit.parts import Kit
from mpc.protocol import Checkpoint, Protocol, Rng
from mpc.wire import encode
from peers.kits.checks import custodian_refusal, has_room, record_consent
from peers.models import KitFile, Plan
from peers.plans.causes import PlanRefusal
from peers.plans.members import Members
from peers.plans.state import KeyState, PlanState, changing, read
from peers.plans.storing import open_moves_of
from peers.plans.waking import wake
from vertex.errors import ApiError

MAX_RELEASES = 2  # for one key of one plan, because each leaves a kit that may exist
_JOURNAL = "kit-release/"  # then the plan's id, the key's index and the release's number


class KitParams(SessionParams):
    """The parameters of a session that makes the kit of the key with this `index` in a plan."""

    plan: str
    index: int
    custodians: int  # their number


def _params(session: ProtocolSession) -> KitParams:
    """Return the parameters of a kit's session."""
    return cast("KitParams", session.params)


def kit_session_open(state: PlanState, key: KeyState, party: Participant) -> None:
    """Have a worker join the room of an attempt."""
    share = party.share
    size, plan = len(share.parties), {"plan": str(state.plan.id)}
    custodians = len(state.content.custodians)
    params = KitParams(plan=str(state.plan.id), index=key.index, parties=share.parties, custodians=custodians)
    spec = SessionSpec(kind=KitHandler.name, params=params, min_size=size, max_size=size, events=[plan])
    with session_transaction(party, spec) as session:
        # A repeated letter may have opened this attempt too. The table's constraint covers only one relay.
        KeyShare.objects.select_for_update(no_key=True).only("id").get(id=share.id)
        if ProtocolSession.objects.filter(room=session.room, share=share.id).exclude(id=session.id).exists():
            raise ApiError("reshare_conflict", "this attempt already has a session")


def releases_of(plan_id: UUID, index: int) -> list[bytes]:
    """Return the id of each session in which this vertex has released a part. A restored database can't undo one."""
    found = (keystore().journal.read(f"{_JOURNAL}{plan_id}/{index}/{number}") for number in range(MAX_RELEASES))
    return [sid for sid in found if sid is not None]


class KitHandler(OneShotHandler):
    name: ClassVar[str] = "kit"
    queue: ClassVar[str] = PROTOCOL
    time_limit: ClassVar[timedelta] = timedelta(minutes=5)

    def round_wait(self, session: ProtocolSession, round: int) -> float:
        """Allow a second for each proof that the others must verify."""
        return 20.0 + len(session.share.parties) * int(_params(session)["custodians"])

    def protocol(self, session: ProtocolSession, rng: Rng) -> Protocol[Kit]:
        require(session.share, "reshare")
        state = read(Plan.objects.get(id=_params(session)["plan"]))
        request = KitRequest(session.room, state.content.kit_threshold, _custodians(state, _params(session)["index"]))
        return make_kit(identity_open(session.share.identity), share_open(session.share), request, rng)

    def checkpoint(self, session: ProtocolSession, lease: Lease, checkpoint: Checkpoint) -> Any:
        if isinstance(checkpoint, AskConsent):
            with _approved(session, checkpoint.header):
                record_consent(checkpoint.header)
                return lease.extend(round=1)
        if isinstance(checkpoint, ReleasePart):
            return _release(session, lease, checkpoint)
        return super().checkpoint(session, lease, checkpoint)

    def finish(self, session: ProtocolSession, lease: Lease, result: Kit) -> None:
        data = {"kit": result.certificate.header.id.hex(), "plan": _params(session)["plan"], "session": str(session.id)}
        with transaction.atomic():
            lease.update(state=ProtocolSession.State.DONE, finished_at=timezone.now(), lease_until=None)
            KitFile.objects.filter(id=data["kit"]).update(data=encode(result))
            audit.record(action="kit.stored", actor="system", subject=str(session.share_id), data=data)
            wake(UUID(data["plan"]))
        leave(session)


def _custodians(state: PlanState, index: int) -> tuple[Custodian, ...]:
    """Return a plan's custodians as the header of one key states them: each owner by its signed party."""
    parties: dict[str | None, bytes] = {
        vertex: bytes.fromhex(proof.party) for vertex, proof in state.proofs[index].items()
    }
    parties[None] = OUTSIDE
    return tuple(
        Custodian(bytes.fromhex(custodian.key), parties[custodian.owner]) for custodian in state.content.custodians
    )


@transaction.atomic
def _release(session: ProtocolSession, lease: Lease, release: ReleasePart) -> None:
    header, index = certified(release.certificate), _params(session)["index"]
    with _approved(session, header) as state:
        lease.extend(round=2)
        plan_id, key = state.plan.id, {"key_id": session.share.identity_id, "index": index}
        keystore().journal.create(f"{_JOURNAL}{plan_id}/{index}/{len(releases_of(plan_id, index))}", header.sid)
        kit = record_kit(release.certificate)
        KitFile.objects.create(id=kit.id, plan_id=plan_id, public_key=state.content.keys[index].public_key, **key)
        data = {"kit": kit.id, "plan": str(plan_id), "session": str(session.id)}
        audit.record(action="kit.released", actor="system", subject=str(session.share_id), data=data)
    check_running()  # after the event, so that no part follows a stop


@contextmanager
def _approved(session: ProtocolSession, header: Header) -> Iterator[PlanState]:
    """Lock the plan, the share and the peers. Raise ApiError unless this vertex may make exactly this kit now."""
    with changing(UUID(_params(session)["plan"])) as state:
        if state is None or state.plan.approved_at is None:
            raise ApiError("policy_validation_failed", "this vertex's operators have not approved this kit")
        share = KeyShare.objects.select_for_update(no_key=True).defer("sealed_share").get(id=session.share_id)
        require(share, "reshare")
        check_share_is_free(share)
        if open_moves_of([share], every=False):
            raise ApiError("reshare_conflict", "a quorum change of this key is in progress")
        guard_token_later(state.plan.token)
        state.lock_peers()
        check_running()
        if (refusal := state.stop or custodian_refusal(state) or _refusal(state, session, header)) is not None:
            raise ApiError(refusal.err_type, refusal.text)
        yield state


def _refusal(state: PlanState, session: ProtocolSession, header: Header) -> PlanRefusal | None:
    key, members = state.keys[_params(session)["index"]], Members.read()  # the peers are locked only now
    if state.plan.ended_at is not None or key.row.room != session.room or key.row.done or key.refusal is not None:
        return state.own_refusal("ended")
    if state.plan.deadline < state.now:
        return state.own_refusal("late")
    if barred := [vertex for vertex in state.content.old if not members.is_active(vertex)]:
        return state.own_refusal("stranger", about=barred[0])
    if header.gid != bytes(session.share.gid or b"") or not _is_as_planned(header, state, key.index):
        return state.own_refusal("invalid", "the kit's header doesn't match what the operators approved")
    if len(released := releases_of(state.plan.id, key.index)) >= MAX_RELEASES or header.sid in released:
        return state.own_refusal("released")
    return None if has_room(header) else state.own_refusal("many_kits")


def _is_as_planned(header: Header, state: PlanState, index: int) -> bool:
    plan, key = state.content, state.content.keys[index]
    return (
        (header.scheme, public_key_hex(header.scheme, header.public_key)) == (key.scheme, key.public_key)
        and (sorted(party.hex() for party in header.parties), len(header.feldman)) == (key.parties, plan.old_threshold)
        and (header.threshold, header.custodians) == (plan.kit_threshold, _custodians(state, index))
    )
