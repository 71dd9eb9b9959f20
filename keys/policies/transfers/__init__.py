"""The rule `transfers`, which judges what a message of Ethereum, Bitcoin or Solana does to the signer's assets."""
