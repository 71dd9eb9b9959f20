"""Large rules that many keys of a move share, which a request or a decision states only once.

A repetition has the field `same_as` instead of `parameters`: the SHA-256 hash (hex) of the parameters as compact JSON
in UTF-8, with sorted names.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping
from typing import Any

LARGE = 1_000  # parameters with fewer bytes are always written out


class RepeatedRules:
    """The parameters of the rules that some policies write out. Don't change the policies while you use this."""

    def __init__(self, policies: Iterable[Mapping[str, Any]]) -> None:
        self._parameters: dict[str, Any] = {}
        self._sizes: dict[str, int] = {}
        self._hashes: dict[int, tuple[Any, str]] = {}  # by id; holds each object, so that its id is not reused
        self._written: set[str] = set()
        for policy in policies:
            for rule in policy["rules"]:
                if "parameters" in rule:
                    self._hash(rule)

    def knows(self, rule: Mapping[str, Any]) -> bool:
        """Return whether a rule has parameters, or names some that a policy writes out."""
        return self._hash(rule) in self._parameters

    def id_of(self, rule: Mapping[str, Any]) -> str:
        """Return 16 hex digits that are equal for rules of the same kind and parameters, also for a repetition."""
        return hashlib.sha256(f"{rule['kind']}:{self._hash(rule)}".encode()).hexdigest()[:16]

    def size(self, rule: Mapping[str, Any]) -> int:
        """Return the length of a rule's parameters as JSON, in bytes."""
        return self._sizes[self._hash(rule)]

    def whole(self, policy: Mapping[str, Any]) -> dict[str, Any]:
        """Return a policy with all parameters written out."""
        return {**policy, "rules": [self._rule(rule, written=True) for rule in policy["rules"]]}

    def brief(self, policy: Mapping[str, Any]) -> dict[str, Any]:
        """Return a policy with `same_as` in each large rule. Equal policies have equal brief forms."""
        return {**policy, "rules": [self._rule(rule, written=self.size(rule) < LARGE) for rule in policy["rules"]]}

    def once(self, policy: Mapping[str, Any]) -> dict[str, Any]:
        """Return a policy with `same_as` in each large rule that this method has written out before."""
        rules = []
        for rule in policy["rules"]:
            rules.append(self._rule(rule, written=self.size(rule) < LARGE or self._hash(rule) not in self._written))
            self._written.add(self._hash(rule))
        return {**policy, "rules": rules}

    def _rule(self, rule: Mapping[str, Any], *, written: bool) -> dict[str, Any]:
        named = {"name": rule["name"], "kind": rule["kind"]}
        digest = self._hash(rule)
        return named | ({"parameters": self._parameters[digest]} if written else {"same_as": digest})

    def _hash(self, rule: Mapping[str, Any]) -> str:
        if "parameters" not in rule:
            return str(rule["same_as"])
        parameters = rule["parameters"]
        if id(parameters) not in self._hashes:
            text = json.dumps(parameters, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
            encoded = text.encode(errors="surrogatepass")
            digest = hashlib.sha256(encoded).hexdigest()
            self._hashes[id(parameters)] = parameters, digest
            self._parameters.setdefault(digest, parameters)
            self._sizes[digest] = len(encoded)
        return self._hashes[id(parameters)][1]
