"""Tests that the signatures of plans, party proofs and rules are valid only for what was signed."""

from typing import Any

from msgspec.structs import replace

from peers.letters.plan_kinds import PassedPolicy, PassedRule
from peers.plans import signatures
from peers.plans.members import Members
from tests.peers.plans.others import digest, new_party
from tests.peers.plans.scene import JUDGING, Scene


def valid(cases: dict[str, bool]) -> list[str]:
    return [name for name, is_valid in cases.items() if is_valid]


def test_signature_of_a_plan_binds_its_text_and_its_initiator(scene: Scene) -> None:
    plan, b, c = scene.content("key", "", "abc"), scene.others["b"], scene.others["c"]
    pem, signed, check = b.peer.identity_key, b.signature(plan.encode()), signatures.is_plan_of
    cases = {
        "as signed": check(pem, digest(plan), signed),
        "other threshold": check(pem, digest(replace(plan, new_threshold=3)), signed),
        "other vertex": check(c.peer.identity_key, digest(plan), signed),
        "vertex that is not active": check(None, digest(plan), signed),
        "no signature": check(pem, digest(plan), ""),
        "bytes that are no signature": check(pem, digest(plan), "00" * 70),
        "signature of a proof": check(pem, digest(plan), b.proof(plan, 0, new_party()).signature),
        "signature of rules": check(pem, digest(plan), b.rules(plan).signature),
    }
    assert valid(cases) == ["as signed"]


def test_proof_needs_the_signatures_of_both_its_vertex_and_its_party(scene: Scene) -> None:
    plan, b, c, party = scene.content("key", "", "abc"), scene.others["b"], scene.others["c"], new_party()
    proof, of_c, further = b.proof(plan, 0, party), c.proof(plan, 0, party), b.proof(plan, 0, new_party())

    def check(**changes: Any) -> bool:
        return signatures.is_proof_of(
            **{"pem": b.peer.identity_key, "digest": digest(plan), "index": 0, "proof": proof} | changes
        )

    cases = {
        "as signed": check(),
        "other plan": check(digest=digest(scene.content("key", "", "abc"))),
        "other key of the plan": check(index=1),
        "other vertex": check(pem=c.peer.identity_key),
        "vertex that is not active": check(pem=None),
        "party that only claims the vertex": check(proof=replace(further, signature=proof.signature)),
        "signed by another vertex": check(proof=replace(proof, signature=of_c.signature)),
        "party that names another vertex": check(proof=replace(proof, membership=of_c.membership)),
    }
    assert valid(cases) == ["as signed"]


def test_rules_are_bound_to_their_plan_their_vertex_and_each_key(scene: Scene) -> None:
    plan, pem = digest(scene.content("key", "", "abc")), Members.read().own_pem
    rules = signatures.sign_rules(plan, [JUDGING, [], [{**JUDGING[0], "confirms_deletion": True, "callers": ["b"]}]])
    assert (len(rules.policies), rules.by_key) == (1, [[0], [], [0]]), "grants are dropped, so both are equal"
    deep: dict[str, Any] = {}
    for _ in range(2_000):
        deep = {"in": deep}

    def check(changed: dict[str, Any], **changes: Any) -> bool:
        given = {"pem": pem, "digest": plan, "rules": replace(rules, **changed), "keys": 3}
        return signatures.are_rules_of(**given | changes)

    cases = {
        "as signed": check({}),
        "other plan": check({}, digest=bytes(32)),
        "other vertex": check({}, pem=scene.others["b"].peer.identity_key),
        "plan with more keys": check({}, keys=4),
        "rule dropped": check({"policies": [PassedPolicy("treasury", [])]}),
        "policy given to another key": check({"by_key": [[], [0], [0]]}),
        "policy that is not listed": check({"by_key": [[1], [], [0]]}),
        "parameters that have no hash": check({"policies": [PassedPolicy("p", [PassedRule("r", "k", deep)])]}),
    }
    assert valid(cases) == ["as signed"]
