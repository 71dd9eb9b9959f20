"""Expected results of a changed field in signing with ECDSA (cryptography.md, sections 2, 8 and 9)."""

from tests.mpc.attacks.table_keygen import HELLO, QUORUM
from tests.mpc.attacks.verdicts import AGREED, Row, Verdict

BLAMED, BANNED, ABORTED, NAMED = Verdict.BLAMED, Verdict.BANNED, Verdict.ABORTED, Verdict.NAMED

ROWS = {
    **HELLO,
    **QUORUM,
    "0 broadcast role": Row(ABORTED),  # the role offers the multiplication
    "0 broadcast fields.digest": Row(NAMED, shape=BLAMED, same=AGREED),
    "0 broadcast fields.path": Row(NAMED, shape=BLAMED),
    "0 broadcast fields.index": Row(NAMED, shape=BLAMED),
    "1 broadcast commitment": Row(BLAMED, found_after={"lie": 1}),
    "1 private extension": Row(BANNED),
    "2 private product": Row(BANNED),
    "2 private nonce_point": Row(BANNED),
    "2 private blind": Row(BLAMED),
    "2 private key_point": Row(BANNED),
    "2 private gamma_u": Row(BANNED),
    "2 private gamma_v": Row(BANNED),
    # Only the final signature shows that this value is wrong. It doesn't show who sent it.
    "2 private psi": Row(ABORTED, found_after={"lie": 1}),
    "2 private echo": Row(ABORTED, same={"another's"}),
    "3 broadcast w": Row(ABORTED),
    "3 broadcast u": Row(ABORTED),
}
