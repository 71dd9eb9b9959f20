"""Plans of kits in the scene of `tests.peers.plans`, about the key of `tests.mpc.kits`, whose certificates are real."""

from dataclasses import dataclass
from typing import Any
from unittest.mock import patch
from uuid import uuid4

from msgspec.structs import replace

from keys.models import KeyShare, ProtocolSession
from keys.sessions.lease import Lease
from keys.sessions.start import Participant
from keys.shares.identities import identity_import
from mpc.kit.header import FORMAT, Certificate, Header, consent_to
from mpc.kit.making import AskConsent, ReleasePart
from mpc.kit.parts import Kit
from mpc.protocol import SystemRng
from mpc.wire import encode
from peers.kits import handler as session
from peers.kits.custodians import challenge_for
from peers.kits.requests import kit_request
from peers.letters.plan_kinds import AttemptRoom, Start
from peers.models import Custodian, Plan
from peers.plans import attempts
from peers.plans.content import KitCustodian, PlanContent
from tests.mpc.kits import custodian_key, request_for
from tests.mpc.simulator import identities, identity, key
from tests.peers.plans import scene as scenes
from tests.peers.plans.others import MadeKey
from tests.peers.plans.scene import Scene
from vertex.kits import custodians as offline
from vertex.kits.files import CHALLENGE, blocks_in


def public(number: int) -> bytes:
    return custodian_key(number).public_key().public_bytes_raw()


def enrol(scene: Scene, owners: str = "abc") -> list[KitCustodian]:
    """Enrol `safe1`, `safe2` and so on, one for each letter. `-` is outside."""
    listed = [KitCustodian(public(number).hex(), scene.ids.get(name)) for number, name in enumerate(owners, 1)]
    for number, each in enumerate(listed, 1):
        Custodian.objects.get_or_create(name=f"safe{number}", key=public(number), owner=each.owner)
    return listed


def enrolment(number: int = 1, challenge: str = "") -> dict[str, Any]:
    """Return the fields that enrol a custodian of b, which has answered this challenge or a new one."""
    text = offline.public_text(public(number))
    [sealed] = blocks_in(challenge or challenge_for(public_key=text, actor="system"), CHALLENGE, "it")
    proof = {"fingerprint": offline.fingerprint(public(number)), "code": offline.answer(custodian_key(number), sealed)}
    return {"name": f"safe{number}", "public_key": text, "owner": "b", **proof}


def real_key(scene: Scene, **fields: Any) -> MadeKey:
    """Return a key of the scene with the parties and the public data of the simulator's key."""
    share = key("ABC", 2)[identity("A").public].share
    with (
        patch.object(scenes, "new_party", side_effect=[identity("B"), identity("C")]),
        patch.object(scenes, "identity_create", lambda: identity_import(identity("A"))),
    ):
        return scene.key(gid=share.gid, public_key=share.public_key, **fields)


def content(scene: Scene, made: MadeKey | None = None, **changes: Any) -> PlanContent:
    """Return b's plan of a 2-of-3 kit, whose custodians are enrolled."""
    fields = {"custodians": enrol(scene), "kit_threshold": 2} | changes
    return replace(scene.content("kit", "abc", "abc", [made or real_key(scene)]), **fields)


def brought(scene: Scene) -> list[KitCustodian]:
    """Return ann of a, bob of b and eve of c, as a plan brings them."""
    rows = zip((1, 2, 3), "abc", ("ann", "bob", "eve"), strict=True)
    return [KitCustodian(public(number).hex(), scene.ids[owner], name) for number, owner, name in rows]


def with_new_custodians(scene: Scene, made: MadeKey | None = None, **changes: Any) -> PlanContent:
    """Return b's plan of a 2-of-3 kit that brings its custodians."""
    fields = {"custodians": brought(scene), "kit_threshold": 2} | changes
    return replace(scene.content("kit", "abc", "abc", [made or real_key(scene)]), **fields)


def approved(scene: Scene) -> Plan:
    """Return b's plan, which this vertex has approved."""
    scene.approve(plan := scene.asked(content(scene)))
    return plan


def driven(scene: Scene) -> Plan:
    """Return the plan of this vertex's user, which this vertex has approved."""
    enrol(scene)
    [plan], _ = kit_request(scene.caller("kit"), shares=[real_key(scene).share])
    scene.approve(scene.checked(plan))
    return plan


def start(scene: Scene, plan: Plan) -> str:
    """Let b announce an attempt, and return its room."""
    scene.deliver("b", Start(plan.id, 0, [AttemptRoom(0, room := uuid4(), {})]))
    return str(room)


@dataclass
class Run:
    """The session of a plan's attempt. A test plays the protocol's checkpoints."""

    scene: Scene
    plan: Plan

    def __post_init__(self) -> None:
        if not self.scene.state(self.plan).drives:
            start(self.scene, self.plan)
        state = self.scene.state(self.plan)
        [planned], real = state.keys, key("ABC", 2)[identity("A").public].share
        self.share = KeyShare.objects.get(id=planned.share_id)
        share, room = self.share, attempts.room_of(state, planned.row.room)
        party = Participant(share.user, share.id, share.scheme, room, requested_by=state.plan.asked_by)
        session.kit_session_open(state, planned, party)
        self.session = ProtocolSession.objects.get(room=planned.row.room)
        self.lease = Lease(self.session.id, self.session.fence)
        self.lease.update(state="running", filled=1)
        quorum = bytes(self.share.gid), real.identities, tuple(point.to_bytes() for point in real.feldman)
        self.header = Header(
            FORMAT, uuid4().bytes * 2, "ecdsa", *quorum, bytes(32), 2, request_for(2, "ABC").custodians
        )

    def certificate(self) -> Certificate:
        shares = key("ABC", 2)
        consents = (consent_to(self.header, me, shares[me.public].share, SystemRng().draw) for me in identities("ABC"))
        return Certificate(self.header, tuple(consents))

    def consent(self, **changes: Any) -> None:
        session.KitHandler().checkpoint(self.session, self.lease, AskConsent(replace(self.header, **changes)))

    def release(self) -> "Run":
        checkpoint = ReleasePart(self.header.sid, encode(self.certificate()))
        session.KitHandler().checkpoint(self.session, self.lease, checkpoint)
        return self

    def finish(self) -> bytes:
        """Store a kit without parts, and return its bytes."""
        with patch.object(session, "leave"):
            session.KitHandler().finish(self.session, self.lease, kit := Kit(self.certificate(), (), bytes(32)))
        self.scene.step(self.plan)
        return encode(kit)

    def fail(self) -> None:
        self.lease.update(state="failed", finished_at=self.session.created_at, error={"err_msg": "a worker was lost"})
        self.scene.step(self.plan)
