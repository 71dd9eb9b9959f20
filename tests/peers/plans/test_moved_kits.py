"""Tests of a key's recovery kits in a move through one vertex."""

import pytest
from msgspec.structs import replace

from audit.models import Holding
from audit.prospects import warnings_about
from keys.shares.kits import record_kit
from peers.plans import moved_kits, requests
from peers.plans.content import parse
from tests.mpc.kits import kit
from tests.reshare.ledger.kits import certificate
from vertex.errors import ApiError

pytestmark = pytest.mark.check


def test_joiner_sees_the_kits_and_the_restored_share_before_it_approves(scene):
    content = scene.content("move", "bcd", "abc", certificates=[certificate(kit()), b"forged"])
    key = replace(content.keys[0], public_key=kit().header.public_key.hex())
    plan = scene.asked(replace(content, keys=[key], restored=[key.gid]))
    asked = scene.decision(plan)
    [line], [(stands, restored)] = (
        asked.statement["recovery_kits"],
        warnings_about([("move", asked.subject, asked.statement)]).values(),
    )
    assert kit().header.id.hex()[:12] in line
    assert ("2 of 3 custodians" in stands.text, "restored from a backup" in restored.text) == (True, True)
    with pytest.raises(ApiError, match="accept_kit_risk"):
        scene.approve(plan)


def test_initiator_states_the_kits_in_plans_that_fit(scene, monkeypatch):
    share, plain = scene.key(public_key=kit().header.public_key).share, scene.key().share
    about = {"key_id": share.identity_id, "gid": share.gid, "origin": share.gid, "since": share.created_at}
    Holding.objects.create(**about, threshold=2, is_old=False, party=bytes(32), kind="restored")
    record_kit(certificate(kit()))
    request = {"shares": [share, plain], "leaving": "c", "every": False}
    monkeypatch.setattr(moved_kits, "KITS_IN_PLAN", len(certificate(kit())))
    [first, second], _ = requests.replacement_request(scene.caller(), joining="e", **request)
    assert (parse(first.text).certificates, parse(first.text).restored) == ([certificate(kit())], [share.gid.hex()])
    assert "certificates" not in second.text
