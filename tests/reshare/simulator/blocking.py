"""The oracle for whom the overview and the list of reshares say that a reshare waits for.

It reads the sentences as an operator does, and compares them with the journals, keystores and messages. A page can only
speak of what its vertex knows, so it is checked only if no fault keeps news from that vertex.
"""

import re

from django.conf import settings

from keys.accounts.sessions import REFRESH
from tests.reshare.history.pages import plain, reshare_url

PATIENCE = 16  # seconds after which a page must name a holder that has not answered
_WAIT = re.compile(r"Waiting for (?:\d of )?([a-d](?:(?:, | and | or )[a-d])*)(, silent| to confirm| to erase)")


def check_waits(world, row, browser):
    """Check what the current vertex's overview and list say about an attempt."""
    truth = world.truth
    attempt, sentences = truth.attempts[bytes(row.rid)], _sentences(row, browser)
    if len(set(sentences.values())) > 1:
        truth.violate("the overview and the list disagree about a reshare", str(sentences))
    if not _is_informed(world, row, attempt):
        return
    for page, sentence in sentences.items():
        if found := _WAIT.search(sentence):
            world.reached[f"waiting{found[2].removeprefix(',')}"] += 1
            named = set(re.findall(r"\b[a-d]\b", found[1]))
            for claim in (claim for claim, holds in _CLAIMS[found[2]](truth, attempt, named) if not holds):
                truth.violate(f"{page} waits for the wrong company: it is false that {claim}", sentence)


def _sentences(row, browser):
    """Return the attempt's sentence on each page that has one for it alone."""
    overview, listed = (browser.get(url, headers={REFRESH: "1"}).context for url in ("/console/", "/console/changes/"))
    groups = [*overview["reshares"].items, *(item.statuses for item in overview["decisions"].items)]
    found = [("the overview", each.now.headline) for group in groups for each in group if each.reshare == row]
    is_whole_move = row.moved is not None and row.moved.move.keys.count() == row.moved.attempts.count() == 1
    page = str(row.moved.move_id) if is_whole_move else reshare_url(row)
    found += [("the list", line.missing) for line in listed["lines"] if page in line.url]
    return {page: plain(sentence) for page, sentence in found if sentence and "Missing:" not in sentence}


def _is_informed(world, row, attempt):
    truth, traffic = world.truth, world.network.traffic
    has_faults = traffic.deaf or traffic.mute or traffic.cut or traffic.is_faulty or traffic.drops_reports
    has_faults = has_faults or world.machines.crashed or truth.damaged or truth.restored or truth.has_records
    is_only_attempt = sum(1 for each in truth.attempts.values() if each.gid == attempt.gid) == 1
    is_up_to_date = row.session is not None and row.session.lease_until is None and row.ended_at is None
    has_steady_clock = not truth.evidence.clock_steps[settings.VERTEX_NAME]
    is_usual = is_only_attempt and attempt.dealers.issuperset(attempt.old) and not truth.strangers
    return is_usual and is_up_to_date and has_steady_clock and not has_faults


def _undecided(truth, attempt):
    return {truth.vertex_of(party) for party in attempt.old} - {truth.vertex_of(party) for party, _ in attempt.votes}


def _unanswered(truth, attempt):
    """Yield each asking vertex, a new holder's vertex that owes it an answer, and the times of those challenges."""
    evidence = truth.evidence
    for share in truth.new_shares(attempt.rid):
        for (asker, gid), times in list(evidence.challenged.items()):
            answered = evidence.proved.get((asker, share.party, gid), float("-inf"))
            if gid == share.gid and asker != share.vertex and (owed := [time for time in times if time > answered]):
                yield asker, share.vertex, owed


def _confirmations(truth, attempt, named):
    undecided, here = _undecided(truth, attempt), settings.VERTEX_NAME
    yield "exactly the named holders have not voted", named == undecided
    heard = truth.evidence.heard
    blocking = {
        holder
        for asker, holder, times in _unanswered(truth, attempt)
        if asker in undecided and holder != here
        if any(truth.time > heard.get((here, asker, time), truth.time) + PATIENCE for time in times)
    }
    yield "no silent holder blocks the confirmations", not blocking or bool(truth.evidence.waivers)


def _silence(truth, attempt, named):
    yield "the named holders owe an answer", named <= {holder for _, holder, _ in _unanswered(truth, attempt)}


def _erasures(truth, attempt, named):
    yield "enough holders have confirmed", attempt.is_committed
    left = {share.vertex for share in truth.generation(attempt.gid) if not share.is_destroyed}
    yield "exactly the named holders have their old shares", named == left


# Each function yields pairs of a claim and whether it holds.
_CLAIMS = {" to confirm": _confirmations, ", silent": _silence, " to erase": _erasures}
