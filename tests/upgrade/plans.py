"""Requests through one vertex that wait for operators during the upgrade: a new key, a signature and a reshare."""

import json
import secrets
from pathlib import Path

from cluster import peers
from tests.upgrade.checks import contains, same, until
from tests.upgrade.operations import Operation

_KINDS = {"call", "policy_of_key", "policy_of_user", "api_key", "remove_rule", "resume_peer", "start"}


class Plans:
    """The requests of a's user. Its 2-of-2 key with b needs the approval of each signer's operators."""

    def __init__(self, installation, check):
        self.installation, self.check = installation, check

    def fill(self):
        installation = self.installation
        self.shares = dict(zip("ab", peers.make_key(installation.vertices[:2], "ed25519"), strict=True))
        for share in self.shares.values():
            peers.allow(share, ["a", "b"], {"operator_approval": {"actions": ["sign"]}})
            peers.wait_for_names(share)
        key_id = self.shares["a"].public_key
        with self.check("a new key waits for the operators of b"):
            self.new_key = self._begin("a", "keygen", parties=["a", "b"], threshold=2, name="Planned")
            self.new_key_at_b = self._wait_for_decision("b", "new_key")
        with self.check("a signature is approved at a, and waits for the operators of b"):
            self.call = self._begin_approved_signature("a", signers=["b"])
            self.call_at_b = self._wait_for_decision("b", "call")
        with self.check("a reshare in which c joins is approved at b, and by the first operator of c"):
            self.move = self._begin("a", "reshare", key_id=key_id, parties=["a", "b", "c"], new_threshold=2)
            move_id = self.move.accepted["move_id"]
            self.move_at = {name: self._wait_for_decision(name, "move", move_id) for name in "abc"}
            installation.approve("b", self.move_at["b"])
            installation.first_operator.approve(f"{self.move_at['c']}/change/")
            same(self._decision("c", self.move_at["c"])["state"], "proposed")

    def use(self):
        installation = self.installation
        if not installation.release.states_callers:
            with self.check("the vertices that get a share ask their operators again, with today's facts"):
                self.new_key_at_b = self._wait_for_replacement("b", "new_key", self.new_key_at_b)
                self.move_at["c"] = self._wait_for_replacement("c", "move", self.move_at["c"])
                installation.first_operator.approve(f"{self.move_at['c']}/change/")
        with self.check("b approves the stored plan, and its key is generated"):
            installation.approve("b", self.new_key_at_b)
            made = peers.call(installation.vertex("a"), f"GET /keys/{self.new_key.result()['key_id']}")
            same((made["state"], made["name"]), ("active", "Planned"))
        if self.move is not None:
            self._complete_move()
        with self.check("the signature completes with its old decisions"):
            installation.approve("b", self.call_at_b)
            self.call.result()
            same(self._decision("b", self.call_at_b)["state"], "used")

    def assert_move_ends(self):
        """Check the stored reshare while a is upgraded and b is not."""
        with self.check("the stored reshare with b ends, and its caller learns that b must upgrade"):
            move, self.move = self.move, None
            error = move.wait()["error"]
            same(error["err_code"], "upgrade_required")
            contains(error["err_msg"], "b must upgrade")

    def _complete_move(self):
        installation = self.installation
        with self.check("the approval of a and the second operator of c complete the reshare"):
            installation.approve("a", self.move_at["a"])
            installation.second_operator.approve(f"{self.move_at['c']}/change/")
            same(self._decision("c", self.move_at["c"])["state"], "taken")
            self.move.result()
        # Without the holders' statements about their callers, a joiner signs only for the plan's initiator.
        caller = "b" if installation.release.states_callers else "a"
        with self.check(f"the joiner signs for {caller}"):
            call = self._begin_approved_signature(caller, signers=["c"])
            installation.second_operator.approve(f"{self._wait_for_decision('c', 'call')}/change/")
            call.result()

    def _begin(self, name, route, /, **body):
        share = self.shares[name]
        return Operation(share.vertex.url, share.api_key, f"POST /ed25519/{route}", body)

    def _begin_approved_signature(self, name, signers):
        call = self._begin(name, "sign", key_id=self.shares[name].public_key, msg=secrets.token_hex(8), signers=signers)
        until(lambda: call.read()["decision_id"] is None, False)
        self.installation.approve(name, call.read()["decision_id"])
        return call

    def _wait_for_decision(self, name, kind, subject=None):
        until(lambda: len(self.installation.open_decisions(name, kind, subject)), 1)
        return self.installation.open_decisions(name, kind, subject)[0]

    def _wait_for_replacement(self, name, kind, decision_id):
        until(lambda: self._decision(name, decision_id)["state"], "void")
        return self._wait_for_decision(name, kind, self._decision(name, decision_id)["subject"])

    def _decision(self, name, decision_id):
        return peers.call(self.installation.vertex(name), f"GET /decisions/{decision_id}")


def migrate_comparing_statements(installation, name, check):
    """Migrate a stopped vertex. A first approval counts afterwards only if both releases compute the same statement."""
    before = _statements(installation, name, {})
    installation.migrate(name)
    kinds = sorted({question.split()[0] for question in before})
    with check(f"these kinds of decisions keep their statements: {', '.join(kinds)}"):
        same(_KINDS.difference(kinds), set())
        after = _statements(installation, name, before)
        same({each: (shown, after.get(each)) for each, shown in before.items() if after.get(each) != shown}, {})


def _statements(installation, name, earlier):
    script, stored = Path(__file__).with_name("statements.py"), installation.run_dir / "statements.json"
    stored.write_text(json.dumps(earlier))
    call = f"import json, runpy; runpy.run_path({str(script)!r})['print_statements'](json.load(open({str(stored)!r})))"
    return json.loads(installation.manage(name, "shell", "-c", call).splitlines()[-1])
