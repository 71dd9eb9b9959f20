"""The console's own pages for signing in. They replace the pages of Django's admin at the same addresses."""

from django.contrib import admin
from django.urls import path

from console.pages.account import PasswordPage, account_page
from console.pages.sign_in import SignInPage, from_provider, passkey_page, to_provider

urlpatterns = [
    path("login/", SignInPage.as_view(), name="sign_in"),
    path("login/passkey/", passkey_page, name="passkey"),
    path("login/provider/", to_provider, name="to_provider"),
    path("login/provider/done/", from_provider, name="from_provider"),
    path("account/", admin.site.admin_view(account_page), name="account"),
    path("password_change/", admin.site.admin_view(PasswordPage.as_view())),
]
