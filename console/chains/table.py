"""The table of the console's words for each family of chains."""

from console.chains.bitcoin import BitcoinHints
from console.chains.ethereum import EthereumHints
from console.chains.hints import Hints
from console.chains.solana import SolanaHints
from keys.chains.table import family_of
from transactions.effects import ChainId

HINTS: dict[str, Hints] = {hints.name: hints for hints in (EthereumHints(), BitcoinHints(), SolanaHints())}


def hints_of(chain: ChainId | None) -> Hints:
    """Return the words for a chain's family. Raise Unreadable if it has none."""
    return HINTS[family_of(chain).name]
