"""Test of the page with the API's documentation in a browser. The page must work under its content security policy and
load nothing from other hosts.
"""

from pathlib import Path
from urllib.parse import urlsplit

from playwright.sync_api import Browser, expect

from cluster.cluster import Cluster
from tests.browser.chromium import HOST


def test_api_page_sends_requests_only_to_its_own_vertex(browser: Browser, cluster: Cluster, shots: Path) -> None:
    # On localhost, Swagger UI never calls its validator on the internet. So this test uses another host name, to notice
    # such a call.
    url = f"http://{HOST}:{urlsplit(cluster.vertices[0].url).port}"
    page = browser.new_page(viewport={"width": 1280, "height": 1000})
    requests: list[str] = []
    console_messages: list[str] = []
    page.on("request", lambda request: requests.append(request.url))
    page.on("console", lambda message: console_messages.append(message.text))
    page.goto(f"{url}/docs")
    page.locator(".opblock-summary-control").first.wait_for()
    version = page.locator("#operations-health-get_version .opblock-summary-control")
    for _ in range(100):  # Swagger UI draws only the visible part of a long list
        if version.count():
            break
        page.mouse.wheel(0, 800)
        page.wait_for_timeout(50)
    version.click()
    page.screenshot(path=shots / "docs.png")
    page.locator("button.try-out__btn").click()
    page.locator("button.execute").click()
    expect(page.locator(".live-responses-table .response-col_status").nth(1)).to_contain_text("200")
    page.screenshot(path=shots / "docs-executed.png")
    assert f"{url}/schema" in requests
    assert [each for each in requests if not each.startswith((f"{url}/", "data:"))] == []
    assert [each for each in console_messages if "Content Security Policy" in each] == []
