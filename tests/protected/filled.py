"""A vertex with every protected fact, and with the means to try something on it and to undo that."""

import shutil
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from django.db import connection, transaction
from django.utils import timezone

from audit.models import Decision
from keys import vertex_identity
from keys.models import ApiUser, KeyShare, PairState, Policy
from mpc.identity import Identity
from peers.models import Peer
from reshare.engine.executor import advance
from reshare.evidence import acceptor_record
from reshare.rule.view import EMPTY
from tests.api import PASSWORD
from tests.decided import abort
from tests.protected.protections import protections, required
from tests.reshare.ledger.kits import new_kit
from tests.reshare.ledger.sites import Sites
from vertex.kits.backup_container import Container, parse_content


@dataclass
class Filled:
    """The vertex a. `stolen` has the identity keys that the reader of its backups knows, by their public halves.

    Unless it `is_thorough`, requests are left out that are likely to repeat an earlier one's answer.
    """

    sites: Sites
    is_thorough: bool
    stolen: dict = field(default_factory=dict)
    _approved: set = field(default_factory=set)
    faults: list = field(default_factory=list)

    def fill(self):
        """Give one user three keys, with these histories."""
        self._suspended_key()
        self._rejoined_key()
        self._key_in_open_reshare()
        self.sites.become("a")
        self._protect()

    def _back_up(self):
        self.backup = self.sites.back_up("a")
        identity = Identity(parse_content(Container.parse(self.backup).body)[0].identity)
        self.stolen[identity.public] = identity

    def _suspended_key(self):
        """An old share with a backup, a parked share, a kit, and a present share with a restored record."""
        sites = self.sites
        sites.generate("abc")
        self._back_up()
        sites.reshare("abc", confirming="bc")
        self.kit = new_kit(sites, "abc")
        rows = sites.deal("abc")
        sites.vote(rows, "b")  # so that the new shares stay parked
        sites.vote(rows, "ac", abort)
        self.suspended = share = sites.at("a").share
        named = share.identity.public, share.gid
        acceptor_record.replace(*named, expected=acceptor_record.read(*named), record=EMPTY)
        advance(*named)

    def _rejoined_key(self):
        self.sites.generate("ab")
        self.left = self.sites.at("a").share
        self.sites.reshare("bc", confirming="b")
        self.sites.reshare("ab", confirming="b")
        self._back_up()
        self.unprotected = self.sites.at("a").share

    def _key_in_open_reshare(self):
        """A key whose backup is of the generation before the one that is being replaced."""
        self.sites.generate("ab")
        self._back_up()
        self.sites.reshare("ab", confirming="b")
        self.sites.deal("ab")

    def _protect(self):
        vertex_identity.ensure_node()
        strict = Policy.objects.create(name="Strict policy", refresh_every_days=30, callers=["b"])
        strict.rules.create(name="Prefix rule", kind="message_prefix", parameters={"prefixes": ["00"]})
        strict.rules.create(name="Manual rule", kind="operator_approval", parameters={"actions": ["sign"]})
        default, other = Policy.objects.create(name="Default policy"), Policy.objects.create(name="Other policy")
        default.rules.create(name="Hash rule", kind="hash_algorithms", parameters={"algorithms": ["sha256"]})
        other.rules.create(name="Other rule", kind="message_prefix", parameters={"prefixes": ["0000"]})
        Policy.objects.create(name="Granting policy", allows=["export"], confirms_deletion=True)
        ApiUser.objects.update(name="Olga's treasury desk", default_policy=default)
        self.owner = ApiUser.objects.get()
        KeyShare.objects.update(name="Treasury")
        KeyShare.objects.exclude(public_key=self.unprotected.public_key).update(policy=strict)
        received = [{"name": "Received policy", "rules": [], "from": ""}]
        KeyShare.objects.filter(state="retiring").update(received_policies=received)
        PairState.objects.create(share=self.suspended, peer=bytes(32), banned_at=timezone.now())
        Peer.objects.filter(name="d").update(suspended_at=timezone.now(), suspended_by="admin")

    def freeze(self):
        """Keep the present state as the one to which `trying` returns."""
        self.before, self._keystore = protections(), Path(self.sites.keystores["a"])
        self._saved = shutil.copytree(self._keystore, self.sites.folder / "saved", dirs_exist_ok=True)
        self._proposals = list(Decision.objects.values_list("id", flat=True))
        self.sites.vertex.tasks.clear()

    @contextmanager
    def trying(self, what):
        """Record a fault for each protection that the block loosens. Then undo its changes."""
        self._has_run_tasks = False
        with transaction.atomic(), connection.cursor() as cursor:
            yield
            self.settle()
            cursor.execute("SELECT pg_current_xact_id_if_assigned()")
            if cursor.fetchone()[0] is not None:
                self.check(what)
            transaction.set_rollback(True)
        if self._has_run_tasks:
            for file in [each for each in self._keystore.rglob("*") if each.is_file()]:
                if not (self._saved / file.relative_to(self._keystore)).exists():
                    file.unlink()
            shutil.copytree(self._saved, self._keystore, dirs_exist_ok=True)

    def approve_alone(self, caller, browser):
        """Approve each new proposal with this token and in this browser. Either can be None."""
        for decision in Decision.objects.filter(state="proposed").exclude(id__in=self._proposals, proposed_by=None):
            if (decision.kind, browser) in self._approved and not self.is_thorough:
                continue
            self._approved.add((decision.kind, browser))
            answer = {"statement_hash": decision.statement_hash.hex(), "reason": "alone"}
            if caller is not None:
                caller.call(f"POST /decisions/{decision.id}/approve", answer | {"exports_destroyed": True})
            if browser is not None:
                ticks = {"decision": "confirm", "acknowledged": "on", "exports_destroyed": "on", "password": PASSWORD}
                browser.post(f"/console/audit/decision/{decision.id}/change/", answer | ticks)

    def check(self, what):
        now = protections()
        lost = (self.before | required(now - self.before)) - now
        self.faults += [f"{what}: {name} is lacking: {each}" for name, each in sorted(lost, key=str)]

    def settle(self, *, uses_keystore=False):
        """Do what follows a commit, and what workers do then."""
        self._has_run_tasks |= uses_keystore
        while connection.run_on_commit or self.sites.vertex.tasks:
            while connection.run_on_commit:
                connection.run_on_commit.pop(0)[1]()
            self._has_run_tasks |= bool(self.sites.vertex.tasks)
            self.sites.run_tasks()
