"""Where a reshare stands now, for pages and the API. The commit rule never reads it.

`observing` collects an `observation`, and `situation` derives the phase from it.
`phases` and `sentences` have the words.
`risks` applies `reshare.quorum_risks` to stored reshares.
"""
