"""Letters: calls that come through the relay, signed by a peer and sealed to this vertex."""
