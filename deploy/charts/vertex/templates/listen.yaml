{{- $listen := dict "root" . "process" "listen" "grace" 10 "settings" (include "vertex.settings" . | fromJson) }}
{{- $_ := set $listen "command" (list "python" "manage.py" "listen") }}
{{- $_ := set $listen "egress" (concat .Values.networkPolicy.servers .Values.networkPolicy.outside) }}
{{ include "mpc.workload" $listen }}
---
{{ include "mpc.networkPolicy" $listen }}
