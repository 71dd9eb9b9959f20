"""The rights of the application's database role, which can't change past audit events or table definitions.

Only the role that runs migrations can change them, because it owns the tables.
"""

from audit import queries
from audit.queries import TableAccess

APPEND_ONLY = ("audit_event", "audit_audithead")
_READ_ONLY = ("audit_segment", "django_migrations")


def grant(role: str) -> bool:
    """Grant `role` its rights on every table. Return False if there is no such role, or if it owns the tables."""
    if not queries.is_other_role(role):
        return False
    queries.grant_schema(role)
    for table in queries.table_names():
        queries.grant_table(role, table, _access(table))
    return True


def _access(table: str) -> TableAccess:
    if table in _READ_ONLY:
        return TableAccess.READ
    return TableAccess.APPEND if table in APPEND_ONLY else TableAccess.CHANGE
