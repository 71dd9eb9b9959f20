"""Operators see a stuck payment in the console, and two of them end it."""

from uuid import uuid4

import pytest
from django.utils import timezone

from keys.models import NamedAddress, Operator, WebhookDelivery, WebhookEndpoint
from node import health
from tests.audit.console import PASSWORD, client_of
from tests.console import cases
from tests.console.pages import visible
from tests.wallets.cases import HOUR
from tests.wallets.pool import GWEI, SENDER
from tests.wallets.scene import FRIEND, OTHER, scene
from wallets.ethereum.payments.states import STUCK_AFTER
from wallets.models import Account, Payment

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]
__all__ = ["scene"]

LIST, NOW = "/console/payments/", timezone.now()
SPEED_UP, CANCEL = BOTH = ["speed_up_payment", "cancel_payment"]


def about(kind, payment):
    return f"/console/audit/decision/about/{kind}/{payment.id}/"


def confirm(name, url):
    client = client_of(name)
    shown = client.get(url).context["form"].initial
    return client.post(url, shown | {"reason": "stuck", "password": PASSWORD, "decision": "confirm"})


@pytest.mark.parametrize(
    ("kind", "state", "mined"), [(SPEED_UP, "paid", "Speed-up"), (CANCEL, "cancelled", "Cancellation")]
)
def test_stuck_payment_raises_an_alarm_and_only_two_operators_end_it(scene, settings, monkeypatch, kind, state, mined):
    monkeypatch.setattr(health.readiness, "failing", list)
    settings.VERTEX_TWO_PERSON, scene.mines, viewer = True, False, client_of("viewer")
    scene.pay()
    scene.pay(to=OTHER, maxFeePerGas=90 * GWEI)
    first, second = Payment.objects.order_by("nonce")
    assert "stuck" not in visible(viewer.get("/console/"))
    scene.base_fee, page = 50 * GWEI, f"{LIST}{first.id}/"
    scene.work(later=STUCK_AFTER)
    assert "1 payment is stuck and blocking 1 more." in visible(viewer.get("/console/"))
    assert all(f'href="{page}"' in viewer.get(url).text for url in (LIST, f"{LIST}{second.id}/", about(kind, first)))

    assert [confirm(name, about(kind, first)).status_code for name in ("viewer", "approver", "approver")] == [
        403,
        302,
        302,
    ]
    scene.work()
    assert (len(scene.signed), Payment.objects.get(id=first.id).order) == (2, "")
    assert "approver proposed this" in visible(viewer.get(page))
    confirm("operator", about(kind, first))
    scene.work()
    scene.finalize()
    scene.work()
    texts = [
        f"Payment {state} Pay 1 ETH to {FRIEND}",
        "This is final",
        f"{mined} mined",
        first.hash,
        scene.signed[2].hash,
    ]
    shown = visible(viewer.get(page))
    assert [text for text in texts if text not in shown] == []
    assert "No payments are waiting" in visible(viewer.get(LIST))


# A payment's fields, a text of its page, and the decisions that the page offers.
PAGES = {
    "pending": ({}, "Fee at most 0.000042 ETH: 21,000 gas at 2 gwei", BOTH),
    "being signed": ({"signed": None}, "Not signed yet", []),
    "withheld": ({"signed": None, "is_released": True}, "a peer may have one", BOTH),
    "the node's words are text": ({"refusal": "<i>low"}, "<i>low. Speed it up", BOTH),
    "ordered": ({"order": "cancel", "ordered_at": NOW + 9 * HOUR}, "trying to sign", [SPEED_UP]),
    "failed order": ({"order": "speed_up", "order_error": "no funds"}, "not signed (no funds)", [CANCEL]),
    "expired order": ({"order": "cancel", "ordered_at": NOW - 2 * HOUR}, "stopped retrying", BOTH),
    "not final": ({"used_at": NOW, "outcome": "cancelled"}, "not final yet, so don't pay again", []),
    "unknown outcome": ({"used_at": NOW}, "Look it up", []),
}


@pytest.mark.parametrize(("fields", "text", "offered"), PAGES.values(), ids=PAGES)
def test_page_offers_only_possible_orders(fields, text, offered):
    payment = cases.payment(cases.new_key(), **fields)
    page = client_of("operator").get(f"{LIST}{payment.id}/")
    assert text in visible(page)
    assert [kind for kind in BOTH if about(kind, payment) in page.text] == offered


# A decision, the open order, recipient and value of a second version, a true text and a false one.
SUMMARIES = [
    (SPEED_UP, "cancel", None, "overrides the operators' order", "the cancellation"),
    (SPEED_UP, "", (SENDER, 0), "speed up the cancellation of the payment with nonce 7", "would pay"),
    (SPEED_UP, "cancel", (SENDER, 0), "cancellation, not the payment", "will be sent"),
    (SPEED_UP, "", (OTHER, 2 * 10**18), f"would pay 2 ETH to {OTHER}", FRIEND),
    (CANCEL, "speed_up", None, "order to speed it up", "overrides"),
    (CANCEL, "", (SENDER, 0), "repeat the cancellation of the payment", "would pay"),
]


@pytest.mark.parametrize(("kind", "order", "second", "true", "false"), SUMMARIES)
def test_summary_is_about_the_version_that_would_be_mined(kind, order, second, true, false):
    first = cases.payment(key := cases.new_key(), order=order)
    if second:
        cases.payment(key, *second, original=first.id)
    text = visible(client_of("approver").get(about(kind, first)))
    assert (true in text, false in text) == (True, False)


def test_replacement_has_its_own_page_and_outcome():
    first = cases.payment(key := cases.new_key())
    second, client = cases.payment(key, OTHER, original=first.id, is_replacement=True), client_of("operator")
    old, new = (f"{LIST}{each.id}/" for each in (first, second))
    assert [about(SPEED_UP, first) in client.get(url).text for url in (old, new)] == [False, True]
    assert all(new in client.get(url).text for url in (old, LIST))
    for row, outcome in ((first, "replaced"), (second, "paid")):
        Payment.objects.filter(id=row.id).update(used_at=NOW, outcome=outcome)
    assert f"replaced Pay 1 ETH to {FRIEND}" in visible(client.get(old))
    assert f"paid Pay 1 ETH to {OTHER}" in visible(client.get(new))


def test_token_payment_has_the_decimals_of_the_keys_rules():
    assets = [{"chain": 1, "contract": OTHER, "decimals": 6}]
    key = cases.new_key(policy=cases.policy("Tokens", kind="transfers", parameters={"assets": assets}))
    NamedAddress.objects.create(name="USDC", address=OTHER, chain="1", decimals=6, confirmed=True)
    Account.objects.create(user=key.user, address=SENDER, public_key=key.public_key)
    payment = cases.payment(key, OTHER, 0, bytes.fromhex(f"a9059cbb{FRIEND[2:]:0>64}{1_500_000:064x}"))
    for url in (f"{LIST}{payment.id}/", about(SPEED_UP, payment)):
        assert f"pay 1.5 usdc to {FRIEND}" in visible(client_of("viewer").get(url), "h1").lower()


def test_api_and_webhooks_do_not_word_a_cancellation_as_a_payment(admin, receiver):
    WebhookEndpoint.objects.create(url=receiver.url)
    cases.MAKERS[CANCEL](cases.new_key())
    (listed,) = admin.call("GET /decisions").json()["results"]
    for text in map(str, (listed, WebhookDelivery.objects.get().payload)):
        assert (CANCEL in text, "Pay 1 ETH" in text) == (True, False)


def test_pages_need_an_operator_with_a_role_and_a_known_payment(client):
    viewer, urls = client_of("viewer"), (LIST, f"{LIST}{cases.payment(cases.new_key()).id}/")
    assert [viewer.get(f"{LIST}{name}/").status_code for name in (uuid4(), "x")] == [404, 404]
    Operator.objects.get(username="viewer").groups.clear()
    assert [each.get(url).status_code for each in (client, viewer) for url in urls] == [302, 302, 403, 403]
