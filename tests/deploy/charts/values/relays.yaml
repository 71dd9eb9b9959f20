# Several relays behind a proxy that chooses by the room.
relay: { replicas: 3 }
routesByRoom: true
settings: { RELAY_MAX_MEMORY: 512MiB }
