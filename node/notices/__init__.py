"""The reasons for messages. `listen` reads them from the stored state, so no signature does any work for them."""
