"""Key shares: their storage and erasure, the actions that each state allows, session keys, and bans of parties."""
