# The least that the relay's chart needs.
url: https://relay.example.org
image: { repository: registry.example.org/vertex }
secret: relay
networkPolicy:
  from: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: ingress } } }]
  servers: [{ to: [{ ipBlock: { cidr: 192.0.2.0/24 } }], ports: [{ port: 6379 }] }]
