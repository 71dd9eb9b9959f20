"""Tests of the hash by which companies compare their code."""

import re
import shutil
import tomllib
from pathlib import Path

from django.core.management import call_command

from node import doctor
from node.code_hash import PACKAGES, code_hash
from tests.house.checkout import CHECKOUT


def test_hash_covers_every_package_of_the_wheel():
    wheel = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]["targets"]["wheel"]
    assert {Path(package).name for package in wheel["packages"]} == set(PACKAGES)


def test_hash_follows_the_files_but_not_their_place_or_their_caches(tmp_path, monkeypatch):
    (package := tmp_path / "first/hashed").mkdir(parents=True)
    (package / "__init__.py").write_text("one")
    monkeypatch.syspath_prepend(package.parent)
    original = code_hash(["hashed"])
    package = shutil.copytree(package, tmp_path / "second/hashed")
    monkeypatch.syspath_prepend(package.parent)
    (package / "__pycache__").mkdir()
    (package / "__pycache__/cached.pyc").touch()
    assert code_hash(["hashed"]) == original
    hashes = {original}
    for name in ("__init__.py", "added.html"):
        (package / name).write_text("two")
        hashes.add(code_hash(["hashed"]))
    assert len(hashes) == 3


def test_doctor_shows_the_hash(db, monkeypatch, capsys):
    monkeypatch.setattr(doctor, "CHECKS", {"code": doctor.CHECKS["code"]})
    call_command("doctor")
    assert re.match(r"code: ok\n +Vertex .* hash( [0-9a-f]{4}){8}\n", capsys.readouterr().out)
