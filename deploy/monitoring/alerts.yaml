# Prometheus rules for vertices and their relays. `make reference` lists the alerts in docs/reference/alerts.md.
#
# They expect job="vertex" and vertex="NAME" on each `web`, and job="relay" on the relay, as in prometheus.yaml.
# Each `web` reports the totals of its whole vertex, so the rules take the maximum of instances, never their sum.
groups:
  # A counter with labels appears with its first increase, which increase() doesn't see. So these rules take the whole
  # value of a series that has fewer samples than vertex_access_denied_total, which each scrape of the totals contains.
  # A new `web`, a new Prometheus or a failed scrape affects both alike, so old totals never count as an increase.
  - name: vertex-counts
    rules:
      - record: vertex:signatures:increase10m
        expr: |
          max by (vertex, way, outcome) (
            vertex_signatures_total
            and count_over_time(vertex_signatures_total[10m])
              < on (vertex, instance) group_left count_over_time(vertex_access_denied_total[10m])
            or increase(vertex_signatures_total[10m])
          )
      - record: vertex:peer_missing:increase10m
        expr: |
          max by (vertex, peer) (
            vertex_peer_missing_total
            and count_over_time(vertex_peer_missing_total[10m])
              < on (vertex, instance) group_left count_over_time(vertex_access_denied_total[10m])
            or increase(vertex_peer_missing_total[10m])
          )
      - record: vertex:peer_slow:increase10m
        expr: |
          max by (vertex, peer) (
            vertex_peer_slow_total
            and count_over_time(vertex_peer_slow_total[10m])
              < on (vertex, instance) group_left count_over_time(vertex_access_denied_total[10m])
            or increase(vertex_peer_slow_total[10m])
          )
      - record: vertex:console_logins:increase10m
        expr: |
          max by (vertex, result) (
            vertex_console_logins_total
            and count_over_time(vertex_console_logins_total[10m])
              < on (vertex, instance) group_left count_over_time(vertex_access_denied_total[10m])
            or increase(vertex_console_logins_total[10m])
          )
      - record: vertex:server_errors:increase10m
        expr: |
          max by (vertex, route) (
            vertex_request_seconds_count{status="500"}
            and count_over_time(vertex_request_seconds_count{status="500"}[10m])
              < on (vertex, instance) group_left count_over_time(vertex_access_denied_total[10m])
            or increase(vertex_request_seconds_count{status="500"}[10m])
          )

  - name: vertex-processes
    rules:
      # Service discovery drops the target of a deleted pod, so this remembers each vertex for a day.
      - alert: VertexDown
        expr: group by (vertex) (last_over_time(up{job="vertex"}[1d])) unless on (vertex) up{job="vertex"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No web process of {{ $labels.vertex }} answers Prometheus."
          description: Start web. If it runs, check the scrape's token and certificate. If you have retired the vertex, silence this for a day.
          manual: docs/run/monitoring.md#scraping
      - alert: VertexWebDown
        expr: up{job="vertex"} == 0 and on (vertex) up{job="vertex"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The web process {{ $labels.instance }} of {{ $labels.vertex }} doesn't answer."
          description: Read its log, and start it again.
          manual: docs/run/monitoring.md#troubleshooting
      # Redis holds the heartbeats, so without it only the servers' checks are meaningful.
      - alert: VertexNotReady
        expr: |
          min by (vertex, check) (
            vertex_ready{check=~"database|redis|relay"} == 0
            or vertex_ready{check!="keystore"} == 0 unless on (vertex, instance) vertex_ready{check="redis"} == 0
          )
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The check {{ $labels.check }} of {{ $labels.vertex }} fails."
          description: Run vertex doctor. The log line health_check_failed has the reason.
          manual: docs/run/monitoring.md#health
      - alert: VertexStopped
        expr: max by (vertex) (vertex_stopped) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.vertex }} is stopped, and signs nothing."
          description: The console's page "Stop this vertex" has the reason. Remove the cause, then let two operators start it.
          manual: docs/run/console.md#stop
      - alert: VertexKeystoreDown
        expr: |
          min by (vertex) (
            vertex_ready{check="keystore"} == 0 unless on (vertex, instance) vertex_ready{check="redis"} == 0
          )
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A worker of {{ $labels.vertex }} can't use its keystore."
          description: Run vertex doctor in a worker, and repair the disk, the HSM or Vault. Never restore a copy.
          manual: docs/run/monitoring.md#troubleshooting
      - alert: VertexKeystoreNotWritable
        expr: min by (vertex) (vertex_keystore_writable) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A worker of {{ $labels.vertex }} can't write to its keystore, so it can't make or erase shares."
          description: Run vertex doctor in a worker. Free space on the keystore's disk or in Vault, or make it writable.
          manual: docs/run/monitoring.md#health
      - alert: VertexErasureOverdue
        expr: max by (vertex) (vertex_erasure_overdue) > 0
        labels: { severity: warning }
        annotations:
          summary: "Erased secrets of {{ $labels.vertex }} may still be in memory or in disk snapshots."
          description: Run vertex doctor for the remedy. Workers that don't run under vertex worker need a restart.
          manual: docs/reference/ledger.md#memory-and-snapshots
      - alert: VertexRootKeyFault
        expr: max by (vertex) (vertex_root_key_fault) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.vertex }} can't rotate the root key in its TPM."
          description: Run vertex doctor, which shows the cause. Don't clear the TPM or restore a snapshot.
          manual: docs/reference/ledger.md#memory-and-snapshots
      - alert: VertexKeystoreErrors
        expr: max by (vertex) (increase(vertex_keystore_errors_total[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Calls to the keystore of {{ $labels.vertex }} have failed."
          description: Read the workers' logs, and run vertex doctor in a worker.
          manual: docs/run/monitoring.md#doctor
      - alert: VertexServerErrors
        expr: sum by (vertex) (vertex:server_errors:increase10m) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.vertex }} has answered requests with the status 500."
          description: Find the traceback in the log of web, and report it.
          manual: docs/reference/processes.md#log-lines
      - alert: VertexMetricsMissing
        expr: max by (vertex) (vertex_scrape_errors) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.vertex }} can't read some metrics, so their alerts can't fire."
          description: The log line metrics_not_read has the reason.
          manual: docs/reference/processes.md#log-lines
      - alert: VertexQueueLong
        expr: max by (vertex, queue) (vertex_queue_length) > 100
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Over 100 tasks wait in the queue {{ $labels.queue }} of {{ $labels.vertex }}."
          description: Check that a worker serves this queue. Add cores or workers.
          manual: docs/run/availability.md#more-machines
      # One web process holds 192 synchronous calls (VERTEX_MAX_WAITERS). Raise the limit if many calls are asynchronous.
      - alert: VertexManyWaitingCalls
        expr: max by (vertex) (vertex_waiting_calls) / max by (vertex) (vertex_processes{process="web"} > 0) > 150
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Over 150 calls wait for each web process of {{ $labels.vertex }}."
          description: Look for waiting approvals, a late peer or a long queue. Otherwise add web processes.
          manual: docs/run/availability.md#more-machines

  - name: vertex-signatures
    rules:
      - alert: VertexSignaturesFail
        expr: |
          sum by (vertex) (vertex:signatures:increase10m{outcome="failed"}) >= 3
          and sum by (vertex) (vertex:signatures:increase10m{outcome="failed"})
            > 0.05 * sum by (vertex) (vertex:signatures:increase10m{outcome!="refused"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Over 5 % of the signatures of {{ $labels.vertex }} fail, and at least 3."
          description: The console's first page names late parties, and the log has each error type.
          manual: docs/reference/processes.md#log-lines
      - alert: VertexSignaturesRefused
        expr: sum by (vertex) (vertex:signatures:increase10m{outcome="refused"}) > 20
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.vertex }} has refused over 20 signatures in 10 minutes."
          description: Find the caller in the event log. Correct the policy, or revoke a stolen API key.
          manual: docs/use/policies.md
      - alert: VertexPeerMissing
        expr: vertex:peer_missing:increase10m > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.vertex }} has waited in vain for {{ $labels.peer }}."
          description: Ask that peer's operators to check their vertex. If all peers are missing, check the relay.
          manual: docs/run/monitoring.md#troubleshooting
      - alert: VertexPeerSlow
        expr: vertex:peer_slow:increase10m > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} keeps {{ $labels.vertex }} waiting."
          description: Ask that peer's operators to check their load and their network.
          manual: docs/run/monitoring.md#troubleshooting
      - alert: VertexPeerAbandons
        expr: max by (vertex, peer) (vertex_peer_alarms{alarm="unfinished"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} begins signatures at {{ $labels.vertex }} and doesn't finish them."
          description: Ask its operators why, or suspend it.
          manual: docs/reference/peer-calls.md#messages-between-peers
      # If no relay works, VertexNotReady fires instead.
      - alert: VertexRelayDown
        expr: min by (vertex, relay) (vertex_relay_up) == 0 and on (vertex) vertex_relay_up == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.vertex }} can't use the relay {{ $labels.relay }}, but has another."
          description: Run vertex doctor, and ask that relay's operators. Calls with a room fail if it is the default relay.
          manual: docs/run/install.md#a-second-relay
      - alert: VertexRelayCallsFail
        expr: max by (vertex) (increase(vertex_relay_errors_total[10m])) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Calls from {{ $labels.vertex }} to a relay fail."
          description: Run vertex doctor, which checks each relay's address, certificate and key.
          manual: docs/run/monitoring.md#doctor

  - name: vertex-keys
    rules:
      - alert: VertexPaymentStuck
        expr: max by (vertex, chain) (vertex_unmined_payments{state="stuck"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "A payment of {{ $labels.vertex }} on chain {{ $labels.chain }} is stuck, and blocks its account."
          description: The console shows the cause. Speed it up or cancel it, and don't pay again.
          manual: docs/use/ethereum.md#stuck-payments
      - alert: VertexDecisionWaits
        expr: max by (vertex) (vertex_oldest_decision_seconds) > 4 * 3600
        labels: { severity: warning }
        annotations:
          summary: "A decision has waited for the operators of {{ $labels.vertex }} for over 4 hours."
          description: Approve or reject it in the console.
          manual: docs/run/console.md#a-decision
      - alert: VertexDeletionWaits
        expr: max by (vertex) (vertex_oldest_deletion_seconds) > 86400
        labels: { severity: warning }
        annotations:
          summary: "An old share of {{ $labels.vertex }} has awaited its deletion for over a day."
          description: Open the reshare's page. Confirm or reject the deletion, or ask the parties that have not voted.
          manual: docs/use/rooms.md#confirming-a-deletion
      - alert: VertexDeletionOverdue
        expr: max by (vertex) (vertex_alarms{alarm="deletions_overdue"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "Old shares still exist after a committed reshare of {{ $labels.vertex }}."
          description: The page Old shares names them. Have their vertices started, or record them as lost. Each company records that for itself.
          manual: docs/use/quorum-changes.md#if-a-change-doesnt-finish
      - alert: VertexOldQuorum
        expr: max by (vertex) (vertex_old_quorums) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Old or unused shares of a key of {{ $labels.vertex }} could still sign."
          description: The page Old shares names them. Have them destroyed, or move the funds to a new key.
          manual: docs/run/audit.md#an-old-quorum
      - alert: VertexCopiesRemain
        expr: max by (vertex, holder) (vertex_oldest_holding_seconds{state="due", kind!="share"}) > 86400
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.holder }} has an old backup, an unused share or a whole key of {{ $labels.vertex }}."
          description: The page Old shares names it. Ask that company to destroy it, and to state that in its console.
          manual: docs/run/audit.md#what-could-still-sign
      - alert: VertexRefreshOverdue
        expr: max by (vertex, cause) (vertex_overdue_refreshes) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Keys of {{ $labels.vertex }} have missed their scheduled refresh ({{ $labels.cause }})."
          description: The page of each policy with a schedule lists its overdue keys, and a key's page has the reason.
          manual: docs/use/quorum-changes.md#refresh-on-a-schedule
      - alert: VertexReshareHung
        expr: max by (vertex) (vertex_alarms{alarm="hung"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A reshare of {{ $labels.vertex }} has no outcome after its time limit."
          description: Its page names the late parties. Have them started, or supersede the reshare or carry it on there.
          manual: docs/use/quorum-changes.md#if-a-change-doesnt-finish
      - alert: VertexEquivocation
        expr: max by (vertex) (vertex_alarms{alarm="two_faces"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.vertex }} holds contradictory receipts of one party."
          description: Decide on the reshare's page. Then reshare to a quorum without that party.
          manual: docs/run/console.md#contradictory-receipts
      - alert: VertexForgedStatement
        expr: max by (vertex) (vertex_alarms{alarm="unsigned_receipt"} or vertex_holdings{state="disputed"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.vertex }} holds a party's statement that its vertex has not signed."
          description: Somebody may have read a backup. The overview names the party. Remove it, or move the funds.
          manual: docs/reference/ledger.md#somebody-has-read-a-backup
      - alert: VertexKeystoreRestored
        expr: max by (vertex) (vertex_alarms{alarm="restored"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "The keystore of {{ $labels.vertex }} was restored from a copy."
          description: Destroy the copy, because it may hold erased shares. Then decide on the reshare's page.
          manual: docs/run/console.md#a-restored-keystore
      - alert: VertexSignerDowngraded
        expr: max by (vertex) (vertex_downgraded_signers) > 0
        labels: { severity: critical }
        annotations:
          summary: "A co-signer of {{ $labels.vertex }} went back to the old multiplication."
          description: The console's overview names it. Ask its operators why, or reshare without it.
          manual: docs/run/console.md#a-downgrade
      - alert: VertexSharesSuspended
        expr: max by (vertex) (vertex_suspended_shares) > 0
        labels: { severity: critical }
        annotations:
          summary: "Shares of {{ $labels.vertex }} don't sign until operators decide."
          description: Each key's page has the reason.
          manual: docs/run/console.md#alarms-that-need-a-decision

  - name: vertex-care
    rules:
      - alert: VertexBackupOld
        expr: max by (vertex) (vertex_backup_age_seconds) > 2 * 86400
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The database of {{ $labels.vertex }} has no copy from the last two days."
          description: Read the log of the service backup, and check its disk.
          manual: docs/run/recovery.md#back-up-the-database
      - alert: VertexCertificateExpires
        expr: min by (vertex, certificate) (vertex_certificate_expiry_seconds) < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.vertex }} has less than 14 days left."
          description: Renew it, or ask the relay's operators to.
          manual: docs/run/install.md#for-real
      - alert: VertexSiemLags
        expr: max by (vertex) (vertex_siem_lag_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Events of {{ $labels.vertex }} don't reach the SIEM."
          description: Run vertex doctor, and check the receiver. The vertex keeps the events, and sends them later.
          manual: docs/reference/event-log.md#siem
      - alert: VertexSiemRemoved
        expr: |
          group by (vertex) (last_over_time(vertex_siem_lag_seconds[1d]))
          and on (vertex) vertex_ready{check="database"} == 1
          unless on (vertex) vertex_siem_lag_seconds
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.vertex }} no longer sends its events to a SIEM."
          description: Give listen its VERTEX_SIEM_URL again. If the removal was intended, silence this for a day.
          manual: docs/reference/event-log.md#siem
      - alert: VertexEmergencyLogin
        expr: vertex:console_logins:increase10m{result="emergency"} > 0
        labels: { severity: critical }
        annotations:
          summary: "An emergency account has signed in at {{ $labels.vertex }}."
          description: Ask its holder. If that was another person, stop the vertex.
          manual: docs/run/console.md#stop
      - alert: VertexLoginsFail
        expr: vertex:console_logins:increase10m{result="failed"} > 10
        labels: { severity: warning }
        annotations:
          summary: "Over 10 sign-ins at {{ $labels.vertex }} have failed in 10 minutes."
          description: The log line console_login_failed has the address. Block it unless it is an operator's.
          manual: docs/reference/processes.md#log-lines
      - alert: VertexAccessDenied
        expr: max by (vertex) (increase(vertex_access_denied_total[10m])) > 20
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.vertex }} has refused over 20 tokens in 10 minutes."
          description: The log line access_denied has the address. Correct that client, or block it.
          manual: docs/reference/processes.md#log-lines

  - name: relay
    rules:
      - alert: RelayDown
        expr: group by (job) (last_over_time(up{job="relay"}[1d])) unless on (job) up{job="relay"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No process of the relay answers Prometheus.
          description: Start the relay. If it runs, check the scrape's token and certificate.
          manual: docs/run/monitoring.md#scraping
      - alert: RelayNotReady
        expr: min by (job) (relay_ready) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The relay can't use its Redis.
          description: Start that Redis, or give it more memory.
          manual: docs/reference/processes.md#running-a-relay
      - alert: RelayMemoryLow
        expr: max by (job) (relay_redis_used_bytes / relay_redis_max_bytes) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The relay's Redis uses over 80 % of its memory.
          description: Raise its maxmemory, because a full Redis refuses new rooms.
          manual: docs/reference/processes.md#running-a-relay
      - alert: RelayRefusesCalls
        expr: sum by (job, status) (max by (job, route, status) (increase(relay_requests_total{status=~"429|5.."}[10m]))) > 10
        labels: { severity: warning }
        annotations:
          summary: "The relay has answered over 10 requests with the status {{ $labels.status }}."
          description: With 429, an API key has reached a limit. Otherwise read the relay's log.
          manual: docs/reference/settings.md#the-relay
