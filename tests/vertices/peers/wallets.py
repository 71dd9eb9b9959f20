"""A key whose holders are peers, with the calls that sign through one of them and change their policies."""

import hashlib
import secrets
from dataclasses import dataclass, field
from typing import Any

from Crypto.Hash import keccak

from tests.vertices.outside import Answer, Party, until
from tests.vertices.policies import add_built_in_rule, create_policy, route
from tests.vertices.test_compatibility import verify

Body = dict[str, Any]


@dataclass
class Wallet:
    """A key's parties, by the names of their vertices. `changed` names the vertices that have a test's policy."""

    parties: dict[str, Party]
    public_key: str
    changed: set[str] = field(default_factory=set)

    def __getitem__(self, name: str) -> Party:
        return self.parties[name]

    @property
    def scheme(self) -> str:
        return next(iter(self.parties.values())).scheme

    def set_policy(self, name: str, *rule_ids: str, callers: str | None = None) -> None:
        """Replace the key's policy at a vertex. Each letter of `callers` is a peer. The default is all holders."""
        party, peers = self[name], list(self.parties.keys() - {name} if callers is None else callers)
        grants = {"callers": peers, "callers_sign_anything": True} if peers else {}
        policy = create_policy(party.admin, *rule_ids, **grants)
        party.admin.ok(route("attach-policy-to-key"), {"key_id": party.key_id, "policy_id": policy})
        self.changed.add(name)

    def set_rule(self, names: str, kind: str, **parameters: Any) -> None:
        """Give the key a policy with one built-in rule at each of these vertices."""
        for name in names:
            self.set_policy(name, add_built_in_rule(self[name].admin, kind, **parameters))

    def reset_policies(self) -> None:
        """Let all holders ask for any signature again."""
        for name in sorted(self.changed):
            self.set_policy(name)
        self.changed.clear()

    def body(self, **fields: Any) -> Body:
        """Return a request for a new random message."""
        hashed = {"hash_algo": "sha256"} if self.scheme == "ecdsa" else {}
        return {"key_id": self.public_key, "msg": secrets.token_hex(16), **hashed, **fields}

    def ask(self, body: Body, at: str = "a", **headers: str) -> Answer:
        """Ask one vertex for a signature, and return its answer."""
        return self[at].user.call(f"POST /{self.scheme}/sign", body, **headers)

    def sign(self, body: Body | None = None, at: str = "a", **headers: str) -> Body:
        """Ask one vertex for a signature, which must be valid, and return it."""
        body = body or self.body()
        answer = self.ask(body, at, **headers)
        assert answer.status == 200, answer.body
        self.verify(body, answer.body)
        return dict(answer.body)

    def verify(self, body: Body, signature: Body) -> None:
        """Verify the signature of a request, with libraries that are not part of the product."""
        public, message = self.public_key, bytes.fromhex(body["msg"])
        if derived := {name: body[name] for name in ("derivation_path", "tweak") if name in body}:
            party = list(self.parties.values())[-1]
            what = "derive-tweak-pubkey" if self.scheme == "bip340" else "derive-pubkey"
            found = party.user.ok(
                f"POST /{self.scheme}/{what}", {"key_id": party.key_id, "derivation_path": []} | derived
            )
            public = found.get("pubkey") or found["compressed"]
        verify(self.scheme, public, signature, bytes.fromhex(digest_of(body)) if self.scheme == "ecdsa" else message)

    def refusal(self, body: Body, at: str = "a", **headers: str) -> Body:
        """Ask one vertex for a signature, which must fail, and return the error."""
        answer = self.ask(body, at, **headers)
        assert answer.status == 400, answer.body
        return dict(answer.body)

    def batch(self, bodies: list[Body], **common: Any) -> list[Body | None]:
        """Ask a for a batch, and verify its signatures. Return the error of each request, or None if it is signed."""
        answers = self["a"].user.ok(f"POST /{self.scheme}/batch-sign", {"sign_requests": bodies, **common})
        for body, answer in zip(bodies, answers, strict=True):
            if "Error" not in answer:
                self.verify(body, answer["Signature"])
        return [answer.get("Error") for answer in answers]

    def begin(self, body: Body, at: str = "a", prefer: str = "respond-async") -> "OpenCall":
        """Make an asynchronous call."""
        answer = self.ask(body, at, prefer=prefer)
        assert answer.status == 202, answer.body
        return OpenCall(self, at, body, answer.body["operation_id"])

    def events(self, name: str, action: str, body: Body) -> list[Body]:
        """Return a vertex's events with this action about a request's digest."""
        path, found, after = f"/audit/events?subject={self[name].key_id}&action={action}&limit=1000", [], ""
        while True:
            page = self[name].admin.ok(f"GET {path}{after}")
            found += [event for event in page["results"] if event["data"].get("digest") == digest_of(body)]
            if page["next"] is None:
                return found
            after = f"&after={page['next']}"

    def attempts(self, body: Body, at: str = "a") -> list[str]:
        """Return the peers that the initiator has invited to each room of a request."""
        return ["".join(event["data"]["peers"]) for event in self.events(at, "sign.requested", body)]

    def rooms(self, body: Body) -> list[str]:
        """Return the rooms in which a has tried to sign a request."""
        return [event["data"]["room"] for event in self.events("a", "sign.requested", body)]

    def released(self, body: Body) -> str:
        """Return the vertices whose signature shares for a request have left."""
        return "".join(name for name in self.parties if self.events(name, "sign.released", body))


@dataclass
class OpenCall:
    """An asynchronous call for one signature, which the vertex `at` has accepted."""

    wallet: Wallet
    at: str
    body: Body
    id: str

    @property
    def operation(self) -> Body:
        return dict(self.wallet[self.at].user.ok(f"GET /operations/{self.id}"))

    def end(self) -> Body | None:
        """Wait for the end of the call. Return its error, or None if it has a valid signature."""
        until(lambda: self.operation["state"] == "pending", False)
        operation = self.operation
        if operation["state"] == "done":
            self.wallet.verify(self.body, operation["result"])
            return None
        return dict(operation["error"])

    def error(self) -> Body:
        """Wait for the end of the call, which must fail, and return its error."""
        error = self.end()
        assert error is not None
        return error


def confirm_deletions(key: Wallet, names: str) -> None:
    """Give the key a policy that confirms deletions at these vertices. Under other policies, operators must."""
    for name in names:
        party = key[name]
        policy = create_policy(party.admin, confirms_deletion=True)
        party.admin.ok(route("attach-policy-to-key"), {"key_id": party.key_id, "policy_id": policy})


def digest_of(body: Body) -> str:
    """Return the digest (hex) by which events and errors name a request."""
    message = bytes.fromhex(body["msg"])
    is_keccak = body.get("hash_algo") == "keccak256"
    return (keccak.new(data=message, digest_bits=256) if is_keccak else hashlib.sha256(message)).hexdigest()


def outcomes(error: Body) -> dict[str, str]:
    """Return what each peer did, from the body of an error."""
    return {peer["name"]: peer["outcome"] for peer in error["peers"]}
