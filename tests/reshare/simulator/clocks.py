"""Simulated clocks for the databases and for Django. No real time enters a history, so it replays exactly."""

from datetime import UTC, datetime, timedelta

from django.db import connection

from vertex.postgres.rows import execute

EPOCH = datetime(2030, 1, 1, tzinfo=UTC)
TICK = 0.004  # seconds that one task takes
_FROM_MICROSECONDS = f"SELECT timestamptz '{EPOCH.isoformat()}' + {{}} * interval '1 microsecond'"
_FUNCTIONS = {
    "clock_timestamp": ("VOLATILE", "nextval('public.clock')"),
    "statement_timestamp": ("STABLE", "pg_sequence_last_value('public.clock')"),
    "now": ("STABLE", "pg_sequence_last_value('public.clock')"),
}


def install_clock():
    """Hide the current database's time functions behind ones that read the sequence `clock`."""
    with connection.cursor() as cursor:
        cursor.execute(f"CREATE UNLOGGED SEQUENCE IF NOT EXISTS public.clock MINVALUE {-(2**62)}")
        for name, (volatility, microseconds) in _FUNCTIONS.items():
            cursor.execute(
                f"CREATE OR REPLACE FUNCTION public.{name}() RETURNS timestamptz LANGUAGE sql {volatility} "
                f"AS $$ {_FROM_MICROSECONDS.format(microseconds)} $$"
            )
        cursor.execute(f'ALTER DATABASE "{connection.settings_dict["NAME"]}" SET search_path = public, pg_catalog')
    connection.close()
    connection.close_pool()


class Clock:
    """The clock of the vertex that runs now. Each reading is a microsecond later than the last."""

    def __init__(self):
        self._now = EPOCH

    def set(self, seconds):
        """Set the process's and the current database's clock to so many seconds after `EPOCH`."""
        self._now = EPOCH + timedelta(seconds=seconds)
        execute("SELECT setval('public.clock', %s::bigint)", [round((seconds + TICK / 2) * 1e6)])

    def now(self):
        self._now += timedelta(microseconds=1)
        return self._now

    def time(self):
        return self._now.timestamp()
