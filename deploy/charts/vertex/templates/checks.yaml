{{/* Values that contradict each other. This file renders nothing. */}}
{{- include "mpc.checks" . }}
{{- $keystore := .Values.keystore }}
{{- $files := .Values.files }}

{{- if ne $keystore.kind "vault" }}
  {{- if and (gt (int .Values.worker.replicas) 1) (ne (toJson $keystore.volume.shared) "true") }}
    {{- fail "several workers would not share the keystore's directory: set worker.replicas to 1, use Vault, or run all on one node with keystore.volume.shared" }}
  {{- end }}
  {{- if eq (empty $keystore.volume.existingClaim) (empty $keystore.volume.storageClass) }}
    {{- fail "the keystore needs one volume that is never copied: set either keystore.volume.storageClass or keystore.volume.existingClaim" }}
  {{- end }}
{{- else }}
  {{- if or $keystore.volume.existingClaim $keystore.volume.storageClass }}
    {{- fail "Vault would not use keystore.volume: remove it, or correct keystore.kind if the shares are there" }}
  {{- end }}
  {{- if not $keystore.settings.VERTEX_VAULT_URL }}
    {{- fail "Vault has no address: set keystore.settings.VERTEX_VAULT_URL" }}
  {{- end }}
  {{- if or (ne (empty $files.vault_role_id) (empty $files.vault_secret_id)) (eq (empty $files.vault_token) (empty $files.vault_role_id)) }}
    {{- fail "Vault needs one login method: set either files.vault_token, or files.vault_role_id and files.vault_secret_id" }}
  {{- end }}
  {{- if and .Values.networkPolicy.enabled (not .Values.networkPolicy.keystore) }}
    {{- fail "workers could not reach Vault: add a rule to networkPolicy.keystore" }}
  {{- end }}
{{- end }}

{{- if eq $keystore.kind "pkcs11" }}
  {{- if not (and $keystore.settings.VERTEX_PKCS11_MODULE $keystore.settings.VERTEX_PKCS11_TOKEN $files.pkcs11_pin) }}
    {{- fail "the HSM token is not configured: set VERTEX_PKCS11_MODULE and VERTEX_PKCS11_TOKEN in keystore.settings, and files.pkcs11_pin" }}
  {{- end }}
{{- end }}

{{- if eq (empty $files.master_key) (empty $keystore.settings.VERTEX_MASTER_KEY_COMMAND) }}
  {{- fail "workers need one master key: set either files.master_key or keystore.settings.VERTEX_MASTER_KEY_COMMAND" }}
{{- end }}
{{- if and $files.master_key_other $keystore.settings.VERTEX_MASTER_KEY_OTHER_COMMAND }}
  {{- fail "the other master key is set twice: remove files.master_key_other or VERTEX_MASTER_KEY_OTHER_COMMAND" }}
{{- end }}
{{- if and $keystore.serviceAccount.enabled .Values.networkPolicy.enabled (not .Values.networkPolicy.keystore) }}
  {{- fail "workers could not reach the KMS: add rules for it and the identity service to networkPolicy.keystore" }}
{{- end }}

{{/* With a wrong kind, new shares would be stored in a weaker place than the operator believes. */}}
{{- range $name, $given := merge dict $keystore.settings $files }}
  {{- range $kind := list "vault" "pkcs11" }}
    {{- if and $given (contains $kind (lower $name)) (ne $kind $keystore.kind) }}
      {{- fail (printf "%s is set, but keystore.kind is not %s: correct the kind, or remove it" $name $kind) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- with .Values.shareBackupsClaim }}
  {{- if not (and (eq (toString $.Values.settings.VERTEX_BACKUP) "encrypted") $.Values.settings.VERTEX_BACKUP_PUBLIC_KEY) }}
    {{- fail "backups need a key: set VERTEX_BACKUP to encrypted, and VERTEX_BACKUP_PUBLIC_KEY, in settings" }}
  {{- end }}
  {{- if eq . ($keystore.volume.existingClaim | default (print $.Release.Name "-keystore")) }}
    {{- fail "the backups would be lost with the keystore: give shareBackupsClaim another volume" }}
  {{- end }}
{{- end }}

{{- if and $files.siem_header (not $files.siem_url) }}
  {{- fail "no event would reach the SIEM: set files.siem_url as well as files.siem_header" }}
{{- end }}
