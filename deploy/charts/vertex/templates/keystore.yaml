{{- $volume := .Values.keystore.volume }}
{{- if and (ne .Values.keystore.kind "vault") (not $volume.existingClaim) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- /* A copy would revive erased shares, and the volume's loss is the loss of all shares. */}}
  {{- $labels := dict "velero.io/exclude-from-backup" "true" }}
  {{- include "mpc.metadata" (dict "root" . "process" "keystore" "labels" $labels) | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: {{ toJson $volume.storageClass }}
  resources: { requests: { storage: {{ toJson $volume.size }} } }
{{- end }}
