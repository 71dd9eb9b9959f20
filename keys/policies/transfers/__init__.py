"""The rule `transfers`, which judges what an Ethereum message does to the signer's assets."""
