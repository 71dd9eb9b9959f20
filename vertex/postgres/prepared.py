"""A connection that runs prepared statements on libpq directly, and can send several of them in one packet.

psycopg's cursors need much more CPU time, and its pipeline mode somewhat more. A statement whose result nobody reads is
sent together with the next one, so an error can surface one statement late, though always before the transaction ends.
psycopg must not prepare statements itself on the same connection, because it sometimes deletes all prepared ones.

We rejected one statement per transaction, which would save a third of a signature's statements but move the order of
its checks into SQL. `enable_seqscan=off` made two console searches slow in a large database.

Stored procedures would duplicate the rules. The only one is `audit_append`, which keeps the event log's lock short.
"""

import re
import select
import struct
from collections.abc import Sequence
from functools import cached_property
from itertools import count
from typing import Any, NamedTuple, NoReturn, Self

import msgspec
import psycopg
from psycopg.adapt import PyFormat, Transformer
from psycopg.conninfo import conninfo_attempts, conninfo_to_dict, timeout_from_conninfo
from psycopg.errors import ReadOnlySqlTransaction, error_from_result
from psycopg.pq import ConnStatus, DiagnosticField, ExecStatus, Format, TransactionStatus
from psycopg.pq.abc import PGresult
from psycopg.types.json import set_json_loads

from vertex.postgres import logins, queries
from vertex.postgres.watch import Watch, is_refusal

MAX_STATEMENTS = 300  # maximum number of prepared statements of a connection; further ones are not prepared
_ARRAYS: dict[type, Any] = {bytes: psycopg.postgres.types["bytea"], str: psycopg.postgres.types["text"]}
_SUCCESS = (ExecStatus.COMMAND_OK, ExecStatus.TUPLES_OK)
PSYCOPGS_OPTIONS = {"autocommit", "context", "cursor_factory", "prepare_threshold", "row_factory"}
_AUTO, _BINARY, _IDLE = PyFormat.AUTO, Format.BINARY, TransactionStatus.IDLE


class ReadOnly(psycopg.OperationalError):
    """The server accepts no changes, as after a failover. Callers treat it like a server that is down."""

    def __init__(self, *other_hosts: Exception) -> None:
        super().__init__("; another host: ".join(["the database is read-only", *map(str, other_hosts)]))


class _Statement(NamedTuple):
    """A prepared statement with its encoded parameters, as libpq takes them, and its error if it finds no row."""

    name: bytes
    values: Any
    formats: Any
    if_no_row: Exception | None = None


class Connection(psycopg.Connection[Any]):
    """psycopg's connection with `run` and `run_later`. Only one thread may use it at a time.

    A call raises OperationalError if the server has abandoned it (`vertex.postgres.watch`), or has become read-only.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._names: dict[tuple[Any, ...], bytes] = {}  # by the statement and its parameters' types
        self.unsent: list[_Statement] = []
        self._watch = Watch()
        self._setup_timeout: float | None = None

    @classmethod
    def connect(cls, conninfo: str = "", **options: Any) -> Self:
        """Return a new connection. If the server refuses the login, try a rotated one (`vertex.postgres.logins`)."""
        try:
            return cls._connect_to_writable(conninfo, **options)
        except psycopg.OperationalError as error:
            if not is_refusal(error) or (login := logins.rotated_login(options)) is None:
                raise
        made = cls._connect_to_writable(conninfo, **options | login)
        logins.keep_login(login)
        return made

    @classmethod
    def _connect_to_writable(cls, conninfo: str, **options: Any) -> Self:
        """Return a new connection. With `target_session_attrs=read-write`, raise ReadOnly if only replicas respond.

        libpq can't choose the writable host, because PgBouncer keeps announcing the role in which it first found its
        server (github.com/pgbouncer/pgbouncer/issues/859). So this asks a session at each address in turn.
        """
        for_psycopg = {name: options.pop(name) for name in PSYCOPGS_OPTIONS & options.keys()}
        for_libpq = conninfo_to_dict(conninfo, **options)
        if for_libpq.get("target_session_attrs") != "read-write":
            return cls._open(for_libpq, for_psycopg, must_write=False)
        errors: list[psycopg.OperationalError] = []
        attempts = conninfo_attempts(for_libpq | {"target_session_attrs": "any"})
        for attempt in attempts:
            # A PgBouncer whose server is down accepts the login, and then lets the first query wait.
            timeout = None if attempt is attempts[-1] else timeout_from_conninfo(attempt)
            try:
                return cls._open(attempt, for_psycopg, must_write=True, timeout=timeout)
            except psycopg.OperationalError as error:
                errors.append(error)
        if len(errors) == 1:
            raise errors[0]
        if any(isinstance(error, ReadOnly) for error in errors):
            raise ReadOnly(*(error for error in errors if not isinstance(error, ReadOnly)))
        raise psycopg.OperationalError("\n".join(map(str, errors)))

    @classmethod
    def _open(
        cls, for_libpq: dict[str, Any], for_psycopg: dict[str, Any], *, must_write: bool, timeout: float | None = None
    ) -> Self:
        """Connect, and set up the session and its watch. Each setup query may take `timeout` seconds."""
        options: dict[str, Any] = for_libpq | for_psycopg | {"autocommit": True}
        made = super().connect(**options)
        made._setup_timeout = timeout
        try:
            made._watch.start(made, for_libpq)
            made._watch.session, is_read_only = queries.begin_session(made)
            if must_write and is_read_only:
                queries.spoil_session(made)
                raise ReadOnly
        except BaseException:
            made.close()
            raise
        made._setup_timeout = None
        made.autocommit = for_psycopg.get("autocommit", False)
        return made

    def wait(self, *args: Any, **kwargs: Any) -> Any:
        """Wait for the server as psycopg does. All calls of its cursors pass through here."""
        kwargs.setdefault("timeout", self._setup_timeout)
        try:
            with self._watch:
                return super().wait(*args, **kwargs)
        except ReadOnlySqlTransaction as error:
            self._leave_read_only_server(error)

    def run(self, sql: str, parameters: Sequence[Any] = ()) -> tuple[int, list[tuple[Any, ...]]]:
        """Run a statement with the parameters for its ``%s``. Return the number of found or changed rows, and the rows.

        Begin a transaction if the connection needs one, as a cursor does. Raise psycopg's errors.
        """
        self._add(sql, parameters)
        result = self._send()[-1]
        return result.ntuples or result.command_tuples or 0, self._rows(result)

    def run_each(self, sql: str, parameters: Sequence[Sequence[Any]]) -> list[list[tuple[Any, ...]]]:
        """Run a query once for each list of parameters, all in one packet. Return the rows of each run."""
        results: list[PGresult] = []
        for number, each in enumerate(parameters, 1):
            self._add(sql, each)
            if number == len(parameters) or not self.unsent[-1].name:
                results += self._send()
        return [self._rows(result) for result in results[-len(parameters) :]]

    def run_later(self, sql: str, parameters: Sequence[Any] = (), if_no_row: Exception | None = None) -> None:
        """Run a statement together with the transaction's next statement or its commit, which also raises its error.

        Outside a transaction, run it now. `if_no_row` is its error if it finds or changes no row.
        """
        self._add(sql, parameters, if_no_row)
        if self.autocommit or not self.unsent[-1].name:
            self._send()

    def cursor(self, *args: Any, **kwargs: Any) -> Any:
        if self.unsent:
            self._send()
        return super().cursor(*args, **kwargs)

    def commit(self) -> None:
        if any(statement.if_no_row for statement in self.unsent):
            raise psycopg.ProgrammingError("run another statement after one with if_no_row, before the commit")
        if self.unsent or self.pgconn.transaction_status != _IDLE:
            self.run("COMMIT")

    def rollback(self) -> None:
        self.unsent.clear()
        if self.pgconn.transaction_status != _IDLE:
            with self._watch:
                self._checked(self.pgconn.exec_(b"ROLLBACK"))

    @cached_property
    def _adapter(self) -> psycopg.abc.Transformer:
        context = super().cursor()  # a cursor has its own copy of the adapters, so Django's stay as they are
        set_json_loads(msgspec.json.decode, context)
        return Transformer(context)

    def _add(self, sql: str, parameters: Sequence[Any], if_no_row: Exception | None = None) -> None:
        """Add a statement to the unsent ones."""
        if not (self.autocommit or self.unsent) and self.pgconn.transaction_status == _IDLE:
            self.unsent.append(_Statement(self._prepare("BEGIN", ()), None, None))
        given, arrays = list(parameters), {}
        for index, value in enumerate(parameters) if list in map(type, parameters) else ():
            if type(value) is list and value and (kind := _ARRAYS.get(type(value[0]))):
                given[index], arrays[index] = _array(value, kind.oid), kind.array_oid
        adapter = self._adapter
        values = adapter.dump_sequence(given, [_AUTO] * len(given))
        types = adapter.types or ()
        if arrays:
            types = tuple([arrays.get(index, oid) for index, oid in enumerate(types)])
        self.unsent.append(_Statement(self._prepare(sql, types), values, adapter.formats, if_no_row))

    def _prepare(self, sql: str, types: tuple[int, ...]) -> bytes:
        """Return the name of the prepared statement. An empty name is valid until the next statement is prepared."""
        name = self._names.get((sql, types))
        if name is None:
            numbers = count(1)
            name = b"vertex_%d" % len(self._names) if len(self._names) < MAX_STATEMENTS or sql == "BEGIN" else b""
            numbered = re.sub("%s", lambda _: f"${next(numbers)}", sql)
            with self._watch:
                self._checked(self.pgconn.prepare(name, numbered.encode(), types))
            if name:
                self._names[sql, types] = name
        return name

    def _rows(self, result: PGresult) -> list[tuple[Any, ...]]:
        if not result.ntuples:
            return []
        self._adapter.set_pgresult(result)
        return self._adapter.load_rows(0, result.ntuples, tuple)

    def _send(self) -> list[PGresult]:
        """Run the unsent statements, and return their results. The server skips all statements after a failed one."""
        statements, self.unsent = self.unsent, []
        try:
            with self._watch:
                results = self._results(statements)
        except BaseException:  # unread results would be taken for those of later statements
            self.pgconn.finish()
            raise
        for statement, result in zip(statements, results, strict=True):
            self._checked(result)
            if statement.if_no_row and not result.command_tuples:
                raise statement.if_no_row
        return results

    def _results(self, statements: list[_Statement]) -> list[PGresult]:
        """Send statements in one packet, and return their results (libpq's manual, "Pipeline Mode")."""
        if len(statements) == 1:
            return [self.pgconn.exec_prepared(*statements[0][:3], _BINARY)]
        server, socket, results = self.pgconn, select.poll(), list[PGresult]()
        server.enter_pipeline_mode()
        for statement in statements:
            server.send_query_prepared(*statement[:3], _BINARY)
        server.pipeline_sync()
        while len(results) <= len(statements):  # one more result marks the end
            while server.is_busy():
                socket.register(server.socket, select.POLLIN | select.POLLOUT * server.flush())
                socket.poll()
                server.consume_input()
            if (result := server.get_result()) is not None:
                results.append(result)
            elif server.status == ConnStatus.BAD:
                raise psycopg.OperationalError(server.get_error_message())
        server.exit_pipeline_mode()
        return results[:-1]

    def _checked(self, result: PGresult) -> PGresult:
        """Return the result of a statement. Raise its error if it failed."""
        if result.status in _SUCCESS:
            return result
        # Errors without a code come from libpq, which may not have marked a lost connection as bad yet.
        if self.pgconn.status == ConnStatus.BAD or not result.error_field(DiagnosticField.SQLSTATE):
            raise psycopg.OperationalError(result.get_error_message())
        error = error_from_result(result)
        if isinstance(error, ReadOnlySqlTransaction):
            self._leave_read_only_server(error)
        raise error

    def _leave_read_only_server(self, error: ReadOnlySqlTransaction) -> NoReturn:
        """Close the connection, and raise the error of a lost one. A new connection can lead to the new primary."""
        self.close()
        raise ReadOnly from error


def _array(items: list[Any], oid: int) -> bytes:
    """Return bytes or texts in PostgreSQL's binary format of arrays. psycopg would escape each item as text."""
    parts = [struct.pack("!5i", 1, 0, oid, len(items), 1)]  # one dimension, no NULL, type, length, first index
    for item in items:
        encoded = item.encode() if isinstance(item, str) else item
        parts += (len(encoded).to_bytes(4), encoded)
    return b"".join(parts)
