"""Tests of the root key's rotation beside writers, copies, other keystores and failing TPMs."""

import base64
import os
import shutil
import signal
import subprocess
from contextlib import closing, suppress
from dataclasses import replace
from unittest.mock import Mock

import pytest

from cluster.peers import wait_until
from cluster.steady import steadily
from keystore import KeystoreClosed, KeystoreUnavailable, root_rotation
from keystore.base import RootKeyError, RootKeyLost
from keystore.directory import Directory
from keystore.root_keys import STATE
from keystore.root_rotation import rotating
from keystore.tpm import Tpm
from tests.keystore.providers import MASTER, SECRET
from tests.tpm.conftest import Disk
from tests.tpm.swtpm import Swtpm, rotate
from tests.upgrade.checkout import export

NEW_MASTER = bytes([77]) * 32
STRAY = b"\xff" * 32


def begin(store):
    with rotating(store) as rotation:
        rotation.plan()
        rotation.begin({})


def contents(store):
    """Return the contents of a keystore's indices."""
    state = store.root.state()
    return {index: store.root.tpm.read(index, state.password) for index in state.indices}


def test_snapshot_opens_until_the_rotation_and_shares_survive_a_tpm_restart(disk, tpm):
    snapshot = disk.copy()
    snapshot.check()
    rotate(disk.open())
    tpm.stop()
    tpm.start()
    disk.check()
    with pytest.raises(RootKeyError):
        snapshot.open()
    for name in (STATE, "keystore"):  # it is the data keys that no longer open, and not only the header
        shutil.copy(disk.path / name, snapshot.path)
    with pytest.raises(RootKeyError, match="different root key"):
        snapshot.check()


def test_secrets_reach_no_command_line_environment_or_file(bare, monkeypatch):
    monkeypatch.setattr(subprocess, "run", run := Mock(wraps=subprocess.run))
    rotate(store := bare.open())
    state = store.root.state()
    root = store.root.fetch(state, state.current)
    seen = repr([state, *(call.args for call in run.call_args_list)]).encode()
    seen += b"".join(path.read_bytes() for path in bare.path.rglob("*") if path.is_file())
    for secret in (root, bytes.fromhex(state.password)):
        assert not any(form in seen for form in (secret, secret.hex().encode(), base64.b64encode(secret)))
    assert {name for call in run.call_args_list for name in call.kwargs["env"]} == {"PATH"}


@pytest.mark.parametrize("address", ["", "device", "device:", "swtpm", "swtpm:port=1", ":x", "none"])
def test_incomplete_address_starts_no_tool(tmp_path, monkeypatch, address):
    monkeypatch.setattr(subprocess, "run", Mock(side_effect=AssertionError))
    with pytest.raises(RootKeyError, match="full address"):
        rotate(Disk(tmp_path / "keystore", address).open())


@pytest.mark.parametrize("device", ["tpm0", "tpm12", "link"])
def test_device_without_a_resource_manager_starts_no_tool(tmp_path, monkeypatch, device):
    monkeypatch.setattr(subprocess, "run", Mock(side_effect=AssertionError))
    (tmp_path / "link").symlink_to("tpm0")
    with pytest.raises(RootKeyError, match="tpmrm0"):
        rotate(Disk(tmp_path / "keystore", f"device:{tmp_path / device}").open())


def test_device_with_a_resource_manager_is_accepted(tmp_path, monkeypatch):
    monkeypatch.setattr(subprocess, "run", Mock(return_value=Mock(returncode=0, stdout=b"")))
    assert Disk(tmp_path / "keystore", f"device:{tmp_path}/tpmrm0").open().root.tpm.defined() == set()


def test_readers_and_writers_never_fail_during_rotations(bare):
    reader, writer, store = bare.open(), bare.open(), bare.open()
    with (
        steadily(lambda: bare.check(reader), pause=0.001) as reads,
        steadily(lambda: len(bare.shares) < 100 and bare.add_share(writer), pause=0.05) as writes,
    ):
        for use_tpm in (True, True, True, False, True, True):
            rotate(store, use_tpm=use_tpm)
    assert (reads.errors, writes.errors, len(bare.shares) > 5) == ([], [], True)
    bare.check()


@pytest.mark.parametrize("was_on", [False, True])
@pytest.mark.parametrize("before", ["create", "locked"])
def test_suspended_writer_keeps_its_key(bare, monkeypatch, was_on, before):
    monkeypatch.setattr(root_rotation, "WRITER_WAIT", 0.1)
    store = bare.open()
    rotate(store, use_tpm=was_on)
    if (child := os.fork()) == 0:
        try:
            real = getattr(Directory, before)

            def suspend(*args, **kwargs):
                setattr(Directory, before, real)
                os.kill(os.getpid(), signal.SIGSTOP)
                return real(*args, **kwargs)

            setattr(Directory, before, suspend)
            store.keys.make()
        finally:
            os._exit(0)
    os.waitpid(child, os.WUNTRACED)
    try:
        if before == "create":
            with pytest.raises(RootKeyError, match="still writing"):
                rotate(store)
        else:
            rotate(store)
        bare.add_share()  # other writers don't wait
    finally:
        os.kill(child, signal.SIGCONT)
        os.waitpid(child, 0)
    rotate(store)
    [ref] = set(store.keys.list()) - set(bare.shares)
    assert bare.open().keys.wrap(ref, SECRET, b"")


def test_tool_that_outlives_its_process_keeps_others_from_the_tpm(disk, tmp_path, monkeypatch):
    store, go = disk.open(), tmp_path / "go"
    script = tmp_path / "tpm2_nvwrite"
    wait = f"until [ -e {go} ]; do sleep 0.1; done"
    script.write_text(f'#!/bin/sh\ntouch {go}.asked\n{wait}\nexec {shutil.which(script.name)} "$@"\n')
    script.chmod(0o700)
    if (child := os.fork()) == 0:
        try:
            monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
            rotate(store)
        finally:
            os._exit(0)
    try:
        wait_until(go.with_suffix(".asked").exists, "the write")
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
        with store.root.directory.lock_if_free("tpm", 0) as is_free:
            assert not is_free
    finally:
        go.touch()
    rotate(store)
    disk.check()


@pytest.mark.parametrize("is_rotating", [False, True])
def test_new_master_key_alone_reaches_the_tpm(disk, is_rotating):
    if is_rotating:
        begin(disk.open())
    disk.add_share()
    both = disk.open(NEW_MASTER, MASTER)
    with pytest.raises(RootKeyError, match="two master keys"):
        rotate(both)
    assert STATE in both.stale()
    for _ in both.reseal():
        with rotating(both) as rotation:
            assert rotation is None
    assert both.stale() == []
    rotate(disk.open(NEW_MASTER))
    disk.check(disk.open(NEW_MASTER))
    with pytest.raises(KeystoreClosed, match="VERTEX_MASTER_KEY"):
        disk.open()


def test_two_keystores_share_a_tpm(disk):
    other, before = Disk(disk.path.with_name("other"), disk.address), contents(disk.open())
    other.add_share()
    for use_tpm in (True, True, False):
        rotate(other.open(), use_tpm=use_tpm)
        other.check()
        assert contents(disk.open()) == before


def test_index_that_another_keystore_has_taken_is_neither_written_nor_removed(disk, monkeypatch):
    other, before = Disk(disk.path.with_name("other"), disk.address), contents(disk.open())
    other.add_share()
    monkeypatch.setattr(Tpm, "choose_unused", lambda self: list(before))
    for use_tpm in (True, False):
        with pytest.raises(RootKeyError):
            rotate(other.open(), use_tpm=use_tpm)
    assert contents(disk.open()) == before
    other.check()


@pytest.mark.parametrize("use_tpm", [True, False])
def test_copy_rotates_only_on_an_operators_order(disk, use_tpm):
    copy = disk.copy()
    with pytest.raises(RootKeyError, match="--moved"):
        rotate(copy.open(), use_tpm=use_tpm)
    disk.check()
    with rotating(copy.open()) as rotation:
        rotation.accept_move()
    rotate(copy.open(), use_tpm=use_tpm)
    copy.check()


@pytest.mark.parametrize("use_tpm", [True, False])
@pytest.mark.parametrize(
    ("before", "after"),
    [([], [begin]), ([], [rotate]), ([], [rotate, rotate]), ([begin], [rotate, begin]), ([begin], [rotate, rotate])],
)
def test_stale_block_snapshot_changes_nothing_in_the_tpm(disk, monkeypatch, before, after, use_tpm):
    store = disk.open()
    monkeypatch.setattr(Directory, "inode", lambda self: disk.path.stat().st_ino)
    for step in before:
        step(store)
    stale = disk.copy().open()
    for step in after:
        step(store)
    expected = contents(store)
    with suppress(RootKeyError):
        rotate(stale, use_tpm=use_tpm)
    assert contents(store) == expected
    disk.check()


@pytest.mark.parametrize("is_rotating", [False, True], ids=["idle", "instead of the previous key"])
def test_stray_value_in_the_spare_index_stops_rotations_but_not_turning_off(disk, is_rotating):
    store = disk.open()
    if is_rotating:
        begin(store)
    state = store.root.state()
    store.root.tpm.write(state.indices[1], state.password, STRAY)
    if is_rotating:
        rotate(store)
    before = contents(store)
    with pytest.raises(RootKeyError, match="keystore_tpm off"):
        rotate(store)
    rotate(store, use_tpm=False)
    replace(disk, address="").check()
    assert {index: store.root.tpm.read(index, state.password) for index in state.indices} == before
    rotate(store)
    disk.check()


def test_removed_spare_index_does_not_stop_turning_off(disk, tpm):
    store = disk.open()
    store.root.tpm.undefine(store.root.state().indices[1])
    rotate(store, use_tpm=False)
    replace(disk, address="").check()
    assert store.root.tpm.defined() == set()


@pytest.mark.parametrize("fault", ["absent", "cleared", "foreign", "unset", "without tools"])
def test_missing_root_key_is_no_erasure_and_gets_no_substitute(disk, tpm, monkeypatch, fault):
    behind = disk.open()
    rotate(running := disk.open())
    files = {path: path.read_bytes() for path in disk.path.rglob("*") if path.is_file()}
    with closing(Swtpm()) as foreign, monkeypatch.context() as patch:
        if fault == "absent":
            tpm.stop()
        elif fault == "cleared":
            tpm.tool("clear")
        elif fault == "without tools":
            patch.setenv("PATH", str(disk.path))
        else:
            disk.address = foreign.address if fault == "foreign" else ""
            behind.root.tpm._address = running.root.tpm._address = disk.address
        for call in (disk.open, behind.keys.make, lambda: disk.check(behind), lambda: rotate(running)):
            with pytest.raises(RootKeyError):
                call()
        assert all(map(behind.keys.exists, disk.shares))
        assert {path: path.read_bytes() for path in disk.path.rglob("*") if path.is_file()} == files
        disk.check(running)  # signing needs no TPM call


@pytest.mark.parametrize("damage", [os.unlink, lambda path: path.write_bytes(path.read_bytes()[:-1])])
def test_lost_state_file_does_not_turn_the_tpm_off(disk, damage):
    running = disk.open()
    damage(disk.path / STATE)
    for call in (disk.open, running.keys.make):
        with pytest.raises(KeystoreClosed):
            call()


@pytest.mark.parametrize("is_resealed", [False, True])
def test_unreadable_key_file_stops_the_rotation(disk, is_resealed):
    begin(store := disk.open())
    path = disk.path / "keys" / min(disk.shares)
    good, before = path.read_bytes(), contents(store)
    if is_resealed:
        store.keys.reseal(path.name)
    path.write_bytes(path.read_bytes()[:-1])
    with pytest.raises(KeystoreUnavailable, match=path.name):
        rotate(store)
    assert contents(store) == before
    path.write_bytes(good)
    rotate(store)
    disk.check()


def test_owner_password_prevents_turning_on_but_not_rotating(bare, tpm):
    tpm.tool("changeauth", "-c", "owner", "test")
    with pytest.raises(RootKeyError, match="nvdefine"):
        rotate(bare.open())
    replace(bare, address="").check()
    tpm.tool("changeauth", "-c", "owner", "-p", "test")
    rotate(bare.open())
    tpm.tool("changeauth", "-c", "owner", "test")
    rotate(bare.open())
    bare.check()


def test_root_key_needs_both_passwords_and_firmware_can_still_clear_it(disk, tpm):
    index = hex(disk.open().root.state().indices[0])
    tpm.tool("changeauth", "-c", "owner", "test")
    saved = tpm.saved()
    tpm.tool("clear")
    with pytest.raises(RootKeyLost):
        disk.open()
    tpm.lose_writes(saved)
    tpm.tool("changeauth", "-c", "lockout", "test")
    for command in (["nvundefine", index], ["clear"]):
        assert tpm.tool(*command, check=False).returncode != 0
    rotate(disk.open())
    disk.check()
    tpm.tool("clear", "-c", "platform")
    with pytest.raises(RootKeyLost):
        disk.open()


OLD_RELEASE = f"""
import pathlib, sys
from keystore.files import FileKeystore, MasterKeys
keys = FileKeystore(pathlib.Path(sys.argv[1]), MasterKeys({MASTER!r})).keys
print(ref := keys.make(), keys.wrap(ref, {SECRET!r}, b"").hex())
"""


def test_keystore_of_0_4_0_opens_unchanged_and_moves_to_the_tpm(tpm, tmp_path):
    release, disk = export("828711d7", tmp_path / "release"), Disk(tmp_path / "keystore", tpm.address)
    ref, sealed = subprocess.check_output(release.command("-c", OLD_RELEASE, disk.path), text=True).split()
    disk.shares[ref] = bytes.fromhex(sealed)
    files = {path: path.read_bytes() for path in disk.path.rglob("*") if path.is_file()}
    disk.check()
    assert {path: path.read_bytes() for path in disk.path.rglob("*") if path.is_file()} == files
    rotate(disk.open())
    disk.add_share()
    disk.check()


INTERRUPTED_ROTATION = f"""
import pathlib, sys
from keystore.files import FileKeystore, MasterKeys
from keystore.root_rotation import rotating
store = FileKeystore(pathlib.Path(sys.argv[1]), MasterKeys({MASTER!r}), sys.argv[2])
with rotating(store) as rotation:
    write = store.root.tpm.write
    if sys.argv[3] == "planned":
        store.root.tpm.write = lambda *arguments: sys.exit(write(*arguments))
    rotation.begin({{}})
    if sys.argv[3] == "completed":
        rotation.complete()
"""


def test_rotation_that_the_previous_release_left_unfinished_is_finished(disk, tmp_path):
    release = export("2caa21e6", tmp_path / "release")
    for step in ("planned", "begun", "completed"):
        before = disk.open().root.state()
        subprocess.run(release.command("-c", INTERRUPTED_ROTATION, disk.path, disk.address, step), check=True)
        left = disk.open().root.state()
        assert (bool(left.planned), bool(left.previous)) == (step == "planned", step != "planned")
        disk.add_share()
        disk.check()
        rotate(disk.open())
        assert disk.open().root.state().current == (left.planned or left.current) != before.current
        disk.check()


def test_process_whose_directory_was_replaced_does_not_rotate(disk):
    store = disk.open()
    shutil.copytree(disk.path.rename(disk.path.with_name("old")), disk.path)
    disk.add_share()
    with pytest.raises(RootKeyError, match="replaced"):
        rotate(store)
    disk.check()


def test_blank_key_file_stops_the_rotation_until_it_is_repaired(disk):
    file = disk.path / "keys" / disk.add_share()
    intact = file.read_bytes()
    file.write_bytes(b"")
    with pytest.raises(RootKeyError, match="blank"):
        rotate(disk.open())
    file.write_bytes(intact)
    rotate(disk.open())
    disk.check()
