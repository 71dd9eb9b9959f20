"""Copies of a scene's database, and a quorum whose signatures pass the vertex's own release, as a restore needs it."""

import secrets
from dataclasses import dataclass
from functools import partial

from django.conf import settings
from django.db import transaction
from django.utils import timezone

from keys.models import KeyShare, ProtocolSession
from keys.sessions.lease import Lease
from keys.signing.handler import release
from mpc.protocol import Release
from peers.signing import calls
from tests.database_copies import copy_rows, load_rows
from tests.wallets.scene import Scene


@dataclass(frozen=True)
class Backup:
    """The database's rows, the signing calls that were running, and the number of signatures until then."""

    scene: Scene
    rows: dict
    slow: tuple
    signatures: int

    @classmethod
    def of(cls, scene):
        return cls(scene, copy_rows(), tuple(scene.slow), len(scene.signed))

    def load(self):
        """Replace the database. The chain and the keystore stay as they are."""
        load_rows(self.rows)
        self.scene.slow = list(self.slow)


def install(scene, monkeypatch, directory):
    """Sign as a worker does: after the request's commit, and only once the signature share is released."""

    def release_share(request, permit):
        share, sid = KeyShare.objects.get(id=scene.key.id), secrets.token_bytes(32)
        place = {"room": sid.hex(), "deadline": timezone.now()}
        session = ProtocolSession.objects.create(kind="sign", share=share, params=request.row.item, **place)
        release(session, Lease(session.id, 0), Release(sid, ()))

    monkeypatch.setattr(settings, "VERTEX_KEYSTORE", str(directory / "keystore"))
    monkeypatch.setattr(scene, "release", release_share)
    monkeypatch.setattr(calls, "plan", lambda *arguments: transaction.on_commit(partial(scene.plan, *arguments)))
