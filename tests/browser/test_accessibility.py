"""Tests of all pages of the console with axe-core. VERTEX_PICTURES=<directory> keeps screenshots.

Many pages need a state that real vertices reach slowly. So other tests make the pages, and the browser gets copies.
Those tests have their own process, because Django refuses queries in the thread of Playwright's event loop.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from django.conf import settings
from django.contrib.staticfiles import finders
from django.template.loader import render_to_string
from playwright.sync_api import Browser, Page, Route

from tests.browser.axe import violations
from tests.browser.chromium import HOST
from tests.browser.widths import misfits
from tests.console.routes import page_routes
from tests.servers import without_embedded_servers
from tests.suites.table import CHECKOUT

TEMPLATES = CHECKOUT / "console/templates"
# If a page is left out, add a test that shows it.
SOURCES = """
    console/test_menu.py
    console/test_backups.py
    console/test_daily_pages.py
    console/test_kit_making.py
    console/test_agreement.py::test_pages_say_that_passkeys_need_a_host_name
    console/test_changes.py::test_bad_query_and_operator_without_a_group_are_refused
    console/test_credentials.py::test_revocation_names_the_open_requests_that_it_ends
    console/test_deletion_page.py::test_form_without_csrf_token_decides_nothing
    console/test_deletion_page.py::test_second_operator_must_approve_on_the_page
    console/test_payments.py::test_page_of_a_key_shows_hash_nonce_and_state_of_a_wallets_payments
    console/test_payments.py::test_texts_of_the_caller_are_marked_escaped_and_shown_whole
    console/test_peer_pages.py::test_removal_needs_the_typed_name
    console/test_plan_decisions.py::test_standing_approval_is_explained_listed_and_ended
    console/test_plan_decisions.py::test_page_with_the_form_for_terms_can_not_approve
    console/test_progress.py::test_skipped_leaver_is_warned_until_its_share_is_erased
    console/test_request_forms.py::test_replacement_lists_its_moves_and_the_keys_left_out
    console/test_transfers_form.py::test_operator_sees_what_the_amounts_mean_and_then_stores_the_rule
    console/test_trouble.py::test_pages_name_the_missing_peer_and_the_failure
    console/test_whole_key.py::test_page_shows_the_total_of_all_of_todays_holders_and_what_is_left
    keys/accounts/test_passkeys.py::test_operator_with_a_passkey_signs_in_only_with_it
    keys/accounts/test_passkeys.py::test_further_passkey_needs_the_signature_of_another_one
    keys/accounts/test_signing_in.py::test_token_is_made_only_shortly_after_signing_in
    peers/plans/test_owners.py::test_two_operators_give_a_key_with_its_history_and_accounts_to_another_user
    peers/test_renewal.py::test_the_page_leads_through_the_switch_and_the_overview_names_who_is_missing
    reshare/test_bulk_deletions.py::test_page_lists_what_changed_between_the_approvals_and_never_covers_it
    reshare/history/test_decision_pages.py
    reshare/test_move_backups.py::test_page_asks_to_destroy_the_backups_only_while_the_proofs_are_fresh
    wallets/test_history.py::test_console_shows_a_refused_call_once_and_exports_all_digits
"""
STATELESS = ("404.html", "500.html", "too_large.html")


def run_tests(*arguments: str, **variables: str) -> None:
    env = {name: value for name, value in without_embedded_servers().items() if not name.startswith("PYTEST_")}
    subprocess.run([sys.executable, "-m", "pytest", "-q", *arguments], cwd=CHECKOUT, env=env | variables, check=True)


@pytest.fixture
def pages(tmp_path: Path) -> dict[str, Any]:
    """The route, templates and HTML of each page, by a name."""
    run_tests(
        "-p", "tests.browser.recording", *(f"tests/{each}" for each in SOURCES.split()), RECORDED_PAGES=str(tmp_path)
    )
    errors = {each: {"route": "", "templates": [each], "html": render_to_string(each)} for each in STATELESS}
    return errors | {file.stem: json.loads(file.read_text()) for file in sorted(tmp_path.glob("*.json"))}


def opened(browser: Browser, pages: dict[str, Any]) -> Iterator[tuple[str, Page]]:
    """Show each page with its static files. No request leaves the browser."""

    def answer(route: Route) -> None:
        path = urlsplit(route.request.url).path
        if path[1:] in pages:
            route.fulfill(body=pages[path[1:]]["html"], content_type="text/html; charset=utf-8")
        elif path.startswith(settings.STATIC_URL):
            route.fulfill(path=finders.find(path.removeprefix(settings.STATIC_URL)))
        else:
            route.abort()

    with browser.new_page() as page:
        page.route("**/*", answer)
        for name in pages:
            page.goto(f"http://{HOST}/{name}")
            yield name, page


def test_axe_finds_a_colour_that_fails_only_in_the_dark(browser: Browser) -> None:
    html = render_to_string("404.html").replace("<p>", '<p style="color: #222">', 1)
    found = [each for _, page in opened(browser, {"bad": {"html": html}}) for each in violations(page)]
    assert [each.partition(" at ")[0] for each in found] == ["dark, 1360: color-contrast"]


@pytest.mark.timeout(1800)
def test_no_page_is_left_out_or_has_a_serious_violation(pages: dict[str, Any], browser: Browser) -> None:
    wanted = page_routes() | {str(file.relative_to(TEMPLATES)) for file in TEMPLATES.rglob("*.html")}
    shown = {each for page in pages.values() for each in (page["route"], *page["templates"])}
    problems = [f"{each} is left out" for each in sorted(wanted - shown)]
    pictures = Path(kept) if (kept := os.environ.get("VERTEX_PICTURES")) else None
    for name, page in opened(browser, pages):
        problems += [f"{name}: {each}" for each in (*misfits(page, pictures, name), *violations(page))]
    assert not problems, "\n".join(problems)
