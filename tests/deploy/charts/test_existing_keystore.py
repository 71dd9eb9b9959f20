"""Tests of the init container's real command, on a keystore whose modes were changed as a kubelet changes them."""

import stat
import subprocess

import pytest

from keystore.base import KeystoreClosed
from keystore.directory import Directory
from tests.deploy.charts.helm import render


def run_init_container(volume):
    [container] = render("shared").pods["worker"]["spec"]["initContainers"]
    subprocess.run([word.replace("/keystore", str(volume)) for word in container["command"]], check=True)


def permissions(folder):
    return {each: each.stat().st_mode & 0o777 for each in (folder, *folder.rglob("*"))}


def apply_fs_group(volume):
    for each, mode in permissions(volume).items():
        each.chmod(mode | (stat.S_ISGID | 0o770 if each.is_dir() else 0o660))


def test_keystore_opens_again_after_the_first_mount(tmp_path):
    root = tmp_path / "vertex"
    Directory(root)
    Directory(root / "keys").create("one", b"key")
    before = permissions(root)
    apply_fs_group(tmp_path)
    with pytest.raises(KeystoreClosed, match="0700"):
        Directory(root)
    run_init_container(tmp_path)
    assert permissions(root) == before
    assert Directory(root / "keys").read("one") == b"key"
    assert stat.S_IMODE(tmp_path.stat().st_mode) == 0o2770, "each later mount would change the modes again"


def test_keystore_that_all_users_could_read_is_still_refused(tmp_path):
    Directory(tmp_path / "vertex")
    (tmp_path / "vertex").chmod(0o775)
    run_init_container(tmp_path)
    with pytest.raises(KeystoreClosed, match="0700"):
        Directory(tmp_path / "vertex")


def test_empty_volume_stays_empty(tmp_path):
    run_init_container(tmp_path)
    assert not list(tmp_path.iterdir())


def test_init_container_has_no_secrets_and_no_privileges():
    [container] = render("shared").pods["worker"]["spec"]["initContainers"]
    worker = render("shared").container("worker")
    assert container["volumeMounts"] == [{"name": "keystore", "mountPath": "/keystore"}]
    assert (container["image"], container["securityContext"]) == (worker["image"], worker["securityContext"])
