# A master key under a KMS.
files: { master_key: false, master_key_encrypted: true }
keystore:
  settings: { VERTEX_MASTER_KEY_COMMAND: sops decrypt /run/secrets/master_key_encrypted }
  serviceAccount: { enabled: true, annotations: { eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/alpha" } }
networkPolicy:
  keystore: [{ to: [{ ipBlock: { cidr: 203.0.113.0/24 } }], ports: [{ port: 443 }] }]
