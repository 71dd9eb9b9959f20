"""Reshare history: how each old holder voted, who made the decision, and what happened to its share.

The console, the API, the event log and the auditor's report are all built from this record. It is purely descriptive,
and the commit rule (`reshare.rule`) never reads it. `reshare.status` adds where a reshare stands now.
"""
