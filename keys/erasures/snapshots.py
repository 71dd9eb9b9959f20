"""The rotation of the root key in a TPM, which makes erased secrets unreadable in earlier snapshots of the disk."""

from django.conf import settings

from vertex import redis_commands


def rotation_fault() -> str:
    """Return why the root key can't be rotated, or empty text. This needs no keystore, so `web` can call it."""
    [fault] = redis_commands.send(("GET", _fault_name()))
    return fault.decode() if fault else ""


def _fault_name() -> str:
    return f"{settings.VERTEX_NAME}:rotation-fault"
