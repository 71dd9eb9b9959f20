# The options that both charts have.
image:
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  pullSecrets: [registry]
files: { metrics_token: { secret: scraping }, redis_ca: true }
podLabels: { team: custody }
podAnnotations: { owner: custody }
ingress: { enabled: true, className: haproxy, tlsSecret: tls, annotations: { timeout: "75" } }
serviceMonitor: { enabled: true, labels: { release: prometheus } }
prometheusRule: { enabled: true, labels: { release: prometheus } }
