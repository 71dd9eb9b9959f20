"""The OpenAPI document at /schema, and the page at /docs that shows it without files from other hosts."""

from functools import cache
from threading import Lock
from typing import Any

from django.http import HttpResponse
from drf_spectacular.generators import SchemaGenerator
from drf_spectacular.renderers import OpenApiJsonRenderer
from drf_spectacular.utils import extend_schema
from drf_spectacular.views import SpectacularSwaggerSplitView
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from vertex.openapi_document import ContractSchema

MEDIA_TYPE = "application/vnd.oai.openapi+json"
# Swagger UI needs inline styles and icons in data: URLs. Scripts and calls are limited to this host.
POLICY = (
    "default-src 'none'; script-src 'self'; connect-src 'self'; style-src 'self' 'unsafe-inline'; "
    "img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)


_generating = Lock()


def document() -> bytes:
    """Return the OpenAPI document as JSON, like `make schema`. Generate it once, because anybody can request it."""
    with _generating:  # drf-spectacular can't be called from two threads at once while it loads its extensions
        return _render()


@cache
def _render() -> bytes:
    made = SchemaGenerator().get_schema(request=None, public=True)
    rendered: bytes = OpenApiJsonRenderer().render(made, renderer_context={})
    return rendered


class PublicView(APIView):
    """A view without authentication."""

    authentication_classes = ()
    permission_classes = ()
    throttle_classes = ()


class Schema(PublicView):
    """GET /schema"""

    schema = ContractSchema()

    @extend_schema(responses={(200, MEDIA_TYPE): dict[str, Any]}, auth=[])
    def get(self, request: Request) -> HttpResponse:
        """Return this document."""
        return HttpResponse(document(), content_type=MEDIA_TYPE)


class Docs(SpectacularSwaggerSplitView):
    """GET /docs"""

    authentication_classes = ()
    permission_classes = ()
    url_name = "schema"

    def finalize_response(self, request: Request, response: Response, *args: Any, **kwargs: Any) -> Response:
        finished: Response = super().finalize_response(request, response, *args, **kwargs)
        finished.headers["Content-Security-Policy"] = POLICY
        return finished
