"""The search for decisions by the people and companies that took part, and by the ids in their statements."""

from django.db.models import Q

from audit.models import Decision
from audit.models.decisions import STATED_IDS
from audit.names import uuids_in
from audit.searching import pattern, spellings, stored_id, whole_pattern
from audit.services.decisions import DECISION_KINDS
from keys.models import ApiUser, NamedAddress, Operator
from peers.models import Peer
from peers.services.accepting import AcceptPeers

_ROLES = ("", "operator:", "peer:", "user:", "custodian:")


def decisions_for(text: str) -> Q:
    """Return the condition for the decisions with this id, subject, actor, recipient or other stated id."""
    forms, whole = spellings(text), whole_pattern(text)
    names = [role + form for role in _ROLES for form in forms]
    names += [f"operator:{operator.username}" for operator in Operator.objects.filter(username__regex=pattern(text))]
    names += [f"peer:{peer.name}" for peer in Peer.objects.filter(name__regex=whole)]
    names += [f"user:{user.pk}" for user in ApiUser.objects.filter(name__regex=whole)]
    ids = [*forms, f"0x{stored_id(text)}", *(entry.address for entry in NamedAddress.objects.filter(name__regex=whole))]
    # This query has no order and no limit, so that PostgreSQL uses the index instead of reading each statement.
    stating = Decision.objects.alias(ids=STATED_IDS).filter(
        Q(ids__has_any_keys=[identifier.lower() for identifier in ids])
    )
    found = Q(pk__in=[*uuids_in(forms), *stating.values_list("pk", flat=True)])
    found |= Q(kind__in=list(DECISION_KINDS), subject__in=names)
    found |= Q(kind=AcceptPeers.name, arguments__cards__has_any_keys=[name.removeprefix("peer:") for name in names])
    return found | Q(asked_by__in=names) | Q(proposed_by__in=names) | Q(decided_by__in=names)
