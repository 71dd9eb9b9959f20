"""Django's WSGI application. `vertex.asgi` runs it in threads."""

import os

from django.conf import settings
from django.core.cache import close_caches
from django.core.signals import request_finished, request_started
from django.core.wsgi import get_wsgi_application
from django.db import close_old_connections, reset_queries
from django.urls import get_resolver

from server.tuning import tune_process

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "vertex.settings")
application = get_wsgi_application()
get_resolver().url_patterns  # noqa: B018 - loads all views
# These handlers have no work: a vertex uses no cache, and each request gives its database connection back when it ends.
request_started.disconnect(close_old_connections)
request_finished.disconnect(close_caches)
if not settings.DEBUG:  # with DEBUG, Django lists each request's queries
    request_started.disconnect(reset_queries)
tune_process()
