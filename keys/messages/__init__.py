"""Messages to people, by mail and chat. `node.notices` fills the outbox, and the webhooks' workers send it."""
