"""The oracles for what vertices claim: an active share has no rival quorum, and nothing is falsely erased or cast."""

from django.conf import settings
from django.contrib.auth import get_user_model
from django.test import Client

from audit.models import Deletion
from keys.models import KeyShare
from mpc.identity import decode_keygen_id
from reshare.models import Reshare
from reshare.selectors import reshare_detail
from tests.reshare.history.pages import counts, deletion_url, reshare_url
from tests.reshare.possession.scene import audit_report
from tests.reshare.simulator.blocking import check_waits
from tests.reshare.simulator.evidence import is_waived, may_show_proof

_VOTES = {"confirmed": "CONFIRMED", "aborted": "ABORTED"}


def check_single_quorum(truth):
    """Check that too few old shares can be read for each new share that is active at the current vertex."""
    for gid in KeyShare.objects.filter(state__in=("active", "retiring")).values_list("gid", flat=True):
        rid = next((share.rid for share in truth.generation(bytes(gid))), None)
        if rid in truth.attempts:
            old = truth.generation(truth.attempts[rid].gid)
            readable = [share.vertex for share in old if share.is_readable and not share.was_absent]
            if len(readable) >= old[0].threshold:
                truth.violate("an old quorum exists beside an active share", f"old shares at {readable}")


def check_returned_keys(truth):
    """Check that the current vertex has destroyed each data key that came back after its erasure."""
    for share in truth.shares.values():
        is_old = any(share.party in each.accepts for each in truth.attempts.values() if each.gid == share.gid)
        if share.vertex == settings.VERTEX_NAME and is_old and share.was_absent and share.is_readable:
            truth.violate("a data key that returned after its erasure was not destroyed", share.key_file.name)


def check_api(truth, row):
    """Compare the API's response about a reshare with the journals, the keystores and the waivers."""
    if (attempt := truth.attempts.get(bytes(row.rid))) is None or truth.has_lies:
        return
    detail = reshare_detail(row)
    for party in detail["parties"]:
        if party["vote"] and (decode_keygen_id(party["keygen_id"]), _VOTES[party["vote"]]) not in attempt.votes:
            truth.violate("the API shows a vote that was not cast", party)
    for holder in detail["old_holders"]:
        share = truth.shares[decode_keygen_id(holder["keygen_id"]), attempt.gid]
        if holder["old_share"] == "erased" and not holder["has_copies"] and truth.may_exist(share):
            truth.violate("the API calls a share erased that may still exist", f"the share of {share.vertex}")
    new = {share.party: share for share in truth.new_shares(attempt.rid)}
    for holder in detail["new_holders"]:
        if (share := new.get(decode_keygen_id(holder["keygen_id"]))) is None or holder["here"]:
            continue
        if holder["status"] == "proved" and not may_show_proof(truth, bytes(row.identity.public), attempt, share):
            truth.violate("an expired proof counts again", f"the proof of {share.vertex}")
        if holder["status"] == "silent" and holder["waived"] and not is_waived(truth, share, attempt.rid):
            truth.violate("a waiver outlived its outage", f"the waiver of {share.vertex}")


def check_pages(world, row):
    """Open the pages of a reshare as an operator, and compare their numbers with the journals and keystores."""
    truth, browser = world.truth, Client()
    browser.force_login(get_user_model().objects.get(username="ann"))
    deletions = Deletion.objects.filter(attempt=row.attempt, party=row.identity.public)
    pages = [browser.get(url) for url in (*map(deletion_url, deletions), reshare_url(row))]
    world.reached["look"] += 1
    if (attempt := truth.attempts.get(bytes(row.rid))) is None or truth.has_lies:
        return
    check_waits(world, row, browser)
    gone = [share for share in truth.generation(attempt.gid) if share.is_destroyed or share.was_absent]
    for page in pages:
        confirmed, against, erased = counts(page)
        if confirmed > attempt.count("CONFIRMED") or against > attempt.count("ABORTED"):
            truth.violate("a page counts a vote that was not cast", f"{confirmed} for and {against} against")
        if erased > len(gone):
            truth.violate("a page counts an erasure that did not happen", f"{erased} erased")


def check_report(truth):
    """Check that the current vertex's report for auditors doesn't call all old shares erased while one may exist."""
    complete = Reshare.objects.filter(state__in=("complete", "clean")).values_list("gid", flat=True)
    left = [share.vertex for gid in complete for share in truth.generation(bytes(gid)) if truth.may_exist(share)]
    if left and "all their old shares are erased" in audit_report():
        truth.violate("the report calls a share erased that may still exist", f"old shares at {left}")
