"""Key generation, quorum changes, refreshes and recovery kits requested through a single vertex.

The initiator signs a plan that describes the request. One vertex, the driver, polls the others until their operators
have decided, and then starts an attempt for each key. The driver is not trusted, so each vertex validates everything.

All progress is stored in the database and `steps` resumes from it, so lost or duplicate letters and tasks are harmless.

When a company leaves, thousands of keys may have to move, so operators approve a hash of all their details at once. A
key whose details change afterwards is skipped. Each key still has its own session, room and commit, so one failure
doesn't stop the rest. Erasure checks, replays and bans all rely on that separation.

The driver sends Ask with the signed plan, and each vertex responds with its Position: its progress, its permitted
callers, and signed proof of which shares it holds. Start then names a room for each key, and End closes the plan.
"""
