{{- $keystore := .Values.keystore }}
{{- $settings := merge (dict "VERTEX_KEYSTORE_KIND" $keystore.kind) (include "vertex.settings" . | fromJson) $keystore.settings }}
{{- $worker := dict "root" . "process" "worker" "grace" 35 "settings" $settings }}
{{- $_ := set $worker "command" (list "vertex" "worker") }}
{{- $_ := set $worker "egress" (concat .Values.networkPolicy.servers .Values.networkPolicy.outside .Values.networkPolicy.keystore) }}
{{- $_ := set $worker "backupsClaim" .Values.shareBackupsClaim }}
{{- if ne $keystore.kind "vault" }}
  {{- $_ := set $worker "claim" ($keystore.volume.existingClaim | default (print .Release.Name "-keystore")) }}
  {{- /* A directory in the volume, because the group may write the volume's root. */}}
  {{- $_ := set $settings "VERTEX_KEYSTORE" "/keystore/vertex" }}
  {{- if $keystore.volume.existingClaim }}
    {{- /* The first mount opens all files to the pod's group, which workers refuse. This undoes only that change. */}}
    {{- /* The top directory changes last, so an interrupted run is repeated, and a keystore in use is not searched. */}}
    {{- $isOpen := "find /keystore -maxdepth 1 -name vertex -perm /070 | grep -q ." }}
    {{- $close := "find /keystore/vertex -depth ! -type l -gid `id -g` -exec chmod g-rwx {} +" }}
    {{- $_ := set $worker "prepare" (list "sh" "-c" (printf "if %s; then %s; fi" $isOpen $close)) }}
  {{- end }}
{{- end }}
{{- if $keystore.serviceAccount.enabled }}
  {{- $_ := set $worker "hasAccount" true }}
  {{- $_ := set $worker "accountLabels" $keystore.serviceAccount.podLabels }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "mpc.metadata" $worker | nindent 2 }}
  annotations: {{ toJson $keystore.serviceAccount.annotations }}
automountServiceAccountToken: false
---
{{- end }}
{{ include "mpc.workload" $worker }}
---
{{ include "mpc.networkPolicy" $worker }}
