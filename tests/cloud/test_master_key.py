"""Tests of the manual's recipe for a master key under a KMS, with sops. They haven't run against a real cloud."""

import os
import re
import signal
from functools import partial
from pathlib import Path

import psycopg
import pytest

from cluster.cluster import CHECKOUT, Cluster
from cluster.peers import allow, call, introduce, make_key, move_key, wait_for_names, wait_until
from cluster.ports import reserve_port
from cluster.process import manage
from keystore import KeystoreClosed, keystore, master_keys
from tests.erasure.search import children
from tests.programs import Project
from tests.servers import cluster_servers

__all__ = ["cluster_servers"]
PAGE = (CHECKOUT / "docs/run/keystore.md").read_text()
[ENCRYPT] = re.findall(r"^openssl .* sops encrypt .*", PAGE, re.MULTILINE)
[DECRYPT] = re.findall(r"`VERTEX_MASTER_KEY_COMMAND=(sops .*?)`", PAGE)
wait = partial(wait_until, every=0.2, patience=120)


def follow_recipe(project, folder, *, option="--kms", **variables):
    """Create an encrypted master key in a new folder, and return the command that prints it."""
    folder.mkdir()
    Project(folder, project.env).run("bash", "-o", "pipefail", "-c", ENCRYPT.replace("--kms", option), **variables)
    return DECRYPT.replace("/run/secrets", str(folder))


def test_recipe_works_with_an_age_key_and_not_without_it(project, tmp_path, settings, monkeypatch):
    project.run("age-keygen", "-o", identity := tmp_path / "identity")
    recipient = project.run("age-keygen", "-y", identity)
    settings.VERTEX_KEYSTORE, settings.VERTEX_MASTER_KEY = str(tmp_path / "keystore"), ""
    settings.VERTEX_MASTER_KEY_COMMAND = follow_recipe(project, tmp_path / "key", option="--age", KMS_KEY=recipient)
    for name, value in project.env.items():
        monkeypatch.setenv(name, value)
    with pytest.raises(KeystoreClosed, match="sops exited with status"):
        keystore()
    monkeypatch.setenv("SOPS_AGE_KEY_FILE", str(identity))
    first = keystore().id
    settings.VERTEX_MASTER_KEY = project.run("sh", "-c", settings.VERTEX_MASTER_KEY_COMMAND, SOPS_AGE_KEY_FILE=identity)
    settings.VERTEX_MASTER_KEY_COMMAND = ""
    assert keystore().id == first


@pytest.fixture(scope="module")
def cluster(project, kms, cluster_servers):
    options = {"servers": cluster_servers, "settings": {"VERTEX_REPLACE_WORKERS_EVERY": "1"}, "operators": False}
    with Cluster(3, project.folder / "cluster", **options) as cluster:
        introduce(cluster)
        yield cluster
        assert cluster.dead == []


def worker_of(vertex):
    return set(children(vertex.children["worker"].pid))


def log_of(vertex):
    return vertex.children["worker"].log.read_text()


def restart_worker(vertex, **settings):
    """Restart the worker, and wait until a readiness probe would pass."""
    (started := Path(vertex.settings["TMPDIR"]) / "vertex-started").unlink(missing_ok=True)
    vertex.settings = {**vertex.settings, **settings}
    vertex.restart("worker")
    wait(started.exists, "the worker's start")


def run(vertex, *command):
    return Project(CHECKOUT, vertex.worker_env).attempt(*manage(CHECKOUT, *command))


def sign(share):
    call(share.vertex, "POST /ed25519/sign", {"key_id": share.public_key, "msg": "00"}, token=share.api_key)


def rows(vertex, query):
    with psycopg.connect(vertex.database_url) as database:
        return database.execute(query).fetchall()


@pytest.fixture(scope="module")
def share(project, kms, cluster):
    """A share that a made under a plain master key, before it migrated to a new one under the KMS."""
    a, endpoint = cluster.vertex("a"), {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{kms.wire.port}"}
    shares = make_key(cluster.vertices[:2], "ed25519")
    for each in shares:
        allow(each, ["a", "b"], {}, sign_anything=True)
        wait_for_names(each)
    command = follow_recipe(project, a.directory / "secrets", KMS_KEY=kms.create_key(), **endpoint)
    (a.directory / "tmp").mkdir()
    a.settings = {**a.settings, **project.env, **endpoint, "TMPDIR": str(a.directory / "tmp")}
    a.worker_mode = "supervised"

    restart_worker(a, VERTEX_MASTER_KEY_OTHER_COMMAND=command)
    old, a.master_key = a.master_key, ""
    restart_worker(
        a, VERTEX_MASTER_KEY_COMMAND=command, VERTEX_MASTER_KEY_OTHER=old, VERTEX_MASTER_KEY_OTHER_COMMAND=""
    )
    assert "none left" in run(a, "keystore_rotate").stdout
    restart_worker(a, VERTEX_MASTER_KEY_OTHER="")
    return shares[0]


def test_migrated_vertex_signs_without_calling_the_kms(kms, share):
    before = kms.requests
    sign(share)
    assert kms.requests == before > 0


def test_outage_of_the_kms_delays_only_the_clearing_of_memory(kms, cluster, share):
    a, target = share.vertex, kms.wire.target
    old, erasure = worker_of(a), "SELECT DISTINCT memory_cleared_at IS NOT NULL FROM keys_erasure"
    kms.wire.target = ("127.0.0.1", reserve_port())
    try:
        move_key(share, "ed25519", cluster.vertices, parties=list("abc"), new_threshold=2)
        wait(lambda: re.search(r"Worker \d+ exited", log_of(a)), "the successor's failure")
        sign(share)
        assert (worker_of(a), rows(a, erasure)) == (old, [(False,)])
        assert re.search("keystore: WRONG. VERTEX_MASTER_KEY_COMMAND failed", run(a, "doctor").stdout)
    finally:
        kms.wire.target = target
    a.children["worker"].popen.send_signal(signal.SIGHUP)
    wait(lambda: rows(a, erasure) == [(True,)], "cleared memory")
    sign(share)
    assert sorted(rows(a, "SELECT state FROM keys_keyshare")) == [("active",), ("erased",)]


@pytest.mark.parametrize("fault", ["wrong key", "silence"])
def test_failed_replacement_changes_no_share_and_the_old_worker_signs(project, kms, share, tmp_path, fault):
    a, states = share.vertex, "SELECT id, state, sealed_share FROM keys_keyshare ORDER BY id"
    [file], endpoint = (a.directory / "secrets").iterdir(), a.settings["AWS_ENDPOINT_URL"]
    wait(lambda: len(worker_of(a)) == 1, "the end of the last replacement")
    before, encrypted, failures = (worker_of(a), rows(a, states)), file.read_bytes(), log_of(a).count("Worker ")
    if fault == "wrong key":
        follow_recipe(project, tmp_path / "key", KMS_KEY=kms.create_key(), AWS_ENDPOINT_URL=endpoint)
        file.write_bytes((tmp_path / "key" / file.name).read_bytes())
    kms.wire.silences_new = fault == "silence"
    try:
        a.children["worker"].popen.send_signal(signal.SIGHUP)
        wait(lambda: log_of(a).count("Worker ") > failures, "the successor's failure")
    finally:
        kms.wire.silences_new = False
        file.write_bytes(encrypted)
    sign(share)
    assert (worker_of(a), rows(a, states)) == before
    assert {"wrong key": "does not open", "silence": f"within {master_keys.TIMEOUT:g} seconds"}[fault] in log_of(a)


def test_key_is_in_no_file_environment_argument_or_log(project, share):
    a = share.vertex
    key = Project(project.folder, a.worker_env).run("sh", "-c", a.settings["VERTEX_MASTER_KEY_COMMAND"])
    files = [path for path in project.folder.rglob("*") if path.is_file()]
    for pid in (*a.pids.values(), *worker_of(a)):
        files.append(Path(f"/proc/{pid}/cmdline"))
        files += [Path(f"/proc/{pid}/environ")] if os.geteuid() == 0 else []  # processes hide it from their own user
    assert len(key) == 64
    assert {"worker.log", "master_key_encrypted"} <= {path.name for path in files}
    assert key not in str(a.worker_env)
    forms = (key.encode(), key.upper().encode(), bytes.fromhex(key))
    assert [path for path in files if any(form in path.read_bytes() for form in forms)] == []
