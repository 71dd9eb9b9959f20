{{/* Values that contradict each other. This file renders nothing. */}}
{{- include "mpc.checks" . }}
{{- if and (gt (int .Values.relay.replicas) 1) (ne (toJson .Values.routesByRoom) "true") }}
  {{- fail "signatures would fail, because only one pod has a room's messages: set relay.replicas to 1, or let your proxy choose the pod by the room and set routesByRoom" }}
{{- end }}
