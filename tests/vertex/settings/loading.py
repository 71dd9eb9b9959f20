"""The loading of a vertex's settings from any environment, in this process."""

import os
import runpy
from pathlib import Path
from unittest.mock import patch

import pytest

CHECKOUT = Path(__file__).resolve().parents[3]
REQUIRED = {
    "DATABASE_URL": "postgresql://nobody@%2Fnonexistent/vertex",
    "REDIS_URL": "unix:///nonexistent",
    "VERTEX_SECRET_KEY": "this-key-only-lets-the-settings-load",
}


def load(**variables):
    """Return Django's settings for these variables and the required ones."""
    with patch.dict(os.environ, REQUIRED | variables, clear=True), patch("vertex.logs.configure"):
        return runpy.run_path(str(CHECKOUT / "vertex/settings.py"))


def refusal(**variables):
    """Return the message with which these variables stop the start."""
    with pytest.raises(SystemExit) as stopped:
        load(**variables)
    return str(stopped.value)
