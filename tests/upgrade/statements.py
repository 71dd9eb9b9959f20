"""A script for `manage.py shell` of any release with peers. It prints the statement of each possible decision as JSON.

It asks each kind of decision about each stored object, and changes nothing.
"""

import json
from contextlib import suppress
from datetime import UTC, datetime

from django.core.exceptions import ObjectDoesNotExist
from django.db import transaction

from audit import models as audit
from audit.services.decisions import DECISION_KINDS
from keys import models as keys
from peers.models import Peer
from reshare.models import Reshare
from vertex.errors import ApiError

THEN = datetime(2020, 1, 1, tzinfo=UTC)
ARGUMENTS = {"groups": [], "refresh_every_days": 9, "policy_id": None}


def ids(model):
    return list(model.objects.order_by("pk").values_list("pk", flat=True)[:10])


def questions():
    """Yield kinds with subjects and arguments: first the stored decisions, and then those after made-up events."""
    yield from audit.Decision.objects.values_list("kind", "subject", "arguments")
    keys.Stop.objects.get_or_create()
    keys.Stop.objects.update(stopped_at=THEN)
    Peer.objects.update(suspended_at=THEN)
    keys.PairState.objects.update(banned_at=THEN)
    keys.KeyShare.objects.filter(state="active").update(suspended=keys.KeyShare.RESTORED)
    living = keys.KeyShare.objects.filter(state="active").values_list("id", flat=True)
    rules = keys.Policy.objects.exclude(rules=None).values_list("id", "rules")
    subjects = {
        "policy_of_key let_act lift_bans": living.order_by("id")[:10],
        "policy_of_user api_key": ids(keys.ApiUser),
        "refresh_schedule": ids(keys.Policy),
        "remove_rule": [f"{policy}:{rule}" for policy, rule in rules],
        "operator_groups": ids(keys.Operator),
        "supersede carry agree discard": ids(Reshare),
        # An aborted reshare can't be confirmed, although some releases ask about it.
        "deletion": audit.Deletion.objects.filter(own=True, state="pending").values_list("id", flat=True),
        "copies_destroyed": ids(audit.Holding) if hasattr(audit, "Holding") else [],
        "resume_peer": [peer.actor for peer in Peer.objects.all()],
        "start": ["vertex"],
    }
    for kinds, listed in subjects.items():
        for kind in DECISION_KINDS.keys() & kinds.split():
            yield from ((kind, str(each), ARGUMENTS) for each in listed)


def print_statements(earlier):
    """Print the statements. Each of the `earlier` ones is an open decision meanwhile."""
    found = {}
    with transaction.atomic():
        for kind, subject, arguments in questions():
            with suppress(ApiError, ObjectDoesNotExist), transaction.atomic():
                if (name := f"{kind} {subject} {json.dumps(arguments, sort_keys=True)}") in earlier:
                    shown = {"statement": earlier[name], "statement_hash": bytes(32)}
                    audit.Decision.objects.get_or_create(kind=kind, subject=subject, state="proposed", defaults=shown)
                found[name] = DECISION_KINDS[kind].question(subject, arguments).statement
                transaction.set_rollback(True)
        transaction.set_rollback(True)
    print(json.dumps(found))
