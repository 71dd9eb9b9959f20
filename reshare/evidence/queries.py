"""The SQL of the evidence that a pass of the commit rule reads: descriptions of attempts, challenges and reports."""

import json
from collections.abc import Collection, Iterable, Sequence
from typing import Any, TypeVar
from uuid import UUID

from audit.models import Decision, Holding
from keys.models import KeyShare, PartyIdentity, Statement
from reshare.models import ProofChallenge, ShareReport
from vertex.postgres.rows import attach, execute, execute_later, fetch, insert_if_new, new, select, update, update_later

M = TypeVar("M", ShareReport, ProofChallenge)


def statements_with_digest(digest: bytes) -> list[Statement]:
    """Return the stored descriptions that have this digest."""
    return select(Statement, "digest = %s", [digest])


def preimages_accepted_or_first(rids: Iterable[bytes]) -> dict[bytes, bytes]:
    """Return, by `rid`, the description whose digest is in the attempt's row, else the first that was stored."""
    query = """
        SELECT DISTINCT ON (subject) subject, preimage FROM keys_statement AS known WHERE subject = ANY(%s::bytea[])
         ORDER BY subject, EXISTS (SELECT FROM reshare_reshare WHERE rid = subject AND digest = known.digest) DESC, id
    """
    return dict(fetch(query, [list(rids)]))


def attempts_that_made(gid: bytes) -> list[bytes]:
    """Return the `rid` of each attempt whose new shares are this generation."""
    made = fetch("SELECT DISTINCT rid FROM reshare_reshare WHERE new_gid = %s", [gid])
    return [bytes(rid) for (rid,) in made if rid is not None]


def reports_about(gids: Collection[bytes]) -> list[ShareReport]:
    """Return the reports about the shares of these generations."""
    return select(ShareReport, "gid = ANY(%s::bytea[])", [list(gids)])


def report_of(gid: bytes, party: bytes) -> ShareReport:
    """Return the report about one share, or an empty one that is not stored."""
    found = select(ShareReport, "gid = %s AND party = %s", [gid, party])
    return found[0] if found else new(ShareReport, gid=gid, party=party)


def lock_report(gid: bytes, party: bytes) -> ShareReport:
    """Lock and return the report about one share. Create it if it is missing."""
    return _select_or_insert(new(ShareReport, gid=gid, party=party), "gid = %s AND party = %s FOR UPDATE", [gid, party])


def _select_or_insert(row: M, condition: str, parameters: Sequence[Any]) -> M:
    """Return the stored row that meets a condition, or else insert this one and return it."""
    while not (found := select(type(row), condition, parameters)):
        if insert_if_new(row):
            return row
    return found[0]


def save_later(row: ShareReport | ProofChallenge, names: Collection[str]) -> None:
    """Store these fields of a row, with the transaction's next statement."""
    update_later(row, {name: getattr(row, name) for name in sorted(names)})


def challenges_about(key_id: UUID, subject: bytes) -> list[ProofChallenge]:
    """Return each party's newest challenge about a subject, as one party of this vertex knows it."""
    return select(ProofChallenge, "subject = %s AND identity_id = %s", [subject, key_id])


def challenge_of(key_id: UUID, subject: bytes, party: bytes) -> ProofChallenge:
    """Return the row for one party's challenges. Create it if it is missing."""
    row = new(ProofChallenge, identity_id=key_id, subject=subject, party=party)
    return _select_or_insert(row, "subject = %s AND identity_id = %s AND party = %s", [subject, key_id, party])


def replace_challenge(row: ProofChallenge, serial: int, message: bytes) -> bool:
    """Store another party's challenge, and drop the answers to its last one. Return False unless it is newer."""
    fields: dict[str, Any] = {"message": message, "answer": None, "other_answers": {}, "carried_answers": {}}
    return bool(update(ProofChallenge, "id = %s AND serial < %s", [row.id, serial], fields | {"serial": serial}))


def await_answers(row: ProofChallenge, serial: int, holders: dict[str, str]) -> None:
    """Add holders to a challenge's `unanswered`, unless a later one is noted. Those that it has keep their times."""
    statement = """
        UPDATE reshare_proofchallenge SET noted_serial = %s, unanswered = %s::jsonb || unanswered
         WHERE id = %s AND noted_serial < %s
    """
    execute(statement, [serial, json.dumps(holders), row.id, serial])


def stop_awaiting(row: ProofChallenge, holder: str) -> None:
    """Remove one holder from a challenge's `unanswered`. Another worker may be removing another one."""
    execute("UPDATE reshare_proofchallenge SET unanswered = unanswered - %s::text WHERE id = %s", [holder, row.id])


def store_answer(challenge: ProofChallenge) -> None:
    """Store a challenge's `answer` and `paced_until`, unless a newer challenge has replaced it."""
    fields = {"answer": challenge.answer, "paced_until": challenge.paced_until}
    update(ProofChallenge, "id = %s AND serial = %s", [challenge.id, challenge.serial], fields)


def standing_holdings(origins: Collection[bytes]) -> list[Holding]:
    """Return the holdings that still count, of these generations and of their attempts."""
    return select(Holding, "origin = ANY(%s::bytea[]) AND ended_at IS NULL", [list(origins)], without="declaration")


def living_shares_of(gid: bytes, parties: Collection[bytes]) -> list[KeyShare]:
    """Return the shares of a generation that these parties have on this vertex, with their identities."""
    query = """
        SELECT {share}, {identity} FROM keys_keyshare AS share
          JOIN keys_partyidentity AS identity ON identity.id = identity_id
         WHERE gid = %s AND public = ANY(%s::bytea[]) AND state = ANY(%s)
    """
    given = [gid, list(parties), list(map(str, KeyShare.LIVING))]
    found = fetch(query, given, share=KeyShare, identity=PartyIdentity)
    for share, identity in found:
        attach(share, identity=identity)
    return [share for share, _ in found]


def receipts_of_holder(gid: bytes, party: bytes, kinds: Sequence[str]) -> list[bytes]:
    """Return a party's receipts about the attempts that have made a generation, or replace it."""
    query = """
        SELECT encoded FROM keys_receipt WHERE party = %s AND kind = ANY(%s)
           AND gid = ANY(ARRAY(SELECT gid FROM reshare_reshare WHERE new_gid = %s) || %s::bytea)
    """
    return [encoded for (encoded,) in fetch(query, [party, list(kinds), gid, gid])]


def count_response_later(vertex: str) -> None:
    """Add one to a vertex's `ResponseCount`, with the transaction's next statement."""
    statement = """
        INSERT INTO reshare_responsecount AS counted (vertex, number) VALUES (%s, 1)
            ON CONFLICT (vertex) DO UPDATE SET number = counted.number + 1
    """
    execute_later(statement, [vertex])


def proposed_waivers() -> list[Decision]:
    """Return the waivers that wait for a second operator."""
    return select(Decision, "kind = 'waive' AND state = 'proposed'", [])
