"""Keys that real vertices hold, with the calls of their user and of the vertices' operators."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from vertex_client import Vertex

from cluster.cluster import Cluster
from cluster.peers import Share, allow, call, make_key, wait_for_names
from tests.vertices.outside import until


@dataclass
class HeldKey:
    """A key that its user reaches through the vertex a. `shares` are by the names of their vertices."""

    cluster: Cluster
    shares: dict[str, Share]
    scheme: str = "ecdsa"

    @classmethod
    def generate(cls, cluster: Cluster, scheme: str = "ecdsa") -> Self:
        """Generate a 2-of-3 key at a, b and c, for new users. It has no policy yet, so no peer may ask."""
        shares = make_key(cluster.vertices[:3], scheme)
        for share in shares:
            wait_for_names(share)
        return cls(cluster, {share.vertex.name: share for share in shares}, scheme)

    def set_rule(self, at: str = "", **transfers: Any) -> None:
        """Replace the key's policy by one rule `transfers` with these parameters. All peers may ask.

        `at` has a letter for each vertex. The default is all that hold a share.
        """
        callers = [vertex.name for vertex in self.cluster.vertices]
        for name in at or self.shares:
            allow(self.shares[name], callers, {"transfers": transfers})

    def ask(self, route: str, body: Any = None) -> Any:
        """Call a route at a with the user's API key. Raise Refused unless the status is 200."""
        return call(self.shares["a"].vertex, route, body, token=self.shares["a"].api_key)

    def reshare(self, names: str, threshold: int) -> None:
        """Ask a for a quorum that includes all old vertices, let all operators approve, and wait until it can sign.

        Joining vertices take over the rules. `shares` still has the old shares afterwards.
        """
        share = self.shares["a"]
        with Vertex(share.vertex.url, share.api_key) as a:
            move_id = a.change_quorum(self.scheme, share.public_key, list(names), threshold).move_id

        def asked(name: str) -> list[str]:
            decisions = call(self.cluster.vertex(name), "GET /decisions")["results"]
            return [each["decision_id"] for each in decisions if each["subject"] == move_id]

        for name in names:
            until(lambda name=name: len(asked(name)), 1)
            call(self.cluster.vertex(name), f"POST /decisions/{asked(name)[0]}/approve", {})
        for vertex in map(self.cluster.vertex, names):
            until(lambda vertex=vertex: call(vertex, f"GET /moves/{move_id}")["stages"], {"moved": 1})

    def decide(self, refusal: Mapping[str, Any], verb: str = "approve") -> str:
        """Let operators `approve` or `reject` each decision that a refusal's `data` names. Return their vertices."""
        asked = {"a": refusal} | {peer["name"]: peer for peer in refusal.get("peers", ())}
        decisions = {name: each["decision_id"] for name, each in asked.items() if each.get("decision_id")}
        for name, decision_id in decisions.items():
            call(self.cluster.vertex(name), f"POST /decisions/{decision_id}/{verb}", {})
        return "".join(decisions)
