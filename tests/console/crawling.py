"""A console with a row in each list, and a visit to all of its pages."""

import re
from html import unescape
from urllib.parse import urljoin, urlsplit

from django.urls import resolve
from django.utils import timezone

from audit.models import AuditHead, Segment
from keys.models import NamedAddress, Recipient
from keys.users import api_key_create
from tests.console import cases
from tests.console.factories import new_delivery
from tests.console.reshare_rows import reshare
from tests.console.routes import page_routes
from tests.peers.kits.made import Run, content, real_key

SIGN_IN = {"console/login/", "console/login/passkey/"}


def fill(scene):
    """Put a row into each list."""
    scene.approve(kit := scene.asked(content(scene, real_key(scene, name="Reserve"))))
    Run(scene, kit).release().finish()
    scene.waiting("key", "joining")
    scene.waiting("move", "staying", name="Treasury")
    reshare(scene.key(name="Cold wallet"))
    cases.payment(scene.key(name="Hot wallet for the daily payouts", policy=cases.policy("Limits")).share)
    new_delivery(scene.user)
    api_key_create(user_id=scene.user.id, actor="admin")
    Recipient.objects.create(format="slack", name="Approvers", server="hooks.example", seq=0, next_at=timezone.now())
    NamedAddress.objects.create(name="Payroll", address=cases.PAYEE)
    AuditHead.objects.create(seq=1, hash=bytes(32), time=timezone.now(), statement="{}", signature=bytes(64))
    Segment.objects.create(first=1, last=1, hash=bytes(32), file="events-1.jsonl", sha256=bytes(32))


def crawl(client):
    """Follow links and search forms from the first page. Return the answers by route, at most two for each."""
    routes, found, links = page_routes() - SIGN_IN, {}, ["/console/"]
    for link in links:
        route = resolve(urlsplit(link).path).route
        if route not in routes or (len(found.get(route, ())) >= 2 and "/add/?kind=" not in link):
            continue
        answer = client.get(link, follow=True)
        assert answer.status_code == 200, link
        if answer.streaming:
            continue
        found.setdefault(route, []).append(answer)
        searches = [f"{each}?q=wallet" for each in re.findall(r'method="get" action="([^"]+)"', answer.text)]
        for each in (*re.findall(r'<a [^>]*href="([^"#]+)', answer.text), *searches):
            if (url := urljoin(link, unescape(each))).startswith("/console/") and url not in links:
                links.append(url)
    return found
