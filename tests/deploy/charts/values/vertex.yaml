# The least that the vertex's chart needs.
name: alpha
url: https://vertex.example.org
relayUrl: https://relay.example.org
image: { repository: registry.example.org/vertex }
secret: alpha
keystore: { kind: files, volume: { storageClass: local } }
networkPolicy:
  from: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: ingress } } }]
  servers: [{ to: [{ ipBlock: { cidr: 192.0.2.0/24 } }], ports: [{ port: 5432 }, { port: 6379 }] }]
  outside: [{ to: [{ ipBlock: { cidr: 198.51.100.7/32 } }], ports: [{ port: 443 }] }]
