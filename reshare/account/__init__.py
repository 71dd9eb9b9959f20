"""The account of a reshare: how each old holder voted, who decided, and what happened to its share.

The console, the API, the event log and the auditor's report all derive from it. It only describes what happened; the
commit rule (`reshare.rule`) never reads it.
"""
