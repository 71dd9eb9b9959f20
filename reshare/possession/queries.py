"""The SQL of proofs of possession. Each key of an aborted move runs it hundreds of times, so it avoids the ORM."""

from collections.abc import Collection
from typing import Any
from uuid import UUID

from audit.models import Holding
from reshare.models import ProofChallenge, ShareReport
from vertex.postgres.rows import execute, fetch, insert_if_new, select, update


def reports_about(*gids: bytes) -> list[ShareReport]:
    """Return the reports about the shares of these generations."""
    return select(ShareReport, "gid = ANY(%s) ORDER BY party", [list(gids)])


def report_of(gid: bytes, party: bytes) -> ShareReport:
    """Return the report about one share, or an empty one that is not stored."""
    return next(iter(select(ShareReport, "gid = %s AND party = %s", [gid, party])), None) or ShareReport()


def lock_report(gid: bytes, party: bytes) -> ShareReport:
    """Lock and return the report about one share. Create it if there is none."""
    locked = "gid = %s AND party = %s FOR UPDATE"
    if not (found := select(ShareReport, locked, [gid, party])):
        insert_if_new(ShareReport(gid=gid, party=party))
        found = select(ShareReport, locked, [gid, party])
    return found[0]


def update_report(report: ShareReport, fields: dict[str, Any]) -> None:
    update(ShareReport, "id = %s", [report.id], fields)


def holdings_about_losses(origins: Collection[bytes]) -> list[Holding]:
    """Return the holdings of these generations that still count, and are recorded as lost or restored."""
    condition = "origin = ANY(%s) AND ended_at IS NULL AND (lost_at IS NOT NULL OR kind = 'restored')"
    return select(Holding, condition, [list(origins)], without="declaration")


def challenges_at(key_id: UUID, subject: bytes) -> list[ProofChallenge]:
    """Return the challenges about one generation that a party of this vertex has stored."""
    return select(ProofChallenge, "identity_id = %s AND subject = %s ORDER BY id", [key_id, subject])


def replace_challenge(key_id: UUID, subject: bytes, party: bytes, *, serial: int, message: bytes) -> bool:
    """Store another party's challenge without any answers, unless a later one is known. Return whether it is new."""
    insert_if_new(ProofChallenge(identity_id=key_id, subject=subject, party=party))
    condition = "identity_id = %s AND subject = %s AND party = %s AND serial < %s"
    fields = {"serial": serial, "message": message, "answer": None, "other_answers": {}, "carried_answers": {}}
    return bool(update(ProofChallenge, condition, [key_id, subject, party, serial], fields))


def receipts_about_share(gid: bytes, party: bytes, kinds: Collection[str]) -> list[bytes]:
    """Return a party's encoded receipts from the attempts that have made a generation, or that replace it."""
    query = """
        SELECT encoded FROM keys_receipt
         WHERE party = %s AND kind = ANY(%s)
           AND gid = ANY(ARRAY(SELECT gid FROM reshare_reshare WHERE new_gid = %s) || %s::bytea)
    """
    return [encoded for (encoded,) in fetch(query, [party, list(kinds), gid, gid])]


def count_response(vertex: str) -> None:
    """Add one to a vertex's `ResponseCount`."""
    query = """
        INSERT INTO reshare_responsecount AS counted (vertex, number) VALUES (%s, 1)
            ON CONFLICT (vertex) DO UPDATE SET number = counted.number + 1
    """
    execute(query, [vertex])
