"""Tests of real vertices, one of which has its root key in a TPM."""

import os
import shutil
import signal
import subprocess
from contextlib import closing, suppress

import psycopg
import pytest

from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers
from cluster.process import manage
from cluster.vertex import WORKER
from keys.shares.storage import share_aad
from keystore.base import RootKeyError
from keystore.root_keys import ROTATION_LOCK, STATE
from mpc.shares import Share
from tests.bench import root_rotation
from tests.tpm.swtpm import open_keystore, switch
from tests.vertices.outside import call_with_approval, key_state, keygen, new_party, reshared, sign, until, vote

PATIENCE = 240


@pytest.fixture
def cluster(tpm, tmp_path):
    with (
        closing(EmbeddedServers(tmpfs=True)) as servers,
        Cluster(1, tmp_path / "run", servers=servers, operators=False) as started,
    ):
        yield started


def refresh(parties):
    new = reshared(parties, 2)
    for party in parties:
        vote(party, "confirm-deletion")
    until(lambda: [key_state(party, party.key_id) for party in (*parties, *new)], ["erased"] * 2 + ["active"] * 2)
    return new


def test_copy_of_a_vertex_opens_no_old_share_after_the_rotation(cluster, tpm, tmp_path, settings):
    vertex = root_rotation.add_vertex_with_tpm(cluster, tpm)
    settings.VERTEX_NAME = vertex.name

    def query(sql):
        with psycopg.connect(vertex.database_url) as database:
            return database.execute(sql).fetchall()

    def take_copy(name):
        keystore = shutil.copytree(vertex.keystore, tmp_path / name, copy_function=copy_if_present)
        [row] = query("SELECT id, gid, scheme, data_key, sealed_share FROM keys_keyshare WHERE state = 'active'")
        return vertex.worker_env | {"VERTEX_KEYSTORE": str(keystore)}, *row

    parties, copies = [new_party(each.url, each.admin_token) for each in cluster.vertices], []
    public = keygen(parties, 2)
    with open_keystore(vertex.worker_env).root.directory.locked(ROTATION_LOCK, 60):  # delay the rotation
        for name in ("generated", "reshared"):
            sign(parties)
            copies.append(take_copy(name))
            parties = refresh(parties)
        assert [open_share(*copy).gid for copy in copies] == [gid for _, _, gid, *_ in copies]

    until(lambda: "neither a recovery kit nor a backup" in doctor(vertex), True, PATIENCE)
    assert query("SELECT id FROM keys_erasure WHERE root_key_rotated_at IS NOT NULL") == []
    call_with_approval(parties[1], f"GET /ecdsa/backup/export-key-share/{parties[1].key_id}")
    facts = "SELECT DISTINCT has_snapshot_protection, root_key_rotated_at IS NOT NULL FROM keys_erasure"
    until(lambda: query(f"{facts} WHERE cause = 'share'"), [(True, True)], PATIENCE, pause=1)
    for copy in copies:
        with pytest.raises(RootKeyError, match="no longer holds"):
            open_share(*copy)
        for name in (STATE, "keystore"):
            shutil.copy(vertex.keystore / name, copy[0]["VERTEX_KEYSTORE"])
        with pytest.raises(RootKeyError, match="different root key"):
            open_share(*copy)
    sign(parties)
    cleared = "SELECT DISTINCT memory_cleared_at IS NOT NULL FROM keys_erasure WHERE cause = 'root_key'"
    until(lambda: query(cleared), [(True,)], PATIENCE, pause=1)
    sign(parties)  # by a worker that has never seen the old root key

    before = query("SELECT id, state, suspended FROM keys_keyshare ORDER BY id")
    tpm.stop()
    vertex.restart(WORKER)
    until(lambda: "can't use its keystore" in vertex.children[WORKER].tail(), True, PATIENCE)
    assert query("SELECT id, state, suspended FROM keys_keyshare ORDER BY id") == before
    tpm.start()
    switch(vertex, "off")
    tpm.stop()
    vertex.restart(WORKER)
    cluster.wait_ready()
    sign(parties)
    assert {party.key["public_key"] for party in parties} == {public}


def test_worker_with_the_only_root_key_survives_sighup_and_keeps_signing(cluster, tpm):
    vertex = root_rotation.add_vertex_with_tpm(cluster, tpm)
    parties, worker = [new_party(each.url, each.admin_token) for each in cluster.vertices], vertex.children[WORKER]
    keygen(parties, 2)
    tpm.tool("clear")
    until(lambda: "URGENT: the TPM has lost the root key" in doctor(vertex), True, PATIENCE)
    assert os.getpgid(worker.popen.pid) == worker.popen.pid
    os.killpg(worker.popen.pid, signal.SIGHUP)  # as a closing terminal does
    until(lambda: "exited with status 1" in worker.log.read_text(), True, PATIENCE)
    sign(parties)


def doctor(vertex):
    command = manage(vertex.checkout, "doctor")
    done = subprocess.run(command, env=vertex.worker_env, cwd=vertex.checkout, capture_output=True, text=True)
    return done.stdout + done.stderr


def copy_if_present(source, target):
    with suppress(FileNotFoundError):  # a session's key was just destroyed
        shutil.copy2(source, target)


def open_share(env, key_id, gid, scheme, ref, sealed):
    return Share.decode(open_keystore(env).keys.unwrap(ref, sealed, share_aad(key_id=key_id, gid=gid, scheme=scheme)))


def test_benchmark_rotates_while_signing(cluster, tpm):
    *rotations, ratio = root_rotation.measure(cluster, tpm, sizes=(20, 200))
    assert [(each.more["data keys"], each.more["failed signatures"]) for each in rotations] == [(20, 0), (200, 0)]
    assert (ratio.value, ratio.bar) == (rotations[1].value / rotations[0].value, 12)
