"""Tools that run only in a checkout: `make bench` and the development cluster of `make dev`."""
