{{- $web := dict "root" . "process" "web" "port" 8000 "settings" (include "vertex.settings" . | fromJson) }}
{{- $_ := set $web "command" (list "python" "-m" "server" "web" "--host" "0.0.0.0") }}
{{- /* The pod waits 5 s before SIGTERM, and the server up to 30 s for running calls. */}}
{{- $_ := set $web "grace" 40 }}
{{- $_ := set $web "egress" (concat .Values.networkPolicy.servers .Values.networkPolicy.outside) }}
{{- $_ := set $web "target" (dict "job" "vertex" "vertex" .Values.name) }}
{{ include "mpc.workload" $web }}
---
{{ include "mpc.service" $web }}
---
{{ include "mpc.networkPolicy" $web }}
---
{{ include "mpc.monitoring" $web }}
