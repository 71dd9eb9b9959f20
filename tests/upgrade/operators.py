"""The operators' part: the console, the commands about the event log and proofs, and the receiver of webhooks."""

import base64
import hmac
import json
import queue
from functools import partial

import httpx

from cluster.demo.console import Operator
from tests.upgrade.checks import PATIENCE, contains, same, until
from tests.vertices.outside import in_parallel


class Operators:
    """The operators of an installation. `folder` has the files that they keep, and those from the release's program."""

    def __init__(self, installation, folder, check):
        self.installation, self.release, self.folder, self.check = installation, installation.release, folder, check
        self.segments = folder / "segments"

    def fill(self):
        with self.check("an operator proposes the deletion of an old share"):
            operator = Operator(self.installation.vertex("c"))
            page = operator.deletion_page(self._read("reshare_id"))
            until(lambda: operator.can_confirm(page), True)
            contains(operator.decide(page, reason="a replaces b").lower(), "another operator")
            same(self._own_vote(), None)
        if self.release.seals:
            with self.check("old events are sealed in a segment"):
                self.segments.mkdir()
                self._seal()
        with self.check("the event log is exported, with its signed head"):
            (self.folder / "vertex.pem").write_text(self._get("a", "/identity-pubkey").text)
            (self.folder / "head.jsonl").write_text(self._get("a", "/audit/head").text + "\n")
            (self.folder / "export.jsonl").write_text(self.installation.manage("a", "audit_export"))

    def use_console(self):
        with self.check("an approver signs in with the old password, and opens Decisions, Moves and Stop"):
            approver = Operator(self.installation.vertex("a"), approver=True)
            for page in ("audit/decision", "reshare/move", "keys/stop"):
                approver._get(f"/console/{page}/")
        with self.check("the open proposal needs only its second operator"):
            approver = Operator(self.installation.vertex("c"), approver=True)
            approver.confirm(approver.deletion_page(self._read("reshare_id")), reason="agreed")
            until(self._own_vote, "confirmed")

    def use_files(self):
        old = sorted(self.segments.glob("*.jsonl"))
        key, export, head = (self.folder / name for name in ("vertex.pem", "export.jsonl", "head.jsonl"))
        verify = partial(self.installation.manage, "a", "audit_verify", "--pubkey", key)

        def verify_log():
            with self.check("the event log verifies against the old export and the old head"):
                if self.release.seals:
                    self._seal()  # so a new segment must continue the old one
                verify("--against", export, "--against", head, *sorted(self.segments.glob("*.jsonl")))

        def verify_files():
            with self.check("the old export verifies" + (", after the old segment" if old else "")):
                verify("--file", export, *old)
            if self.release.seals:
                with self.check("the old proof of a move verifies"):
                    verdict = self.installation.manage("a", "verify_moves", self.folder / "proof", status=1)  # no cards
                    is_strict = self.release.has_strict_proofs
                    shares = "and all their old shares are erased" if is_strict else "but erased shares MAY SURVIVE"
                    contains(verdict, f"1 of 1 keys have moved, {shares}")

        in_parallel(verify_log, verify_files)

    def receive_webhook(self, listener):
        with self.check(f"a worker with -Q {self.release.queues} sends webhooks, signed with the old secret"):
            # Messages from before the upgrade come first. The program has asked for one test message since.
            try:
                while json.loads((received := listener.next("/hooks", PATIENCE)).body)["type"] != "webhook.test":
                    pass
            except queue.Empty:
                raise AssertionError("the test message has not arrived") from None
            secret = base64.b64decode(self._read("webhook_secret").removeprefix("whsec_"))
            signed = f"{received.headers['webhook-id']}.{received.headers['webhook-timestamp']}.".encode()
            signature = base64.b64encode(hmac.digest(secret, signed + received.body, "sha256")).decode()
            contains(received.headers["webhook-signature"].split(), f"v1,{signature}")

    def _seal(self):
        self._get("a", "/audit/head")
        sealed = self.installation.manage("a", "audit_seal", self.segments, "--keep-days", "0", as_owner=True)
        contains(sealed, "sha256")

    def _own_vote(self):
        parties = self._get("c", f"/reshares/{self._read('reshare_id')}").json()["parties"]
        return next(party["vote"] for party in parties if party["here"])

    def _get(self, name, path):
        vertex = self.installation.vertex(name)
        headers = {"Authorization": vertex.admin_token}
        return httpx.get(vertex.url + path, headers=headers, timeout=PATIENCE).raise_for_status()

    def _read(self, name):
        return (self.folder / name).read_text()
