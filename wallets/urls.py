"""The API's routes for the app `wallets`. A request's path may also end with a slash."""

from django.urls import URLPattern

urlpatterns: list[URLPattern] = []
