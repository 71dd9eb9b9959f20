"""The vertex `a` in the test's process, with the made-up peers b, c, d and e. It needs no relay and no worker.

`scene.waiting("move", "joining")` returns a plan whose decision is open. Quorums are written as letters: "abc".
Tasks don't run, so call `scene.step` after a decision.
"""

import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from secrets import token_bytes
from typing import Any, Literal, Self
from unittest.mock import Mock
from uuid import uuid4

import msgspec
import pytest
from django.utils import timezone
from pytest_django import Settings

from audit import services as audit
from audit.models import Decision
from keys import vertex_identity
from keys.models import ApiUser, KeyShare, Operation
from keys.sessions import relays
from keys.sessions.rooms import Room
from keys.shares.identities import identity_create
from peers.letters import opening
from peers.letters.opening import ReceivedLetter
from peers.letters.plan_kinds import Ask, Cause, PartyProof, Position, Stage
from peers.letters.sending import channel_to
from peers.models import PeerParty, Plan
from peers.own_keys import ensure_card, own_keys
from peers.plans import answering, attempts, requests, steps, waking
from peers.plans.access import Grant
from peers.plans.content import LIFE, KeyInPlan, Kind, PlanContent, parse
from peers.plans.members import Members
from peers.plans.state import PlanState, read
from tests.peers.made import channel_between
from tests.peers.plans.others import MadeKey, Other, Policies, new_party, numbers

OWN = "a"
Role = Literal["initiator", "staying", "leaving", "joining"]
# The old and the new quorum for each role of this vertex. Unless this vertex is the initiator, b is.
QUORUMS: dict[tuple[Kind, Role], tuple[str, str]] = {
    ("key", "initiator"): ("", "abc"),
    ("key", "joining"): ("", "abc"),
    ("move", "initiator"): ("abc", "abd"),
    ("move", "staying"): ("abc", "abd"),
    ("move", "leaving"): ("abc", "bcd"),
    ("move", "joining"): ("bcd", "abc"),
    ("refresh", "initiator"): ("abc", "abc"),
    ("refresh", "staying"): ("abc", "abc"),
}
# Policies that a peer can pass on. The rule of the first judges what is signed.
JUDGING: Policies = [
    {"name": "treasury", "rules": [{"name": "ask", "kind": "operator_approval", "parameters": {"actions": ["sign"]}}]}
]
UNUSABLE: Policies = [{"name": "later", "rules": [{"name": "new", "kind": "of_a_later_release", "parameters": {}}]}]


class Scene:
    """This vertex and its peers. `sent` has each letter that it has sent, with the recipient's name."""

    def __init__(self) -> None:
        vertex_identity.ensure_node()
        ensure_card()
        self.others = {name: Other.accepted(name) for name in "bcde"}
        self.ids = {OWN: Members.read().own} | {name: other.id for name, other in self.others.items()}
        self.sent: list[tuple[str, Any]] = []
        self.relay = ""  # the URL of the relay that delivers the peers' letters, if that is not the default one
        self.outdated = ""  # the peers whose letters state no reshare protocol
        self.declined: list[str] = []  # the rooms to which this vertex has said that it won't come
        self.joined: dict[str, list[str]] = {}  # the keygen ids of the new quorum, for each room that it has joined
        self._made: dict[str | None, MadeKey] = {}

    def vertices(self, names: Iterable[str]) -> list[str]:
        """Return the fingerprints of these vertices, sorted."""
        return sorted(self.ids[name] for name in names)

    def names(self, vertices: Iterable[str]) -> list[str]:
        """Return the names of the peers among these vertices."""
        return [name for name in self.others if self.ids[name] in vertices]

    def signs_for(self, **callers: str | None) -> None:
        """Let these peers state these callers. With None, a peer's statement is missing."""
        for name, own in callers.items():
            stated = lambda content, own=own: Grant(numbers(content, self.vertices(own)), judges=True)  # noqa: E731
            self.others[name].states = None if own is None else stated

    def cause(self, name: str, code: str) -> Cause:
        return Cause(self.ids[name], code)

    @property
    def user(self) -> ApiUser:
        """The default owner of this vertex's shares."""
        return ApiUser.objects.get_or_create(name="treasury")[0]

    def key(self, quorum: str = "abc", threshold: int = 2, **fields: Any) -> MadeKey:
        """Return a new key of these vertices. `fields` are those of this vertex's share. `?` belongs to no peer."""
        parties = {name: new_party() for name in quorum if name != OWN}
        identity = identity_create() if OWN in quorum else None
        publics = [each.public for each in parties.values()] + ([bytes(identity.public)] if identity else [])
        gid, public_key = fields.get("gid", token_bytes(32)), fields.get("public_key", b"\2" + token_bytes(32))
        listed = sorted(each.hex() for each in publics)
        share, name = None, fields.pop("name", f"wallet {len(self._made) + 1}")
        if identity is not None:
            known = [(parties[each].public, self.others[each].peer) for each in parties if each in self.others]
            PeerParty.objects.bulk_create(PeerParty(party=party, peer=peer) for party, peer in known)
            public = {"gid": gid, "threshold": threshold, "public_key": public_key, "parties": listed, "name": name}
            secret = {"sealed_share": b"s", "data_key": gid.hex(), "chain_code": bytes(32), "identity": identity}
            usual = {"user": fields.get("user") or self.user, "scheme": "ecdsa", "state": "active"}
            share = KeyShare.objects.create(**usual | public | secret | fields)
        made = MadeKey(KeyInPlan("ecdsa", name, public_key.hex(), gid.hex(), listed), threshold, parties, share)
        self._made[made.stated.gid] = made
        return made

    def content(
        self, kind: Kind, old: str, new: str, keys: Sequence[MadeKey] = (), *, by: str = "b", **changes: Any
    ) -> PlanContent:
        """Return a plan that `by` asks for. Without `keys`, it is about one further key."""
        made = [] if kind == "key" else keys or [self.key(old)]
        stated = [each.stated for each in made] or [KeyInPlan("ecdsa", "new wallet")]
        quorums = self.vertices(old), made[0].threshold if made else 0, self.vertices(new), 2
        content = PlanContent(uuid4(), kind, self.ids[by], *quorums, stated, int(time.time() + LIFE.total_seconds()))
        return msgspec.structs.replace(content, **changes)

    def proofs(self, name: str, content: PlanContent) -> dict[int, PartyProof]:
        """Return a peer's party proofs in the old quorum."""
        keys = enumerate(self._made.get(key.gid) for key in content.keys)
        held = {index: key.parties[name] for index, key in keys if key is not None and name in key.parties}
        return {index: self.others[name].proof(content, index, party) for index, party in held.items()}

    def deliver(self, sender: str, letter: Any, *, age: int = 0) -> list[tuple[str, Any]]:
        """Handle a peer's letter, which it has written `age` seconds ago. Return the letters that this causes."""
        other, before = self.others[sender], len(self.sent)
        sealed = channel_between(other.keys, own_keys()).write(letter, now=int(time.time()) - age)
        claims = channel_to(other.peer).read(sealed)
        relay = self.relay or relays.resolve(None)
        protocol = "reshare" if sender in self.outdated else claims.reshare_protocol
        received = ReceivedLetter(other.peer, relay, claims.content, claims.iat, timezone.now(), protocol)
        answering.handle(received, claims.content)
        return self.sent[before:]

    def question(self, content: PlanContent, sender: str = "b", **changes: Any) -> Ask:
        """Return a driver's first letter about a plan."""
        [initiator], text = self.names([content.initiator]) or [sender], content.encode()
        first = Ask(content.id, 0, text, self.others[initiator].signature(text), wants_proofs=True)
        return msgspec.structs.replace(first, **{"proofs": {self.ids[sender]: self.proofs(sender, content)}} | changes)

    def opening(self, content: PlanContent, absent: str = "", **changes: Any) -> Ask:
        """Return the driver's letter that all vertices have checked a plan."""
        present = [name for name in self.names(content.members) if name not in absent]
        proofs = {self.ids[name]: self.proofs(name, content) for name in present if self.ids[name] in content.old}
        passing = [self.others[name] for name in present if content.passes_rules(self.ids[name])]
        rules = {other.id: other.rules(content) for other in passing}
        stages: dict[str, Stage] = {self.ids[name]: "approval" for name in present}
        letter = Ask(content.id, 0, absent=self.vertices(absent), open=True, proofs=proofs, rules=rules, stages=stages)
        callers = {self.ids[name]: stated for name in present if (stated := self.others[name].callers(content))}
        return msgspec.structs.replace(letter, **{"callers": callers} | changes)

    def asked(self, content: PlanContent, absent: str = "") -> Plan:
        """Let a peer's plan arrive, and let all vertices check it."""
        [sender] = self.names([content.initiator])
        self.deliver(sender, self.question(content, sender, absent=self.vertices(absent)))
        self.deliver(sender, self.opening(content, absent))
        return Plan.objects.get(id=content.id)

    def report(self, plan: Plan, names: str, stage: Stage = "checked", **changes: Any) -> None:
        """Let these peers answer this vertex, which drives a plan. A joining peer that is ready has a new party."""
        content = parse(plan.text)
        for name in names:
            other, proofs = self.others[name], self.proofs(name, content)
            if stage == "ready" and other.id in content.joining:
                proofs = {index: other.proof(content, index, new_party()) for index in range(len(content.keys))}
            rules = other.rules(content) if content.passes_rules(other.id) else None
            position = Position(
                plan.id, stage, driver=self.ids[OWN], proofs=proofs, rules=rules, callers=other.callers(content)
            )
            self.deliver(name, msgspec.structs.replace(position, **changes))
        plan.refresh_from_db()

    def checked(self, plan: Plan) -> Plan:
        """Send this vertex's own plan, and let all present peers check it."""
        self.step(plan)
        self.report(plan, "".join(self.names(read(plan).others)))
        return plan

    def caller(self, action: str = "move", user: ApiUser | None = None) -> requests.Requester:
        """Return an API user with a pending call."""
        user = user or self.user
        call = Operation.objects.create(user=user, caller=f"user:{user.id}", action=action, deadline=timezone.now())
        return requests.Requester(call.caller, call)

    def waiting(self, kind: Kind, role: Role, *, keys: int = 1, passed_on: Policies = (), **fields: Any) -> Plan:
        """Return a plan that all vertices have checked. Its decision is open, unless it is a refresh.

        Each peer passes these policies on. `fields` are those of this vertex's old shares, such as `policy`. The admin
        token asks for this vertex's own new key, because an API user's needs no decision.
        """
        old, new = QUORUMS[kind, role]
        made = [self.key(old, **fields) for _ in range(keys)] if old else []
        for other in self.others.values():
            other.policies = passed_on
        if role != "initiator":
            return self.asked(self.content(kind, old, new, made))
        shares = [each.share for each in made if each.share is not None]
        if kind == "key":
            caller = requests.Requester("admin")
            plan = requests.key_request(caller, scheme="ecdsa", parties=list(new), threshold=2, name="new wallet")
        elif kind == "refresh":
            caller = self.caller("ecdsa.refresh", shares[0].user)
            plan = requests.refresh_request(caller, share=shares[0])
        else:
            caller = self.caller("move", shares[0].user)
            [plan], _ = requests.replacement_request(caller, shares=shares, leaving="c", joining="d", every=False)
        return self.checked(plan)

    def step(self, plan: Plan) -> PlanState:
        """Take a plan's next step, as a worker does. Return its state afterwards."""
        steps.step(plan.id)
        return self.state(plan)

    def state(self, plan: Plan) -> PlanState:
        plan.refresh_from_db()
        return read(Plan.objects.get(id=plan.id))

    def decision(self, plan: Plan) -> Decision:
        """Return the open decision about a plan."""
        return Decision.objects.get(subject=str(plan.id), state=Decision.State.PROPOSED)

    def approve(self, plan: Plan, actor: str = "admin") -> Decision:
        """Approve the open decision about a plan in person, and take the next step."""
        asked = self.decision(plan)
        answer = audit.OperatorAnswer(actor, "known", bytes(asked.statement_hash), in_person=True, acknowledged=True)
        decision = audit.decide(kind=asked.kind, subject=asked.subject, answer=answer)
        self.step(plan)
        return decision

    def reject(self, plan: Plan, actor: str = "admin") -> None:
        """Reject the open decision about a plan, and take the next step."""
        audit.reject(kind=self.decision(plan).kind, subject=str(plan.id), answer=audit.OperatorAnswer(actor, "no"))
        self.step(plan)

    def capture(self, monkeypatch: pytest.MonkeyPatch) -> Self:
        """Keep this vertex's letters and what it does with rooms, and drop its tasks."""

        def send(contents: Mapping[str, Any], *, relay: str | None = None) -> dict[str, str]:
            self.sent += contents.items()
            return {}

        def join(state: PlanState, key: object, share: KeyShare, room: Room, parties: list[str]) -> None:
            self.joined[room.uuid] = parties

        monkeypatch.setattr(steps, "send", send)
        monkeypatch.setattr(attempts, "_open_session", join)
        monkeypatch.setattr(opening, "send_if_possible", lambda peer, content, relay: send({peer: content}))
        monkeypatch.setattr(attempts, "send_refusal", lambda room, *_, **__: self.declined.append(room.uuid))
        monkeypatch.setattr(answering, "reconciled", lambda: True)
        monkeypatch.setattr(waking, "enqueue", Mock())
        monkeypatch.setattr(waking, "enqueue_on_commit", Mock())
        return self


@pytest.fixture
def scene(db: None, settings: Settings, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Scene:
    """The scene, in which one operator or the admin token decides."""
    settings.VERTEX_NAME, settings.VERTEX_KEYSTORE = OWN, str(tmp_path / "keystore")
    settings.VERTEX_TWO_PERSON = False
    return Scene().capture(monkeypatch)
