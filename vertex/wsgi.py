"""Django's WSGI application. `vertex.asgi` runs it in threads."""

import os

from django.core.wsgi import get_wsgi_application
from django.urls import get_resolver

from server.tuning import tune_process

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "vertex.settings")
application = get_wsgi_application()
get_resolver().url_patterns  # noqa: B018 - loads all views
tune_process()
