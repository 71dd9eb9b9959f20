"""CI's test in a browser. It uses this folder's cluster, because tests/browser would have to start another one."""

from playwright.sync_api import expect

from tests.browser.chromium import running_chromium
from tests.browser.console import confirm_deletion, open_deletion, own_vote, sign_in
from tests.vertices.outside import keygen, refused, reshare_of, reshared, sign, until, vote


def test_operator_confirms_a_deletion_in_a_browser_only_with_the_right_password(cluster, parties):
    vertex, party, missing = cluster.vertices[0], parties[0], []
    vertex.create_operators()
    keygen(parties, 2)
    new = reshared(parties, 3)
    cluster.wait_ready()

    with running_chromium() as browser:
        page = browser.new_page()
        page.on("response", lambda response: missing.append(response.url) if response.status >= 400 else None)
        page.goto(f"{vertex.url}/console/")
        icon = page.request.get(vertex.url + page.locator("link[rel=icon]").get_attribute("href"))
        assert (icon.status, icon.headers["content-type"]) == (200, "image/svg+xml")
        sign_in(page, vertex)
        expect(page).to_have_url(f"{vertex.url}/console/")

        open_deletion(page, vertex, reshare_of(party))
        expect(page.locator("#ids [data-copy]").first).to_have_attribute("data-copy", party.key_id)
        expect(page.locator("#consequence")).to_contain_text("will be erased")
        confirm_deletion(page, "not the password")
        expect(page.locator("p.vx-error", has_text="password is incorrect")).to_be_visible()
        assert own_vote(party) is None, "a vote with a wrong password was counted"

        confirm_deletion(page, vertex.admin_password)
        expect(page.get_by_text("Confirmed: this page shows")).to_be_visible()
        until(lambda: own_vote(party), "confirmed")  # a worker casts the vote
        page.goto(f"{vertex.url}/console/reshare/reshare/{reshare_of(party)['reshare_id']}/change/")
        vote(parties[1], "confirm-deletion")
        expect(page.locator(".vx-state")).to_have_text("finished")  # the page refreshes itself

    assert missing == []
    assert refused(party) == "share_erased"
    sign(new)
