"""One private key and one wallet in the forms that wallets export, with their public keys and addresses.

The secret is the SHA-256 hash of "a key for tests". It is also the Solana seed, and the seed of the wallet whose
account m/44'/60'/0' is XPRV. All other values were computed with embit, eth-keys and solders.
"""

HEX = "aae24849842d7082b66f57ce8270bd04da2c39ffb97df22803c270983032c4e5"
PUBLIC = "0373c37d1eded5f09393c47957a0b619eff9b91949b8fe0e1d44ac3e34a6eba14b"
ETHEREUM = "0xD8347CD4B3050E35EeE9408AF30D82c659dffa40"
BITCOIN = [
    "bc1qfjm3t34djsua2r47t5r8a569keq0dw4uw6lf5w",
    "3Qooxhixt8joipDaeMbic8jSCUTxZJouoC",
    "17zdgZ2ugSsVNin32dHMz5AGzxKqo8wWvi",
]
TAPROOT = "bc1pql7mkdnjgyzr030e5j793yx07gua6q5gcnnyaqphu25c9em0llwsq23ap3"
WIF = "L2wtPj9q5f7vMNGBaGNRjh4JEfa7W11g1tuZ7sus4xXYst8CkF7s"
UNCOMPRESSED_WIF = "5K7YahN2qBT37t35fMFNTtfoxCupEpagep71w81CLvpFUTCc41u"
UNCOMPRESSED_ADDRESS = "1pWMyZNJZazNQEWGLpVkQwh4FXBg2ru82"
TESTNET_WIF = "cTJsre9gWipBWojSxgBZ71ZMrtsXAT7N5w42EJNNa5BZ8dDS8gy2"
TESTNET = [
    "tb1qfjm3t34djsua2r47t5r8a569keq0dw4uyuy60a",
    "2NGN22SezVbF9vbr8KVDbE5ihQpg8MvXpNQ",
    "mnWayc7tVUJk9qFekCFjozNbrwvYkAa2mH",
]

SOLANA_PAIR = "4RAARkxrqcawCFQ5QjJWrGvPriaepnPfxWVdbQt3Fh5SPavPsavW1X9b1MG24bLfLDYFm5KEp3cjQWcwQWML7Mbe"
SOLANA_PUBLIC = "8f1543a1c4eb3b61652685597ecf7b32f43fdb57367de144d99324f0c8aaeb09"
SOLANA = "AdY7CjFvW4kYnfEHQiQ5mJQDHiHbBMYsAp1KvLcJydzY"

ROOT = "xprv9s21ZrQH143K2s4S3DJsG7jXzbFXVHrPBDN6jgQ2dST6369EvDXP8mYdqtoGxb8NpmNxaC1ijtkHmE3KehJWbjxroU5cJvy5wUbbjm3a8Dp"
XPRV = "xprv9yXNmyLBUnFCpxtpMoeBwBpnv7R1LJAWTPJfobmV3a6MX56NWU9fRwSB84ucPp8BGBwJLjiDehkkqV6yxaH5vqGfySS1KR5zw7EQh8dRQE4"
YPRV = "yprvAJMe5e16dTnggG5wCARp9GvJ65ZTGvA1NVptazfNRaUEaAubm8KE416K9GsCPin6fq476DJn7N7JimiYgGh6j4xGqn8RuKuVCqJ45gzUPkj"
ZPRV = "zprvAdBuPJg1n9LAXZH42XDSMN1oG3huDY9WHcM7NPZFoar7dGiq1nUng4kTAUpnPdS25UAuqguLa2Trc4L7Py77XJdsi7prVEiyUZMhUCsPNhK"
TPRV = "tprv8gCKZJeWt45HRn8M2NVh6qSnEEqDZpCWnwDng2BwXYaqJfqTVqVQwgod3F5GQBWVddU5LqKyp4LZJLej5nd2jtYGW5eJymp3rCyq8kPX9Te"
XPUB = "xpub6CWjBUs5K9oW3SyHTqBCJKmXU9FVjktMpcEGbzB6budLPsRX41TuyjkeyNDSBV2yE8YBDBoRpbbvL8x9QrpKifgSMAiWoc1sXdmWZ5p71FS"
ACCOUNT_HEX = "aa507ac42e04b7d02815d35b98a112523b0175e9d0260c6304b2920e7da8a407"
ACCOUNT_PUBLIC = "03d62ae085d079cabd3b12128ec2abc139cedcad34a4d74c35930e61e8fda35217"
CHAIN_CODE = "405626ac66e7ce3aa7d34859d385e09f152368752c732e107dc8096683e868fd"
# The account's child at m/0/0.
CHILD_PUBLIC = "03ab5f2fcc0252bfb229cbffc0a6a809c95badfed4717bef3d87c797a0fd6780dd"
CHILD_ETHEREUM = "0xa301e9F2c509df15941acd7f5201a396717f97df"
CHILD_NESTED = "33LciQ9Txge3wGF7Me49bniNftuuWVmRPe"
CHILD_SEGWIT = "bc1qf3xl762d479sul5jeh7f6744fss8ndd5tevmdp"
CHILD_TESTNET_TAPROOT = "tb1pnw7mf9lnf76jgvvx3clx7ces5s6v629xg25xkw3xxf3h37l0mx0s9ackgl"
