"""The API's routes for the app `wallets`. A request's path may also end with a slash."""

from django.urls import URLPattern, path

from wallets.views import accounts

urlpatterns: list[URLPattern] = [
    path("keys/<str:key_id>/accounts", accounts.Accounts.as_view()),
]
