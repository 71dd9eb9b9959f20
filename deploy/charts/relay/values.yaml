# One relay (docs/run/kubernetes.md). values.schema.json refuses unknown names, and required values that are empty.

url: "" # required: the address for vertices, https://…

image:
  repository: "" # required: where you have pushed the image that `vertex image` builds
  tag: "" # by default the chart's version
  digest: "" # sha256:…, which replaces the tag
  pullPolicy: IfNotPresent
  pullSecrets: [] # names

# The limits of docs/reference/settings.md, as strings.
settings: {}

# Required: the existing Secret with the files below.
secret: ""
# `true` reads the key of this name in that Secret, and `{secret: NAME, key: KEY}` reads another one. Each file appears
# in /run/secrets. A pod does not start while one of its files is missing.
files:
  api_keys: true
  redis_url: true
  redis_ca: false # name it in the URL: ?ssl_ca_certs=/run/secrets/redis_ca
  metrics_token: false

relay:
  replicas: 1
  resources: { requests: { cpu: 250m, memory: 256Mi }, limits: { memory: 2Gi } } # above RELAY_MAX_MEMORY
  nodeSelector: {}
  tolerations: []

# true: your proxy sends all requests of a room to the same pod (docs/run/availability.md), so there may be several.
routesByRoom: false

# Seconds that the server keeps an idle connection, if not 75. Use 620 behind Google's or AWS's load balancer.
keepAlive: 0

podLabels: {}
podAnnotations: {}
serviceAnnotations: {} # for your ingress controller or load balancer, which must not retry requests

# Only what is listed here may connect. Peers and rules are those of a NetworkPolicy.
networkPolicy:
  enabled: true
  from: [] # required: peers that may call the relay, such as the ingress controller and Prometheus
  dns: # replace it if the pods' /etc/resolv.conf names another resolver
    - to:
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: kube-system } }
          podSelector: { matchLabels: { k8s-app: kube-dns } }
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: kube-system } }
          podSelector: { matchLabels: { k8s-app: node-local-dns } }
        - ipBlock: { cidr: 169.254.20.10/32 } # NodeLocal DNSCache in the host's network, where no selector matches it
      ports: [{ port: 53, protocol: UDP }, { port: 53, protocol: TCP }]
  servers: [] # required: rules for Redis

ingress:
  enabled: false
  className: ""
  tlsSecret: "" # required with an ingress
  # The controller must wait 75 s, accept 17 MB, and never repeat a call. For HAProxy (docs/run/kubernetes.md):
  #   haproxy.org/timeout-server: 75s
  annotations: {}

# For the Prometheus Operator, which selects these objects by their labels.
serviceMonitor:
  enabled: false # needs files.metrics_token
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
