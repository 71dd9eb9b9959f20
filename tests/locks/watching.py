"""The hooks that pass each statement of this process to `order` and `protected`, and append the faults to a file."""

import inspect
import threading
from pathlib import Path

from tests.locks.order import Transaction, locks_of
from tests.locks.protected import facts_in

CHECKOUT = f"{Path(__file__).resolve().parents[2]}/"
VARIABLE = "LOCK_ORDER_FAULTS"  # the file's path, for the processes of real vertices


class _Open(threading.local):
    def __init__(self):
        self.blocks = []  # a Transaction for each atomic block, because a savepoint's roll-back frees its locks
        self.counts = []  # for each open block, whether it is among those


def watch(faults):
    """Check all transactions from now on. `faults` is the path of the file."""
    from django.db.backends.utils import CursorWrapper
    from django.db.transaction import Atomic

    from vertex.postgres.prepared import Connection

    thread = _Open()

    def record(sql, parameters, rows=()):
        functions = {frame.f_code.co_name for frame in _frames()}
        for held, table in thread.blocks[-1].run(sql, parameters, rows, functions):
            if place := _place():
                report(f"{table} is locked after {held}: {place}")

    def report(fault):
        with Path(faults).open("a") as file:
            file.write(f"{fault}\n")

    def check_facts(sql):
        for name, fact in facts_in(sql) if isinstance(sql, str) else ():
            if (callers := _callers()) and {fact.function, *fact.others}.isdisjoint(callers):
                report(f"{name} is touched outside {fact.function}: {_place()}")

    def locks(sql):
        return thread.blocks and isinstance(sql, str) and locks_of(sql)

    @_around(Atomic, "__enter__")
    def enter(original, block):
        original(block)
        # A test's own block joins transactions that are separate in production.
        file = inspect.currentframe().f_back.f_back.f_code.co_filename
        is_of_test = block._from_testcase or (file.startswith(f"{CHECKOUT}tests/") and "/tests/locks/" not in file)
        thread.counts.append(not is_of_test)
        if not is_of_test:
            thread.blocks.append(Transaction(*thread.blocks[-1:]))

    @_around(Atomic, "__exit__")
    def leave(original, block, kind, *error):
        if thread.counts and thread.counts.pop():
            inner = thread.blocks.pop()
            if thread.blocks and kind is None:
                thread.blocks[-1] = inner
        return original(block, kind, *error)

    @_around(CursorWrapper, "_execute")
    def execute(original, cursor, sql, parameters, *rest):
        check_facts(sql)
        result = original(cursor, sql, parameters, *rest)
        if locks(sql) and cursor.rowcount > 0:
            found = cursor.pgresult
            values = (found.get_value(row, column) for row in range(found.ntuples) for column in range(found.nfields))
            record(sql, parameters, [each.decode() for each in values if each and len(each) == 36])
        return result

    @_around(Connection, "run")
    def run(original, connection, sql, parameters=()):
        check_facts(sql)
        count, rows = original(connection, sql, parameters)
        if count and locks(sql):
            record(sql, parameters, rows)
        return count, rows

    def unseen(original, connection, sql, parameters=(), *rest, **options):
        check_facts(sql)
        if locks(sql):
            record(sql, parameters)
        return original(connection, sql, parameters, *rest, **options)

    for name in ("run_later", "run_each"):
        _around(Connection, name)(unseen)


def _around(owner, name):
    original = getattr(owner, name)
    return lambda hook: setattr(owner, name, lambda *args, **options: hook(original, *args, **options))


def _frames():
    """Yield the frames on the stack, from the innermost. `traceback.walk_stack` is slow, because it looks up lines."""
    frame = inspect.currentframe().f_back
    while frame is not None:
        yield frame
        frame = frame.f_back


def _callers():
    """Return the product's functions on the stack, or none for a statement of a test, a demo or a migration."""
    found = []
    for frame in _frames():
        file = frame.f_code.co_filename.removeprefix(CHECKOUT)
        is_of_test = not found and file.startswith(("tests/", "cluster/")) and frame.f_globals is not globals()
        if is_of_test or "/migrations/" in file:
            return []
        if not file.startswith(("/", "<", ".", "tests/", "vertex/")):
            found.append(f"{frame.f_globals['__name__']}:{frame.f_code.co_qualname}")
    return found


def _place():
    """Return the product's functions that have led to this statement. It is empty for a test's or a migration's own."""
    frames = [(frame.f_code.co_filename, frame.f_code.co_name) for frame in _frames()]
    if any("/migrations/" in file for file, _ in frames):
        return ""
    ours = [f"{file.removeprefix(CHECKOUT)}:{name}" for file, name in frames if file.startswith(CHECKOUT)]
    return " < ".join(each for each in ours if not each.startswith((".", "tests/", "vertex/", "server/")))
