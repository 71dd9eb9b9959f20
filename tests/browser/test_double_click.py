"""Tests that the console's script sends a form once, however often the operator clicks."""

from cluster.cluster import CHECKOUT

PAGE = '<script src="/console.js"></script><form method="post"><button>Cancel</button></form>'
CLICK_TWICE = """() => {
    const sent = [];
    window.addEventListener("submit", (event) => sent.push(!event.defaultPrevented));
    for (const _ of [1, 2]) document.querySelector("button").click();
    return sent;
}"""


def test_second_click_sends_nothing(browser):
    with browser.new_context() as context:
        context.route("**/*", lambda route: route.fulfill(body=PAGE, content_type="text/html"))
        context.route("**/console.js", lambda route: route.fulfill(path=CHECKOUT / "console/static/console/console.js"))
        page = context.new_page()
        page.goto("http://127.0.0.1/")
        assert page.evaluate(CLICK_TWICE) == [True, False]
