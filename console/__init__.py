"""The operators' console: all pages of Django's admin. The app has no models."""
