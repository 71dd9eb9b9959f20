"""A rejected reshare cleans up by itself."""

import psycopg

from tests.vertices.outside import key_state, keygen, reshare_of, reshared, sign, until, vote

# Everything for which a vertex would use the relay again because of a reshare.
UNFINISHED = """
    SELECT count(*) FROM reshare_reshare AS attempt JOIN keys_protocolsession AS session ON session.id = session_id
     WHERE attempt.id = %s AND (attempt.ended_at IS NULL OR session.finished_at IS NULL
           OR EXISTS (SELECT FROM audit_holding WHERE origin = attempt.gid AND due_at IS NOT NULL))
"""


def unfinished(vertex, reshare_id):
    with psycopg.connect(vertex.database_url) as database:
        return database.execute(UNFINISHED, [reshare_id]).fetchone()[0]


def test_two_rejections_destroy_the_new_shares_although_the_third_holder_does_nothing(cluster, new_parties):
    old = new_parties(3, "ed25519")
    keygen(old, 2)
    new = reshared(old, 2)
    ids = [reshare_of(party)["reshare_id"] for party in old]
    for party in old[:2]:
        vote(party, "abort")
    until(lambda: [key_state(party, party.key_id) for party in new], ["discarded"] * 3)
    until(lambda: list(map(unfinished, cluster.vertices, ids)), [0] * 3)
    assert [reshare_of(party)["alarms"] for party in old] == [[]] * 3
    sign(old[1:])
