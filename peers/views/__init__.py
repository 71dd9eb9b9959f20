"""The API's views and serializers for peers and for signatures."""
