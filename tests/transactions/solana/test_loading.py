"""Test that solders is imported before its submodules, because two threads could otherwise deadlock."""

import subprocess
import sys

import pytest

from tests.house.checkout import CHECKOUT

PROGRAM = """
import sys
from contextlib import suppress
from transactions.solana import Unreadable, addresses, messages

imported = []
sys.addaudithook(lambda event, details: event == "import" and imported.append(details[0]))
sys.meta_path.insert(0, type("Finder", (), {"find_spec": staticmethod(lambda name, *_: imported.append(name))}))
with suppress(Unreadable):
    %s
print(next(name for name in imported if name.startswith("solders")))
"""
CALLS = (
    "addresses.address_of(bytes(32))",
    "addresses.parse_address('1' * 32)",
    "addresses.token_account(*['1' * 32] * 3)",
    "messages.transaction_id(b'', '', bytes(64))",
    "messages.decode(b'')",
)


@pytest.mark.check
@pytest.mark.parametrize("call", CALLS)
def test_first_call_imports_the_package_first(call):
    assert subprocess.check_output([sys.executable, "-c", PROGRAM % call], cwd=CHECKOUT, text=True) == "solders\n"
