"""Private keys in the forms that wallets export, and their addresses. To use it, install the extra `import`."""

from vertex_client.wallets.key import WalletKey
from vertex_client.wallets.reading import read_wallet_key

__all__ = ["WalletKey", "read_wallet_key"]
