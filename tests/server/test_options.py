"""Tests of the options of `vertex web` and `vertex relay`."""

from unittest.mock import Mock

import pytest

from server import __main__ as command


@pytest.fixture
def uvicorn(monkeypatch):
    monkeypatch.setattr(command, "resource", Mock(getrlimit=lambda _: (1, 1)))
    monkeypatch.setattr(command, "uvicorn", Mock())
    return command.uvicorn


@pytest.mark.parametrize(("arguments", "seconds"), [([], 75), (["--keep-alive", "620"], 620)])
@pytest.mark.parametrize("program", command.PROGRAMS)
def test_keep_alive_can_outlast_a_load_balancers(uvicorn, program, arguments, seconds):
    assert command.main([program, *arguments]) == 0
    assert uvicorn.Config.call_args.kwargs["timeout_keep_alive"] == seconds


@pytest.mark.parametrize("seconds", ["0", "19", "620000"])
def test_keep_alive_out_of_range_is_refused(uvicorn, capsys, seconds):
    with pytest.raises(SystemExit):
        command.main(["web", "--keep-alive", seconds])
    assert "--keep-alive must be from 20 to" in capsys.readouterr().err
