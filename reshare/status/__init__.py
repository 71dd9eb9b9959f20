"""Where a reshare stands now, for pages and the API. The commit rule never reads it.

`observing` collects the facts, `situation` derives the phase from them, and `phases` has the words for that.
`risks` applies `reshare.quorum_risks` to stored reshares.
"""
