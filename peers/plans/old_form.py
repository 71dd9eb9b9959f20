"""The refusal of a plan that gives this vertex a further holder that needs the old form of ECDSA's multiplication.

Present holders pass, so that a key can be refreshed, and moved away from them one by one.
"""

from keys.models import PartyOffer
from keys.signing.offers import ALARM_LASTS, refuses_old_form
from peers.letters.kinds import WhichParties
from peers.letters.opening import CONTACT_EVERY
from peers.models import Activity, PeerParty
from peers.plans.state import PlanState


def check_partners(state: PlanState) -> bool:
    """Leave out the ECDSA keys if a further holder needs the old form. Return False while that is unknown.

    Each letter states its sender's form. A peer that has sent none, or may have upgraded since, is asked for one.
    """
    content = state.content
    keys = [key for key in state.in_stage("idle") if refuses_old_form(content.keys[key.index].scheme)]
    if not keys or state.own not in content.new:
        return True
    further = content.new if state.joins else content.joining
    partners = {peer.id: vertex for vertex, peer in state.members.peers.items() if vertex in further}
    doubtful = Activity.objects.filter(peer__in=partners).exclude(corrected=True)
    stated = doubtful.filter(corrected=False).exclude(last_contact__lt=state.plan.created_at - CONTACT_EVERY)
    downgraded = PartyOffer.objects.filter(corrected=False, downgraded_at__gt=state.now - ALARM_LASTS)
    old = stated.first() or PeerParty.objects.filter(peer__in=partners, party__in=downgraded.values("party")).first()
    if old is not None:
        for key in keys:
            state.leave_out(key, state.own_refusal("old_form", about=partners[old.peer_id]))
        return True
    questions = [(partners[activity.peer_id], WhichParties(state.plan.id, {})) for activity in doubtful]
    state.letters += [question for question in questions if question not in state.letters]
    return not questions
