"""The ledgers across the upgrade: a move with backups, waiting shares, drills, proofs and files of receipts."""

import json
import subprocess
from functools import partial

from vertex_client import Quorum, Vertex

from cluster import peers
from cluster.process import base_env, python
from tests.upgrade.checkout import CHECKOUT
from tests.upgrade.checks import PATIENCE, contains, same, until
from tests.vertices import kits
from tests.vertices.outside import Caller
from vertex.kits.key_files import secret_text

FALSE_ALARMS = ("audit.head_conflict", "audit.cut", "holding.disputed")


class Ledgers:
    """The checks of a release with a ledger. All vertices are peers, and two operators decide at c."""

    def __init__(self, installation, folder, check):
        self.installation, self.folder, self.check = installation, folder, check
        self.api_keys = {vertex.name: peers.new_user(vertex) for vertex in installation.vertices}

    def fill(self, program):
        with self.check("a move of three shares with backups is approved at a, and has its first operator at c"):
            shares = peers.make_key(self.installation.vertices, "ed25519", api_keys=list(self.api_keys.values()))
            self.public_key = shares[0].public_key
            for share in shares:
                self._back_up(share)
            handed = {"api_keys": self.api_keys, "public_key": self.public_key}
            (self.folder / "backed-up.json").write_text(json.dumps(handed))
            program.run("records.request_move")
            self._call("a", f"POST /moves/{self._move_id('a')}/approve", {"exports_destroyed": True})
            self.installation.first_operator.approve(f"about/move/{self._move_id('c')}/")
        with self.check("a kit is made, and two custodians drill it"):
            pair = [self.installation.vertex(name) for name in "ab"]
            api_keys = [self.api_keys[name] for name in "ab"]
            self.shares = dict(zip("ab", peers.make_key(pair, "ed25519", api_keys=api_keys), strict=True))
            for name, key in kits.enrol_one_each(pair).items():
                (self.folder / f"{name}.key").write_text(secret_text(key))
            (self.folder / "kits.txt").write_text(kits.make_kits([self.shares["a"]], pair))
            for name in "ab":
                self._drill(name, self.installation.old.command)
            until(lambda: [self._is_drilled(name) for name in "ab"], [True, True])
        with self.check("proofs and a file of receipts are downloaded"):
            [self.moved, *_] = (each["old_key_id"] for each in self._reshares("a", "clean"))
            self._save_proof("old-key.jsonl", f"?key_id={self.moved}")
            self._save_proof("old-all.jsonl")
            self.receipts = self._call("a", f"GET /keys/{self.moved}/ledger/receipts")

    def use_kit(self):
        """Check the kit and the backups of a key of a and b, of which at least a is upgraded."""
        with self.check("the old drills still count, the old kit is drilled again, and the peer learns of it"):
            same(self._is_drilled("a"), True)
            self._drill("a", python)
        with self.check("the vertices learn of each other's backups, and of their destruction"):
            for share in self.shares.values():
                self._back_up(share)
            until(lambda: [sorted(self._copies(name, self.shares[name].key_id)) for name in "ab"], [["a", "b"]] * 2)
            for name, share in self.shares.items():
                self._call(name, f"POST /ledger/{self._copies(name, share.key_id)[name]}/destroyed", {})
            until(lambda: [self._copies(name, self.shares[name].key_id) for name in "ab"], [{}, {}])
            same([self._is_drilled(name) for name in "ab"], [True, True])

    def use(self):
        """Check the three upgraded vertices."""
        with self.check("all upgraded ledgers list the new shares that wait"):
            for name in "abc":
                self._assert_waiting_shares_count(name)
        with (
            self.check("the statements of a and c about backups count, so the move completes without that of b"),
            self._quorum() as quorum,
        ):
            move = partial(quorum.move, [quorum.find(self.public_key)], "a", "a", timeout=PATIENCE)
            self.installation.second_operator.approve(f"about/move/{self._move_id('c')}/")
            quorum.vertices["b"].approve_move(self._move_id("b"))
            asks_later = self.installation.release.asks_about_backups_later
            if asks_later:
                [asked] = next(step for step in move() if "c" in step.backups_decisions).backups_decisions["c"]
                self.installation.approve("c", asked.decision_id)
            *_, last = move()
            same(last.stages, {"moved": 1})
            until(lambda: [len(self._copies(name, self.public_key)) for name in "abc"], [1, 1, 1])
            same(list(self._copies("a", self.public_key)), ["b"])
            decisions = [self._call(name, "GET /decisions?kind=backups_destroyed")["results"] for name in "ac"]
            same(list(map(len, decisions)), [0, 1] if asks_later else [0, 0])
        with self.check("the release's proofs verify, with the same findings"):
            for file, status in (("old-key.jsonl", 0), ("old-all.jsonl", 1)):
                old_status, verdict = self._verify(file, self.installation.old.command)
                new_status, findings = self._verify(file, python)
                if self.installation.release.has_strict_proofs:
                    same((old_status, new_status, findings), (1, 1, verdict))
                    continue
                same((old_status, new_status), (status, 1))  # without cards, only the old release returns 0
                # The release's receipts rule out no copies of keystores, so only the verdict's first part remains.
                contains(findings, verdict.partition("\n")[0].partition(", and all their")[0])
        with self.check("the release's file of receipts is accepted"):
            contains(self.receipts["entries"][0], "receipts")
            for name in "ab":
                self._call(name, "POST /ledger/receipts", self.receipts)

    def check_alarms(self):
        with self.check("no vertex raises an alarm, or has refused a letter"):
            for vertex in self.installation.vertices:
                same([each for each in peers.listed(vertex, "/reshares") if each["alarms"]], [])
                same([each for each in peers.listed(vertex, "/ledger") if each["old_quorum"]], [])
                same([each for each in peers.call(vertex, "GET /peers")["results"] if each["letters_refused"]], [])
                for action in FALSE_ALARMS:
                    same(peers.call(vertex, f"GET /audit/events?action={action}")["results"], [])

    def _assert_waiting_shares_count(self, name):
        waiting = self._reshares(name, "voting")
        assert waiting, "the program has left no open reshare"
        for each in waiting:
            route = f"GET /keys/{each['old_key_id'] or each['key_id']}/ledger"
            until(lambda route=route: [x["state"] for x in self._call(name, route)["generations"]], ["waiting"])
            ledger = self._call(name, route)
            same((ledger["could_sign"], ledger["old_quorum"], ledger["generations"][0]["parties"]), (True, False, 2))

    def _call(self, name, route, body=None):
        return peers.call(self.installation.vertex(name), route, body)

    def _reshares(self, name, state):
        return [each for each in peers.listed(self.installation.vertex(name), "/reshares") if each["state"] == state]

    def _quorum(self):
        vertices = self.installation.vertices
        return Quorum({each.name: Vertex(each.url, self.api_keys[each.name], each.admin_token) for each in vertices})

    def _move_id(self, name):
        [move] = peers.call(self.installation.vertex(name), "GET /moves", token=self.api_keys[name])["results"]
        return move["move_id"]

    def _back_up(self, share):
        user, route = Caller(share.vertex.url, share.api_key), f"GET /ed25519/backup/export-key-share/{share.key_id}"
        self.installation.approve(share.vertex.name, user.call(route).body["decision_id"])
        user.ok(route)

    def _copies(self, name, key):
        """Return the id of each holding in a key's ledger, by its holder."""
        generations = self._call(name, f"GET /keys/{key}/ledger")["generations"]
        return {each["holder"] or each["keygen_id"]: each["holding_id"] for x in generations for each in x["holdings"]}

    def _is_drilled(self, name):
        return self._call(name, f"GET /keys/{self.shares[name].key_id}/ledger")["survives"]["by_kit"]

    def _drill(self, custodian, command):
        drill = self.folder / f"{custodian}.drill"
        drill.unlink(missing_ok=True)
        files = self.folder / "kits.txt", "--key", self.folder / f"{custodian}.key", "--out", drill
        same(self._run(command("manage.py", "kit", "drill", *files))[0], 0)
        self._call("a", "POST /ledger/drills", {"drills": drill.read_text()})

    def _save_proof(self, file, query=""):
        (self.folder / file).write_text(self._call("a", f"GET /report{query}")["proof"])

    def _verify(self, file, command):
        return self._run(command("-m", "reshare.verify_moves", self.folder / file))

    def _run(self, command):
        """Return a command's exit status and output."""
        ended = subprocess.run(command, env=base_env(), cwd=CHECKOUT, capture_output=True, text=True, check=False)
        return ended.returncode, ended.stdout or ended.stderr
