"""Helpers for tests of moves: a party's request, and the decision of its operators."""

from collections import Counter
from typing import Any

from audit import services as audit
from audit.services import OperatorAnswer
from keys import vertex_identity
from keys.models import KeyShare, Policy
from keys.policies.content import policies_with_rules
from reshare.models import Move
from reshare.services.move_keys import WantedKey, move_detail, move_lines, move_request
from tests.life import Party
from tests.reshare.test_policies import bind


def wanted(party: Party, old: list[Party], new: list[Party], threshold: int = 2) -> WantedKey:
    """Return the request of one party to move a 2-of-n key from the parties `old` to `new`."""
    key: WantedKey = {
        "key_id": party.key_id,
        "keygen_ids": [each.keygen_id for each in new],
        "new_threshold": threshold,
    }
    if party in old:
        return key
    one = old[0].share
    policies = policies_with_rules(one)
    described: Any = {"old_keygen_ids": [each.keygen_id for each in old], "old_threshold": 2, "policies": policies}
    return {**key, **described, "public_key": bytes(one.public_key or b"")}


def ask(party: Party, *keys: WantedKey) -> Move:
    vertex_identity.ensure_node()
    return move_request(user=party.user, keys=keys, party_lists=[])


def bind_all(parties: list[Party], **grants: list[str]) -> None:
    """Give all these keys one policy with a rule."""
    bind(parties[0], "message_prefix", prefixes=["00"])
    Policy.objects.update(**grants)
    KeyShare.objects.filter(id__in=[party.key_id for party in parties]).update(policy=Policy.objects.get())


def approve(move: Move, **answer: bool) -> Move:
    audit.decide(kind="move", subject=str(move.id), answer=OperatorAnswer("admin", **answer))
    move.refresh_from_db()
    return move


def reject(move: Move) -> None:
    audit.reject(kind="move", subject=str(move.id), answer=OperatorAnswer("admin"))


def stages(move: Move) -> list[str]:
    """Return the stage of each key. The list of moves must count the same ones."""
    found = [key["stage"] for key in move_detail(move)["keys"]]
    assert move_lines([move])[0]["stages"] == Counter(found)
    return found
