"""The operator console, built on the Django admin. This app has no models.

Because operators' sessions are so powerful, the console loads none of its theme's scripts. They need `unsafe-eval`,
which would let an injected attribute run code. Alpine's strict build rejects the theme's templates, so we maintain our
own.
"""
