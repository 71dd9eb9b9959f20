"""The reader of a share backup, which can sign as its party in all later generations."""

import time

from audit import declarations
from audit.declarations import Declaration
from keys.exports.backup import parse_content
from keys.receipts import vertex_signatures
from mpc.identity import Identity
from reshare.engine.executor import advance
from reshare.evidence.preimages import stored_preimage
from reshare.ledger.entries import LedgerEntry
from reshare.ledger.intake import take
from reshare.models import Reshare
from vertex.kits.backup_container import Container


class Reader:
    """The reader of a new backup of a."""

    def __init__(self, sites):
        content, share = parse_content(Container.parse(sites.back_up("a")).body)
        self.sites, self.identity, self.gid = sites, Identity(content.identity), share.gid

    def declaration(self, **fields):
        time.sleep(0.002)  # serials are milliseconds
        about = {"party": self.identity.public, "gid": self.gid, "kind": "backup", "since": 1}
        return declarations.issue(self.identity, Declaration(**about | {"serial": int(time.time() * 1e3) - 1} | fields))

    def declare(self, names, **fields):
        self.send(names, LedgerEntry(self.gid, declarations=[self.declaration(**fields)]))

    def sign(self, names, *kinds, signer=None, **body):
        """Send receipts about the last attempt that b knows."""
        self.sites.become("b")
        row = Reshare.objects.latest("created_at")
        about = {"subject": row.rid, "gid": row.gid, "k": row.k, "digest": row.digest, "body": body}
        signed = [vertex_signatures.issue(self.identity, signer, kind=kind, **about) for kind in kinds]
        self.send(names, LedgerEntry(row.gid, stored_preimage(row.rid), signed))

    def send(self, names, entry):
        for name in names:
            self.sites.become(name)
            take([entry], actor="admin")
            self.sites.run_tasks()
            apply_rule()


def apply_rule():
    for party, gid in Reshare.objects.values_list("identity__public", "gid"):
        advance(party, gid)
