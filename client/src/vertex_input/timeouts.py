"""The times that a vertex and its clients must agree on, in seconds."""

SYNC_TIMEOUT = 60.0  # the default of VERTEX_SYNC_TIMEOUT
CLIENT_TIMEOUT = 1.5 * SYNC_TIMEOUT  # the vertex must respond before its client gives up
ROOM_RETRY_FOR = SYNC_TIMEOUT / 2  # the other parties of a room are waiting, and the protocol needs time too
