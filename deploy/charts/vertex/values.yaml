# One vertex (docs/run/kubernetes.md). values.schema.json refuses unknown names, and required values that are empty.

name: "" # required: VERTEX_NAME. Never change it, because shares are encrypted with it.
url: "" # required: the address for callers, https://…
relayUrl: "" # required: the default relay, https://…. Further relays are in files.relay_allowed.

image:
  repository: "" # required: where you have pushed the image that `vertex image` builds
  tag: "" # by default the chart's version
  digest: "" # sha256:…, which replaces the tag
  pullPolicy: IfNotPresent
  pullSecrets: [] # names

# Settings of all processes (docs/reference/settings.md), as strings. Secrets are refused here, because they belong in `files`.
settings:
  VERTEX_PROXIES: "1" # your proxies that append to X-Forwarded-For

# Required: the existing Secret with the files below.
secret: ""
# `true` reads the key of this name in that Secret, and `{secret: NAME, key: KEY}` reads another one. Each file appears
# in /run/secrets, in the processes that files.yaml lists. A pod does not start while one of its files is missing.
files:
  database_url: true # as the role that owns no table
  owner_database_url: true # as the tables' owner
  redis_url: true
  secret_key: true
  relay_api_key: true
  master_key: true # false with VERTEX_MASTER_KEY_COMMAND in keystore.settings
  master_key_other: false
  master_key_encrypted: false # name it in that command: sops decrypt /run/secrets/master_key_encrypted
  master_key_other_encrypted: false # the same for VERTEX_MASTER_KEY_OTHER_COMMAND
  operators: true # the first operators, as input of `vertex ensure_operators`
  admin_token: false
  metrics_token: false
  certificate: false # the ingress's, for the metric of its expiry: {secret: NAME, key: tls.crt}
  relay_certificate: false # the certificates of all relays that are self-signed
  private_ca: false
  database_ca: false # name it in both URLs: ?sslmode=verify-full&sslrootcert=/run/secrets/database_ca
  redis_ca: false # name it in the URL: ?ssl_ca_certs=/run/secrets/redis_ca
  relay_allowed: false # further relays, as host[:port]=key,…; each needs a rule in networkPolicy.outside
  ethereum_nodes: false
  oidc_secret: false
  siem_url: false
  siem_header: false
  mail_url: false
  pkcs11_pin: false
  vault_token: false
  vault_role_id: false
  vault_secret_id: false
  vault_ca: false

keystore:
  kind: "" # required: files, vault, or pkcs11, which needs an image with the vendor's library
  settings: {} # of workers only, such as VERTEX_VAULT_URL or VERTEX_KEYSTORE_UNCOPIED
  # The workers' own service account, RELEASE-worker, which your cloud can allow to decrypt the master key.
  serviceAccount:
    enabled: false
    annotations: {} # such as eks.amazonaws.com/role-arn
    podLabels: {} # of workers only, such as { azure.workload.identity/use: "true" }
  # For files and pkcs11. Choose a block device that is never copied, snapshotted or backed up, and never NFS.
  volume:
    existingClaim: "" # by default the chart makes a claim, which outlives the release
    storageClass: "" # required for that claim, because the cluster's default class may be snapshotted
    size: 10Gi
    shared: false # true: all workers run on one node and share the volume, so there may be several

# An existing claim for automatic backups of shares, outside the keystore's storage (docs/run/recovery.md). All workers
# mount it. It needs VERTEX_BACKUP and VERTEX_BACKUP_PUBLIC_KEY in `settings`.
shareBackupsClaim: ""

web:
  replicas: 2
  resources: { requests: { cpu: 250m, memory: 256Mi }, limits: { memory: 2Gi } }
  nodeSelector: {}
  tolerations: []
worker:
  replicas: 1
  # Two workers overlap in one pod during a replacement.
  resources: { requests: { cpu: 500m, memory: 768Mi }, limits: { memory: 2560Mi } }
  nodeSelector: {}
  tolerations: []
  # Under SELinux, workers that share a volume need a common label, such as { level: "s0:c123,c456" }.
  seLinuxOptions: {}
  # With a distant relay, use [{ name: net.ipv4.tcp_slow_start_after_idle, value: "0" }]. Before Kubernetes 1.37,
  # kubelets must allow it, and the Pod Security levels `baseline` and `restricted` refuse it.
  sysctls: []
listen:
  replicas: 2 # one is active
  resources: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 2Gi } }
  nodeSelector: {}
  tolerations: []
migrate:
  resources: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 2Gi } }
  nodeSelector: {}
  tolerations: []

# Seconds that the server keeps an idle connection, if not 75. Use 620 behind Google's or AWS's load balancer.
keepAlive: 0

podLabels: {}
podAnnotations: {}
serviceAnnotations: {} # for your ingress controller or load balancer, which must not retry requests

# true: no process or migration runs. Pause before an upgrade, because the old release must not use the migrated tables.
paused: false

# Only what is listed here may connect. Peers and rules are those of a NetworkPolicy.
networkPolicy:
  enabled: true
  from: [] # required: peers that may call `web`, such as the ingress controller and Prometheus
  dns: # replace it if the pods' /etc/resolv.conf names another resolver
    - to:
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: kube-system } }
          podSelector: { matchLabels: { k8s-app: kube-dns } }
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: kube-system } }
          podSelector: { matchLabels: { k8s-app: node-local-dns } }
        - ipBlock: { cidr: 169.254.20.10/32 } # NodeLocal DNSCache in the host's network, where no selector matches it
      ports: [{ port: 53, protocol: UDP }, { port: 53, protocol: TCP }]
  servers: [] # required: rules for PostgreSQL and Redis
  outside: [] # required: rules for each relay, and any mail server, chat, webhooks, rule servers, chains' nodes, SIEM and OpenID provider
  keystore: [] # rules of workers only, for Vault, an HSM, or a KMS and the cloud's identity service

ingress:
  enabled: false
  className: ""
  tlsSecret: "" # required with an ingress
  # The controller must wait 75 s, accept 3 MB, and never repeat a call. For HAProxy (docs/run/kubernetes.md):
  #   haproxy.org/timeout-server: 75s
  annotations: {}

# For the Prometheus Operator, which selects these objects by their labels.
serviceMonitor:
  enabled: false # needs files.metrics_token
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false # the rules cover all vertices, so enable them in one release for each Prometheus
  labels: {}
