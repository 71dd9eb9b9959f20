"""Requests that overlap in an order that the test chooses, and a node that responds at once, so that runs repeat."""

import json
import threading
from concurrent.futures import Future

from django.db import connection

from peers.signing.calls import SigningCall
from tests.api import Api
from tests.wallets.scene import URL
from wallets import json_rpc, steps
from wallets.ethereum import connections
from wallets.ethereum.payments import nonces, sending
from wallets.signing import Asker


class Killed(BaseException):
    """The death of a process, which no handler sees."""


class PausedRequest(threading.Thread):
    """A JSON-RPC request that runs only during `advance`. Its `response` stays None if it is killed."""

    def __init__(self, token, body, key):
        super().__init__(daemon=True)
        self._send = lambda: Api(token).call(URL, body, **({"idempotency_key": key} if key else {}))
        self._resumed, self._paused = threading.Semaphore(0), threading.Semaphore(0)
        self.response, self.has_ended, self._is_killed, self._error = None, False, False, None
        self.start()

    def run(self):
        self._resumed.acquire()
        try:
            self.response = self._send().json()
        except Killed:
            pass
        except Exception as error:
            self._error = error
        finally:
            connection.close()
            self.has_ended = True
            self._paused.release()

    def pause(self):
        self._paused.release()
        self._resumed.acquire()
        if self._is_killed:
            raise Killed

    def advance(self, pauses=10**6):
        """Run until the request has passed this many pauses, or has ended."""
        while pauses and not self.has_ended:
            pauses -= 1
            self._resumed.release()
            assert self._paused.acquire(timeout=60), "the request waits for a paused one"
        if self._error:
            raise self._error

    def kill(self):
        self._is_killed = True
        self.advance()


def _pause():
    if isinstance(thread := threading.current_thread(), PausedRequest):
        thread.pause()


def _pausing(work):
    def paused(*arguments, **more):
        _pause()
        return work(*arguments, **more)

    return paused


def _pauses():
    for _ in range(12):
        _pause()
        yield


class _Question:
    """A stand-in for `nodes.Asked`."""

    def __init__(self, body):
        self.call, self.reply = json.loads(body), Future()

    def answer(self, status=200, **fields):
        body = json.dumps({"jsonrpc": "2.0", "id": self.call["id"], **fields})
        self.reply.set_result(connections.HttpReply(status, bytearray(body.encode())))

    def close(self):
        self.reply.set_result(connections.HttpReply(problem=connections.SILENT))


def install(scene, monkeypatch):
    """Let requests pause between their steps and around signing. No request waits for a slow signature."""

    def post(url, trust, body, deadline):
        scene.answer(question := _Question(body))
        return question.reply

    monkeypatch.setattr(connections, "post", post)
    monkeypatch.setattr(json_rpc, "run_together", lambda works: steps.run_together([*works, _pauses()])[:-1])
    for owner, name in (nonces, "take_nonce"), (SigningCall, "start"), (nonces, "collect"), (sending, "send"):
        monkeypatch.setattr(owner, name, _pausing(getattr(owner, name)))
    monkeypatch.setattr(Asker, "left", 7.0)
    monkeypatch.setattr(Asker, "left_to_sign", 0.0)
