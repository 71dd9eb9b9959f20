"""`python -m tests.house.sql [PATH…]`: prints each line with SQL in the wrong place, and fails if there is one.

SQL belongs in a `queries.py`, where an app names only its own tables and those of the apps below it. Migrations, tests
and the driver are exempt. Without a path, the whole checkout is checked.
"""

import ast
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

CHECKOUT = Path(__file__).resolve().parents[2]
APPS = ["vertex", "audit", "keys", "reshare", "peers", "wallets", "node", "console"]  # from the bottom to the top
ROWS = "vertex.postgres.rows"
RUNS_NOTHING = frozenset({"Sql", "attach", "new", "now_plus"})  # the names in ROWS that every module may import
TAKES_SQL = frozenset({"RawSQL", "SQL", "Sql"})
METHODS = frozenset({"cursor", "extra", "raw"})

# Keywords count only in capitals, and those that a sentence may name count only with what follows them in SQL.
SQL = re.compile(
    r"""
      ^\s*(SELECT|VACUUM|ANALYZE|CHECKPOINT|BEGIN|COMMIT|ROLLBACK)\s*$
    | ^\s*(SELECT|WHERE|AND|OR|VACUUM|ANALYZE|TRUNCATE|GRANT|REVOKE|SHOW|RESET)\s
    | ^\s*SET\s+(LOCAL\s+)?\w+\s*(=|TO\b)
    | \bSELECT\b.*\bFROM\b | \bUPDATE\s.*\sSET\s | \b(INSERT\s+INTO|DELETE\s+FROM|ON\s+CONFLICT)\b
    | \b(CREATE|ALTER|DROP)\s+(TABLE|INDEX|DATABASE|ROLE|SCHEMA|FUNCTION|TRIGGER)\b
    | \b(ORDER|GROUP)\s+BY\b | \bFOR\s+(NO\s+KEY\s+|KEY\s+)?(UPDATE|SHARE)\b
    | \bIS\s+(NOT\s+)?(NULL|TRUE|FALSE|DISTINCT)\b | \bANY\( | \sIN\s+\(
    | ^[\w.]+\s(=|<>|<=?|>=?)\s(%s|'\w*')($|\s+(AND|OR|LIMIT)\b)
    | \b(statement|clock)_timestamp\(\) | \binterval\s'
    """,
    re.VERBOSE | re.DOTALL,
)
TABLE = re.compile(rf"\b({'|'.join(APPS)})_\w+\b(?<!_id)")  # Django names a table after its app, and a column `…_id`


def refused(path: str, source: str) -> list[tuple[int, str]]:
    """Return the line number and the reason of each refusal. `path` is relative to the checkout."""
    file = PurePosixPath(path)
    if {"tests", "migrations"} & set(file.parts) or file.is_relative_to("vertex/postgres"):
        return []
    tree = ast.parse(source)
    return sorted(set(_tables_above(file.parts[0], tree) if file.name == "queries.py" else _sql(tree)))


def _sql(tree: ast.AST) -> Iterator[tuple[int, str]]:
    """Yield each string with SQL, and each import or call that runs SQL."""
    for line, text in _strings(tree):
        if SQL.search(text):
            yield line, f"move this SQL to a queries.py: {' '.join(text.split())[:60]}"
    for node in ast.walk(tree):
        match node:
            case ast.Import() | ast.ImportFrom():
                prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
                for name in (prefix + each.name for each in node.names):
                    module, _, last = name.rpartition(".")
                    if name == ROWS or last == "RawSQL" or (module == ROWS and last not in RUNS_NOTHING):
                        yield node.lineno, f"import {name} only in a queries.py"
            case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)) if name in TAKES_SQL:
                yield node.lineno, f"call {name}() only in a queries.py"
            case ast.Call(func=ast.Attribute(attr=name)) if name in METHODS:
                yield node.lineno, f"call .{name}() only in a queries.py"


def _tables_above(package: str, tree: ast.AST) -> Iterator[tuple[int, str]]:
    """Yield each table of an app above `package`. A package that is no app, such as `cluster`, may name all tables."""
    above = APPS[APPS.index(package) + 1 :] if package in APPS else []
    for line, text in _strings(tree):
        for table in TABLE.finditer(text):
            if table[1] in above:
                yield line, f"{table[0]} belongs to an app above {package}: move the query to that app"


def _strings(node: ast.AST) -> Iterator[tuple[int, str]]:
    """Yield the line number and the text of each string but docstrings. An f-string has `{}` for its expressions."""
    match node:
        case ast.Expr(value=ast.Constant()):
            return
        case ast.Constant(value=str(text)):
            yield node.lineno, text
        case ast.JoinedStr(values=parts):
            yield node.lineno, "".join(str(part.value) if isinstance(part, ast.Constant) else "{}" for part in parts)
            for part in parts:
                if isinstance(part, ast.FormattedValue):
                    yield from _strings(part.value)
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _strings(child)


def main(paths: list[str]) -> int:
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "--", *paths]
    listed = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, check=True).stdout.splitlines()
    names = [name for name in listed if name.endswith(".py") and (CHECKOUT / name).exists()]
    if not names:
        print(f"no Python file is in {' '.join(paths)}: give paths relative to the checkout", file=sys.stderr)
        return 2
    found = [f"{name}:{line}: {why}" for name in names for line, why in refused(name, (CHECKOUT / name).read_text())]
    print(*found, sep="\n", end="\n" if found else "")
    return int(bool(found))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
