{{/*
What the charts of the vertex and of the relay share. The relay's file is a link to this one.

Unless its comment names another argument, a template takes a dict with `root` (the chart's context) and `process`.
Users' text is written only with toJson, so that it can't become YAML.
*/}}

{{- define "mpc.name" -}}
{{ printf "%s-%s" .root.Release.Name .process | toJson }}
{{- end }}

{{- define "mpc.selector" -}}
app.kubernetes.io/name: {{ .root.Chart.Name | toJson }}
app.kubernetes.io/instance: {{ .root.Release.Name | toJson }}
app.kubernetes.io/component: {{ .process }}
{{- end }}

{{/* The labels of an object, with the further ones in `labels`. */}}
{{- define "mpc.labels" -}}
{{ include "mpc.selector" . }}
app.kubernetes.io/version: {{ .root.Chart.AppVersion | toJson }}
app.kubernetes.io/managed-by: {{ .root.Release.Service | toJson }}
{{- range $name, $value := .labels }}
{{ toJson $name }}: {{ toJson $value }}
{{- end }}
{{- end }}

{{- define "mpc.metadata" -}}
name: {{ include "mpc.name" . }}
namespace: {{ .root.Release.Namespace | toJson }}
labels:
  {{- include "mpc.labels" . | nindent 2 }}
{{- end }}

{{/* The host in `url`. It takes the chart's context. */}}
{{- define "mpc.host" -}}
{{ regexReplaceAll "^https://([^:/]+).*$" .Values.url "${1}" | lower }}
{{- end }}

{{/* The Secret's `name` and `key` for a file, as JSON. It takes `root` and `file`. */}}
{{- define "mpc.source" -}}
{{- $given := get .root.Values.files .file }}
{{- $other := kindIs "map" $given | ternary $given dict }}
{{- dict "name" ($other.secret | default .root.Values.secret) "key" ($other.key | default .file) | toJson }}
{{- end }}

{{/* The refusals that values.schema.json can't explain. It takes the chart's context. */}}
{{- define "mpc.checks" -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" .Release.Name) }}
  {{- fail "the release's name is not a valid prefix for object names: use a letter, then up to 39 letters, digits or hyphens" }}
{{- end }}
{{- if and .Values.serviceMonitor.enabled (not .Values.files.metrics_token) }}
  {{- fail "serviceMonitor has no token for /metrics: set files.metrics_token" }}
{{- end }}
{{- if and .Values.ingress.enabled (not .Values.ingress.tlsSecret) }}
  {{- fail "the ingress would pass tokens without TLS: set ingress.tlsSecret" }}
{{- end }}
{{- if and .Values.ingress.enabled (regexMatch "^[0-9.]+$" (include "mpc.host" .)) }}
  {{- fail "an ingress can't serve an IP address: use a host name in url" }}
{{- end }}
{{- range $list := list "from" "servers" "outside" }}
  {{- if and $.Values.networkPolicy.enabled (hasKey $.Values.networkPolicy $list) (not (get $.Values.networkPolicy $list)) }}
    {{- fail (printf "networkPolicy.%s is empty: list what may connect, as values.yaml describes" $list) }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
The template of a pod. It also takes `command`, `settings`, and `grace` (seconds from SIGTERM to SIGKILL).
A server has a `port`, a `job` has no probes, and the owner of a keystore's volume has its `claim`.
A worker may have a `backupsClaim`.
`prepare` is a command that runs first, with that volume and without secrets. `hasAccount` gives the pod the
service account of the same name, and the `accountLabels`.

EKS and AKS mount that account's token below /run/secrets, which must then be no read-only volume. So such a pod has the
volume elsewhere, and each file once more in /run/secrets, where URLs and commands name it. Those copies are not updated.
*/}}
{{- define "mpc.pod" -}}
{{- $values := .root.Values }}
{{- $own := get $values .process }}
{{- $variables := deepCopy .settings }}
{{- $files := list }}
{{- $folder := .hasAccount | default false | ternary "/run/vertex-secrets" "/run/secrets" }}
{{- range $file, $use := .root.Files.Get "files.yaml" | fromYaml }}
  {{- if and (get $values.files $file) (has $.process $use.processes) }}
    {{- $files = append $files $file }}
    {{- with $use.variable }}{{ $_ := set $variables . (print $folder "/" $file) }}{{ end }}
  {{- end }}
{{- end }}
{{- $annotations := deepCopy $values.podAnnotations }}
{{- if .claim }}{{ $_ := set $annotations "backup.velero.io/backup-volumes-excludes" "keystore" }}{{ end -}}
metadata:
  labels:
    {{- include "mpc.labels" (dict "root" .root "process" .process "labels" (merge dict (.accountLabels | default dict) $values.podLabels)) | nindent 4 }}
  annotations: {{ toJson $annotations }}
spec:
  {{- if .hasAccount }}
  serviceAccountName: {{ include "mpc.name" . }}
  {{- end }}
  {{- /* Clouds mount their own token for a KMS. This one would be for Kubernetes' API. */}}
  automountServiceAccountToken: false
  enableServiceLinks: false
  restartPolicy: {{ if .job }}Never{{ else }}Always{{ end }}
  terminationGracePeriodSeconds: {{ .grace }}
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    {{- /* Otherwise each mount would open the keystore's directories to the group, which workers refuse. */}}
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }
    {{- with $own.sysctls }}
    sysctls: {{ toJson . }}
    {{- end }}
    {{- with $own.seLinuxOptions }}
    seLinuxOptions: {{ toJson . }}
    {{- end }}
  {{- with $values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ toJson . }}
    {{- end }}
  {{- end }}
  nodeSelector: {{ toJson $own.nodeSelector }}
  tolerations: {{ toJson $own.tolerations }}
  {{- if .claim }}
  {{- /* The keystore's locks work only within one host. */}}
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{- include "mpc.selector" . | nindent 14 }}
  {{- else if not .job }}
  topologySpreadConstraints:
    {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
    - topologyKey: {{ . }}
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- include "mpc.selector" $ | nindent 10 }}
    {{- end }}
  {{- end }}
  {{- with .prepare }}
  initContainers:
    - name: permissions
      {{- include "mpc.container" $ | nindent 6 }}
      command: {{ toJson . }}
      volumeMounts: [{ name: keystore, mountPath: /keystore }]
  {{- end }}
  containers:
    - name: {{ .process }}
      {{- include "mpc.container" . | nindent 6 }}
      command: {{ toJson .command }}
      {{- if and .port $values.keepAlive }}
      args: ["--keep-alive", "{{ int $values.keepAlive }}"]
      {{- end }}
      env:
        {{- /* Kubernetes would replace $(NAME) in a value. It reads $$ as $. */}}
        {{- range $name, $value := $variables }}
        - { name: {{ toJson $name }}, value: {{ replace "$" "$$" $value | toJson }} }
        {{- end }}
      {{- if .port }}
      {{- include "mpc.server" . | nindent 6 }}
      {{- else if not .job }}
      {{- include "mpc.heartbeat" . | nindent 6 }}
      {{- end }}
      volumeMounts:
        - { name: secrets, mountPath: {{ $folder }}, readOnly: true }
        {{- if .hasAccount }}
        {{- range $files }}
        - { name: secrets, mountPath: /run/secrets/{{ . }}, subPath: {{ . }}, readOnly: true }
        {{- end }}
        {{- end }}
        - { name: tmp, mountPath: /tmp }
        {{- if .claim }}
        - { name: keystore, mountPath: /keystore }
        {{- end }}
        {{- if .backupsClaim }}
        - { name: share-backups, mountPath: /share-backups }
        {{- end }}
  volumes:
    - name: secrets
      projected:
        defaultMode: 288 # 0440
        sources:
          {{- range $files }}
          {{- $source := include "mpc.source" (dict "root" $.root "file" .) | fromJson }}
          - secret: { name: {{ toJson $source.name }}, items: [{ key: {{ toJson $source.key }}, path: {{ . }} }] }
          {{- end }}
    - name: tmp
      emptyDir: { medium: Memory, sizeLimit: 256Mi }
    {{- with .claim }}
    - name: keystore
      persistentVolumeClaim: { claimName: {{ toJson . }} }
    {{- end }}
    {{- with .backupsClaim }}
    - name: share-backups
      persistentVolumeClaim: { claimName: {{ toJson . }} }
    {{- end }}
{{- end }}

{{/* The image, resources and privileges of each container. */}}
{{- define "mpc.container" -}}
{{- with .root.Values.image }}
{{- $version := empty .digest | ternary (print ":" (.tag | default $.root.Chart.AppVersion)) (print "@" .digest) -}}
image: {{ print .repository $version | toJson }}
imagePullPolicy: {{ toJson .pullPolicy }}
{{- end }}
resources: {{ toJson (get .root.Values .process).resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/*
The port and the probes of a server. A pod becomes ready only after it has reached its servers, so that one with a wrong
password replaces no other. It then stays ready during outages, or the Service would lose the console, /metrics, and
the errors that name the cause. The relay has no /health/started, so only its startup probe checks its Redis.
*/}}
{{- define "mpc.server" -}}
{{- $isRelay := eq .process "relay" -}}
ports: [{ name: http, containerPort: {{ .port }} }]
startupProbe: { httpGet: { path: /health/{{ ternary "ready" "live" $isRelay }}, port: http }, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 60 }
readinessProbe: { httpGet: { path: /health/{{ ternary "live" "started" $isRelay }}, port: http }, periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3 }
livenessProbe: { httpGet: { path: /health/live, port: http }, periodSeconds: 15, timeoutSeconds: 5, failureThreshold: 4 }
{{- /* Proxies learn only after some seconds that a pod ends. */}}
lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
{{- end }}

{{/* The probes of a process that answers no calls. One that waits for its servers is not ready, but is never restarted. */}}
{{- define "mpc.heartbeat" -}}
{{- $probe := list "python" "-m" "vertex.probe" .process -}}
startupProbe: { exec: { command: {{ toJson $probe }} }, periodSeconds: 5, timeoutSeconds: 10, failureThreshold: 120 }
readinessProbe: { exec: { command: {{ append $probe "--started" | toJson }} }, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 3 }
livenessProbe: { exec: { command: {{ toJson $probe }} }, periodSeconds: 15, timeoutSeconds: 10, failureThreshold: 4 }
{{- end }}

{{/*
The pods of a process and their disruption budget. It takes the arguments of mpc.pod.

With a `claim` they are a StatefulSet, which starts a pod only after the former one has ended. A Deployment would run
both during an eviction, even with the strategy Recreate.
*/}}
{{- define "mpc.workload" -}}
apiVersion: apps/v1
kind: {{ if .claim }}StatefulSet{{ else }}Deployment{{ end }}
metadata:
  {{- include "mpc.metadata" . | nindent 2 }}
spec:
  replicas: {{ if .root.Values.paused }}0{{ else }}{{ int (get .root.Values .process).replicas }}{{ end }}
  {{- if .claim }}
  serviceName: {{ include "mpc.name" . }}
  podManagementPolicy: Parallel
  {{- else }}
  strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  {{- end }}
  selector:
    matchLabels:
      {{- include "mpc.selector" . | nindent 6 }}
  template:
    {{- include "mpc.pod" . | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "mpc.metadata" . | nindent 2 }}
spec:
  {{- /* With minAvailable, a single pod would block the drain of its node for ever. */}}
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "mpc.selector" . | nindent 6 }}
{{- end }}

{{/* The network policy of a process. It also takes the rules `egress`, any `annotations`, and a server's `port`. */}}
{{- define "mpc.networkPolicy" -}}
{{- if .root.Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "mpc.metadata" . | nindent 2 }}
  {{- with .annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  podSelector:
    matchLabels:
      {{- include "mpc.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  {{- if .port }}
  ingress:
    - from: {{ toJson .root.Values.networkPolicy.from }}
      ports: [{ port: {{ .port }}, protocol: TCP }]
  {{- end }}
  egress: {{ concat .root.Values.networkPolicy.dns .egress | toJson }}
{{- end }}
{{- end }}

{{/* The Service of a server, and its ingress. It also takes `port`. */}}
{{- define "mpc.service" -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "mpc.metadata" . | nindent 2 }}
  {{- with .root.Values.serviceAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  selector:
    {{- include "mpc.selector" . | nindent 4 }}
  ports: [{ name: http, port: {{ .port }}, targetPort: http }]
{{- with .root.Values.ingress }}
{{- if .enabled }}
{{- $host := include "mpc.host" $.root | toJson }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "mpc.metadata" $ | nindent 2 }}
  annotations: {{ toJson .annotations }}
spec:
  {{- with .className }}
  ingressClassName: {{ toJson . }}
  {{- end }}
  tls: [{ hosts: [{{ $host }}], secretName: {{ toJson .tlsSecret }} }]
  rules:
    - host: {{ $host }}
      http:
        paths:
          - { path: /, pathType: Prefix, backend: { service: { name: {{ include "mpc.name" $ }}, port: { name: http } } } }
{{- end }}
{{- end }}
{{- end }}

{{/*
The Prometheus Operator's objects for a server. It also takes `target`, the labels by which rules and dashboard find
its metrics. The relay gets the groups of alerts.yaml whose names begin with "relay", and a vertex the others.
*/}}
{{- define "mpc.monitoring" -}}
{{- with .root.Values.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "mpc.metadata" (dict "root" $.root "process" $.process "labels" .labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "mpc.selector" $ | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ toJson .interval }}
      authorization:
        type: Bearer
        credentials: {{ include "mpc.source" (dict "root" $.root "file" "metrics_token") }}
      relabelings:
        {{- range $label, $value := $.target }}
        - { action: replace, targetLabel: {{ $label }}, replacement: {{ toJson $value }} }
        {{- end }}
{{- end }}
{{- end }}
{{- with .root.Values.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "mpc.metadata" (dict "root" $.root "process" $.process "labels" .labels) | nindent 2 }}
spec:
  groups:
    {{- range required "the chart lacks alerts.yaml: copy it with `vertex init charts`" ($.root.Files.Get "alerts.yaml" | fromYaml).groups }}
    {{- if eq (hasPrefix "relay" .name) (eq $.process "relay") }}
    {{- list . | toYaml | nindent 4 }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
