"""Tests of secrets that a running process reads again."""

import pytest
from vertex_input.errors import InputError

from server.settings.environment import reread


def test_secret_is_read_again_by_the_rules_of_the_start(tmp_path, monkeypatch):
    assert reread("OF_TEST", "known") == "known"
    monkeypatch.setenv("OF_TEST_FILE", str(tmp_path / "secret"))
    (tmp_path / "secret").write_text("'new'\r\n", "utf-16")
    assert reread("OF_TEST", "known") == "new"
    with pytest.raises(InputError, match=r"OF_TEST .* has quotes"):
        reread("OF_TEST", "known", exact=True)
    monkeypatch.setenv("VERTEX_LITERAL", "OF_TEST")
    assert reread("OF_TEST", "known", exact=True) == "'new'"
    monkeypatch.delenv("VERTEX_LITERAL")
    (tmp_path / "secret").write_text("")
    with pytest.raises(InputError, match="is empty"):
        reread("OF_TEST", "known")
