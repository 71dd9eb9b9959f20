# A vertex that scales out, with all files that fit together.
keystore:
  kind: vault
  settings: { VERTEX_VAULT_URL: "https://vault.example.org:8200" }
  volume: { storageClass: "" }
web: { replicas: 4 }
worker:
  replicas: 3
  nodeSelector: { pool: signing }
  tolerations: [{ key: signing, operator: Exists, effect: NoSchedule }]
settings: { VERTEX_PASSKEYS: "on", VERTEX_OIDC_URL: "https://login.example.org", VERTEX_OIDC_CLIENT: "0123" }
files:
  owner_database_url: { secret: owner, key: uri }
  certificate: { secret: tls, key: tls.crt }
  master_key_other: true
  admin_token: true
  relay_certificate: true
  private_ca: true
  database_ca: true
  relay_allowed: true
  ethereum_nodes: true
  oidc_secret: true
  siem_url: true
  siem_header: true
  mail_url: true
  vault_role_id: true
  vault_secret_id: true
  vault_ca: true
networkPolicy:
  keystore: [{ to: [{ ipBlock: { cidr: 203.0.113.5/32 } }], ports: [{ port: 8200 }] }]
  outside: [{ to: [{ ipBlock: { cidr: 198.51.100.7/32 } }], ports: [{ port: 443 }, { port: 587 }] }]
