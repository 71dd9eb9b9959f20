"""A test of a key with a recovery kit, which moves through one vertex and then in rooms."""

import pytest
from vertex_client import Quorum, Vertex

from cluster.peers import VertexShare
from mpc.kit.parts import verified
from tests.mpc.kits import custodian_key
from tests.reshare.ledger.kits import drills
from tests.vertices import kits
from tests.vertices.outside import until
from tests.vertices.peers.plans import users
from tests.vertices.python_client import command
from vertex.kits.files import KIT, blocks_in

pytestmark = pytest.mark.long

__all__ = ["users"]


def test_joiners_see_the_kit_and_its_risk_before_they_approve(cluster, users):
    key, old = users.make_key("ab"), cluster.vertices[:2]
    for number, name in enumerate("ab", 1):
        kits.enrol(old, f"safe-{name}", name, custodian_key(number))
    text = kits.make_kits([VertexShare(old[0], key["a"].key_id, key.public_key, users.api_keys["a"])], old)
    for name, owner in ("aa", "ab", "ba", "bb"):
        cluster.admins[name].ok(f"DELETE /custodians/safe-{owner}")
    [kit] = map(verified, blocks_in(text, KIT, "the kit"))
    assert cluster.admins["a"].ok("POST /ledger/drills", {"drills": drills(kit, 1, 2)}) == {"new": 2}
    vertices = {x: Vertex(cluster.vertex(x).url, users.api_keys[x], cluster.vertex(x).admin_token) for x in "abcd"}

    with Quorum(vertices) as quorum:
        call = users.reshare(key, "ac")
        shown = command(vertices["c"], "decisions", "show", call.decision("c")).output
        assert ("departing holders own 1 of" in shown, kit.header.id.hex()[:12] in shown) == (True, True)
        call.decide("ab")
        users.accept(call, "c")
        call.result()
        call.until_ended()
        until(lambda: vertices["c"].key_ledger(key.public_key).survives.by_kit, True)

        for progress in quorum.move([quorum.find(key.public_key)], "a", "d", timeout=200):
            for vertex in map(vertices.get, progress.undecided):
                for move in (each for each in vertex.moves().results if each.state == "waiting"):
                    words = ("decisions", "approve", move.decision_id, "--yes")
                    assert "--accept-kit-risk" in command(vertex, *words).output
                    assert command(vertex, *words, "--accept-kit-risk").exit_code == 0
        assert progress.stages == {"moved": 1}
        [listed] = vertices["d"].key_ledger(key.public_key).kits
        assert [each.has_left for each in listed.custodians] == [True, True]
        until(lambda: vertices["d"].report(key_id=key.public_key).only_kits_stand, True)
