"""The validation of a request's fields, for views and for the workers that get requests from peers."""

from functools import cache
from typing import Any

from rest_framework.serializers import Serializer


def valid(serializer: type[Serializer[Any]], data: Any) -> dict[str, Any]:
    """Return the validated fields of a request.

    Raise ValidationError if they are invalid, which is answered as `bad_request_params`.
    """
    return dict(_made(serializer).run_validation(data))


@cache
def _made(serializer: type[Serializer[Any]]) -> Serializer[Any]:
    """Return the same serializer for all requests, because it is slow to create. Validation doesn't change it."""
    return serializer()
