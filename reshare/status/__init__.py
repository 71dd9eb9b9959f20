"""Where a reshare stands now, for pages and the API. The commit rule never reads it.

`observing` collects the facts, `situation` derives the phase from them, and `phases` has the words for that.
`quorum_risks` assesses a new quorum, and `risks` applies that to stored reshares.
"""
