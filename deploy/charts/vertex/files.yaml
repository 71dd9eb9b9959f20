# Each file in /run/secrets, with the variable that names it and the only processes that get it.
database_url: { variable: DATABASE_URL_FILE, processes: [web, worker, listen, migrate] }
owner_database_url: { variable: DATABASE_URL_FILE, processes: [migrate] } # overrides the variable, because it sorts later
redis_url: { variable: REDIS_URL_FILE, processes: [web, worker, listen, migrate] }
secret_key: { variable: VERTEX_SECRET_KEY_FILE, processes: [web, worker, listen, migrate] }
relay_api_key: { variable: VERTEX_RELAY_API_KEY_FILE, processes: [web, worker, listen] }
master_key: { variable: VERTEX_MASTER_KEY_FILE, processes: [worker] }
master_key_other: { variable: VERTEX_MASTER_KEY_OTHER_FILE, processes: [worker] }
master_key_encrypted: { processes: [worker] }
master_key_other_encrypted: { processes: [worker] }
operators: { processes: [migrate] }
admin_token: { variable: VERTEX_ADMIN_TOKEN_FILE, processes: [web] }
metrics_token: { variable: VERTEX_METRICS_TOKEN_FILE, processes: [web] }
certificate: { variable: VERTEX_CERTIFICATE, processes: [web] }
relay_certificate: { variable: VERTEX_RELAY_CA, processes: [web, worker, listen, migrate] }
private_ca: { variable: VERTEX_PRIVATE_CA, processes: [web, worker, listen, migrate] }
database_ca: { processes: [web, worker, listen, migrate] }
redis_ca: { processes: [web, worker, listen, migrate] }
relay_allowed: { variable: VERTEX_RELAY_ALLOWED_FILE, processes: [web, worker, listen] }
ethereum_nodes: { variable: VERTEX_ETHEREUM_NODES_FILE, processes: [web, worker, listen] }
oidc_secret: { variable: VERTEX_OIDC_SECRET_FILE, processes: [web] }
mail_url: { variable: VERTEX_MAIL_URL_FILE, processes: [worker] }
siem_url: { variable: VERTEX_SIEM_URL_FILE, processes: [listen] }
siem_header: { variable: VERTEX_SIEM_HEADER_FILE, processes: [listen] }
pkcs11_pin: { variable: VERTEX_PKCS11_PIN_FILE, processes: [worker] }
vault_token: { variable: VERTEX_VAULT_TOKEN_FILE, processes: [worker] }
vault_role_id: { variable: VERTEX_VAULT_ROLE_ID_FILE, processes: [worker] }
vault_secret_id: { variable: VERTEX_VAULT_SECRET_ID_FILE, processes: [worker] }
vault_ca: { variable: VERTEX_VAULT_CA, processes: [worker] }
