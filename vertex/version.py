"""The version of this software, and the versions that say which vertices and relays work together."""

VERSION = "0.9.0"
PROTOCOL_VERSION = 2  # all parties of a call need the same; it repeats `mpc.params.VERSION`
RELAY_API_VERSION = 2  # the API that the relay serves; a vertex needs a relay with this version or a later one
