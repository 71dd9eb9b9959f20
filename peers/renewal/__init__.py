"""The renewal of this vertex's identity in place, after somebody may have copied its keystore.

1. An operator has a new card prepared, and two approve the switch to it (`orders`).
2. A worker switches (`switching`). A peer is unreachable until its operators have accepted the new card.
3. One move for each quorum replaces this vertex's parties, as soon as all its holders have accepted (`steps`).
4. The old parties' identity keys are destroyed once no receipt can be needed from them.

`progress` derives what is left from the peers, shares and moves themselves, so each step can be repeated.
"""
