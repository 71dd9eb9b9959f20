"""A plan whose initiator is the taken-over vertex. The test writes each of its letters, truthfully or not."""

import secrets
import time
from dataclasses import dataclass
from functools import cached_property
from typing import Any
from uuid import UUID, uuid4

import msgspec
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256

from keys import party_lists
from keys.cards.signed import der_of
from mpc.hashing import TH
from mpc.identity import Identity
from peers.cards import read_card
from peers.letters.plan_kinds import Ask, AttemptRoom, Cause, End, PartyProof, Position, Rules, Stage, Start
from peers.plans import signatures
from peers.plans.content import KeyInPlan, PlanContent, digest_of
from peers.plans.members import fingerprint
from tests.vertices.outside import until
from tests.vertices.peers.companies import NAMES
from tests.vertices.peers.plans import Plan
from tests.vertices.peers.taken_over import LIAR, VICTIM, TakenOver, party_of

JOINER, OUTSIDER = "a", "c"
LIFE = 300  # seconds until a plan's deadline. A clock can pass it, and still find the liar's letters timely.
NOTHING = {"attempts": 0, "sessions": 0, "reshares": 0}
Proofs = dict[str, PartyProof]  # by the names of vertices


@dataclass
class Initiator:
    """The liar, which holds a 2-of-2 key with the victim. It asks for a new `key`, or for a `move` of that one."""

    liar: TakenOver
    kind: str

    def __post_init__(self) -> None:
        self.cluster, self.plans = self.liar.cluster, list[LiarsPlan]()

    @cached_property
    def pems(self) -> dict[str, str]:
        """The identity key of each vertex."""
        return {name: read_card(self.cluster.admins[name].ok("GET /card")["card"]).identity_key for name in NAMES}

    def vertex(self, name: str) -> str:
        """Return a vertex's fingerprint. Any other letter stands for a card that nobody has accepted."""
        return fingerprint(self.pems[name]) if name in NAMES else TH("card", name.encode()).hex()

    def sign(self, purpose: str, *parts: bytes) -> str:
        return self.liar.keys.identity.sign(signatures._PREFIX + TH(purpose, *parts), ec.ECDSA(SHA256())).hex()

    def plan(self, new: str = JOINER + VICTIM + LIAR, **changed: Any) -> "LiarsPlan":
        """Return a plan for a quorum of these vertices with threshold 2, and with changed fields. It is not sent."""
        key, old, old_threshold = KeyInPlan("ed25519"), [], 0
        if self.kind == "move":
            wallet = self.liar.wallet
            parties = sorted(party_of(wallet, name) for name in wallet.parties)
            key = KeyInPlan("ed25519", "", wallet.public_key, self.liar.gid, parties)
            old, old_threshold = list(map(self.vertex, wallet.parties)), 2
        quorums = old, old_threshold, list(map(self.vertex, new)), 2
        content = PlanContent(uuid4(), self.kind, self.vertex(LIAR), *quorums, [key], int(time.time()) + LIFE)
        self.plans.append(LiarsPlan(self, msgspec.structs.replace(content, **changed)))
        return self.plans[-1]


class LiarsPlan(Plan):
    """A plan of the liar. `proofs` and `rules` are the liar's own, and those that other vertices have answered."""

    def __init__(self, initiator: Initiator, content: PlanContent) -> None:
        super().__init__(initiator.cluster, str(content.id))
        self.initiator, self.liar, self.content = initiator, initiator.liar, content
        self.text = content.encode()
        self.digest, self.room, self.asked = digest_of(self.text), uuid4(), set[str]()
        own = self.new_proof() if content.kind == "key" else self._proof(*self._old_party())
        self.proofs: Proofs = {LIAR: own}
        no_rules = initiator.sign("plan rules", self.digest, signatures._encoded([], [[]]))
        self.rules = {LIAR: Rules([], [[]], no_rules)}

    def _old_party(self) -> tuple[bytes, str]:
        return bytes.fromhex(party_of(self.liar.wallet, LIAR)), self.liar.membership

    def _proof(self, party: bytes, membership: str) -> PartyProof:
        return PartyProof(party.hex(), membership, self.initiator.sign("plan seat", self.digest, b"0", party))

    def new_proof(self, claims: str = LIAR) -> PartyProof:
        """Return a proof that the liar has signed for a new party of its own, which claims to belong to this vertex."""
        party = Identity(secrets.token_bytes(32))
        membership = party.sign(party_lists._TAG, der_of(self.initiator.pems[claims]))
        return self._proof(party.public, membership.hex())

    def _by_vertex(self, by_name: dict[str, Any]) -> dict[str, Any]:
        return {self.initiator.vertex(name): value for name, value in by_name.items()}

    def _ask(self, proofs: Proofs, **fields: Any) -> Ask:
        old = {vertex: {0: proof} for vertex, proof in self._by_vertex(proofs).items() if vertex in self.content.old}
        return Ask(self.content.id, 0, proofs=old, wants_proofs=True, **fields)

    def first_letter(self) -> Ask:
        """Return the letter that brings the plan."""
        signature = self.initiator.sign("plan initiator", self.digest)
        return self._ask({LIAR: self.proofs[LIAR]}, text=self.text, signature=signature)

    def opening(self, to: str, proofs: Proofs | None = None, rules: dict[str, Rules] | None = None) -> Ask:
        """Return the letter after which a vertex asks its operators. By default it has the true proofs and rules."""
        others = {name: proof for name, proof in (self.proofs if proofs is None else proofs).items() if name != to}
        return self._ask(others, open=True, rules=self._by_vertex(self.rules if rules is None else rules))

    def start(self, proofs: Proofs | None = None, absent: str = "") -> Start:
        """Return the call to the plan's room. By default it has the true proofs of those that get their first share."""
        attempt = AttemptRoom(0, self.room, self._by_vertex(self.joining_proofs() if proofs is None else proofs))
        return Start(self.content.id, 0, [attempt], list(map(self.initiator.vertex, absent)))

    def joining_proofs(self) -> Proofs:
        return {
            name: proof for name, proof in self.proofs.items() if self.initiator.vertex(name) in self.content.joining
        }

    def _receive(self, name: str, stage: Stage, *, proven: bool = False) -> None:
        """Wait for a vertex's position, and keep its proof and its rules."""

        def wanted(each: Position) -> bool:
            return each.plan == self.content.id and each.stage == stage and (bool(each.proofs) or not proven)

        position = self.liar.receive(Position, wanted, sender=name)
        if position.proofs:
            self.proofs[name] = position.proofs[0]
        if position.rules is not None:
            self.rules[name] = position.rules

    def check(self, names: str) -> None:
        """Send the plan to these vertices, which must accept it."""
        self.asked.update(names)
        for name in names:
            self.liar.send(self.first_letter(), to=name)
        for name in names:
            self._receive(name, "checked")

    def open(self, names: str) -> None:
        """Let these vertices ask their operators. The whole old quorum must have checked the plan."""
        for name in names:
            self.liar.send(self.opening(name), to=name)
        for name in names:
            self._receive(name, "approval")

    def approve(self, names: str) -> None:
        """Let the operators of these vertices approve, and wait for the proofs of new parties."""
        self.decide(names)
        for name in names:
            self._receive(name, "ready", proven=name not in self.proofs)

    def agreed_by(self, names: str) -> "LiarsPlan":
        """Bring the plan truthfully to the point where only `Start` is missing at these vertices."""
        self.check(names)
        self.open(names)
        self.approve(names)
        return self

    def answer_to(self, letter: Ask | Start, to: str = VICTIM) -> str:
        """Send a letter. Return the cause for which the vertex refuses it, or `followed` if it takes the next step."""
        self.asked.add(to)
        self.cluster.sql(to, "DELETE FROM audit_refusal")
        refusals = "SELECT data->>'cause' FROM audit_refusal WHERE action = 'plan.refused' AND data->>'plan' = %s"
        progress = """SELECT opened_at, attempts FROM peers_plan AS plan JOIN peers_plannedkey ON plan_id = plan.id
                       WHERE plan.id = %s"""
        before = self.cluster.sql(to, progress, self.id)

        def answer() -> str | None:
            if self.cluster.sql(to, progress, self.id) != before:
                return "followed"
            return next((cause for (cause,) in self.cluster.sql(to, refusals, self.id)), None)

        self.liar.send(letter, to=to)
        until(lambda: answer() is None, False)
        return str(answer())

    def stored_text(self, name: str) -> str | None:
        """Return the plan that a vertex has stored under this id."""
        rows = self.cluster.sql(name, "SELECT text FROM peers_plan WHERE id = %s", self.id)
        return next((text for (text,) in rows), None)

    def begun(self, name: str) -> dict[str, int]:
        """Return the numbers of a vertex's attempts at the plan, and of its sessions and reshares in the room."""
        query = """SELECT count(*), count(reshare.id) FROM keys_protocolsession AS session
                     LEFT JOIN reshare_reshare AS reshare ON session_id = session.id WHERE room = %s"""
        [(sessions, reshares)] = self.cluster.sql(name, query, str(self.room))
        return {"attempts": self.attempts(name), "sessions": sessions, "reshares": reshares}

    def end(self) -> None:
        """End the plan at all vertices that have got it."""
        for name in self.asked:
            self.liar.send(End(UUID(self.id), 0, Cause(self.initiator.vertex(LIAR), "ended")), to=name)
        self.until_ended("".join(self.asked))
