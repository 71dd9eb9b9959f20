"""The constants of all protocols. If you change one, you must usually change `VERSION` too.

`LAMBDA_C` is the computational security in bits. All lengths are bytes unless a name says otherwise. Section 1 of
cryptography.md explains the values.
"""

from typing import Final

# Version of the messages. It is in every header and every session id, and parties of different versions refuse each
# other.
VERSION: Final = 2
# Versions whose signed statements are still accepted, because an old party may receive them long after the reshare.
READABLE: Final = (1, VERSION)
# The names that reshares have stated in their hellos, oldest first. Parties deal only if all state the same name, so a
# new one keeps out parties whose commit rule is unsafe, while they can still sign. Stored hellos may have any of them.
RESHARE_PROTOCOLS: Final = ("reshare", "reshare/2")
RESHARE_PROTOCOL: Final = RESHARE_PROTOCOLS[-1]
# Version of hash tags and stored data. It never changes, because stored shares and receipts must stay readable.
FORMAT: Final = 1

# Order of secp256k1.
Q: Final = 0xFFFFFFFF_FFFFFFFF_FFFFFFFF_FFFFFFFE_BAAEDCE6_AF48A03B_BFD25E8C_D0364141

LAMBDA_C: Final = 128

HASH_LENGTH: Final = 32
SCALAR_LENGTH: Final = 32
POINT_LENGTH: Final = 33

# Oblivious transfers (OT). Base OTs are made once for each ordered pair of parties, extended OTs for each
# multiplication.
BASE_OTS: Final = LAMBDA_C
GROUPS: Final = BASE_OTS // 2
LEAVES: Final = 4
SEED_LENGTH: Final = LAMBDA_C // 8  # length of the secret keys that base OTs transfer
BASE_ANSWER_LENGTH: Final = BASE_OTS * 2 * POINT_LENGTH
PPRF_GROUP_LENGTH: Final = 2 * SEED_LENGTH + 2 * HASH_LENGTH
PPRF_LENGTH: Final = GROUPS * PPRF_GROUP_LENGTH

CHECK_BITS: Final = LAMBDA_C  # 128 bits, because cheaters can search offline for a message that passes the check
CHECK_LENGTH: Final = CHECK_BITS // 8

# Multiplication: Alice's two inputs, and a random third value with which Bob checks them.
INPUTS: Final = 2
WIDTH: Final = INPUTS + 1
XI: Final = 456  # ξ, the number of extended OTs. Doerner and Roy (eprint 2026/654) need 454 for 80 bits.
CHOICES_LENGTH: Final = XI // 8  # Bob's secret choices
EXTENDED_LENGTH: Final = CHOICES_LENGTH + CHECK_LENGTH  # with the random bits that hide them in the extension's check
EXTENSION_LENGTH: Final = GROUPS * EXTENDED_LENGTH + CHECK_LENGTH + HASH_LENGTH  # Bob's message
CORRECTIONS_LENGTH: Final = XI * WIDTH * SCALAR_LENGTH  # Alice's masked inputs
PRODUCT_LENGTH: Final = CORRECTIONS_LENGTH + SCALAR_LENGTH + HASH_LENGTH  # Alice's message
# The role in an ECDSA signer's hello, which offers this multiplication. Other offers may follow after a `+`.
SIGNER_ROLE: Final = "party+mul2"

MIN_THRESHOLD: Final = 2
