# Three workers on one node, with a volume that exists.
keystore:
  settings: { VERTEX_KEYSTORE_UNCOPIED: "1" }
  volume: { existingClaim: disk, storageClass: "", shared: true }
worker: { replicas: 3 }
