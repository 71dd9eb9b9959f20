"""The calls under test. Each is made as a user would make it, follows each answer's advice, and checks the outcome."""

import time
from dataclasses import dataclass
from functools import partial
from uuid import uuid4

import coincurve
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from django.conf import settings

from cluster.caller import new_room
from cluster.transfers import ETHER, transfer
from keys.models import KeyShare
from keys.policies import editing
from keys.signing.handler import RELEASED
from tests.keys.policed import rule
from transactions.ethereum import address_of, keccak256
from vertex.retry_advice import NEW_KEY
from wallets.signing import PATIENCE as WALLETS_PATIENCE

MESSAGE = transfer(ETHER, chain_id=1).encode()
PATIENCE = 300  # simulated seconds after which a run counts as hung
REPETITIONS = 5
_RATE = {"rate": {"calls": 100, "seconds": 30 * 86_400}}
_RULES = {
    "ed25519": _RATE,
    "ecdsa": _RATE | {"ethereum": {"chain_ids": [1], "max_fee": str(ETHER), "max_value_per_day": str(10 * ETHER)}},
}
_OPEN = """SELECT 'session ' || kind || ' ' || state FROM keys_protocolsession WHERE finished_at IS NULL
           UNION ALL SELECT 'operation ' || action FROM keys_operation WHERE state = 'pending'
           UNION ALL SELECT 'request ' || history::text FROM peers_signingrequest
           UNION ALL SELECT 'plan ' || kind FROM peers_plan WHERE ended_at IS NULL"""
_PROPOSED = "SELECT id FROM audit_decision WHERE state = 'proposed'"
_STORED = "SELECT FROM keys_operation WHERE with_peers"
# The sessions whose signature share has left, or whose worker can still send it.
_MAY_SEND = f"""SELECT id FROM keys_protocolsession
                WHERE kind = 'sign' AND (round = {RELEASED} OR finished_at IS NULL AND fence > 0)"""


@dataclass
class Users:
    """The user of each vertex, and the 2-of-3 keys of a, b and c. Any holder may ask for signatures and refreshes."""

    tokens: dict
    public_keys: dict

    @classmethod
    def create(cls, world):
        vertices, holders = world.vertices.values(), [world.vertices[name] for name in "abc"]
        for vertex in vertices:
            for other in vertices:
                if other is not vertex:
                    admin(vertex, "POST /peers", {"name": other.name, "card": admin(other, "GET /card")["card"]})
        users = cls({each.name: admin(each, "GET /admin/create-user")["api_key"] for each in vertices}, {})
        for scheme, rules in _RULES.items():
            made = {each: ok(each.call(users.tokens[each.name], f"GET /{scheme}/create")) for each in holders}
            body = {"num_parties": 3, "threshold": 2, "others_keygen_ids": [x["keygen_id"] for x in made.values()]}
            body |= new_room(3)
            for vertex, key in made.items():
                asked = body | {"key_id": key["key_id"]}
                vertex.call(users.tokens[vertex.name], f"POST /{scheme}/keygen", asked, prefer="respond-async")
            wait_until(lambda: not any(each.rows(_OPEN) for each in holders))
            for vertex, key in made.items():
                _attach_policy(vertex, key["key_id"], rules)
                shown = ok(vertex.call(users.tokens[vertex.name], f"GET /keys/{key['key_id']}"))
                users.public_keys[scheme] = shown["public_key"]
        time.sleep(20)  # the vertices learn each other's parties and callers
        return users


def _attach_policy(vertex, key_id, rules):
    bodies = [{"name": f"{kind} {key_id}", "kind": kind, "parameters": given} for kind, given in rules.items()]
    rule_ids = [admin(vertex, "POST /admin/policies/add-built-in-rule", body)["rule_id"] for body in bodies]
    body = {"name": key_id, "rules": rule_ids, "callers": sorted(set("abc") - {vertex.name})}
    body |= {"callers_sign_anything": "ethereum" not in rules, "confirms_refresh": True}
    policy = admin(vertex, "POST /admin/policies/create-policy", body)
    admin(vertex, "POST /admin/policies/attach-policy-to-key", {"key_id": key_id, "policy_id": policy["policy_id"]})


def require_approval(vertex, scheme):
    """Make a vertex's operators approve each signature. No fault hits this setup."""

    def add():
        policy_id = KeyShare.objects.get(scheme=scheme).policy_id
        editing.policy_rule_add(
            policy_id=policy_id, rule_id=rule("operator_approval", actions=["sign"]).id, actor="admin"
        )

    vertex.run("setup", add)


def ok(response):
    assert response.status_code == 200, response.json()
    return response.json()


def admin(vertex, route, body=None):
    return ok(vertex.call(settings.VERTEX_ADMIN_TOKEN, route, body))


def wait_until(holds, lacking=lambda: "a condition"):
    begun = time.time()
    while not holds():
        assert time.time() - begun < PATIENCE, f"after {PATIENCE} s still: {lacking()}"
        time.sleep(max(0.25, (time.time() - begun) / 10))


class Call:
    """One run of a call, which a's user makes. `names` are the vertices that run."""

    names = "abc"

    def __init__(self, world, users, scheme):
        self.world, self.users, self.scheme, self.public_key = world, users, scheme, users.public_keys[scheme]
        self.vertices = [world.vertices[name] for name in self.names]
        self.a, self.fault = self.vertices[0], world.seams.fault
        self._freed = {each: set() for each in self.vertices}  # the sessions that a freed key has left behind

    def run(self):
        """Make the call and check its end. Return the outside calls until then."""
        self.perform()
        self.settle()
        calls = self.world.seams.calls
        self.world.seams.record(None)
        assert self.fault is None or self.fault.call in calls, "the fault was never reached"
        self.check()
        for vertex in self.vertices:
            assert not self._freed[vertex] & set(vertex.values(_MAY_SEND)), "a share has left after its key was freed"
            assert not vertex.rows("SELECT FROM keys_pairstate WHERE banned_at IS NOT NULL"), "a party is banned"
            if self.is_hit(vertex):
                blamed = "SELECT FROM peers_activity WHERE invited_failed + invited_refused + unfinished > 0"
                assert not vertex.rows(blamed), f"{vertex.name} counts its own fault against a peer"
        assert not self.world.scheduler.crashes
        return calls

    def settle(self):
        def still_open():
            return [f"{vertex.name}: {each}" for vertex in self.vertices for each in vertex.values(_OPEN)]

        wait_until(lambda: not still_open(), still_open)

    def is_hit(self, vertex):
        return self.fault is not None and self.fault.call.vertex == vertex.name

    def ask(self, vertex, route, body=None, *, token=None, key=None, **headers):
        """Return the first answer that is no 503. Repeat the call unchanged until then, and check each error."""
        token, key = token or self.users.tokens[vertex.name], key or uuid4().hex
        for _ in range(REPETITIONS):
            response = vertex.call(token, route, body, idempotency_key=key, **headers)
            if response.status_code >= 400:
                self.check_error(vertex, response.json())
            if response.status_code != 503:
                return response
            assert "new Idempotency-Key" not in response.json()["err_msg"]
            is_operation = not route.startswith(("GET ", "POST /decisions/", "POST /operations/"))
            if is_operation and not vertex.rows("SELECT FROM keys_operation WHERE idempotency_key = %s", key):
                self._freed[vertex] |= set(vertex.values("SELECT id FROM keys_protocolsession WHERE round = 0"))
                self.check_freed(vertex, response.json())
            time.sleep(int(response.headers["Retry-After"]))
        raise AssertionError(f"{route} never gets past {response.json()}")

    def check_error(self, vertex, error):
        assert error["err_type"] != "internal_problem", f"{vertex.name} answers {error}"
        if error["err_type"] == "may_be_signed":
            assert vertex.rows(_MAY_SEND), f"no share has left or can leave, but {vertex.name} answers {error}"
        if self.is_hit(vertex):
            outcomes = {peer["outcome"] for peer in error.get("peers", ())}
            is_blaming = outcomes - {"ready", "not_asked", "unknown"} or "missing:" in error["err_msg"]
            assert not is_blaming, f"{vertex.name} blames a peer for its own fault: {error}"

    def check_freed(self, vertex, error):
        assert not vertex.rows(_MAY_SEND), f"a share has left or can leave, but {vertex.name} frees the key: {error}"

    def approve_all(self, vertex):
        for decision in vertex.values(_PROPOSED):
            response = self.ask(vertex, f"POST /decisions/{decision}/approve", {}, token=settings.VERTEX_ADMIN_TOKEN)
            assert response.status_code == 200 or response.json()["err_type"] == "already_voted", response.json()

    def signing_body(self):
        hashed = {"hash_algo": "keccak256"} if self.scheme == "ecdsa" else {}
        return {"key_id": self.public_key, "msg": MESSAGE.hex(), **hashed}

    def verify(self, answer, message=MESSAGE):
        key = bytes.fromhex(self.public_key)
        if self.scheme == "ecdsa":
            assert coincurve.PublicKey(key).verify(bytes.fromhex(answer["der"]), message, hasher=keccak256)
        else:
            Ed25519PublicKey.from_public_bytes(key).verify(bytes.fromhex(answer["signature"]), message)

    def check_counted_once(self):
        """Check that each limit has counted one call or one ether, exactly at the vertices that have released."""
        signers = [vertex for vertex in self.vertices if self.events(vertex, "sign.released")]
        assert self.a in signers
        assert len(signers) >= 2
        for vertex in self.vertices:
            counts = [x // ETHER or x for x in vertex.values("SELECT sum(amount) FROM keys_rulecount GROUP BY rule_id")]
            expected = [1] * len(_RULES[self.scheme]) if vertex in signers else []
            assert counts == expected, f"the limits of {vertex.name} have counted {counts}"

    def events(self, vertex, action):
        return len(vertex.rows("SELECT FROM audit_event WHERE action = %s", action))


class Signature(Call):
    """A signature through one vertex. Once the call is stored, a fault may only delay it."""

    def perform(self):
        self.key = uuid4().hex
        self.answer = ok(self.ask(self.a, f"POST /{self.scheme}/sign", self.signing_body(), key=self.key))

    def check_error(self, vertex, error):
        super().check_error(vertex, error)
        assert not vertex.rows(_STORED), f"the call is stored, but gets the error {error}"

    def check(self):
        self.verify(self.answer)
        assert ok(self.ask(self.a, f"POST /{self.scheme}/sign", self.signing_body(), key=self.key)) == self.answer
        assert self.events(self.a, "sign.done") == 1
        self.check_counted_once()


class CancelledSignature(Call):
    """A signature that its user cancels while it waits for b's operators. No retry may then be signed."""

    def perform(self):
        self.b = self.vertices[1]
        require_approval(self.b, self.scheme)
        body = self.signing_body() | {"signers": ["b"]}
        if (operation := self._begin(body)) is None:
            assert self.is_hit(self.b), "the request has failed although its only co-signer works"
            operation = self._begin(body)
        time.sleep(1)
        ok(self.ask(self.a, f"POST /operations/{operation}/cancel", {}))

    def _begin(self, body):
        """Return the operation's id once b's operators are asked, or None if it fails before."""
        self.sign = partial(self.ask, self.a, f"POST /{self.scheme}/sign", body, key=uuid4().hex)
        operation = self.sign(prefer="respond-async").json()["operation_id"]
        has_failed = partial(self.a.rows, "SELECT FROM keys_operation WHERE id = %s AND state = 'failed'", operation)
        wait_until(lambda: self.b.rows(_PROPOSED) or has_failed())
        return None if has_failed() else operation

    def check(self):
        time.sleep(1)
        self.approve_all(self.b)  # the letter that withdraws the decision may be lost
        assert self.sign().json()["err_msg"].startswith("cancelled by")
        assert not any(self.events(vertex, "sign.released") for vertex in self.vertices)


class ApprovedBatch(Call):
    """A synchronous batch that fails until b's operators have approved it. It is retried as its errors advise."""

    approver = "b"

    def perform(self):
        approver, key = self.world.vertices[self.approver], uuid4().hex
        require_approval(approver, self.scheme)
        self.messages, self.signed, self.decisions = [b"first", b"second"], {}, set()
        for _ in range(REPETITIONS):
            left = [message for message in self.messages if message not in self.signed]
            body = {"sign_requests": [self.signing_body() | {"msg": each.hex()} for each in left], "signers": ["b"]}
            items = ok(self.ask(self.a, f"POST /{self.scheme}/batch-sign", body, key=key))
            self.signed |= {
                each: item["Signature"] for each, item in zip(left, items, strict=True) if "Signature" in item
            }
            if not (errors := [item["Error"] for item in items if "Error" in item]):
                return
            if all(NEW_KEY in error["err_msg"] for error in errors):
                key = uuid4().hex
            self.decisions.update(approver.values(_PROPOSED))
            self.approve_all(approver)
        raise AssertionError(f"the batch never gets past {errors}")

    def check(self):
        for message in self.messages:
            self.verify(self.signed[message], message)
        assert len(self.decisions) == 2, "operators were asked again"
        counts = [vertex.values("SELECT sum(amount) FROM keys_rulecount") for vertex in self.vertices]
        assert counts == [[2], [2], [None]], f"the limits have counted {counts}"


class SignatureInRoom(Call):
    """A signature for which the users of a and b call. If either gets none, both call again in a new room."""

    names = "ab"

    def perform(self):
        self.answers = {vertex: [] for vertex in self.vertices}
        for _ in range(2):
            room = new_room(2)
            users = [self.world.scheduler.start(partial(self._sign, vertex, room)) for vertex in self.vertices]
            if not any(errors := self.world.scheduler.join(*users)):
                return
        raise AssertionError(f"the second room fails too: {errors}")

    def _sign(self, vertex, room):
        """Return the error with which a user's call ends, or None."""
        ask = partial(self.ask, vertex, f"POST /{self.scheme}/sign", self.signing_body() | room, key=uuid4().hex)
        if (answer := ask().json()).get("err_type") == "may_be_signed":
            answer = ask().json()  # a repetition learns the outcome
        if "err_type" not in answer:
            return self.answers[vertex].append(answer)
        needs_new_room = answer["err_type"] in ("executor_result", "may_be_signed") or "new room" in answer["err_msg"]
        assert needs_new_room, f"{vertex.name} answers {answer}"
        if answer["err_type"] != "may_be_signed":
            sessions = vertex.values("SELECT id FROM keys_protocolsession WHERE room = %s", room["room_uuid"])
            self._freed[vertex] |= set(sessions)
        return answer

    def check(self):
        for vertex, answers in self.answers.items():
            for answer in answers:
                self.verify(answer)
            assert self.events(vertex, "sign.done") == len(answers), f"{vertex.name} has withheld a signature"
        self.check_counted_once()


class Payment(Call):
    """`eth_sendTransaction`. A wallet waits only briefly, so a delay can make it repeat a call that is stored."""

    def perform(self):
        self.key = uuid4().hex
        self.hash = self._pay(self.key)

    def body(self, wei=ETHER):
        payment = {"from": address_of(bytes.fromhex(self.public_key)), "to": "0x" + "11" * 20, "value": hex(wei)}
        return {"jsonrpc": "2.0", "id": 1, "method": "eth_sendTransaction", "params": [payment]}

    def request(self, key, **headers):
        return ok(self.ask(self.a, "POST /wallets/ethereum/1", self.body(), key=key, **headers))

    def request_without_key(self, wei=ETHER):
        return ok(self.a.call(self.users.tokens["a"], "POST /wallets/ethereum/1", self.body(wei)))

    def check_error(self, vertex, error):
        if error["err_type"] == "may_be_signed":  # it may not have begun to sign, but it must keep the nonce
            assert vertex.values("SELECT nonce FROM wallets_payment WHERE is_released OR signed IS NOT NULL") == [0]
            error = error | {"err_type": "not_ready"}
        super().check_error(vertex, error)

    def _pay(self, key):
        for _ in range(REPETITIONS):
            begun = time.time()
            answer = self.request(key)
            if "result" in answer:
                return answer["result"]
            error = answer["error"]["data"] | {"err_msg": answer["error"]["message"]}
            self.check_error(self.a, error)
            assert error["err_type"] in ("not_ready", "may_be_signed"), f"the payment fails: {error}"
            assert error.get("advice", "repeat") == "repeat", f"the wallet must not repeat: {error}"
            assert "same Idempotency-Key" in error["err_msg"]
            may_end = time.time() - begun > WALLETS_PATIENCE - 2 or self.fault.call.text.startswith("node")
            assert may_end or not self.a.rows(_STORED), f"the call is stored, but gets the error {error}"
            if "nothing was signed" in error["err_msg"]:
                self.check_freed(self.a, error)
            time.sleep(1)
        raise AssertionError(f"the payment never gets past {error}")

    def check(self):
        chain = self.world.node.chain
        assert self._pay(self.key) == self.hash
        assert [(each.hash, each.transaction.nonce) for each in chain.mined] == [(self.hash, 0)]
        assert len({each.transaction for each in chain.signed}) == 1, "the node has got several transactions"
        assert self.a.values("SELECT nonce FROM wallets_payment WHERE nonce IS NOT NULL") == [0]
        assert self.events(self.a, "sign.done") == 1
        self.check_counted_once()


class Refresh(Call):
    """A refresh through one vertex. Each vertex's operator approves what is asked, and nobody helps otherwise."""

    holders = "abc"

    def begin(self):
        return f"POST /{self.scheme}/refresh", {"key_id": self.public_key}

    def perform(self):
        self.old_keys = {each: each.values(self._shares("data_key"), self.public_key) for each in self.vertices}
        self.asked = {vertex: set() for vertex in self.vertices}
        started = self.ask(self.a, *self.begin(), prefer="respond-async")
        assert started.status_code == 202, started.json()
        operation = started.json()["operation_id"]

        def has_ended():
            self._approve()
            return self.a.values("SELECT state FROM keys_operation WHERE id = %s", operation) != ["pending"]

        wait_until(has_ended, lambda: self.ask(self.a, f"GET /operations/{operation}").json())
        shown = ok(self.ask(self.a, f"GET /operations/{operation}"))
        assert shown["state"] == "done", f"the operation has failed: {shown}"

    def settle(self):
        def is_settled():
            self._approve()
            return not any(each.rows(_OPEN) for each in self.vertices)

        wait_until(is_settled, lambda: {each.name: each.values(_OPEN) for each in self.vertices})

    def _approve(self):
        for vertex in self.vertices:
            for decision in vertex.values("SELECT id FROM audit_decision WHERE state = 'proposed'"):
                self.asked[vertex].add(decision)
                route = f"POST /decisions/{decision}/approve"
                terms = {"callers": ["a"], "callers_sign_anything": True} if vertex.name == "d" else {}
                response = self.ask(vertex, route, terms, token=settings.VERTEX_ADMIN_TOKEN)
                assert response.status_code == 200 or response.json()["err_type"] == "already_voted", response.json()

    def _shares(self, columns):
        return f"SELECT {columns} FROM keys_keyshare WHERE public_key = decode(%s, 'hex') ORDER BY generation"

    def check_freed(self, vertex, error):
        assert not vertex.rows("SELECT FROM peers_plan"), f"a plan is stored, but its key is freed: {error}"

    def check(self):
        for vertex in self.vertices:
            name, shares = vertex.name, vertex.rows(self._shares("generation, state"), self.public_key)
            standing = [each for each in shares if each[1] not in ("erased", "discarded")]
            assert standing == [(2, "active")] * (name in self.holders), f"{name} has the shares {shares}"
            keys = {file.name for file in (vertex.keystore / "keys").iterdir()}
            assert not keys & set(self.old_keys[vertex]), f"{name} has not erased its old share"
            assert not list((vertex.keystore / "journal").glob("session.*")), f"{name} has kept a session's key"
            assert len(self.asked[vertex]) <= 1, f"the operator of {name} was asked again"
        for peer in self.holders[1:]:
            self.verify(ok(self.ask(self.a, f"POST /{self.scheme}/sign", self.signing_body() | {"signers": [peer]})))


class Move(Refresh):
    """A move through one vertex, in which d replaces c."""

    names, holders = "abcd", "abd"

    def begin(self):
        return f"POST /{self.scheme}/reshare", {"key_id": self.public_key, "parties": list("abd"), "new_threshold": 2}
