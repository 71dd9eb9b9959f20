{{- $keystore := .Values.keystore }}
{{- $settings := merge (dict "VERTEX_KEYSTORE_KIND" $keystore.kind) (include "vertex.settings" . | fromJson) $keystore.settings }}
{{- $worker := dict "root" . "process" "worker" "grace" 30 "settings" $settings }}
{{- $_ := set $worker "command" (splitList " " "celery -A vertex worker -P threads -c 64 --prefetch-multiplier 1 -Q sign,protocol,life,webhooks") }}
{{- $_ := set $worker "egress" (concat .Values.networkPolicy.servers .Values.networkPolicy.outside .Values.networkPolicy.keystore) }}
{{- if ne $keystore.kind "vault" }}
  {{- $_ := set $worker "claim" ($keystore.volume.existingClaim | default (print .Release.Name "-keystore")) }}
  {{- /* A directory in the volume, because the group may write the volume's root. */}}
  {{- $_ := set $settings "VERTEX_KEYSTORE" "/keystore/vertex" }}
{{- end }}
{{ include "mpc.workload" $worker }}
---
{{ include "mpc.networkPolicy" $worker }}
