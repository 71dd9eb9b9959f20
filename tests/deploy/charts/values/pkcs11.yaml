# An HSM, without network policies and without first operators.
keystore:
  kind: pkcs11
  settings: { VERTEX_PKCS11_MODULE: /usr/lib/vendor.so, VERTEX_PKCS11_TOKEN: alpha }
files: { pkcs11_pin: true, operators: false }
networkPolicy: { enabled: false, from: [], servers: [], outside: [] }
