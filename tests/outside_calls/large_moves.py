"""Moves of many keys from c to d. Each vertex has one simulated core, on which a key takes about a second."""

import time
from collections import Counter, deque
from contextlib import contextmanager
from functools import partial
from queue import Empty

from cluster.caller import new_room
from keys.sessions import message_log, move_batches, replay
from peers.plans import steps
from tests.outside_calls import vertices
from tests.outside_calls.calls import _OPEN, admin, ok, wait_until

ROUND = 0.25  # simulated seconds for which one party computes a round
_RUNNING = """SELECT count(*) FROM reshare_reshare JOIN peers_plannedkey USING (moved_id)
                JOIN peers_plan AS plan ON plan.id = plan_id
               WHERE state IN ('waiting', 'running') AND operation_id IS NOT NULL"""
_FIRST_KEYS = """SELECT plan_id::text, encode(public_key, 'hex') FROM peers_plannedkey
                   JOIN keys_keyshare AS share ON share.id = share_id WHERE index = 0"""


class _Turn(deque):
    """A queue at which a batch's thread waits in simulated time."""

    put = deque.append

    def __init__(self, scheduler):
        self._scheduler = scheduler

    def get(self, timeout):
        if not self:
            self._scheduler.wait(timeout, until=self.__len__)
        if not self:
            raise Empty
        return self.popleft()


class LargeMoves:
    """`counts` has the plan steps and protocol runs of all vertices. `peaks` has the most running keys by initiator."""

    def __init__(self, installed, patch):
        (self.world, self.users), self._patch = installed, patch
        self.vertices = self.world.vertices
        self.counts, self.peaks, self._free_at = Counter(), Counter(), Counter()

    @contextmanager
    def running(self, keys):
        """Run all vertices, and yield the public keys of so many new Ed25519 keys."""
        member, turn = move_batches._Member, partial(_Turn, self.world.scheduler)
        self._patch.setattr(move_batches, "_Member", lambda *args: member(*args, has_turn=turn()))
        self._patch.setattr(vertices._CELERY_WORKER.pool, "limit", 256)  # the four vertices share this number
        self._patch.setattr("vertex.liveness.ALIVE_FOR", 3_600)  # or heartbeats expire in real time
        with self.world.running("abcd"):
            made = [self._new_key() for _ in range(keys)]
            time.sleep(20)  # the vertices learn each other's parties
            self._after(message_log.SessionLog, "has_sent", self._compute)
            self._after(replay.ReplayedRunner, "__init__", self._count_run)
            self._after(steps, "_change", partial(self.counts.update, ["plan steps"]))
            self.world.seams.record(None)
            yield made
            assert not self.world.scheduler.crashes

    def _new_key(self):
        made = {name: ok(self.call(name, "GET /ed25519/create")) for name in "abc"}
        body = {"num_parties": 3, "threshold": 2, "others_keygen_ids": [key["keygen_id"] for key in made.values()]}
        body |= new_room(3)
        for name, key in made.items():
            self.call(name, "POST /ed25519/keygen", body | {"key_id": key["key_id"]}, prefer="respond-async")
        wait_until(self.is_settled)
        return ok(self.call("a", f"GET /keys/{made['a']['key_id']}"))["public_key"]

    def _after(self, owner, name, hook):
        real = getattr(owner, name)

        def hooked(*args, **named):
            result = real(*args, **named)
            hook()
            return result

        self._patch.setattr(owner, name, hooked)

    def _compute(self):
        name = self.world.scheduler.current.vertex.name
        self._free_at[name] = max(self._free_at[name], time.time()) + ROUND
        time.sleep(self._free_at[name] - time.time())

    def _count_run(self):
        vertex = self.world.scheduler.current.vertex
        self.counts["runs"] += 1
        self.peaks[vertex.name] = max(self.peaks[vertex.name], *vertex.values(_RUNNING))

    def call(self, name, route, body=None, **headers):
        return self.vertices[name].call(self.users.tokens[name], route, body, **headers)

    def request(self, name, keys):
        """Ask this vertex for the move, and return the ids of its plans in the order of their keys."""
        answer = self.call(name, "POST /moves", {"key_ids": keys, "from": "c", "to": "d"}, prefer="respond-async")
        assert answer.status_code == 202, answer.json()
        # The API sorts plans by creation time, but the simulated clock stands still during a request.
        first_key = dict(self.vertices[name].rows(_FIRST_KEYS))
        return sorted(answer.json()["move_ids"], key=lambda plan: keys.index(first_key[plan]))

    def approve(self, name, plans):
        """Approve these plans at one vertex, in this order."""
        vertex, query = self.vertices[name], "SELECT id FROM audit_decision WHERE state = 'proposed' AND subject = %s"
        for plan in plans:
            wait_until(partial(vertex.values, query, plan))
            admin(vertex, f"POST /decisions/{vertex.values(query, plan)[0]}/approve", {})

    def restart(self):
        """Kill all processes of all vertices, with their queued tasks, and start them again."""
        self.world.scheduler.kill_others()
        for vertex in self.vertices.values():
            vertex.batches.clear()
            vertex.boot()

    def moved(self):
        """Return the public keys with which d can sign."""
        query = "SELECT encode(public_key, 'hex') FROM keys_keyshare WHERE state = 'active'"
        return set(self.vertices["d"].values(query))

    def is_settled(self):
        return not any(vertex.rows(_OPEN) for vertex in self.vertices.values())
