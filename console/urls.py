"""The console's pages without a model's admin. Those for signing in replace Django's pages at the same addresses."""

from django.contrib import admin
from django.urls import path

from console.pages.account import PasswordPage, account_page
from console.pages.backups import backups_page
from console.pages.changes import changes_page
from console.pages.payment_list import payments_page
from console.pages.renewal import renewal_page
from console.pages.search import search_page
from console.pages.sign_in import SignInPage, from_provider, passkey_page, to_provider
from console.pages.wallet_payments import payment_page, unmined_page

urlpatterns = [
    path("login/", SignInPage.as_view(), name="sign_in"),
    path("login/passkey/", passkey_page, name="passkey"),
    path("login/provider/", to_provider, name="to_provider"),
    path("login/provider/done/", from_provider, name="from_provider"),
    path("payments/", admin.site.admin_view(unmined_page), name="unmined_payments"),
    path("payments/all/", admin.site.admin_view(payments_page), name="payments"),
    path("payments/all/csv/", admin.site.admin_view(payments_page), {"file": "payments"}, name="payments_csv"),
    path("payments/transfers/csv/", admin.site.admin_view(payments_page), {"file": "transfers"}, name="transfers_csv"),
    path("payments/<uuid:payment_id>/", admin.site.admin_view(payment_page), name="payment"),
    path("search/", admin.site.admin_view(search_page), name="search"),
    path("account/", admin.site.admin_view(account_page), name="account"),
    path("backups/", admin.site.admin_view(backups_page), name="backups"),
    path("changes/", admin.site.admin_view(changes_page), name="changes"),
    path("renewal/", admin.site.admin_view(renewal_page), name="renewal"),
    path("password_change/", admin.site.admin_view(PasswordPage.as_view())),
]
