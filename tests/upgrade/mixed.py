"""The work that today's code does beside a peer of the last release, and the reshares that it refuses."""

from cluster import peers
from cluster.demo.console import Operator
from tests.upgrade.checks import contains, same, until
from tests.upgrade.operations import Operation
from tests.upgrade.peers import PAIR
from tests.upgrade.rooms import assert_replaced, begin, begin_reshare, confirm, new_key, reshare_with
from tests.vertices.operators import approval_at
from tests.vertices.outside import approve_reshare, parallel_map, renewed, reshared, room, sign, sign_body

SCHEMES = ("ecdsa", "ed25519", "bip340")
# The vertex that enters the room first, or gets the request, comes first.
ORDERS = {"ab": "the upgraded vertex", "ba": "the old vertex"}


class Mixed:
    """The checks while a is upgraded and b is not."""

    def __init__(self, installation, signing_peers, check):
        self.installation, self.peers, self.check = installation, signing_peers, check

    def sign_and_generate(self):
        for scheme in SCHEMES:
            with self.check(f"{scheme}: a and b generate a key in a room, and sign in either order"):
                parties = new_key(self.installation, "ab", scheme)
                for signers in (parties, parties[::-1]):
                    name = room(signers[0], 2)
                    operations = [begin(party, "sign", sign_body(party, name)) for party in signers]
                    first, second = (operation.result() for operation in operations)
                    same(first, second)
                self._sign_batch(parties)
        for (initiator, peer), role in ORDERS.items():
            with self.check(f"{role} gets a signature from its peer"):
                self.peers.sign(initiator, PAIR, signers=[peer])
            with self.check(f"{role} coordinates a key generation with its peer"):
                self._generate_through(initiator, peer)

    def refuse_reshares(self):
        self.in_room, self.through_peers = new_key(self.installation, "ab"), self._key_of_peers("ab")
        with self.check("their reshare in a room is refused, and the caller at a learns that b must upgrade"):
            approve_reshare(self.in_room, self.in_room, 2)
            name = room(self.in_room[0], 2)
            operations = [begin_reshare(party, self.in_room, name) for party in self.in_room]
            at_a, at_b = (operation.wait()["error"] for operation in operations)
            same(at_a["err_code"], "upgrade_required")
            contains(at_a["err_msg"], self.in_room[1].keygen_id)
            contains(at_b["err_msg"], f"{self.in_room[0].keygen_id}) failed")
            self._assert_nothing_dealt(self.in_room)
            contains(Operator(self.installation.vertex("a")).key_page(self.in_room[0].key_id), "must upgrade")
        with self.check("a refuses to coordinate a reshare with b, and its caller learns that b must upgrade"):
            error = self._begin_move(self.through_peers[0], "ab").wait()["error"]
            same(error["err_code"], "upgrade_required")
            contains(error["err_msg"], "b must upgrade")
            self._assert_nothing_dealt(self.through_peers)
        with self.check("a refuses a reshare that b coordinates"):
            move = self._begin_move(self.through_peers[1], "ab")
            assert move.wait()["error"], move.read()
            same(self.installation.open_decisions("a", "move", move.accepted["move_id"]), [])
            self._assert_nothing_dealt(self.through_peers)

    def leave_out_old_vertex(self):
        """Reshare two 2-of-3 keys to the upgraded vertices a and c."""
        with self.check("b is left out of a room, and erases its share on the receipts"):
            a, _, c = old = self._key_of_peers("abc")
            new = reshared([a, c], 2, approve=approval_at(self.installation))
            confirm(a, new[0])
            self._confirm_at_c(reshare_with(c, new[1])["reshare_id"])
            assert_replaced(old, new)
            until(lambda: reshare_with(a, new[0])["state"], "clean")
        with self.check("b is left out as absent by its peers, and erases its share on the receipts"):
            a, _, c = old = self._key_of_peers("abc")
            move = self._begin_move(a, "ac", absent=["b"])
            self._approve(move, "ac")
            self._assert_moved(move, old, [a, c])

    def repeat_reshares(self):
        """Request the refused reshares again, after the upgrade of b."""
        with self.check("the reshare in a room succeeds"):
            new = reshared(self.in_room, 2)
            confirm(self.in_room[0], new[0])
            assert_replaced(self.in_room, new)
        with self.check("the reshare through peers succeeds"):
            move = self._begin_move(self.through_peers[0], "ab")
            self._approve(move, "ab")
            self._assert_moved(move, self.through_peers, self.through_peers)

    def _assert_nothing_dealt(self, parties):
        """Assert that no attempt has begun, in which a party could have promised or dealt, and that the key signs."""
        for party in parties:
            same([each["rid"] for each in party.user.ok("GET /reshares")["results"] if each["rid"]], [])
            shares = party.user.ok("GET /keys")["results"]
            same([each["key_id"] for each in shares if each["public_key"]], [party.key_id])
            same(party.key["state"], "active")
        sign(parties)

    def _sign_batch(self, parties):
        name = room(parties[0], 2)

        def sign_two(party):
            items = [sign_body(party, name, msg=message) for message in ("01", "02")]
            return party.user.ok(f"POST /{party.scheme}/batch-sign", {"sign_requests": items})

        first, second = parallel_map(parties, sign_two)
        same(first, second)
        assert "err_type" not in str(first), first

    def _generate_through(self, initiator, peer):
        vertex, body = self.installation.vertex(initiator), {"parties": ["a", "b"], "threshold": 2}
        earlier = set(self.installation.open_decisions(peer, "new_key"))
        operation = Operation(vertex.url, peers.new_user(vertex), "POST /ecdsa/keygen", body)
        until(lambda: len(set(self.installation.open_decisions(peer, "new_key")) - earlier), 1)
        self.installation.approve(peer, *set(self.installation.open_decisions(peer, "new_key")) - earlier)
        route = f"GET /keys/{operation.result()['public_key']}"
        until(lambda: [peers.call(self.installation.vertex(name), route)["state"] for name in "ab"], ["active"] * 2)

    def _key_of_peers(self, names):
        """Generate a key, and wait until each vertex knows which peers hold it."""
        parties = new_key(self.installation, names)
        until(lambda: [len(party.key["party_names"]) for party in parties], [len(names)] * len(names))
        return parties

    def _begin_move(self, party, names, **more):
        return begin(party, "reshare", {"key_id": party.key_id, "parties": list(names), "new_threshold": 2, **more})

    def _approve(self, move, names):
        move_id = move.accepted["move_id"]
        for name in names:
            until(lambda name=name: len(self.installation.open_decisions(name, "move", move_id)), 1)
            self.installation.approve(name, *self.installation.open_decisions(name, "move", move_id))

    def _assert_moved(self, move, old, staying):
        move.result()
        route = f"GET /keys/{old[0].key['public_key']}"
        until(lambda: {party.user.ok(route)["state"] for party in staying}, {"active"})
        assert_replaced(old, renewed(staying, [party.user.ok(route)["key_id"] for party in staying]))

    def _confirm_at_c(self, reshare_id):
        first, second = self.installation.first_operator, self.installation.second_operator
        page = first.deletion_page(reshare_id)
        until(lambda: first.can_confirm(page), True)
        first.decide(page, reason="b leaves")
        second.confirm(page, reason="agreed")
