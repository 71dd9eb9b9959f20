"""The SQL of the schedule. It reads only the shares that are old enough, through the indexes `share_in_use_by_…`."""

from datetime import timedelta
from uuid import UUID

from vertex.postgres.rows import fetch

STEP = timedelta(seconds=14)  # a share is due up to 255 steps early, by the first byte of its id

# The shares in use whose schedule has ended before now plus the first two parameters, with their last tries.
# `OFFSET 0` keeps the outer conditions away, with which PostgreSQL would choose an index of all shares.
_OLD_ENOUGH = """
    (SELECT share.* FROM keys_policy AS policy,
            LATERAL (SELECT refresh_every_days * interval '24 hours' AS period) AS schedule,
            LATERAL ((SELECT id, identity_id, state, created_at + period AS ends FROM keys_keyshare
                      WHERE policy_id = policy.id AND state IN ('active', 'retiring')
                        AND created_at <= now() + %s - period OFFSET 0)
                      UNION ALL
                     SELECT owned.* FROM keys_apiuser AS owner,
                            LATERAL (SELECT id, identity_id, state, created_at + period FROM keys_keyshare
                                      WHERE user_id = owner.id AND state IN ('active', 'retiring')
                                        AND created_at <= now() + %s - period OFFSET 0) AS owned
                      WHERE default_policy_id = policy.id) AS share
      WHERE refresh_every_days IS NOT NULL) AS share
    LEFT JOIN peers_refreshtry AS try ON try.key_id = share.identity_id AND try.share_id = share.id
"""
_DUE = f"""
    SELECT DISTINCT share.id, again_at FROM {_OLD_ENOUGH}
     WHERE state = 'active' AND ends - get_byte(uuid_send(share.id), 0) * %s <= now()
       AND (again_at IS NULL OR again_at <= now())
     ORDER BY again_at NULLS FIRST, share.id LIMIT %s
"""  # noqa: S608
_OVERDUE = f"SELECT coalesce(cause, 'waiting'), count(DISTINCT share.id) FROM {_OLD_ENOUGH} GROUP BY 1"  # noqa: S608


def due_shares(limit: int) -> list[UUID]:
    """Return the shares to try now. Each vertex has other ids, and so works through a backlog in another order."""
    return [share_id for share_id, _ in fetch(_DUE, [255 * STEP, 255 * STEP, STEP, limit])]


def overdue_by_cause(grace: timedelta) -> dict[str, int]:
    """Return the numbers of keys whose schedule has ended longer ago than this, by `RefreshTry.Cause`."""
    return {row[0]: row[1] for row in fetch(_OVERDUE, [-grace, -grace])}
