"""`vertex check_servers`: test the credentials that a rollout is about to give to the vertex's processes."""

from typing import Any

import redis
from django.core.management.base import BaseCommand, CommandError
from django.db import DatabaseError

from node.startup import check_servers


class Command(BaseCommand):
    help = "Check that DATABASE_URL and REDIS_URL work, and that the database role may read the tables."
    requires_system_checks = []

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            check_servers()
        except DatabaseError as error:
            raise CommandError(f"check DATABASE_URL and VERTEX_APP_ROLE: {error}") from error
        except redis.RedisError as error:
            raise CommandError(f"check REDIS_URL: {error}") from error
