"""The lint that keeps SQL in the files named `queries.py`."""

import pytest

from tests.house import sql

SERVICE = "keys/signing/start.py"
REFUSED = {
    "query": (SERVICE, 'run("SELECT id FROM keys_keyshare")'),
    "query without a table": (SERVICE, 'run("SELECT 1")'),
    "query of several lines": (SERVICE, 'query = """\n  WITH a AS (SELECT id\n  FROM b) TABLE a"""'),
    "insertion": (SERVICE, 'run("INSERT INTO keys_stop VALUES (1)")'),
    "update in an f-string": (SERVICE, 'run(f"UPDATE {table} SET {changes}")'),
    "deletion": (SERVICE, 'run("DELETE FROM keys_stop")'),
    "definition": ("cluster/database.py", 'run("CREATE DATABASE {}")'),
    "setting": (SERVICE, 'run(f"SET LOCAL lock_timeout = {wait}")'),
    "condition with a parameter": (SERVICE, 'read("id = %s")'),
    "condition with a value": (SERVICE, "read(\"state = 'joining' AND woken\")"),
    "condition on null": (SERVICE, 'lease.update("sid IS NULL")'),
    "lock that is appended": (SERVICE, 'condition + " FOR UPDATE" * lock'),
    "fragment inside an f-string": (SERVICE, "f\"{condition}{' FOR UPDATE' if lock else ''}\""),
    "expression": (SERVICE, 'Sql("fence + 1")'),
    "function that runs statements": (SERVICE, "from vertex.postgres.rows import attach, fetch as read"),
    "module that runs statements": (SERVICE, "from vertex.postgres import rows"),
    "module by its whole name": (SERVICE, "import vertex.postgres.rows"),
    "import of RawSQL": (SERVICE, "from django.db.models.expressions import RawSQL"),
    "call of RawSQL": (SERVICE, "expressions.RawSQL(text, [])"),
    "raw": (SERVICE, "KeyShare.objects.raw(text)"),
    "extra": (SERVICE, "KeyShare.objects.extra(where=conditions)"),
    "cursor": (SERVICE, "with connection.cursor() as cursor: pass"),
    "table of the next app": ("keys/sessions/queries.py", 'fetch("SELECT FROM reshare_reshare")'),
    "table of a higher app in a list": ("audit/queries.py", 'fetch("SELECT FROM audit_event, keys_keyshare")'),
}
ACCEPTED = {
    "SQL in a queries.py": ("keys/queries.py", "from vertex.postgres.rows import fetch\nfetch('SELECT 1')"),
    "own and lower tables": ("keys/queries.py", 'fetch("SELECT FROM keys_keyshare, audit_event")'),
    "column that is named after a higher app": ("keys/queries.py", 'fetch("SELECT reshare_id FROM keys_stop")'),
    "higher table in a docstring": ("keys/queries.py", '"""Queries that leave out reshare_reshare."""'),
    "any table outside the apps": ("cluster/queries.py", 'fetch("SELECT FROM reshare_reshare")'),
    "migration": ("keys/migrations/0001_initial.py", 'RunSQL("DROP TABLE keys_stop")'),
    "test": ("tests/keys/test_stop.py", 'run("SELECT 1")'),
    "driver": ("vertex/postgres/pool.py", 'run("SELECT 1")'),
    "docstring": (SERVICE, 'def lock():\n    """Lock the row with SELECT id FROM keys_keyshare FOR UPDATE."""'),
    "sentence with the same words": (SERVICE, 'fail("Select a key from the list, or update it and set its name")'),
    "sentence that names keywords": (SERVICE, 'help = "Grant its rights: no UPDATE or DELETE on the log"'),
    "sentence with a placeholder": (SERVICE, 'log.info("the threshold = %s is too low", threshold)'),
    "method of HTTP": (SERVICE, 'send("DELETE", f"DELETE /keys/{key}")'),
    "command of Redis": (SERVICE, 'send("SET", name, value)'),
    "names that run nothing": (SERVICE, "from vertex.postgres.rows import Sql, attach, new, now_plus"),
    "Django's queries": (SERVICE, "KeyShare.objects.select_for_update().filter(state='active').update(name='')"),
    "attributes that are not called": (SERVICE, "page.cursor, response.raw, record.extra"),
}


@pytest.mark.parametrize(("path", "source"), REFUSED.values(), ids=REFUSED)
def test_sql_in_the_wrong_place_is_refused(path: str, source: str) -> None:
    assert [line for line, _ in sql.refused(path, f"import os\n{source}")] == [2]


@pytest.mark.parametrize(("path", "source"), ACCEPTED.values(), ids=ACCEPTED)
def test_other_code_is_accepted(path: str, source: str) -> None:
    assert sql.refused(path, source) == []


def test_path_without_python_files_is_an_error(capsys: pytest.CaptureFixture[str]) -> None:
    assert sql.main(["keys/misspelt"]) == 2
    assert "no Python file is in keys/misspelt" in capsys.readouterr().err
