"""The SQL by which a call reads its policies, and reads and raises the counts of their rules.

Times are Unix seconds. A mark is the hash by which a rule recognises a repeated signature (`counts.Usage.mark`).
"""

import json
from collections.abc import Mapping, Sequence
from datetime import datetime
from uuid import UUID

from keys.models import Policy, Rule
from vertex.postgres.rows import execute, execute_later, fetch, fetch_each
from vertex.queries import row_queue

# The weakest lock suffices, because `user_policy_set` takes the strongest.
_LOCK_USER = "SELECT default_policy_id FROM keys_apiuser WHERE id = %s FOR KEY SHARE"
# PostgreSQL reuses its plan for `IN`, but not for `= ANY`.
_BOTH = "policy.id IN (%s, (SELECT default_policy_id FROM keys_apiuser WHERE id = %s))"
_LOCK_POLICIES = f"""
    SELECT {row_queue("id", shared=True)} FROM keys_policy AS policy WHERE {_BOTH} ORDER BY name FOR SHARE
"""  # noqa: S608 - all parts are constants
_KNOWN = "SELECT amount FROM keys_countedrequest WHERE mark = %s AND ends > %s"
# One snapshot must show both. Otherwise an equal request could commit in between, and count against its repetition.
_COUNTED = f"""
    SELECT ({_KNOWN}), (SELECT amount FROM keys_rulecount WHERE rule_id = %s AND subject = %s AND period = %s)
"""  # noqa: S608 - both parts are constants
# All marks are locked before the first count, and both in a fixed order, so that two calls can't deadlock.
# `first` returns the marks that add something. A live mark keeps its smaller amount, because only RETURNING sees what a
# simultaneous call has stored. So a returned amount below `largest` was counted before, and any other is new.
_USE_UP = """
    WITH usage AS (
        SELECT decode(hex, 'hex') AS mark, * FROM json_to_recordset(%s::json)
            AS given (hex text, rule_id uuid, subject text, period bigint, ends bigint, amount numeric, largest numeric)
    ), first AS (
        INSERT INTO keys_countedrequest AS known (mark, ends, amount)
        SELECT mark, %s, largest FROM usage WHERE hex <> '' ORDER BY mark
        ON CONFLICT (mark) DO UPDATE
           SET ends = CASE WHEN known.ends <= %s THEN excluded.ends ELSE known.ends END,
               amount = CASE WHEN known.ends <= %s THEN excluded.amount ELSE known.amount END
         WHERE known.ends <= %s OR known.amount < excluded.amount
        RETURNING mark, amount AS stored
    ), total AS (
        INSERT INTO keys_rulecount AS counted (rule_id, subject, period, ends, amount)
        SELECT rule_id, subject, period, ends, sum(amount - CASE WHEN stored < largest THEN stored ELSE 0 END)
          FROM usage LEFT JOIN first USING (mark) WHERE amount IS NOT NULL AND (hex = '' OR stored IS NOT NULL)
         GROUP BY rule_id, subject, period, ends ORDER BY rule_id, subject, period
        ON CONFLICT (rule_id, subject, period) DO UPDATE SET amount = counted.amount + excluded.amount
        RETURNING rule_id, subject, amount
    )
    SELECT mark, NULL, NULL, stored FROM first UNION ALL SELECT NULL, rule_id, subject, amount FROM total
"""


def lock_user(user_id: UUID) -> UUID | None:
    """Keep a user from getting another default policy until the commit. Return the id of the present one."""
    default: UUID | None
    [(default,)] = fetch(_LOCK_USER, [user_id])
    return default


def lock_policies_later(policy_id: UUID | None, user_id: UUID) -> None:
    """Keep this policy and the user's default policy as they are until the commit."""
    # Separate statements, because none can see what was committed while it waited for a lock.
    execute_later(_LOCK_USER, [user_id])
    execute_later(_LOCK_POLICIES, [policy_id, user_id])


def rules_of_policies(policy_id: UUID | None, user_id: UUID) -> list[tuple[Policy, Rule, datetime]]:
    """Return each rule of this policy and of the user's default policy, with its policy and the database's time.

    They are ordered by the names of policy and rule.
    """
    query = f"""
        SELECT {{policy}}, {{rule}}, statement_timestamp() FROM keys_policy AS policy
          JOIN keys_policy_rules AS held ON held.policy_id = policy.id
          JOIN keys_rule AS rule ON rule.id = held.rule_id
         WHERE {_BOTH} ORDER BY policy.name, rule.name
    """  # noqa: S608 - the condition is a constant
    return fetch(query, [policy_id, user_id], policy=Policy, rule=Rule)


def all_allow(action: str, policy_id: UUID | None, user_id: UUID) -> bool:
    """Return whether there is this policy or a default policy of the user, and each of them allows an action."""
    query = f"SELECT bool_and(allows @> %s::jsonb) FROM keys_policy AS policy WHERE {_BOTH}"  # noqa: S608 - a constant
    [(is_allowed,)] = fetch(query, [json.dumps([action]), policy_id, user_id])
    return bool(is_allowed)


def has_waiver_for(peer: str, policy_id: UUID | None, user_id: UUID) -> bool:
    """Return whether this policy or the user's default policy has the peer among its callers, and has the waiver."""
    query = """
        SELECT FROM keys_policy WHERE id IN (%s, (SELECT default_policy_id FROM keys_apiuser WHERE id = %s))
           AND callers_sign_anything AND callers @> %s::jsonb
    """
    return bool(execute(query, [policy_id, user_id, json.dumps([peer])]))


def is_counted(mark: bytes, now: int) -> bool:
    """Return whether a request with this mark was counted, and its record has not ended."""
    return bool(execute(_KNOWN, [mark, now]))


def copy_mark(marks: list[bytes], *, to: bytes, now: int) -> None:
    """Copy the record with the largest amount among these marks. Do nothing if none of them is counted."""
    query = """
        INSERT INTO keys_countedrequest (mark, ends, amount) SELECT %s, ends, amount FROM keys_countedrequest
         WHERE mark = ANY(%s::bytea[]) AND ends > %s ORDER BY amount DESC LIMIT 1 ON CONFLICT DO NOTHING
    """
    execute(query, [to, marks, now])


def read_counts(wanted: Sequence[tuple[bytes, int, UUID, str, int]]) -> list[tuple[int | None, int]]:
    """Return for each mark, time, rule, subject and period the mark's amount and the rule's count, in one round trip.

    The amount is None unless `is_counted`.
    """
    found = fetch_each(_COUNTED, wanted) if wanted else []
    # Both as int, because a sum of Decimals would be rounded to 28 digits.
    return [(None if stored is None else int(stored), int(counted or 0)) for [(stored, counted)] in found]


def add_to_counts(
    usages: Sequence[Mapping[str, str | int]], *, now: int, marks_end: int
) -> tuple[set[bytes], dict[tuple[UUID, str], int]]:
    """Record marks, and count what is no repetition. Return the marks of that, and the totals by rule and subject.

    A usage has `hex`, its mark, which is unique or empty. One that counts also has `rule_id`, `subject`, `period`,
    `ends` and `amount`. `largest` is that amount if only the largest one of its mark counts, and otherwise 0.
    The rows stay locked until the commit.
    """
    found = fetch(_USE_UP, [json.dumps(usages), marks_end, now, now, now])
    stored = {mark: int(amount) for mark, _, _, amount in found if mark is not None}
    for usage in usages:
        if (mark := bytes.fromhex(str(usage["hex"]))) in stored and stored[mark] < int(usage["largest"]):
            execute_later("UPDATE keys_countedrequest SET amount = %s WHERE mark = %s", [str(usage["largest"]), mark])
    return set(stored), {(rule, subject): int(total) for _, rule, subject, total in found if rule is not None}


def amounts_of(marks: list[bytes], now: int) -> dict[bytes, int]:
    """Return the amounts of those marks that are counted."""
    query = "SELECT mark, amount FROM keys_countedrequest WHERE mark = ANY(%s::bytea[]) AND ends > %s"
    return {mark: int(amount) for mark, amount in fetch(query, [marks, now])}


def lock_mark(mark: bytes, ends: int) -> None:
    """Lock a mark until the commit, also if it has no record yet."""
    query = """
        INSERT INTO keys_countedrequest (mark, ends) VALUES (%s, %s)
        ON CONFLICT (mark) DO UPDATE SET ends = excluded.ends
    """
    execute(query, [mark, ends])


def common_inputs(inputs: list[bytes], now: int) -> dict[bytes, frozenset[bytes]]:
    """Return the marks of all common inputs of each slot that has one of these inputs."""
    query = """
        SELECT slot, array_agg(mark) FROM keys_countedrequest WHERE slot IN (
            SELECT slot FROM keys_countedrequest WHERE mark = ANY(%s::bytea[]) AND ends > %s
        ) GROUP BY slot
    """
    return {slot: frozenset(marks) for slot, marks in fetch(query, [inputs, now])}


def set_common_inputs(slot: bytes, inputs: list[bytes], ends: int) -> None:
    """Replace the marks of a slot's common inputs."""
    execute("DELETE FROM keys_countedrequest WHERE slot = %s AND mark <> ALL(%s::bytea[])", [slot, inputs])
    query = """
        INSERT INTO keys_countedrequest AS known (mark, slot, ends) SELECT unnest(%s::bytea[]), %s::bytea, %s::bigint
        ON CONFLICT (mark) DO UPDATE SET slot = excluded.slot, ends = greatest(known.ends, excluded.ends)
    """
    execute(query, [inputs, slot, ends])
