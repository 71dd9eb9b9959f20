"""The real relay and its scripts, without a server. A request runs, and waits, in the thread that has sent it."""

from types import SimpleNamespace

import msgspec
import pytest
import redis

from relay.asgi import Application, Service
from relay.scripts import _SCRIPTS
from relay.settings import Settings
from relay.transport import REPEAT_FOR, TIMEOUT, RelayUnavailable
from relay.wakes import CHANNEL, Waiter
from relay.wire import Joined
from tests.outside_calls.scheduler import TICK

API_KEY = "the API key of all vertices"
OUTAGES = ("is off", "hangs", "rooms hang", "rooms stay empty", "drops letters")
OFF, HANGS, ROOMS_HANG, ROOMS_STAY_EMPTY, DROPS_LETTERS = OUTAGES
# The scripts get the simulated time as their last two arguments. It is a year ahead, so Redis itself deletes no key
# whose end they have computed from it. `_EXPIRE` does that.
_AHEAD = 365 * 86_400
_CLOCK = "local SIMULATED = {table.remove(ARGV, #ARGV - 1), table.remove(ARGV)}\n"
# Redis counts relative lifetimes in real time, so these get ten more years. No simulated vertex renews its letterboxes.
_CALL = f"""local function redis_call(...)
              local command = {{...}}
              for index, word in ipairs(command) do
                local seconds = word == 'EXPIRE' and index + 2 or word == 'EX' and index + 1
                if seconds then command[seconds] = command[seconds] + {10 * _AHEAD} end
              end
              return redis.call(unpack(command))
            end
"""
_EXPIRE = f"""local passed = ARGV[1] - redis.call('TIME')[1]
              for _, key in ipairs(redis.call('KEYS', ARGV[2] .. '*')) do
                local left = redis.call('PTTL', key) / 1000
                if left > {_AHEAD // 2} and left <= passed then redis.call('DEL', key) end
              end"""


class LocalRelay:
    """A relay whose coroutines never suspend, because its scripts and waits block. So it needs no event loop.

    Relays share one Redis, so each has its own key `prefix`, as long as the real one. `outage` is a lasting fault.
    """

    def __init__(self, redis_url, scheduler, patch, prefix="relay:"):
        self._prefix, self.outage = prefix, None
        self._settings = Settings.from_env({"RELAY_REDIS_URL": redis_url, "RELAY_API_KEYS": API_KEY})
        self._scheduler, self._application = scheduler, Application({})
        pool = redis.ConnectionPool.from_url(redis_url, protocol=2)
        self._redis, self._signals = pool.make_connection(), pool.make_connection()
        self._hashes = {
            name: _ask(self._redis, "SCRIPT", "LOAD", self._adapted(text)) for name, (_, text) in _SCRIPTS.items()
        }
        self._second = 0
        _ask(self._signals, "SUBSCRIBE", CHANNEL.replace("relay:", prefix))

        async def sleep(waiter, seconds, **_):
            scheduler.wait(seconds, until=lambda: waiter._woken)

        patch.setattr(Waiter, "sleep", sleep)
        patch.setattr("relay.scripts.CONNECTIONS", 0)
        loop = SimpleNamespace(time=scheduler.monotonic)
        patch.setattr("relay.signatures.asyncio", SimpleNamespace(get_running_loop=lambda: loop))

    def _adapted(self, script):
        script = script.replace("redis.call('TIME')", "SIMULATED").replace("redis.call(", "redis_call(")
        return _CLOCK + _CALL + script.replace("relay:", self._prefix)

    def restart(self):
        self._application._service, self.outage = Service(self._settings), None
        self._application._service.scripts.run = self._run_script

    def close(self):
        self._redis.disconnect()
        self._signals.disconnect()

    def request(self, method, target, headers, body, wait):
        """Return the status and the body of the response, or fail as `outage` requires."""
        is_room, is_letter = target.startswith(("/relay/rooms", "/relay/exchanges")), target == "/relay/letters"
        if self.outage == OFF:
            self._scheduler.wait(REPEAT_FOR)
            raise RelayUnavailable("injected fault: connection refused")
        if self.outage == HANGS or (self.outage == ROOMS_HANG and is_room):
            self._scheduler.wait(wait + TIMEOUT)
            raise RelayUnavailable("injected fault: no answer")
        if self.outage == DROPS_LETTERS and is_letter:
            return 200, msgspec.msgpack.encode([None] * len(msgspec.msgpack.decode(body)))
        if self.outage == ROOMS_STAY_EMPTY and "/join" in target:
            self._scheduler.wait(wait)
            return 200, msgspec.json.encode(Joined(False, msgspec.json.decode(body)["room_size"], 1, None, None))
        return self._serve(method, target, headers, body)

    def _serve(self, method, target, headers, body):
        path, _, query = target.partition("?")
        pairs = [(name.lower().encode(), value.strip().encode()) for name, value in (x.split(":", 1) for x in headers)]
        scope = {"type": "http", "method": method, "path": path, "query_string": query.encode(), "headers": pairs}
        answer = {}

        async def receive():
            return {"type": "http.request", "body": body}

        async def send(part):
            answer.update(part)

        self._scheduler.now += TICK  # or a loop that asks until its time is over would never end
        with pytest.raises(StopIteration):
            self._application(scope, receive, send).send(None)
        return answer["status"], answer["body"]

    async def _run_script(self, name, key, *arguments):
        second, microseconds = divmod(int((self._scheduler.now + _AHEAD) * 1e6), 10**6)
        if second != self._second:
            self._second = second
            _ask(self._redis, "EVAL", _EXPIRE, 0, second, self._prefix)
        key = key.replace("relay:", self._prefix)
        result = _ask(self._redis, "EVALSHA", self._hashes[name], 1, key, *arguments, second, microseconds)
        wakes = self._application._service.wakes
        signal = _ask(self._signals, "PING")  # the script's signals come before the answer
        while signal[0] == b"message":
            for woken in signal[2].decode().split(" "):
                wakes.changes += woken == "changed"
                wakes.wake(woken)
            signal = self._signals.read_response()
        return result


def _ask(connection, *command):
    connection.send_command(*command)
    return connection.read_response()
