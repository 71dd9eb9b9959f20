import pytest

pytest.register_assert_rewrite("tests.vertices.outside", "tests.vertices.policies", "tests.vertices.python_client")
