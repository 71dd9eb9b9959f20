"""The states in which an earlier commit can leave a keyed payment, and the caller that takes it there.

test_payments.py copies this file into that commit's source, and runs it with that commit's code and scene. Each state
has its own chain, so that all share one database and one migration without sharing nonces.
"""

import os
import pickle
from dataclasses import dataclass, field, fields
from datetime import timedelta
from pathlib import Path
from unittest.mock import patch
from uuid import UUID

from django.conf import settings
from django.db import connection
from django.db.models.functions import Now
from psycopg.conninfo import make_conninfo

from tests.keys.policed import bind, rule
from tests.migrated import _run
from tests.wallets.cases import BY_PEER, NO_QUORUM, REFUSED, SEND
from tests.wallets.pool import ETHER, GWEI, Pool
from tests.wallets.scene import BUSY, FRIEND, OTHER, PAYMENT, Scene, scene
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from wallets.ethereum.payments import watching
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.models import Payment

__all__ = ["scene"]
A, B = PAYMENT, PAYMENT | {"to": OTHER}
LARGE = A | {"value": hex(20 * ETHER)}  # needs this vertex's approval
FASTER = {"maxFeePerGas": hex(50 * GWEI), "maxPriorityFeePerGas": hex(5 * GWEI)}
WAITING_PEER = {"name": "beta", "outcome": "approval", "err_type": REFUSED, "decision_id": str(UUID(int=1))}
AT_PEER = ApiError(REFUSED, "beta's operators must approve", code=ErrorCode.APPROVAL_REQUIRED, peers=[WAITING_PEER])


@dataclass
class Caller:
    """A program that wants each of its `payments` made once.

    `sent` has the arguments of each `send`, and `errors` has the item, key and data of each error. The caller has
    recorded the `booked` items as paid, so it never moves them to a new key. It `moves_freely` if its release's manual
    allows a new key after any refusal. Since 0.6.0, the error must advise one.
    """

    scene: Scene
    payments: list[dict] = field(default_factory=lambda: [A])
    sent: list[tuple[tuple, dict]] = field(default_factory=list)
    errors: list[tuple[int, str, dict]] = field(default_factory=list)
    booked: set[int] = field(default_factory=set)
    moves_freely: bool = False

    def send(self, *items, key="K", without_id=None, **changed):
        """Send these payments, or all, and return the responses. More than one make a batch."""
        self.sent.append((items, {"key": key, "without_id": without_id} | changed))
        items = items or range(len(self.payments))
        calls = [self._call(at, **changed) for at in items]
        if without_id is not None:
            del calls[without_id]["id"]
        replies = self._post(calls, key)
        for item, reply in zip(items, replies, strict=True):
            if key and "error" in reply:
                self.errors.append((item, key, reply["error"]["data"]))
        return replies

    def send_with_speed_up(self, nonce=0):
        """Resend all payments together with a speed-up of the first, and ignore the responses."""
        calls = [*map(self._call, range(len(self.payments))), self._call(0, nonce=hex(nonce), **FASTER) | {"id": 9}]
        self._post(calls, "K")

    def _call(self, item, **changed):
        return {"id": item, "method": "eth_sendTransaction", "params": [self.payments[item] | changed]}

    def _post(self, calls, key):
        route, headers = f"POST /wallets/ethereum/{self.scene.chain}", {"idempotency_key": f"{self.scene.chain} {key}"}
        body = self.scene.api.call(route, calls if len(calls) > 1 else calls[0], **headers if key else {}).json()
        return body if len(calls) > 1 else [body]

    def send_while(self, *items, signing=(), busy=None, **more):
        """Send payments while the quorum has these failures, or the node is too busy for a method."""
        self.scene.local_failures, self.scene.lies = list(signing), {busy: lambda truth: BUSY}
        with patch("wallets.signing.Asker.left_to_sign", 0.0 if "slow" in signing else 5.0):
            self.send(*items, **more)
        self.scene.lies = {}

    def move(self, item, key="K"):
        """Send one payment with the key that replaces this one."""
        if item not in self.booked:
            self.send(item, key=f"{key}, then {item}")

    def speed_up(self, item=0, nonce=0, key=None):
        self.send(item, key=key, nonce=hex(nonce), **FASTER)

    def work(self):
        """Let a worker check the payments of this chain."""
        due = Payment.objects.filter(chain=self.scene.chain, due_at__isnull=False)
        due.update(due_at=Now())
        watching.watch_task([str(payment.id) for payment in due])


def mined(caller):
    caller.send()
    caller.scene.finalize()
    caller.work()


def pending(caller):
    caller.send()


def pending_with_its_own_nonce(caller):
    caller.payments = [A | {"nonce": "0x0"}]
    caller.send()


def pending_twins(caller):
    caller.payments = [A, A]
    caller.send()


def signed_but_not_sent(caller):
    caller.send_while(busy=SEND)


def signed_only_at_a_peer(caller):
    caller.send_while(signing=["withheld"])


def being_signed(caller):
    caller.send_while(signing=["slow"])


def being_signed_in_vain(caller):
    """The test lets this attempt fail after the upgrade."""
    being_signed(caller)


def open_after_a_node_failure(caller):
    caller.send_while(busy="eth_getBalance")


def waiting_for_approval(caller):
    caller.payments, end = [LARGE, B], caller.scene._end

    def end_with_code(request, outcome):  # the old quorum sets this code, but the old scene omits it
        if isinstance(outcome, ApiError):
            outcome.code = ErrorCode.APPROVAL_REQUIRED
        end(request, outcome)

    with patch.object(caller.scene, "_end", end_with_code):
        caller.send()


def waiting_for_approval_at_a_peer(caller):
    caller.send_while(signing=[AT_PEER])


def refused(caller):
    caller.scene.funds = 0
    caller.send()
    caller.scene.funds = Pool.funds


def refused_and_moved(caller):
    refused(caller)
    if not caller.moves_freely:
        assert caller.send(value="0x5")[0]["error"]["data"]["advice"] == "new_key"
    caller.move(0)


def refused_by_a_peer(caller):
    caller.send_while(signing=[BY_PEER])


def refused_twin(caller):
    caller.payments = [A, A]
    caller.send_while(signing=[BY_PEER])


def nonce_given_back(caller):
    caller.send_while(signing=[NO_QUORUM])


def nonce_given_back_leaving_a_gap(caller):
    caller.payments = [A, B]
    caller.send_while(signing=["slow"])
    caller.scene.finish_slow(NO_QUORUM)
    caller.work()


def sped_up(caller):
    assert "err_type" not in caller.scene.order("speed-up", caller.send()[0]["result"])


def sped_up_by_a_retry(caller):
    caller.send()
    caller.send(**FASTER)


def sped_up_with_a_new_key(caller):
    caller.send()
    caller.speed_up(key="faster")


def sped_up_beside_its_retry(caller):
    caller.send()
    caller.send_with_speed_up()


def being_cancelled(caller):
    assert "err_type" not in caller.scene.order("cancel", caller.send()[0]["result"])


def cancelled(caller):
    being_cancelled(caller)
    caller.scene.finalize()
    caller.work()
    caller.send()


def batch_with_a_refused_item(caller):
    """Get the advice to move A to a new key, and to resend the whole batch for B."""
    caller.payments, caller.scene.funds = [A | {"value": hex(5 * ETHER)}, B], 2 * ETHER
    caller.send_while(busy=SEND)
    caller.scene.funds = Pool.funds


def batch_with_a_moved_item(caller):
    batch_with_a_refused_item(caller)
    caller.move(0)


def batch_whose_moved_item_has_expired(caller):
    batch_with_a_moved_item(caller)
    Payment.objects.filter(chain=caller.scene.chain).update(asked_at=Now() - timedelta(minutes=61))
    delete_old_payments()


def batch_whose_mined_item_has_expired(caller):
    """Resend a batch for B's sake for so long that the old commit deletes A."""
    caller.payments, caller.booked = [A, B], {0}
    caller.send_while(signing=[None, AT_PEER])
    caller.scene.finalize()
    caller.work()
    rows = Payment.objects.filter(chain=caller.scene.chain)
    long_ago = Now() - timedelta(seconds=settings.VERTEX_OPERATION_LIFE + 1)
    rows.update(created_at=long_ago)
    rows.exclude(used_at=None).update(used_at=long_ago, due_at=None)
    delete_old_payments()
    assert rows.get().message is None


def batch_whose_moved_item_paid_twice(caller):
    batch_with_a_moved_item(caller)
    caller.send()


def batch_with_an_item_without_id(caller):
    """Store B at the position that A takes once it has an id."""
    caller.payments = [A, B]
    caller.send(without_id=0)


def batch_whose_shifted_item_paid_twice(caller):
    batch_with_an_item_without_id(caller)
    caller.send()


def batch_whose_shifted_item_is_open_twice(caller):
    caller.payments = [A, B]
    caller.send_while(without_id=0, busy="eth_getBalance")
    caller.send_while(busy="eth_getBalance")


def batch_whose_shifted_item_is_open_and_paid(caller):
    caller.payments = [A, B]
    caller.send_while(without_id=0, busy="eth_getBalance")
    caller.send()


def named_nonce_given_back(caller, error=NO_QUORUM):
    """Get a response that names nonce 0, which the payment then loses."""
    being_signed(caller)
    caller.scene.finish_slow(error)
    caller.work()


def named_nonce_sped_up(caller):
    named_nonce_given_back(caller)
    caller.speed_up()


def named_nonce_paid_twice(caller):
    named_nonce_sped_up(caller)
    caller.send()


def named_nonce_given_back_for_approval(caller):
    named_nonce_given_back(caller, AT_PEER)


def named_nonce_sped_up_during_approval(caller):
    named_nonce_given_back_for_approval(caller)
    caller.speed_up()


# The steps to each state, and the number of nonces that then have a signed transaction for A and for B.
STATES = {
    mined: (1, 0),
    pending: (1, 0),
    pending_with_its_own_nonce: (1, 0),
    pending_twins: (2, 0),
    signed_but_not_sent: (1, 0),
    signed_only_at_a_peer: (1, 0),
    being_signed: (0, 0),
    being_signed_in_vain: (0, 0),
    open_after_a_node_failure: (0, 0),
    waiting_for_approval: (0, 1),
    waiting_for_approval_at_a_peer: (0, 0),
    refused: (0, 0),
    refused_and_moved: (1, 0),
    refused_by_a_peer: (0, 0),
    refused_twin: (1, 0),
    nonce_given_back: (0, 0),
    nonce_given_back_leaving_a_gap: (0, 1),
    sped_up: (1, 0),
    sped_up_by_a_retry: (1, 0),
    sped_up_with_a_new_key: (1, 0),
    sped_up_beside_its_retry: (1, 0),
    being_cancelled: (1, 0),
    cancelled: (1, 0),
    batch_with_a_refused_item: (0, 1),
    batch_with_a_moved_item: (1, 1),
    batch_whose_moved_item_has_expired: (1, 1),
    batch_whose_mined_item_has_expired: (1, 0),
    batch_whose_moved_item_paid_twice: (2, 1),
    batch_with_an_item_without_id: (0, 1),
    batch_whose_shifted_item_paid_twice: (0, 2),
    batch_whose_shifted_item_is_open_twice: (0, 0),
    batch_whose_shifted_item_is_open_and_paid: (0, 1),
    named_nonce_given_back: (0, 0),
    named_nonce_sped_up: (1, 0),
    named_nonce_paid_twice: (2, 0),
    named_nonce_given_back_for_approval: (0, 0),
    named_nonce_sped_up_during_approval: (1, 0),
}
# The commits, and the states in which their numbers differ from those above.
COMMITS = {
    "2caa21e6": {},  # the last one that didn't settle payments
    "6f49ea23": {  # 0.6.0
        nonce_given_back_leaving_a_gap: (1, 1),
        sped_up_beside_its_retry: (2, 0),
        batch_whose_moved_item_paid_twice: (1, 1),
        batch_whose_shifted_item_paid_twice: (1, 1),
        batch_whose_shifted_item_is_open_and_paid: (1, 1),
        named_nonce_given_back: (1, 0),
        named_nonce_paid_twice: (1, 0),
        named_nonce_given_back_for_approval: (1, 0),
    },
}
CHAINS = dict(enumerate(STATES, 1001))


def enter_chain(scene, chain, **state):
    """Let the scene's node serve another chain, whose pool has this state."""
    vars(scene).update(vars(Pool(chain=chain, mines=False)) | state, slow=[])
    settings.VERTEX_ETHEREUM_NODES[chain] = settings.VERTEX_ETHEREUM_NODES[1]


def test_leave_payments_in_each_state(scene):
    assets = [{"chain": chain, "max_fee": str(ETHER), "approve_above": str(10 * ETHER)} for chain in CHAINS]
    bind(scene.key, rule("transfers", assets=assets))
    left = {}  # by chain: the node's state, the quorum's unfinished requests, and the caller's memory
    commit = os.environ["OLD_COMMIT"]
    expected = STATES | COMMITS[commit]
    for chain, steps in CHAINS.items():
        enter_chain(scene, chain)
        steps(caller := Caller(scene, moves_freely=commit == "2caa21e6"))
        signed = {(f"0x{each.transaction.to.hex()}", each.transaction.nonce) for each in scene.signed}
        recipients = [recipient for recipient, _ in signed]
        assert (recipients.count(FRIEND), recipients.count(OTHER)) == expected[steps], steps.__name__
        pool = {each.name: getattr(scene, each.name) for each in fields(Pool)}
        signing = [{"operation_id": request.id, "item": request.row.item} for request in scene.slow]
        left[chain] = pool, signing, (caller.payments, caller.sent, caller.errors, caller.booked, caller.moves_freely)
    Path("callers.pickle").write_bytes(pickle.dumps((scene.api.token, scene.key.id, left)))
    url = make_conninfo(os.environ["DATABASE_URL"], dbname=connection.settings_dict["NAME"])
    Path("database.sql").write_text(_run("pg_dump", url, "--no-owner", "--no-privileges"))
