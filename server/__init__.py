"""What vertices and relays share: uvicorn with timeouts for slow clients, and the readers of their settings."""
