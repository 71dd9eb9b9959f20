"""Chain-specific code for parsing, checking and describing Ethereum, Bitcoin and Solana messages.

Ethereum-compatible chains already work by chain id. To give one a name and a coin, add it to `CHAINS` in
`transactions/chains.py`. Any other chain needs a new *family*; `tests/keys/chains/toy.py` is a complete example.

1. Write a parser in `transactions/` that reports what a message would pay. Add the chain to `CHAINS`, and its address
   format to `READERS` and `FORMS` in `addresses.py`.
2. Subclass `Family` here and `Hints` in `console/chains/`, and register each in its `table.py`.
3. Add a sample to `tests/keys/chains/test_contract.py`, and run `make schema`.
"""
