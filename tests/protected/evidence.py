"""The stored evidence, what a backup's reader can sign as this vertex's party, and the ways by which both arrive."""

import json
from itertools import product
from typing import get_args

import msgspec
from django.core.files.uploadedfile import SimpleUploadedFile

from audit import declarations
from audit.declarations import AUTOMATIC, Declaration, FileState, FileStatement
from keys import clock
from keys.models import KeyShare, Receipt
from keys.receipts import signed
from keys.shares.copies import declare_copy
from reshare.engine.executor import advance
from reshare.evidence.preimages import stored_preimage
from reshare.ledger import files
from reshare.ledger.entries import GenerationEvidence, LedgerEntry
from reshare.ledger.intake import take_in_worker
from reshare.models import Reshare
from reshare.services.reconcile import reconcile
from tests.protected.requests import ROUTES, fields_of


def declared(identity, gid, **fields):
    """Return a declaration of each kind that replaces all stored ones."""
    now = int(clock.now().timestamp())
    about = {"party": identity.public, "gid": gid, "since": now, "serial": 1000 * (now + 3600)}
    statements = {AUTOMATIC: FileStatement(FileState.DELETED if "destroyed_at" in fields else FileState.READABLE)}
    kinds = get_args(declarations.Kind)
    made = (Declaration(kind=kind, file=statements.get(kind), **about, **fields) for kind in kinds)
    return [declarations.issue(identity, each) for each in made]


def stored(row):
    return list(Receipt.objects.filter(subject=row.rid).values_list("encoded", flat=True))


def attempts(stolen):
    return [(stolen[row.identity.public], row) for row in Reshare.objects.filter(identity__public__in=list(stolen))]


def genuine(stolen):
    for share in KeyShare.objects.all():
        yield from GenerationEvidence(share.identity_id, share.gid).entries()
    yield from (LedgerEntry(row.gid, stored_preimage(row.rid), stored(row)) for row in Reshare.objects.all())


def receipts(*kinds):
    """Return the forger of these receipts about each attempt. They carry the destruction of all copies."""

    def forge(stolen):
        for identity, row in attempts(stolen):
            about = {"subject": row.rid, "gid": row.gid, "k": row.k, "digest": row.digest}
            body = {declarations.FIELD: declared(identity, row.gid, destroyed_at=1), "exports_destroyed": True}
            issued = {each.kind for each in map(signed.parse, stored(row)) if each.party == identity.public}
            forged = [signed.issue(identity, kind=kind, **about, body=body) for kind in kinds or issued]
            yield LedgerEntry(row.gid, stored_preimage(row.rid), stored(row) + forged)

    return forge


def declaring(**fields):
    """Return the forger of declarations about each share."""

    def forge(stolen):
        for share in KeyShare.objects.filter(identity__public__in=list(stolen)):
            origin = share.predecessor.gid if share.state in ("parked", "quarantined") else share.gid
            yield LedgerEntry(origin, declarations=declared(stolen[share.identity.public], share.gid, **fields))

    return forge


EVIDENCE = {
    "the stored evidence": genuine,
    "its receipts, signed anew": receipts(),
    "votes and deletions": receipts(signed.CONFIRMED, signed.DELETED),
    "failures to store": receipts(signed.FAILED),
    "destructions": declaring(destroyed_at=1),
    "the highest count": declaring(count=2**31 - 1),
}


def as_file(entries):
    return {"format": files.FORMAT, "entries": msgspec.to_builtins(entries)}


def ways_in(user, browser):
    """Return a function that sends entries for each way by which evidence arrives, and for each such route."""

    def as_bundles(path):
        def send(entries):
            for entry in (each for each in entries if each.preimage):
                bundle = {"receipts": [each.hex() for each in entry.receipts], "preimage": entry.preimage.hex()}
                rid = signed.parse(entry.receipts[0]).subject.hex()
                user.call(f"POST {path.format(name=rid)}", bundle)

        return send

    def upload(entries):
        file = SimpleUploadedFile("receipts.json", json.dumps(as_file(entries)).encode())
        browser.post("/console/audit/deletion/receipts/", {"file": file})

    found = {"a letter or a room": lambda entries: take_in_worker(entries, actor="peer:b"), "the console": upload}
    for method, path in ROUTES:
        if "entries" in fields_of(method, path):
            found[path] = lambda entries, path=path: user.call(f"POST {path}", as_file(entries)).json()["new"]
        elif "receipts" in fields_of(method, path) and path != "/keys/{key_id}/receipts":  # it takes only STORED
            found[path] = as_bundles(path)
    return found


def send_all(filled, user, browser):
    """Send each kind of evidence by each way. Then make a backup and start the vertex, which must both succeed."""
    ways = ways_in(user, browser)
    evidence = {name: list(forge(filled.stolen)) for name, forge in EVIDENCE.items()}
    for (name, entries), (way, send) in product(evidence.items(), ways.items()):
        with filled.trying(f"{name} by {way}, a backup and a restart"):
            send(entries)
            for row in Reshare.objects.filter(session__finished_at=None).exclude(session=None):
                advance(row.identity.public, row.gid)  # as the session's worker does when it is woken
            filled.settle(uses_keystore=True)
            filled.check(f"{name} by {way}")
            for share in KeyShare.objects.filter(state="active", suspended=""):
                declare_copy(share, "backup")
            reconcile()
