"""Evidence that the new holders still have their shares, which votes and erasures wait for (lifecycle.md, "Proofs").

`status` gives each holder's status, `messages` has the signed challenges and reports, and `reports` stores the reports.
`old_quorum` has the losses of old shares, for which aborts wait. `reshare.engine.challenges` decides
when to ask and to answer.
"""
