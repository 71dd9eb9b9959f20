{{- $relay := dict "root" . "process" "relay" "port" 8900 "settings" .Values.settings "target" (dict "job" "relay") }}
{{- $_ := set $relay "command" (list "python" "-m" "server" "relay" "--host" "0.0.0.0" "--patience" "5") }}
{{- /* The pod waits 5 s before SIGTERM, and the server up to 5 s for running calls. */}}
{{- $_ := set $relay "grace" 15 }}
{{- $_ := set $relay "egress" .Values.networkPolicy.servers }}
{{ include "mpc.workload" $relay }}
---
{{ include "mpc.service" $relay }}
---
{{ include "mpc.networkPolicy" $relay }}
---
{{ include "mpc.monitoring" $relay }}
