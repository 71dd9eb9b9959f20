"""The Django project of one vertex: settings, Celery and the conventions of its REST API."""
