"""Signal receivers that record each login to the console and each log-out."""

import logging
from typing import Any

import structlog
from django.db import transaction
from django.http import HttpRequest

from audit import services as audit
from keys.accounts.sessions import session_began
from keys.models import Operator
from vertex.metrics import logins
from vertex.throttles import address_of

logger = structlog.get_logger(__name__)


def login_record(request: HttpRequest, user: Operator, **kwargs: Any) -> None:
    """Record a login to the console (receiver of Django's `user_logged_in`).

    If the audit event can't be written, the login fails. A login with an emergency account is logged as an error, so
    that it raises an alarm.
    """
    session_began(request)
    emergency = user.is_emergency
    logins.labels("emergency" if emergency else "ok").inc()
    logger.log(logging.ERROR if emergency else logging.INFO, "console_login", operator=user.username)
    _record("operator.emergency_login" if emergency else "operator.logged_in", request, user)


def logout_record(request: HttpRequest, user: Operator | None, **kwargs: Any) -> None:
    """Record that an operator has signed out (receiver of Django's `user_logged_out`)."""
    if user is not None:
        _record("operator.logged_out", request, user)


def _record(action: str, request: HttpRequest, user: Operator) -> None:
    name = f"operator:{user.username}"
    with transaction.atomic():
        audit.record(action=action, actor=name, subject=name, data={"address": address_of(request)})


def login_failure_record(credentials: dict[str, Any], request: HttpRequest | None = None, **kwargs: Any) -> None:
    """Record a login with a wrong name or password (receiver of Django's `user_login_failed`).

    Failures are counted for each operator, and together for all unknown names. Neither event nor log contain an unknown
    name, because that may be a password typed into the wrong field.
    """
    tried = str(credentials.get("username", ""))
    logins.labels("failed").inc()
    known = Operator.objects.filter(username=tried).exists()
    logger.warning("console_login_failed", operator=tried if known else "unknown")
    subject = f"operator:{tried}" if known else "unknown"
    data = {"address": address_of(request) if request else ""}
    audit.record_refusal(action="operator.login_failed", actor="system", subject=subject, data=data, caller=subject)
