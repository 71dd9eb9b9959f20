"""Serializers of requests and responses about reshares."""
