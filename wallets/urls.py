"""The API's routes for the app `wallets`. A request's path may also end with a slash."""

from django.urls import URLPattern, path

from wallets.views import accounts, bitcoin, ethereum, payments, transit

urlpatterns: list[URLPattern] = [
    path("wallets/payments", payments.Payments.as_view()),
    path("wallets/payments/<str:payment>", payments.OnePayment.as_view()),
    path("wallets/payments/<str:payment>/speed-up", payments.SpeedUp.as_view()),
    path("wallets/payments/<str:payment>/cancel", payments.Cancel.as_view()),
    path("wallets/ethereum/<str:chain_id>", ethereum.Ethereum.as_view()),
    path("wallets/ethereum/<str:chain_id>/geth", ethereum.EthereumAsGeth.as_view()),
    path("wallets/bitcoin/psbt", bitcoin.Psbt.as_view()),
    path("wallets/transit/v1/transit/keys/<str:key>", transit.Key.as_view()),
    path("wallets/transit/v1/transit/sign/<str:key>", transit.Sign.as_view()),
    path("wallets/transit/v1/transit/sign/<str:key>/<str:hash>", transit.Sign.as_view()),
    path("wallets/transit/v1/auth/approle/login", transit.Login.as_view()),
    path("keys/<str:key_id>/accounts", accounts.Accounts.as_view()),
]
