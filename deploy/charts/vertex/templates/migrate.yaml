{{- /* Migrates the database as the tables' owner. In a new database it also creates the first operators. */}}
{{- /* A pause must not migrate, because hooks run before the old pods end. */}}
{{- if not .Values.paused }}
{{- $script := "python manage.py migrate --no-input" }}
{{- if .Values.files.operators }}
  {{- $script = print $script " && python manage.py ensure_operators --first < /run/secrets/operators" }}
{{- end }}
{{- /* A StatefulSet ends its worker before it starts the next one, so a wrong password must fail this hook. */}}
{{- $script = print $script " && DATABASE_URL_FILE=/run/secrets/database_url python manage.py check_servers" }}
{{- $migrate := dict "root" . "process" "migrate" "job" true "grace" 10 "settings" (include "vertex.settings" . | fromJson) }}
{{- $_ := set $migrate "command" (list "sh" "-c" $script) }}
{{- $_ := set $migrate "egress" .Values.networkPolicy.servers }}
{{- /* The policy is an earlier hook, because the release's other objects are made only after the job. */}}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation" }}
{{- $_ := set $migrate "annotations" (merge (dict "helm.sh/hook-weight" "-1") $hook) }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "mpc.metadata" $migrate | nindent 2 }}
  annotations: {{ toJson $hook }}
spec:
  backoffLimit: 3
  ttlSecondsAfterFinished: 86400
  template:
    {{- include "mpc.pod" $migrate | nindent 4 }}
---
{{ include "mpc.networkPolicy" $migrate }}
{{- end }}
