"""Email and chat notifications. `node.notices` fills the outbox, and the webhook workers deliver it."""
