"""Scenarios with a fault while a key that is in steady use changes its quorum."""

from contextlib import ExitStack

from cluster import peers
from cluster.steady import steadily
from tests.faults.one_vertex import RATE
from tests.faults.outcomes import Counted, Ended, wrong_outcomes
from tests.faults.planned import PlannedRun


class WaitingCallsRun(PlannedRun):
    """A move during which asynchronous calls arrive. Each must be signed, and counted once by each of its signers."""

    terms = {"callers_sign_anything": True}

    def _make_keys(self, number):
        super()._make_keys(number)
        self.key = self.public_keys[0].hex()
        for name in self.old:
            share = peers.VertexShare(self.world.cluster.vertex(name), self.key, self.key, "")
            peers.allow(share, self.old, {"rate": RATE | {"actions": ["sign"]}}, sign_anything=True)

    def _carry_out(self, request):
        self.calls = {}
        with ExitStack() as self.calling:
            self.made = self.calling.enter_context(steadily(self._call, pause=0.2))
            super()._carry_out(request)

    def _call(self):
        body = {"key_id": self.key, "msg": (message := self.rng.randbytes(32)).hex(), "hash_algo": "sha256"}
        self.calls[message] = self.life.begin(self.parties[self.initiator], "POST /ecdsa/sign", body)

    def _check(self, request):
        self.calling.close()
        initiator, query = self.parties[self.initiator], self.world.witness.query
        self.life.await_operations([(initiator, each) for each in self.calls.values()])
        ended = [Ended(message, *self.life.operation(initiator, each)) for message, each in self.calls.items()]
        digests = [each.digest for each in ended]
        counted = [
            Counted(
                name, int(query(name, _COUNT, self.key)[0][0]), {each for (each,) in query(name, _RELEASED, digests)}
            )
            for name in self.parties
        ]
        self.result.wrong += [f"a call was refused: {error}" for error in self.made.errors]
        self.result.wrong += wrong_outcomes(self.public_keys[0], ended, counted, self.initiator, may_fail=False)
        super()._check(request)
        self.result.outcome += f", {len(ended)} calls"


_COUNT = "SELECT coalesce(sum(amount), 0) FROM keys_rulecount WHERE subject = %s"
_RELEASED = "SELECT data->>'digest' FROM audit_event WHERE action = 'sign.released' AND data->>'digest' = ANY(%s)"
