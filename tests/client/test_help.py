"""Tests of the help that the command line prints."""

import pytest
from typer.main import get_command
from typer.testing import CliRunner
from vertex_client.cli.app import app


def paths(command, path=()):
    yield path
    for name, below in getattr(command, "commands", {}).items():
        yield from paths(below, (*path, name))


@pytest.mark.parametrize("path", list(paths(get_command(app))), ids=" ".join)
def test_help_shows_no_value_for_a_flag(path):
    shown = CliRunner().invoke(app, [*path, "--help"]).output
    assert "--help" in shown
    assert "<bool>" not in shown
