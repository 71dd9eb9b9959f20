"""A key that is in use and moving during the upgrade, and its moves with the one vertex that stays behind."""

import secrets
from contextlib import closing

from cluster import peers
from cluster.caller import Caller
from tests.upgrade.checks import same
from tests.upgrade.installation import FourCompanies
from tests.vertices.outside import until


class Treasury:
    """A 2-of-3 key of a, b and c. Only `callers` may ask, and each signer's operators approve each call."""

    def __init__(self, companies, callers="a"):
        self.companies = companies
        self.shares = dict(zip("abc", peers.make_key(companies.vertices[:3], "ed25519"), strict=True))
        self.public_key = self.shares["a"].public_key
        for share in self.shares.values():
            peers.allow(share, list(callers), {"operator_approval": {"actions": ["sign"]}})
            peers.wait_for_names(share)

    def begin(self, at, route, **body):
        """Make an asynchronous call. Return a function that reads its operation."""
        share = self.shares[at]
        with closing(Caller(share.vertex.url, share.api_key)) as user:
            operation = user.start(f"/ed25519/{route}", {"key_id": self.public_key, **body})
        return lambda: peers.call(share.vertex, f"GET {operation}", token=share.api_key)

    def decisions(self, name, kind, state="proposed"):
        listed = peers.listed(self.companies.vertex(name), "/decisions")
        return [each["decision_id"] for each in listed if (each["kind"], each["state"]) == (kind, state)]

    def approve(self, name, kind, **terms):
        """Wait for a decision, approve it, and return its statement."""
        until(lambda: len(self.decisions(name, kind)), 1)
        route = f"POST /decisions/{self.decisions(name, kind)[0]}/approve"
        return peers.call(self.companies.vertex(name), route, terms)["statement"]

    def sign_with(self, peer):
        call = self.begin("a", "sign", msg=secrets.token_hex(8), signers=[peer])
        for name in ("a", peer):
            self.approve(name, "call")
        until(lambda: call()["state"], "done")


def change_quorums(release, old, folder, check):
    """Run the story on four vertices of a release that has peers."""
    with FourCompanies(release, old, folder) as companies:
        peers.introduce(companies)
        key = Treasury(companies)
        owner_at_c = peers.call(companies.vertex("c"), f"GET /keys/{key.public_key}")["user_id"]
        with check("a call waits with one approval, and a move to d is open"):
            call = key.begin("a", "sign", msg="00", signers=["b"])
            move = key.begin("a", "reshare", parties=list("abd"), new_threshold=2)
            key.approve("a", "call")
            key.approve("b", "move")
            until(lambda: [len(key.decisions(*each)) for each in (("b", "call"), ("d", "move"))], [1, 1])
            asked = key.decisions("b", "call"), key.decisions("a", "move")
        companies.upgrade_relay()
        for name in "abd":
            companies.upgrade(name)

        with check("after the upgrade of all but c, the move completes, and then the call with its approvals"):
            for name in "ac":
                key.approve(name, "move")
            same(key.decisions("d", "move", "void"), [])
            terms = {} if release.limits_joiners else {"callers": ["a"]}  # its default, all parties, has stayed
            same(key.approve("d", "move", **terms)["terms"]["callers"], ["a"])
            until(lambda: move()["state"], "done")
            key.approve("b", "call")
            until(lambda: call()["state"], "done")
            same((key.decisions("b", "call", "used"), key.decisions("a", "move", "taken")), asked)

        with check("the older vertex joins and signs, and the decision says whether it signs for all"):
            move = key.begin("a", "reshare", parties=list("abc"), new_threshold=2)
            forecast = key.approve("a", "move")["plan"]["outlook"]
            expected = ([], []) if release.limits_joiners else (["c"], ["b"])
            same((forecast["sign_for_all"], forecast["new_without_this_vertex"]), expected)
            key.approve("c", "move", user_id=owner_at_c)
            for name in "bd":
                key.approve(name, "move")
            until(lambda: move()["state"], "done")
            key.sign_with("c")

        with check("the older vertex drives a move, and the joiner still signs only for a"):
            move = key.begin("c", "reshare", parties=list("acd"), new_threshold=2)
            same(key.approve("d", "move")["terms"]["callers"], ["a"])
            for name in "abc":
                key.approve(name, "move")
            until(lambda: move()["state"], "done")
            key.sign_with("d")
            same(peers.call(companies.vertex("c"), "GET /peers/a")["letters_refused"], {})

        with check("a goes back without a migration, and signs"):
            companies.go_back("a", migrate=False)
            key.sign_with("d")
