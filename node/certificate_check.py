"""The check of the certificates of the servers that this vertex calls. It reads records, and calls no server."""

from collections.abc import Iterator

from django.conf import settings

from keys.models import Rule, WebhookEndpoint
from vertex import certificate_faults

_TRUST = (
    "in containers, put a private authority into secrets/private_ca, set VERTEX_PRIVATE_CA=/run/secrets/private_ca "
    "in vertex.env, and recreate them"
)


def _in_use() -> list[tuple[str, list[str], str]]:
    """Return each kind of server, the URLs in use, and the call that tries a certificate again."""
    endpoints = WebhookEndpoint.objects.filter(disabled_at=None).values_list("url", flat=True)
    rules = Rule.objects.filter(kind=Rule.EXTERNAL).values_list("parameters__url", flat=True)
    return [
        ("webhook endpoint", list(endpoints), "a delivered message"),
        ("rule server", list(rules), "its next answer"),
        ("OpenID provider", [settings.VERTEX_OIDC_URL], "the next sign-in"),
    ]


def has_servers() -> bool:
    """Return whether this vertex calls any such server."""
    return any(url for _, urls, _ in _in_use() for url in urls)


def refused_certificates() -> Iterator[tuple[str, str]]:
    """Yield the fault and its remedy for each server in use whose certificate was refused at the last call."""
    for kind, urls, trial in _in_use():
        for server, url in sorted({certificate_faults.server_of(url): url for url in urls if url}.items()):
            if problem := certificate_faults.recorded(url):
                yield (
                    f"the {kind} {server} can't be called, because its {problem}",
                    f"{_TRUST}; {trial} ends this fault",
                )
