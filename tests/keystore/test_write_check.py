"""Tests of the workers' checks of a keystore that signs but accepts no write, and of one that hangs."""

import errno
import os
from threading import Event
from unittest.mock import Mock

import pytest

from keys.safeguards import keystore_watch
from keys.safeguards.keystore_watch import check_keystore, check_writes
from node import doctor, health
from node.gauges import services
from tests.keystore.providers import Vault
from tests.keystore.vault_proxy import refusal
from vertex.background_check import BackgroundCheck


@pytest.fixture(autouse=True)
def only_the_keystore(monkeypatch):
    monkeypatch.setattr(health, "CHECKS", {"keystore": health.CHECKS["keystore"]})


def stored(provider, store):
    if isinstance(provider, Vault):
        return provider.server.listed("vertex-kv/metadata/one"), store.keys.list()
    return sorted(provider.root.rglob("*")), store.keys.list()


def refuse_writes(provider, patch):
    if isinstance(provider, Vault):
        full = refusal(500, "no space left on device")
        patch.setattr(provider.server, "fault", lambda call: full if call.startswith("POST vertex-kv/data") else None)
    else:
        patch.setattr(os, "fsync", Mock(side_effect=OSError(errno.ENOSPC, "No space left on device")))


def reported():
    """Return the gauge, and whether `doctor` names the fault."""
    [gauge] = services.keystore()
    return gauge.samples[0].value, any("can't write to its" in each.what for each in doctor.CHECKS["processes"]())


def test_full_keystore_is_reported_but_leaves_the_vertex_ready(provider, store, monkeypatch):
    monkeypatch.setattr(keystore_watch, "keystore", lambda: store)
    before = stored(provider, store)
    with monkeypatch.context() as patch:
        refuse_writes(provider, patch)
        assert (check_keystore(failed_before=True), check_writes(failed_before=False)) == (True, False)
    assert health.Readiness().failing() == []
    assert reported() == (0, True)
    assert check_writes(failed_before=True)
    assert reported() == (1, False)
    assert stored(provider, store) == before


def test_keystore_that_hangs_makes_the_vertex_unready(monkeypatch):
    answers = Event()
    with monkeypatch.context() as patch:
        patch.setitem(keystore_watch._CHECKS, "fault", BackgroundCheck(answers.wait, 0.01))
        assert not check_keystore(failed_before=False)
    answers.set()
    assert health.Readiness().failing() == ["keystore"]
    monkeypatch.setattr(keystore_watch, "keystore", Mock())
    assert check_keystore(failed_before=True)
    assert health.Readiness().failing() == []
