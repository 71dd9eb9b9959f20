# One vertex behind TLS, with its servers and its backup. `vertex init vertex DIRECTORY` writes this file into the
# directory, with every file that it names (docs/run/install.md). Add further settings to vertex.env and worker.env.
x-service: &service
  restart: always # after a reboot, Podman before 5.8 starts only containers with this policy
  security_opt: ["no-new-privileges:true"]
  cap_drop: [ALL]
  pids_limit: 1000
  mem_limit: 2g
  memswap_limit: 2g # the same amount, so that no secret is swapped to disk
  logging: { driver: json-file, options: { max-size: 20m, max-file: "5" } }

x-vertex: &vertex
  <<: *service
  image: ${VERTEX_IMAGE:-vertex}
  pull_policy: missing # otherwise `docker compose pull` fails on a locally built image, and cancels the other pulls
  env_file: [vertex.env]
  read_only: true
  tmpfs: [/tmp]
  networks: [default, servers]

# Images that start as root, prepare their volume, and change to another user.
x-server: &server
  <<: *service
  cap_add: [CHOWN, DAC_OVERRIDE, FOWNER, SETGID, SETUID]
  networks: [servers]

x-environment: &environment
  DATABASE_URL_FILE: /run/secrets/database_url
  REDIS_URL_FILE: /run/secrets/redis_url
  VERTEX_SECRET_KEY_FILE: /run/secrets/secret_key
  VERTEX_RELAY_API_KEY_FILE: /run/secrets/relay_api_key

x-after-migration: &after-migration
  migrate: { condition: service_completed_successfully }
  redis: { condition: service_healthy }

services:
  proxy:
    <<: *service
    image: ${PROXY_IMAGE:-docker.io/library/haproxy:3.2}
    env_file: [proxy.env]
    ports: ["${HTTPS_PORT:-443}:8443"]
    volumes: ["./proxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    secrets: [certificate, certificate_key]

  web:
    <<: *vertex
    environment:
      <<: *environment
      VERTEX_ADMIN_TOKEN_FILE: /run/secrets/admin_token
      VERTEX_METRICS_TOKEN_FILE: /run/secrets/metrics_token
      VERTEX_CERTIFICATE: /run/secrets/certificate # the proxy's, whose expiry /metrics reports
    secrets: [database_url, redis_url, secret_key, relay_api_key, relay_allowed, relay_certificate, private_ca, admin_token, metrics_token, certificate]
    stop_grace_period: 35s # the server waits up to 30 s for running calls
    depends_on: *after-migration

  worker:
    <<: *vertex
    command: [vertex, worker]
    pids_limit: 2000 # two workers overlap during a replacement
    mem_limit: 2560m
    memswap_limit: 2560m
    sysctls: { net.ipv4.tcp_slow_start_after_idle: 0 } # keeps TCP's window open between signatures
    env_file: [vertex.env, worker.env]
    environment:
      <<: *environment
      VERTEX_MASTER_KEY_FILE: /run/secrets/master_key
      VERTEX_MASTER_KEY_OTHER_FILE: /run/secrets/master_key_other
      VERTEX_MAIL_URL_FILE: /run/secrets/mail_url
    secrets: [database_url, redis_url, secret_key, relay_api_key, relay_allowed, relay_certificate, private_ca, master_key, master_key_other, mail_url]
    volumes:
      - "keystore:/keystore" # this volume must never be copied, snapshotted or backed up
      - "${SHARE_BACKUPS:-no-share-backups}:/share-backups"
    stop_grace_period: 35s # `vertex worker` waits up to 30 s for running work
    healthcheck: { test: [CMD, python, -m, vertex.probe, worker, --started], interval: 15s, start_period: 60s }
    depends_on: *after-migration

  listen:
    <<: *vertex
    command: [python, manage.py, listen]
    environment:
      <<: *environment
      VERTEX_SIEM_HEADER_FILE: /run/secrets/siem_header # for the VERTEX_SIEM_URL in vertex.env
    secrets: [database_url, redis_url, secret_key, relay_api_key, relay_allowed, relay_certificate, private_ca, siem_header]
    healthcheck: { test: [CMD, python, -m, vertex.probe, listen, --started], interval: 15s, start_period: 60s }
    depends_on: *after-migration

  # Migrates the database as the tables' owner, then ends. In a new database it also creates the first operators.
  migrate:
    <<: *vertex
    restart: on-failure:5
    command: [sh, -c, "python manage.py migrate --no-input && python manage.py ensure_operators --first < /run/secrets/operators"]
    environment:
      DATABASE_URL_FILE: /run/secrets/owner_database_url
      REDIS_URL_FILE: /run/secrets/redis_url
      VERTEX_SECRET_KEY_FILE: /run/secrets/secret_key
      VERTEX_RELAY_ALLOWED_FILE: "" # vertex.env may name it, but this service gets no relay's key
    secrets: [owner_database_url, redis_url, secret_key, relay_certificate, private_ca, operators]
    healthcheck: { disable: true }
    depends_on:
      postgres: { condition: service_healthy }

  postgres:
    <<: *server
    image: ${POSTGRES_IMAGE:-docker.io/library/postgres:18}
    command: [postgres, -c, max_connections=200, -c, max_slot_wal_keep_size=10GB]
    env_file: [postgres.env]
    volumes: ["postgres:/var/lib/postgresql", "./roles.sh:/docker-entrypoint-initdb.d/roles.sh:ro"]
    shm_size: 128m
    stop_grace_period: 60s
    healthcheck: { test: [CMD, pg_isready, -h, 127.0.0.1, -U, vertex_owner, -d, vertex], interval: 2s, retries: 30 }

  # Saves all changes at once, and a copy of the database once a day. `restore` below restores them.
  backup:
    <<: *server
    image: ${POSTGRES_IMAGE:-docker.io/library/postgres:18}
    entrypoint: [bash, /backup.sh]
    command: [keep]
    environment: { BACKUP_PLACE: "${BACKUP:-backup}" } # so that the vertex can advise another host
    secrets: [backup_password]
    volumes: ["./backup.sh:/backup.sh:ro", "${BACKUP:-backup}:/backup"]
    healthcheck: { test: [CMD, bash, /backup.sh, check], interval: 60s, start_period: 600s }
    depends_on:
      postgres: { condition: service_healthy }

  # Restores the database. Stop postgres, then call `docker compose --profile restore run --rm restore`.
  restore:
    <<: *server
    restart: "no"
    profiles: [restore]
    image: ${POSTGRES_IMAGE:-docker.io/library/postgres:18}
    entrypoint: [bash, /backup.sh, restore]
    volumes: ["./backup.sh:/backup.sh:ro", "${BACKUP:-backup}:/backup", "postgres:/var/lib/postgresql"]

  redis:
    <<: *server
    image: ${REDIS_IMAGE:-docker.io/library/redis:8}
    command: [redis-server, /etc/redis.conf, --maxmemory, 512mb]
    volumes: ["./redis.conf:/etc/redis.conf:ro", "redis:/data"]
    healthcheck: { test: [CMD-SHELL, "redis-cli ping | grep -q -e PONG -e NOAUTH"], interval: 2s, retries: 30 }

secrets:
  admin_token: { file: secrets/admin_token }
  backup_password: { file: secrets/backup_password }
  certificate: { file: secrets/certificate }
  certificate_key: { file: secrets/certificate_key }
  database_url: { file: secrets/database_url }
  mail_url: { file: secrets/mail_url }
  master_key: { file: secrets/master_key }
  master_key_other: { file: secrets/master_key_other }
  metrics_token: { file: secrets/metrics_token }
  operators: { file: secrets/operators }
  owner_database_url: { file: secrets/owner_database_url }
  private_ca: { file: secrets/private_ca }
  redis_url: { file: secrets/redis_url }
  relay_allowed: { file: secrets/relay_allowed }
  relay_api_key: { file: secrets/relay_api_key }
  relay_certificate: { file: secrets/relay_certificate }
  secret_key: { file: secrets/secret_key }
  siem_header: { file: secrets/siem_header }

networks:
  default: {}
  servers: { internal: true } # neither the proxy nor other hosts reach PostgreSQL and Redis

volumes:
  backup:
  # External, so that `docker compose down --volumes` can't delete the shares.
  keystore: { external: true, name: "${COMPOSE_PROJECT_NAME}_keystore" }
  no-share-backups: # workers can't write to it, so that no backup silently ends up on the keystore's disk
  postgres: { external: true, name: "${COMPOSE_PROJECT_NAME}_postgres" }
  redis:
