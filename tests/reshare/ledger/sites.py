"""Several vertices in one process, each with its own database and keystore. They share only a relay in memory.

The process is one of them at a time. So a vertex knows only what rooms, letters and files have brought it.
"""

import os
from dataclasses import dataclass, field
from uuid import uuid4

import psycopg
import pytest
from django.apps import apps
from django.conf import settings
from django.contrib.auth import get_user_model
from django.db import connection, transaction
from django.db.models.functions import Now
from django.test import Client

from audit.holdings import exposures
from audit.models import Event, Holding
from cluster.queries import end_connections
from keys.accounts.operators import OperatorEntry, operator_ensure
from keys.calls.sealed_secrets import ensure_box
from keys.models import ApiUser, KeyShare, ProtocolSession, Receipt, Stop
from keys.sessions import services, worker
from keys.shares.generations import present_share
from keystore import opening
from peers import ledger
from peers.cards import keep_card
from peers.delivery import deliver
from peers.letters.sending import channel_to
from peers.models import Peer, PeerParty
from peers.own_keys import ensure_card, own_keys
from peers.parties.queries import store_party
from reshare.models import Reshare
from reshare.services.delete_share import delete_request
from reshare.services.reconcile import reconcile
from tests.audit.console import PASSWORD, client_of
from tests.backups import export, restore
from tests.conftest import WRITTEN_BY_MIGRATE, empty_tables
from tests.decided import confirm, decide, with_approval
from tests.life import RELAY, Party, Vertex, import_request, keygen_request
from tests.peers.made import new_peer
from tests.reshare.ledger.checkpoints import shared_beginning
from tests.reshare.requests import departing_request, existing_request, joining_request, new_quorum, request_fields
from vertex.celery import app
from vertex.liveness import set_reconciled
from vertex.postgres.pool import Pool

NAMES = "abcd"
NO_DIRECTORY = {"VERTEX_BACKUP": "plaintext", "VERTEX_BACKUP_PUBLIC_KEY": "", "VERTEX_BACKUP_DIRECTORY": ""}
TASKS = (
    "reshare.advance",
    "reshare.agreed",
    "reshare.backup_sweep",
    "reshare.backups",
    "reshare.declare",
    "reshare.delete",
    "reshare.journal_kit",
    "reshare.later_backups",
    "peers.ledger",
    "peers.ledger_backlog",
    "peers.erasure_claims",
)


@pytest.fixture(scope="session")
def databases(django_db_setup):
    """The name and the pool of an empty database for each vertex."""
    template = connection.settings_dict["NAME"]
    suffix = uuid4().hex[:6]  # each folder that imports this fixture gets its own databases
    made = {name: (f"{template}_{name}_{suffix}", Pool(4)) for name in NAMES}
    connection.close()
    connection.close_pool()
    end_connections(os.environ["DATABASE_URL"], template)
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as owner:
        for database, _ in made.values():
            owner.execute(f'CREATE DATABASE "{database}" TEMPLATE "{template}"')
        yield made
        for database, pool in made.values():
            pool.close()
            owner.execute(f'DROP DATABASE "{database}" WITH (FORCE)')


def use_database(name, pool):
    connection.close()
    connection.settings_dict["NAME"], connection._pool = name, pool


@dataclass
class Sites:
    """The vertices, and one key. A parameter `names` has one letter for each vertex."""

    vertex: Vertex
    databases: dict
    folder: object
    holders: str = ""
    threshold: int = 2
    scheme: str = "ed25519"
    down: set = field(default_factory=set)
    keystores: dict = field(default_factory=dict)
    keystore_kinds: dict = field(default_factory=dict)  # of the vertices that don't use files
    key_ids: dict = field(default_factory=dict)  # of each vertex's last `Key`
    owners: dict = field(default_factory=dict)  # the vertex of each party
    cards: dict = field(default_factory=dict)
    letters: list = field(default_factory=list)
    tasks: dict = field(default_factory=dict)
    own_settings: dict = field(default_factory=dict)  # those about backups, of the vertices that have a directory

    def become(self, name):
        use_database(*self.databases[name])
        settings.VERTEX_NAME, settings.VERTEX_KEYSTORE = name, self.keystores[name]
        settings.VERTEX_KEYSTORE_KIND = self.keystore_kinds.get(name, "files")
        if self.own_settings:
            for setting, value in self.own_settings.get(name, NO_DIRECTORY).items():
                setattr(settings, setting, value)
        opening._read_settings.cache_clear()
        self.vertex.tasks = self.tasks[name]

    def at(self, name):
        """Become this vertex, and return the party of its present share."""
        self.become(name)
        share = present_share(self.key_ids[name])
        return Party(name, share.user, share.id, bytes(share.identity.public))

    def install(self, name):
        """Start a vertex with an empty database and keystore, and let it exchange cards with the others."""
        self.keystores[name], self.tasks[name] = str(self.folder / uuid4().hex), []
        self.become(name)
        empty_tables()
        set_reconciled(True)
        self.exchange_cards(name)

    def exchange_cards(self, name):
        self.become(name)
        ensure_card()
        self.cards[name] = own_keys()
        for other in self.cards.keys() - {name}:
            self._accept(name, other)
            self._accept(other, name)

    def _accept(self, name, other):
        self.become(name)
        for known in Peer.objects.filter(name=other):
            with transaction.atomic():
                keep_card(Peer.objects.select_for_update().get(id=known.id))
                known.delete()
        peer = new_peer(other, self.cards[other])
        Peer.objects.filter(id=peer.id).update(letterbox=channel_to(peer).inbound)

    def new_party(self, name):
        self.become(name)
        party = self.vertex.party(name, self.scheme)
        self.key_ids[name], self.owners[party.identity] = party.share.identity_id, name
        return party

    def generate(self, names="abc", threshold=2, imported=None):
        """Make the key. The first vertex imports it if `imported` is given."""
        parties, room = [self.new_party(name) for name in names], self.vertex.room(len(names))
        for party in parties:
            self.become(party.name)
            others = [each.keygen_id for each in parties if each is not party]
            fields = request_fields(self.vertex, party, room)
            fields |= {"num_parties": len(names), "threshold": threshold, "keygen_ids": others}
            if imported is None:
                keygen_request(**fields)
            else:
                ensure_box()
                import_request(**fields, dealt=imported if party is parties[0] else None)
        self.holders, self.threshold = names, threshold
        self.run()

    def deal(self, names, threshold=2, *, kits=(), before=lambda parties: None):
        """Let the holders that are up deal to this quorum, after `before`. Return the id of each one's row."""
        dealers = [name for name in self.holders if name not in self.down]
        parties = {x: self.at(x) if x in dealers else self.new_party(x) for x in sorted({*dealers, *names})}
        room, quorum = self.vertex.room(len(parties)), new_quorum([parties[name] for name in names], threshold)
        rows, public_key = {}, self.at(dealers[0]).share.public_key
        before(parties)
        for name, party in parties.items():
            self.become(name)
            ask = joining_request if name not in dealers else existing_request if name in names else departing_request
            expected = {} if name in dealers else {"expected_pubkey": public_key, "kits": kits}
            rows[name] = ask(**request_fields(self.vertex, party, room), **quorum, **expected).id
        self.run()
        return rows

    def vote(self, rows, names, how=confirm):
        for name in names:
            self.become(name)
            how(Reshare.objects.get(id=rows[name]))
        self.run()

    def reshare(self, names, threshold=2, *, confirming):
        """Give the key this quorum. Operators that confirm also state that their backups are destroyed."""
        self.vote(self.deal(names, threshold), confirming)
        self.holders, self.threshold = names, threshold
        assert [self.at(name).state for name in names] == ["active"] * len(names)

    def run(self, rooms=1):
        """Run the tasks of the vertices that are up, and the newest rooms' sessions until they get no new message."""
        before, newest = None, dict(list(self.vertex.relay.rooms.items())[-rooms:])
        while before != (before := sum(len(room.slots) for room in newest.values())):
            for name in sorted(set(NAMES) - self.down):
                self.become(name)
                for room_id, room in newest.items():
                    services.room_full(url=RELAY, room=room_id, filled=room.filled, size=room.size)
                for session in ProtocolSession.objects.filter(room__in=newest, finished_at=None):
                    services.wake(session)
                while worker.run_next_session("protocol"):
                    pass
                self.run_tasks()

    def run_tasks(self):
        while self.vertex.tasks:
            task, arguments = self.vertex.tasks.pop(0)
            if task in TASKS:
                app.tasks[task].run(*arguments)

    def post_letters(self, letters):
        """Accept letters for the common addresses, as if the peers knew the relay by other names."""
        common = {channel_to(peer).outbound for peer in Peer.objects.all()}
        self.letters += [letter for letter in letters if letter.letterbox in common]
        return [None if letter.letterbox in common else "letterbox_not_found" for letter in letters]

    def write_letters(self, rounds=3):
        """Let time pass, so that each vertex that is up compares its standing holdings with its peers.

        A round that changes nothing is the last, because the next one would have the same letters.
        """
        up, letterboxes = sorted(set(NAMES) - self.down), {}
        for name in up:
            self.become(name)
            letterboxes |= dict.fromkeys(Peer.objects.values_list("letterbox", flat=True), name)
            self._learn_parties()
        known = None
        for _ in range(rounds):
            if known == (known := [self._evidence(name) for name in up]):
                return
            for name in up:
                self._write(name, letterboxes)

    def _evidence(self, name):
        self.become(name)
        holdings = Holding.objects.values_list("id", "serial", "holder", "is_old", "ended_at")
        return set(holdings), [model.objects.count() for model in (Event, Receipt, PeerParty)], len(self.vertex.tasks)

    def _write(self, name, letterboxes):
        self.become(name)
        Holding.objects.exclude(due_at=None).update(due_at=Now())
        ledger.sweep()
        self.run_tasks()
        while self.letters:
            letter = self.letters.pop(0)
            if letter.letterbox in letterboxes:
                self.become(letterboxes[letter.letterbox])
                deliver(RELAY, letter.letterbox, letter.body)

    def _learn_parties(self):
        """Name the parties of this vertex's own shares, as the letters about parties would."""
        peers = {peer.name: peer for peer in Peer.objects.all()}
        parties = {bytes.fromhex(x) for each in KeyShare.objects.values_list("parties", flat=True) for x in each}
        for party in parties:
            if (peer := peers.get(self.owners[party])) is not None:
                store_party(party, peer_id=peer.id, identity_key=peer.identity_key)

    def exposure(self, name):
        self.become(name)
        return exposures([self.key_ids[name]])[self.key_ids[name]]

    def ledgers(self, names):
        """Return what all these vertices have in their ledgers, such as ["a backup", "c share"]. They must agree."""
        found = {x: sorted(f"{self.owners[row.party]} {row.kind}" for row in self.exposure(x).holdings) for x in names}
        assert found == dict.fromkeys(names, found[names[0]]), found
        return found[names[0]]

    def holding(self, name, holder, kind):
        return next(x for x in self.exposure(name).holdings if (self.owners[x.party], x.kind) == (holder, kind))

    def state_destroyed(self, name, holding):
        self.become(name)
        assert decide("copies_destroyed", holding.id, "admin", acknowledged=True)
        self.run_tasks()

    def console(self, name, group="operator"):
        """Return the browser of a new operator in this group."""
        self.become(name)
        operator_ensure(entry=OperatorEntry(username=group, password=PASSWORD, groups=[group]), actor="system")
        return client_of(group)

    def visitor(self, name):
        """Return a browser that may read all pages. It signs in again each time, because databases get replaced."""
        self.become(name)
        if (user := get_user_model().objects.filter(username="auditor").first()) is None:
            return self.console(name, "auditor")
        browser = Client()
        browser.force_login(user)
        return browser

    def back_up(self, name):
        return export(self.vertex, self.at(name))["key_share"]

    def delete_share(self, name):
        party = self.at(name)
        about = {"user": party.user, "operation": self.vertex.operation(party), "key_id": party.key_id}
        with_approval(lambda: delete_request(**about, scheme=self.scheme))
        self.run_tasks()

    def restore_share(self, name, backup):
        """Replace a vertex by a new one, which gets its share from a backup."""
        self.install(name)
        self.become(name)
        user = ApiUser.objects.create(name=name)
        share_id = restore(self.vertex, Party(name, user, uuid4(), b""), backup).result["key_id"]
        self.key_ids[name] = KeyShare.objects.get(id=share_id).identity_id
        assert decide("let_act", share_id, "admin", acknowledged=True)
        self.run_tasks()

    def copy_database(self, name):
        self.become(name)
        tables = {model._meta.db_table for model in apps.get_models(include_auto_created=True)}
        with connection.cursor() as cursor:
            each = "SELECT '{0}', array_agg(copied::text) FROM {0} AS copied"
            cursor.execute(" UNION ALL ".join(map(each.format, tables.difference(WRITTEN_BY_MIGRATE))))
            return {table: rows for table, rows in cursor.fetchall() if rows}

    def load_database(self, name, copy):
        self.become(name)
        self.vertex.tasks.clear()
        empty_tables()
        with transaction.atomic(), connection.cursor() as cursor:
            for table, rows in copy.items():
                cursor.execute(f"INSERT INTO {table} SELECT * FROM unnest(%s::text[]::{table}[])", [rows])

    def restore_database(self, name, copy):
        self.load_database(name, copy)
        reconcile()
        Stop.objects.all().delete()


@shared_beginning
def _install_all(sites):
    for name in NAMES:
        sites.install(name)


@pytest.fixture
def sites(databases, vertex, settings, tmp_path):
    """Four vertices that are peers. Letters travel only in `write_letters`."""
    settings.VERTEX_BACKUP, settings.VERTEX_TWO_PERSON = "plaintext", False
    settings.VERTEX_KEYSTORE_UNCOPIED = True
    own = connection.settings_dict["NAME"], connection._pool
    made = Sites(vertex, databases, tmp_path)
    vertex.relay.post_letters = made.post_letters
    try:
        _install_all(made)
        yield made
    finally:
        use_database(*own)
        connection.close_pool()  # other threads, such as a page's health checks, have connected it to a site's database
