"""`python eth_account_recovered.py PASSWORD FILE…`: prints the address of each key in hex or in a keystore."""

import sys
from pathlib import Path

from eth_account import Account

password, *files = sys.argv[1:]
for file in files:
    text = Path(file).read_text().strip()
    print(Account.from_key(text if file.endswith(".hex") else Account.decrypt(text, password)).address)
