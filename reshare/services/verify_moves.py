"""Verification of a file that proves moves of keys. This needs neither Django nor a network.

`vertex-client proof` writes the file. Each line is a JSON object: a move with its decision, or a key with its receipts.
The parties' receipts are signed, decisions are not. So auditors compare the decisions with the event log.

The line of a move states the `format`. Files without it have format 1.
"""

import json
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from audit import chain
from keys.receipts import signed as receipts
from mpc.errors import ProtocolError
from mpc.identity import encode_keygen_id
from mpc.reshare import ReshareStatement, verify_preimage
from mpc.schemes import scheme_of

FORMAT = 1


class NewerProof(Exception):
    """The error for a file in a format that this release doesn't know. The file was not checked."""


class BadProof(ValueError):
    """The error for a file that contradicts itself, or contains an invalid signature."""


class Mismatch(BadProof):
    """The error for moves and keys that don't belong together. A lost line has the same effect."""


@dataclass(frozen=True)
class Decided:
    """A decision about a move, as the file states it. `statement_hash` is also in the event log."""

    move: str
    state: str
    decided_by: str
    statement_hash: str
    all_facts: str  # the hash of the facts about all keys


@dataclass(frozen=True)
class Verdict:
    """The result for one key. `missing`: the parties whose old share may still exist, each with its vertex."""

    name: str
    moved: bool
    missing: tuple[str, ...]


def verify(lines: Iterable[str]) -> tuple[list[Decided], list[Verdict]]:
    """Return all decisions, and a verdict about each key. Raise BadProof if the file is not correct, or NewerProof.

    If the same old shares were in several moves, the best proof counts.
    """
    return verify_numbered(enumerate(lines, 1))


def verify_numbered(lines: Iterable[tuple[int, str]]) -> tuple[list[Decided], list[Verdict]]:
    """Do `verify` for lines that come with their numbers."""
    moves: list[tuple[Decided, list[dict[str, Any]]]] = []  # joined files can have a move twice
    facts: dict[str, list[dict[str, Any]]] = {}
    verdicts: dict[str, Verdict] = {}
    stray = ""
    for number, line in lines:
        try:
            entry = json.loads(line)
            _check_format(entry.get("format", "vertex-moves/1"))
            if "key" not in entry:
                facts[entry["move_id"]] = []
                moves.append((_decided(entry["move_id"], entry["decision"]), facts[entry["move_id"]]))
                continue
            shown = entry["key"]["facts"]
            verdict = _verdict(shown, entry["receipts"])
            if entry["move_id"] in facts:
                facts[entry["move_id"]].append(shown)
            else:
                stray = stray or f"line {number}: the line of its move {entry['move_id']!r} is missing"
            # A refresh keeps the parties, so only `gid` tells the shares before it from those after it.
            shares = json.dumps([shown["public_key"], shown["old"], shown["gid"]])
            if shares not in verdicts or len(verdict.missing) < len(verdicts[shares].missing):
                verdicts[shares] = verdict
        except (LookupError, TypeError, AttributeError, ValueError, RecursionError, ProtocolError) as error:
            raise BadProof(f"line {number}: {_cause(error)}") from error
    if stray or not moves:
        raise Mismatch(stray or "it contains no move")
    for decided, shown_facts in moves:
        _check_shown(decided, shown_facts)
    return list(dict.fromkeys(decided for decided, _ in moves)), list(verdicts.values())


def _cause(error: Exception) -> str:
    if isinstance(error, json.JSONDecodeError):
        return f"not valid JSON at column {error.colno} ({error.msg}). A proof has one JSON object a line"
    if isinstance(error, KeyError):
        return f"{error} is missing"
    return "a value has the wrong type" if isinstance(error, TypeError | AttributeError) else str(error)


def _check_shown(decided: Decided, facts: list[dict[str, Any]]) -> None:
    with suppress(ValueError):  # such facts have no hash
        if chain.statement_hash({"keys": facts}).hex() == decided.all_facts:
            return
    raise Mismatch(f"move {decided.move}: operators were not shown exactly these keys")


def _check_format(name: str) -> None:
    found = re.fullmatch(r"vertex-moves/([1-9][0-9]{0,8})", name)
    if not found:
        raise BadProof("its format is not that of a proof of moves")
    if int(found[1]) > FORMAT:
        raise NewerProof(f"it has format {found[1]}, and this release reads format {FORMAT}: upgrade Vertex")


def _decided(move: str, decision: Mapping[str, Any]) -> Decided:
    statement = decision["statement"]
    if chain.statement_hash(statement).hex() != decision["statement_hash"]:
        raise BadProof("the decision's statement does not have the stated hash")
    by = str(decision["decided_by"] or "")
    return Decided(str(move), str(decision["state"]), by, decision["statement_hash"], str(statement["all_facts"]))


def _verdict(facts: Mapping[str, Any], bundle: Mapping[str, Any] | None) -> Verdict:
    name = f"{facts['name']} ({facts['public_key']})"
    vertices = {party: f"{vertex} ({party})" for party, vertex in facts["old"]["parties"].items()}
    if bundle is None or bundle["preimage"] is None:
        return Verdict(name, False, tuple(sorted(vertices.values())))
    attempt = verify_preimage(bytes.fromhex(bundle["preimage"]))
    _check_quorums(attempt, facts)
    signed = [receipts.parse(bytes.fromhex(each)) for each in bundle["receipts"]]
    deleted: dict[int, set[str]] = {}
    for receipt in signed:
        if receipt.kind == receipts.DELETED and (receipt.subject, receipt.digest) == (attempt.rid, attempt.digest):
            deleted.setdefault(receipt.k, set()).add(encode_keygen_id(receipt.party))
    gone = set[str]().union(*deleted.values())
    moved = any(len(parties & vertices.keys()) >= attempt.d for parties in deleted.values())
    return Verdict(name, moved, tuple(sorted(vertices[party] for party in vertices.keys() - gone)))


def _check_quorums(attempt: ReshareStatement, facts: Mapping[str, Any]) -> None:
    """Raise BadProof if the receipts are about another reshare than the operators were shown."""
    for shown, parties, threshold in (
        (facts["old"], attempt.old.identities, attempt.old.t),
        (facts["new"], attempt.new_identities, attempt.new_t),
    ):
        # In a move through one vertex, operators approve the `joining` vertices before these make their parties.
        actual, named = set(map(encode_keygen_id, parties)), shown["parties"].keys()
        joined = actual - named - facts["old"]["parties"].keys()
        if (named | joined, len(joined), shown["threshold"]) != (actual, len(shown.get("joining", ())), threshold):
            raise BadProof(f"{facts['name']} was moved to or from other parties than the operators were shown")
    # A vertex that joins doesn't know the id of the old shares (`gid`).
    public_key = scheme_of(attempt.old.scheme).external_key(attempt.public_key).hex()
    if facts["public_key"] != public_key or (facts["gid"] and facts["gid"] != attempt.old.gid.hex()):
        raise BadProof(f"{facts['name']}: the receipts are about other shares")
