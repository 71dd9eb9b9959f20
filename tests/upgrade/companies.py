"""The installation that the upgrade test fills: three vertices, of which c needs two operators for each decision."""

from functools import cached_property

from cluster import peers
from cluster.demo.console import Operator, _Page
from tests.upgrade.installation import Installation


class DecidingOperator(Operator):
    """An operator who ticks every box that a decision's page has in any release."""

    PEERS = "/console/peers/peer/"

    def approve(self, page):
        """Approve the decision at this address below the list of decisions."""
        self._submit(self._client.get(f"/console/audit/decision/{page}").raise_for_status())

    def accept(self, name, card):
        """Paste a card, and confirm that its digits were compared."""
        pasted = _Page(self._get(self.PEERS)).forms["accept"] | {"name": name, "card": card}
        self._submit(self._client.post(self.PEERS, data=pasted).raise_for_status())

    def _submit(self, shown):
        entered = {"decision": "confirm", "reason": "known", "password": self._password}
        ticked = {"acknowledged": "on", "exports_destroyed": "on"}
        self._client.post(shown.url, data=_Page(shown.text).forms["decide"] | entered | ticked).raise_for_status()


class Companies(Installation):
    """The vertices a, b and c. The operators of c stay signed in across the upgrade."""

    def settings_of(self, name):
        return {"VERTEX_BACKUP": "plaintext"} | ({"VERTEX_TWO_PERSON": "1"} if name == "c" else {})

    @cached_property
    def first_operator(self):
        return DecidingOperator(self.vertex("c"))

    @cached_property
    def second_operator(self):
        return DecidingOperator(self.vertex("c"), approver=True)

    def approve(self, name, decision_id):
        """Approve a decision, with the admin token or, at c, with both operators."""
        if name == "c":
            self.first_operator.approve(f"{decision_id}/change/")
            self.second_operator.approve(f"{decision_id}/change/")
        else:
            peers.call(self.vertex(name), f"POST /decisions/{decision_id}/approve", {})

    def approve_reshares(self):
        """Approve the reshares in rooms that wait for a vertex's operators."""
        for vertex in self.vertices:
            asks = vertex.upgraded or self.release.asks_before_dealing
            for decision in peers.listed(vertex, "/decisions?kind=reshare&state=proposed") if asks else ():
                self.approve(vertex.name, decision["decision_id"])

    def open_decisions(self, name, kind, subject=None):
        """Return the ids of a vertex's open decisions of one kind, by default about any subject."""
        listed = peers.listed(self.vertex(name), "/decisions")
        found = (each for each in listed if (each["kind"], each["state"]) == (kind, "proposed"))
        return [each["decision_id"] for each in found if subject in (None, each["subject"])]

    def introduce(self):
        """Make the three vertices peers of each other."""
        a, b, c = self.vertices
        peers.introduce(self, [a, b])
        for other in (a, b):
            peers.call(other, "POST /peers", {"name": "c", "card": peers.call(c, "GET /card")["card"]})
            for operator in (self.first_operator, self.second_operator):
                operator.accept(other.name, peers.call(other, "GET /card")["card"])
        peers.wait_for_letterboxes(self, self.vertices)
