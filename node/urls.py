"""All routes of a vertex. Those of the API have no trailing slash, because `ContractMiddleware` removes it."""

from django.contrib import admin
from django.urls import include, path

import keys.urls
import peers.urls
import reshare.urls
import wallets.urls
from node.health import Live, Ready, Version
from node.metrics import Metrics
from node.openapi_views import Docs, Schema
from node.startup import Started

admin.autodiscover()

handler400 = "vertex.errors.bad_request"
handler404 = "vertex.errors.not_found"
handler500 = "vertex.errors.server_error"

urlpatterns = [
    *peers.urls.urlpatterns,
    *wallets.urls.urlpatterns,
    *keys.urls.urlpatterns,
    *reshare.urls.urlpatterns,
    path("console/", include("console.urls")),
    path("console/", admin.site.urls),
    path("health/live", Live.as_view()),
    path("health/started", Started.as_view()),
    path("health/ready", Ready.as_view()),
    path("version", Version.as_view()),
    path("metrics", Metrics.as_view()),
    path("schema", Schema.as_view(), name="schema"),
    path("docs", Docs.as_view()),
]
