"""The parts of a vertex that need all apps: URLs, health, metrics, `listen`, `doctor` and a worker's start."""
