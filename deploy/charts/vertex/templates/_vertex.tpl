{{/* The settings of all processes, as JSON. It takes the chart's context. */}}
{{- define "vertex.settings" -}}
{{- $settings := dict "VERTEX_NAME" .Values.name "VERTEX_PUBLIC_URL" .Values.url "VERTEX_RELAY_URL" .Values.relayUrl }}
{{- if .Values.shareBackupsClaim }}{{ $_ := set $settings "VERTEX_BACKUP_DIRECTORY" "/share-backups" }}{{ end }}
{{- merge $settings .Values.settings (dict "VERTEX_ALLOWED_HOSTS" (include "mpc.host" .)) | toJson }}
{{- end }}
