"""A key whose holders are peers, with the calls that sign through one of them and change their policies."""

import hashlib
import secrets
from dataclasses import dataclass, field
from typing import Any

from tests.cluster.outside import Answer, Party
from tests.cluster.test_compatibility import verify
from tests.cluster.test_contract_policies import add_built_in_rule, create_policy, route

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
            found = party.user.ok(f"POST /{self.scheme}/{what}", {"key_id": party.key_id, **derived})
            public = found.get("pubkey") or found["compressed"]
        verify(self.scheme, public, signature, hashlib.sha256(message).digest() if self.scheme == "ecdsa" else message)


def outcomes(error: Body) -> dict[str, str]:
    """Return what each peer did, from the body of an error."""
    return {peer["name"]: peer["outcome"] for peer in error["peers"]}
