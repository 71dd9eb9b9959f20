"""A key of the cluster, with what its vertices have recorded about it."""

from typing import Any

import httpx
import psycopg

from cluster.peers import call
from tests.held_keys import HeldKey
from tests.vertices.outside import TIMEOUT, until


class Key(HeldKey):
    """A key that programs use through the vertex a."""

    @property
    def described(self) -> dict[str, Any]:
        """The description of the current share at a."""
        return self.ask(f"GET /keys/{self.shares['a'].public_key}")

    @property
    def variables(self) -> dict[str, str]:
        """The environment of the guides' programs."""
        share = self.shares["a"]
        return {"VERTEX_CLIENT_URL": share.vertex.url, "VERTEX_CLIENT_TOKEN": share.api_key, "KEY": share.public_key}

    def post(self, path: str, body: Any, **headers: str) -> httpx.Response:
        """Make a call at a that may be refused."""
        share = self.shares["a"]
        headers |= {"X-Vault-Token" if path.startswith("/wallets/transit/") else "Authorization": share.api_key}
        return httpx.post(share.vertex.url + path, json=body, headers=headers, timeout=TIMEOUT)

    def events(self, action: str, at: str = "abc") -> list[dict[str, Any]]:
        """Return the data of these vertices' events about the key's first shares."""
        asked = ((self.shares[name].vertex, f"action={action}&subject={self.shares[name].key_id}") for name in at)
        pages = [call(vertex, f"GET /audit/events?{query}&limit=1000") for vertex, query in asked]
        return [event["data"] for page in pages for event in page["results"]]

    def payments(self, query: str = "", at: str = "a") -> list[dict[str, Any]]:
        """Return the key's rows in a vertex's list of payments, the oldest first."""
        share = self.shares[at]
        return call(share.vertex, f"GET /payments?key={share.public_key}&{query}")["results"][::-1]

    def forget_refusals(self) -> None:
        """Let the next refusal have an event at once. All tests share the peer a, which gets one a minute."""
        for share in self.shares.values():
            with psycopg.connect(share.vertex.database_url) as connection:
                connection.execute("DELETE FROM audit_refusal")

    def rooms(self) -> list[str]:
        """Return the room of each session in which a has signed with its first share. No route shows them."""
        query = "SELECT room FROM keys_protocolsession WHERE kind = 'sign' AND share_id = %s"
        with psycopg.connect(self.shares["a"].vertex.database_url) as connection:
            return [room for (room,) in connection.execute(query, [self.shares["a"].key_id])]

    def proposal_at(self, name: str) -> dict[str, Any]:
        """Wait until a vertex asks its operators about this key, and return the decision."""
        share = self.shares[name]

        def proposed() -> list[dict[str, Any]]:
            decisions = call(share.vertex, "GET /decisions")["results"]
            calls = [each for each in decisions if (each["kind"], each["state"]) == ("call", "proposed")]
            return [each for each in calls if each["statement"]["key_id"] == share.key_id]

        until(lambda: bool(proposed()), True)
        decision, *others = proposed()
        assert not others, [decision, *others]
        return decision

    def approve_at(self, name: str) -> None:
        call(self.shares[name].vertex, f"POST /decisions/{self.proposal_at(name)['decision_id']}/approve", {})
