"""Evidence that the holders of a generation still have their shares (lifecycle.md, "Proofs from the holders").

A party gives up either generation of a reshare only on such evidence about the other one. `status` gives each holder's
status, `messages` has the signed challenges and reports, and `reports` stores the reports. `old_quorum` sums up the old
holders. `reshare.engine.proof_exchange` asks and answers.
"""
