# The compose.yaml of the first release. `vertex init update` compares an installation with it to find the changes there.
x-vertex: &vertex
  build: .
  image: vertex
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-environment: &environment
  DATABASE_URL: postgresql://vertex_app:${VERTEX_APP_PASSWORD:?}@postgres/vertex
  REDIS_URL: redis://:${REDIS_PASSWORD:?}@redis:6379/0
  VERTEX_NAME: ${VERTEX_NAME:?}
  VERTEX_PUBLIC_URL: ${VERTEX_PUBLIC_URL:?}
  VERTEX_ALLOWED_HOSTS: ${VERTEX_ALLOWED_HOSTS:?}
  VERTEX_SECRET_KEY: ${VERTEX_SECRET_KEY:?}
  VERTEX_ADMIN_TOKEN: ${VERTEX_ADMIN_TOKEN:?}
  VERTEX_RELAY_URL: ${VERTEX_RELAY_URL:?}
  VERTEX_RELAY_API_KEY: ${VERTEX_RELAY_API_KEY:?}
  VERTEX_PROXIES: ${VERTEX_PROXIES:-0}
  VERTEX_WEBHOOK_HOSTS: ${VERTEX_WEBHOOK_HOSTS:-}

x-after-migration: &after-migration
  migrate: { condition: service_completed_successfully }
  redis: { condition: service_healthy }

services:
  postgres:
    image: postgres:18
    restart: unless-stopped
    command: [-c, max_connections=200]
    environment:
      POSTGRES_DB: vertex
      POSTGRES_USER: vertex_owner
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?}
      VERTEX_APP_PASSWORD: ${VERTEX_APP_PASSWORD:?}
    volumes: ["postgres:/var/lib/postgresql"]
    configs:
      - { source: roles, target: /docker-entrypoint-initdb.d/roles.sh }
    healthcheck:
      test: [CMD, pg_isready, -U, vertex_owner, -d, vertex]
      interval: 2s
      retries: 30

  redis:
    image: redis:8
    restart: unless-stopped
    command: [redis-server, --requirepass, "${REDIS_PASSWORD:?}", --maxmemory-policy, noeviction, --appendonly, "yes"]
    environment: { REDISCLI_AUTH: "${REDIS_PASSWORD:?}" }
    volumes: ["redis:/data"]
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 2s
      retries: 30

  migrate:
    <<: *vertex
    restart: "no"
    command: [python, manage.py, migrate, --no-input]
    environment:
      <<: *environment
      DATABASE_URL: postgresql://vertex_owner:${POSTGRES_PASSWORD:?}@postgres/vertex
    depends_on:
      postgres: { condition: service_healthy }

  web:
    <<: *vertex
    environment: *environment
    ports: ["127.0.0.1:8000:8000"]
    depends_on: *after-migration

  worker:
    <<: *vertex
    command: [celery, -A, vertex, worker, -P, threads, -c, "64", --prefetch-multiplier, "1", -Q, "sign,protocol,life"]
    environment:
      <<: *environment
      VERTEX_KEYSTORE: /keystore
      VERTEX_MASTER_KEY: ${VERTEX_MASTER_KEY:?}
      VERTEX_MASTER_KEY_OTHER: ${VERTEX_MASTER_KEY_OTHER:-}
      VERTEX_KEYSTORE_UNCOPIED: ${VERTEX_KEYSTORE_UNCOPIED:-0}
    volumes: ["keystore:/keystore"] # never on a volume that is snapshotted or backed up
    depends_on: *after-migration

  listen:
    <<: *vertex
    command: [python, manage.py, listen]
    environment: *environment
    depends_on: *after-migration

  relay:
    <<: *vertex
    command: [uvicorn, "relay.asgi:application", --host, 0.0.0.0, --port, "8900", --timeout-keep-alive, "75", --no-access-log]
    environment:
      RELAY_REDIS_URL: redis://:${REDIS_PASSWORD:?}@redis:6379/1
      RELAY_API_KEYS: ${RELAY_API_KEYS:?}
    ports: ["127.0.0.1:8900:8900"]
    depends_on:
      redis: { condition: service_healthy }

configs:
  roles:
    content: |
      psql --username vertex_owner --dbname vertex --set password="$$VERTEX_APP_PASSWORD" --set ON_ERROR_STOP=1 <<'SQL'
      CREATE ROLE vertex_app LOGIN PASSWORD :'password';
      SQL

volumes:
  postgres:
  redis:
  keystore:
