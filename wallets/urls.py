"""The API's routes for the app `wallets`. A request's path may also end with a slash."""

from django.urls import URLPattern, path

from wallets.views import accounts, bitcoin, ethereum, history, payments, transit

# Most of Vault's clients put `v1` after the path of their address. Rust's vaultrs puts it before.
_TRANSIT_ROOTS = ("wallets/transit/v1", "v1/wallets/transit")
_TRANSIT: dict[str, type[transit.TransitView]] = {
    "transit/keys/<str:key>": transit.TransitKeyView,
    "transit/sign/<str:key>": transit.TransitSignView,
    "transit/sign/<str:key>/<str:hash>": transit.TransitSignView,
    "auth/approle/login": transit.Login,
}

urlpatterns: list[URLPattern] = [
    path("payments", history.PaymentRecords.as_view()),
    path("wallets/payments", payments.Payments.as_view()),
    path("wallets/payments/<str:payment>", payments.OnePayment.as_view()),
    path("wallets/payments/<str:payment>/speed-up", payments.SpeedUp.as_view()),
    path("wallets/payments/<str:payment>/cancel", payments.Cancel.as_view()),
    path("wallets/ethereum/<str:chain_id>", ethereum.JsonRpcView.as_view()),
    path("wallets/ethereum/<str:chain_id>/geth", ethereum.EthereumAsGeth.as_view()),
    path("wallets/bitcoin/psbt", bitcoin.Psbt.as_view()),
    *(path(f"{root}/{route}", view.as_view()) for root in _TRANSIT_ROOTS for route, view in _TRANSIT.items()),
    path("keys/<str:key_id>/accounts", accounts.Accounts.as_view()),
]
