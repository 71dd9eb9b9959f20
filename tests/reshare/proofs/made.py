"""Proofs of a simulated reshare in which d replaces c. Tests have all keys, and so can let any party lie."""

from datetime import UTC, datetime

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from msgspec import msgpack

from audit import declarations
from keys.cards.signed import parse_card
from keys.receipts import signed
from mpc.reshare import verify_preimage
from peers.own_keys import OwnKeys
from reshare.proofs import lines, outcomes
from reshare.proofs.reading import read
from reshare.proofs.rendering import as_lines
from reshare.proofs.report import report_of
from tests.mpc.simulator import identity
from tests.reshare.attempts import public, simulated_reshare

NOW = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
VERTICES = {name: ec.derive_private_key(ord(name), ec.SECP256R1()) for name in "abcdx"}
CARDS = {parse_card(OwnKeys.of(VERTICES[name]).card(name)).digits: name for name in "abcd"}
RECORD = outcomes.DecisionRecord("salt", "move", True, "operator:ann", "operator:bob", NOW, "11" * 32)


class Made:
    """One attempt. A new `number` gives another attempt to replace the same shares."""

    def __init__(self, number=0):
        self.preimage = simulated_reshare("abd", 2, number)[1][public("a")].preimage
        self.about = verify_preimage(self.preimage)

    def outcome(self, name, vertex=None, signs_receipts=False):
        """Return an outcome. Without `signs_receipts`, its receipt needs no signature of the vertex."""
        key = VERTICES[vertex or name]
        payload, signature = outcomes.issue(key, party=public(name), rid=self.about.rid, records=[RECORD])
        if not signs_receipts:
            fields = msgpack.decode(payload)
            payload = msgpack.encode({field: fields[field] for field in ("vertex", "decisions")})
            signature = key.sign(outcomes._message(public(name), self.about.rid, payload), ec.ECDSA(SHA256()))
        return [payload, signature]

    def receipt(self, name, kind="DELETED", k=1, **body):
        about = {"subject": self.about.rid, "gid": self.about.old.gid, "k": k, "digest": self.about.digest}
        body = {"time": NOW.isoformat(), "outcome": self.outcome(name), declarations.UNCOPIED: True} | body
        return signed.issue(identity(name), kind=kind, **about, body=body)

    def declared(self, name, kind, serial=1, new=False, **fields):
        gid = self.about.gid_new if new else self.about.old.gid
        declaration = declarations.Declaration(party=public(name), gid=gid, kind=kind, since=1, serial=serial, **fields)
        return declarations.issue(identity(name), declaration)

    def held(self, name, kind, new=False, is_old=True, lost_at=None):
        gid = self.about.gid_new if new else self.about.old.gid
        return lines.Held(public(name).hex(), gid.hex(), kind, is_old, NOW, lost_at)

    def proof(self, *receipts, erased="abc", declared=(), held=()):
        """Return a proof with these further receipts."""
        key, names = self.about.public_key.hex(), {public(name).hex(): name for name in "abcd"}
        every = [each.hex() for each in (*map(self.receipt, erased), self.receipt("d", "STORED"), *receipts)]
        disclosed = {public("d").hex(): [RECORD]}
        return lines.encode(
            [
                lines.Start("vertex-moves/2", "d", NOW, "all keys"),
                lines.KeyLine(key, "wallet", names, [each.hex() for each in declared], list(held)),
                lines.ReshareLine(key, self.about.rid.hex(), "clean", NOW, self.preimage.hex(), every, disclosed),
            ]
        )


def verdict_on(proof):
    """Return whether the cards of a to d prove that all is settled, and the report's text."""
    report = report_of(read(proof), CARDS)
    return report.is_settled and not report.unproven, "\n".join(as_lines(report))
