"""What people get messages about. `listen` reads it from the stored state, so no signature does any work for it."""
