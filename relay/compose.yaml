# One relay behind TLS, for any number of vertices. `vertex init relay DIRECTORY` writes this file into the directory,
# with every file that it names (docs/run/install.md). Set the limits of docs/reference/settings.md in relay.env.
x-service: &service
  restart: always # after a reboot, Podman before 5.8 starts only containers with this policy
  security_opt: ["no-new-privileges:true"]
  cap_drop: [ALL]
  pids_limit: 1000
  mem_limit: 2g
  memswap_limit: 2g # the same amount, so that no secret is swapped to disk
  logging: { driver: json-file, options: { max-size: 20m, max-file: "5" } }

services:
  proxy:
    <<: *service
    image: ${PROXY_IMAGE:-docker.io/library/haproxy:3.2}
    env_file: [proxy.env]
    sysctls: { net.ipv4.tcp_slow_start_after_idle: 0 } # keeps TCP's window open between signatures
    ports: ["${HTTPS_PORT:-443}:8443"]
    volumes: ["./proxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    secrets: [certificate, certificate_key]

  relay:
    <<: *service
    image: ${VERTEX_IMAGE:-vertex}
    pull_policy: missing # otherwise `docker compose pull` fails on a locally built image, and cancels the other pulls
    env_file: [relay.env]
    read_only: true
    tmpfs: [/tmp]
    networks: [default, servers]
    command: [python, -m, server, relay, --host, 0.0.0.0, --patience, "5"]
    environment:
      RELAY_API_KEYS_FILE: /run/secrets/api_keys
      RELAY_METRICS_TOKEN_FILE: /run/secrets/metrics_token
      RELAY_REDIS_URL_FILE: /run/secrets/redis_url
    secrets: [api_keys, metrics_token, redis_url]
    healthcheck: { test: [CMD, python, -m, vertex.probe, relay], interval: 15s, start_period: 30s }
    depends_on:
      redis: { condition: service_healthy }

  redis:
    <<: *service
    cap_add: [CHOWN, DAC_OVERRIDE, FOWNER, SETGID, SETUID] # the image starts as root and changes to another user
    networks: [servers]
    image: ${REDIS_IMAGE:-docker.io/library/redis:8}
    command: [redis-server, /etc/redis.conf, --maxmemory, 1gb]
    volumes: ["./redis.conf:/etc/redis.conf:ro"]
    healthcheck: { test: [CMD-SHELL, "redis-cli ping | grep -q -e PONG -e NOAUTH"], interval: 2s, retries: 30 }

networks:
  default: {}
  servers: { internal: true } # only the relay reaches Redis

secrets:
  api_keys: { file: secrets/api_keys }
  certificate: { file: secrets/certificate }
  certificate_key: { file: secrets/certificate_key }
  metrics_token: { file: secrets/metrics_token }
  redis_url: { file: secrets/redis_url }
