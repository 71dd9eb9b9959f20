"""Keys that real vertices hold, with the calls of their user and of the vertices' operators."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from cluster.caller import Refused
from cluster.cluster import Cluster
from cluster.peers import VertexShare, allow, call, listed, make_key, move_key, wait_for_names
from tests.vertices.outside import until


@dataclass
class HeldKey:
    """A key that its user reaches through the vertex a. `shares` are by the names of their vertices."""

    cluster: Cluster
    shares: dict[str, VertexShare]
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

    def describe_as_example(self, folder: Path, **more: str) -> None:
        """Give a folder the `.cluster` of `vertex cluster`, with this key as its example."""
        share = self.shares["a"]
        self.cluster.write_description({"api_key": share.api_key, self.scheme: share.public_key, **more})
        (folder / ".cluster").symlink_to(self.cluster.run_dir)

    def ask(self, route: str, body: Any = None) -> Any:
        """Call a route at a with the user's API key. Raise Refused unless the status is 200."""
        return call(self.shares["a"].vertex, route, body, token=self.shares["a"].api_key)

    def reshare(self, names: str, threshold: int) -> None:
        """Ask a for a quorum that includes all old vertices, let all operators approve, and wait until it can sign.

        Joining vertices take over the rules. `shares` still has the old shares afterwards.
        """
        vertices = list(map(self.cluster.vertex, names))
        move_key(self.shares["a"], self.scheme, vertices, parties=list(names), new_threshold=threshold)

    def refresh(self, names: str) -> None:
        """Ask a for new shares, confirm the deletions at these holders, and wait until all have an active one."""
        old = self.ask(f"GET /keys/{self.shares['a'].public_key}")["key_id"]
        self.ask(f"POST /{self.scheme}/refresh", {"key_id": old})
        [rid] = [each["rid"] for each in listed(self.shares["a"].vertex, "/reshares") if each["old_key_id"] == old]

        def is_complete(name: str) -> bool:
            vertex = self.cluster.vertex(name)
            [line] = [each for each in listed(vertex, "/reshares") if each["rid"] == rid]
            with suppress(Refused):  # too early, or decided already
                call(vertex, f"POST /reshares/{line['reshare_id']}/confirm-deletion", {})
            return line["state"] in ("complete", "clean")

        until(lambda: list(map(is_complete, names)), [True] * len(names))

    def decide(self, refusal: Mapping[str, Any], verb: str = "approve") -> str:
        """Let operators `approve` or `reject` each decision that a refusal's `data` names. Return their vertices."""
        asked = {"a": refusal} | {peer["name"]: peer for peer in refusal.get("peers", ())}
        decisions = {name: each["decision_id"] for name, each in asked.items() if each.get("decision_id")}
        for name, decision_id in decisions.items():
            call(self.cluster.vertex(name), f"POST /decisions/{decision_id}/{verb}", {})
        return "".join(decisions)
