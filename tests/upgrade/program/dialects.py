"""The calls that the releases' clients spell differently."""

import json
from dataclasses import asdict
from datetime import datetime

from vertex_client import Vertex, VertexError


class Approvals:
    """The client of 24741f1: answers about policies are dicts, and calls wait as approvals."""

    STATES = {"open": "pending", "approved": "approved", "denied": "denied"}
    moves = False

    def field(self, answer, name):
        return answer[name]

    def waiting_calls(self, vertex):
        """Return the id and the state of each signature that needed an operator, by its message."""
        rows = vertex.approvals(limit=100)["results"]
        return {bytes.fromhex(row["request"]["msg"]): (row["approval_id"], row["state"]) for row in rows}

    def approve(self, vertex, call_id):
        return vertex.approve(approval_id=call_id, reason="known payment")["state"]

    def deny(self, vertex, call_id):
        return vertex.deny(approval_id=call_id, reason="unknown payment")["state"]

    def backup(self, vertex, key, key_id):
        return vertex.backup_share(key.scheme, key_id)

    def reload(self, quorum, key):
        return quorum.look(key)


class Decisions:
    """The clients since 15820cbd: all answers are typed, calls wait as decisions, and keys can move."""

    STATES = {"open": "proposed", "approved": "taken", "denied": "rejected"}
    moves = True

    def field(self, answer, name):
        return getattr(answer, name)

    def waiting_calls(self, vertex):
        rows = [row for row in vertex.each(Vertex.decisions()) if row.kind == "call"]
        return {bytes.fromhex(row.statement["request"]["msg"]): (row.decision_id, row.state) for row in rows}

    def approve(self, vertex, call_id):
        return vertex.approve(decision_id=call_id, reason="known payment").state

    def deny(self, vertex, call_id):
        return vertex.reject(decision_id=call_id, reason="unknown payment").state

    def backup(self, vertex, key, key_id):
        try:
            vertex.backup_share(key.scheme, key_id)
        except VertexError as waiting:
            vertex.approve(waiting.decision_id)
        return vertex.backup_share(key.scheme, key_id)

    def reload(self, quorum, key):
        return quorum.reload(key)

    def proof(self, quorum, name):
        """Return the text that `vertex-client proof` writes. The release's lock file lacks that command's packages."""

        def plain(value):
            return value.isoformat() if isinstance(value, datetime) else asdict(value)

        return "".join(json.dumps(entry, default=plain, ensure_ascii=False) + "\n" for entry in quorum.proof(name))
