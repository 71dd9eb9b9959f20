"""Readers for the deletion page and the reshare page."""

import re
from html import unescape

from django.urls import reverse
from django.utils.html import strip_tags

from mpc.identity import decode_keygen_id


def deletion_url(deletion):
    return reverse("admin:audit_deletion_change", args=[deletion.pk])


def reshare_url(row):
    return reverse("admin:reshare_reshare_change", args=[row.pk])


def plain(html):
    return " ".join(unescape(strip_tags(html)).split()).replace(" (this vertex)", "")


def element(page, opening, tag):
    """Return the text from `opening`, such as `id="missing"`, to the end of `tag`. Return "" if the page lacks it."""
    found = re.search(rf"{opening}[^>]*>(.*?)</{tag}>", page.text, re.DOTALL)
    return plain(found[1]) if found else ""


def situation(page):
    """Return the note about where the reshare stands."""
    return element(page, 'id="situation"', "p")


def counts(page):
    """Return the numbers of confirmations, votes against, and erased shares."""
    labels = ("Confirmed", "Voted against|Aborted", "Old shares erased|Erased")
    return tuple(int(re.search(rf"<dt>(?:{label})</dt><dd>(\d+)", page.text)[1]) for label in labels)


def holders(page):
    """Return the badges for each old holder's vote and share, by party."""
    rows = re.findall(r'<tr data-holder="(\w+)"(.*?)</tr>', page.text, re.DOTALL)
    badges = {party: re.findall(r'"(?:Vote|Old share)"><span class="vx-badge[^>]*>(.*?)<', row) for party, row in rows}
    return {decode_keygen_id(party): tuple(found) for party, found in badges.items() if found}


def timeline(page):
    return [plain(entry) for entry in re.findall(r"<li><time datetime.*?</time>(.*?)</li>", page.text)]
