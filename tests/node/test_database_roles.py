"""Tests of what `doctor` and `migrate` say about the application's database role."""

import pytest
from django.core.management.sql import emit_post_migrate_signal
from django.db import connection

from audit.grants import grant
from node import doctor
from tests.vertex.servers import application_role, using_database

__all__ = ["application_role"]

# Statements that let members of `{group}` destroy the event log, and those that undo them.
POWERS = {
    "none": ("SELECT", "SELECT"),
    "database": ("ALTER DATABASE {database} OWNER TO {group}", "ALTER DATABASE {database} OWNER TO CURRENT_USER"),
    "schema": ("ALTER SCHEMA public OWNER TO {group}", "ALTER SCHEMA public OWNER TO {schema_owner}"),
    "table": ("ALTER TABLE audit_segment OWNER TO {group}", "ALTER TABLE audit_segment OWNER TO CURRENT_USER"),
    "TRUNCATE": ("GRANT TRUNCATE ON audit_event TO {group}", "SELECT"),
    "all data": ("GRANT pg_write_all_data TO {group}", "SELECT"),
}


@pytest.mark.parametrize("power", POWERS)
def test_doctor_finds_power_over_the_event_log_that_comes_from_a_group(application_role, power):
    (role, url), cursor = application_role, connection.cursor()
    cursor.execute("SELECT nspowner::regrole FROM pg_namespace WHERE nspname = 'public'")
    names = {
        "group": f"{role}_group",
        "database": connection.settings_dict["NAME"],
        "schema_owner": cursor.fetchone()[0],
    }
    give, undo = (statement.format(**names) for statement in POWERS[power])
    grant(role)
    # Without INHERIT the role has none of the group's privileges until it runs SET ROLE.
    cursor.execute(f"ALTER ROLE {role} NOINHERIT; CREATE ROLE {role}_group ROLE {role}; {give}")
    try:
        with using_database(url):
            faults = [fault for fault in doctor.CHECKS["database"]() if "event log" in fault.what]
    finally:
        cursor.execute(f"{undo}; DROP OWNED BY {role}_group; DROP ROLE {role}_group")
    assert [f"{role}_group" in fault.what for fault in faults] == ([] if power == "none" else [True])


def test_doctor_names_the_role_that_lacks_its_rights_and_the_command(application_role, monkeypatch):
    role, url = application_role
    monkeypatch.setattr(doctor, "CHECKS", {name: doctor.CHECKS[name] for name in ("database", "people")})
    with using_database(url):
        [(_, own), (_, other)] = doctor.faults()
    assert f"VERTEX_APP_ROLE={role}" in own.mend
    assert ("vertex grant_app_role" in own.mend, "`database`" in other.mend) == (True, True)


@pytest.mark.parametrize(
    ("role", "warns"), [("missing", True), ("", False), (None, False)], ids=["missing", "none", "owner"]
)
def test_migrate_warns_if_the_role_does_not_exist(db, settings, capsys, role, warns):
    settings.VERTEX_APP_ROLE = connection.connection.info.user if role is None else role
    emit_post_migrate_signal(verbosity=0, interactive=False, db="default")
    warning = capsys.readouterr().err
    assert ("role missing " in warning, "vertex grant_app_role" in warning, bool(warning)) == (warns,) * 3
