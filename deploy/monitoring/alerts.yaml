# Prometheus rules for vertices and their relays. Each alert says what to do, and names its page of the manual.
# Counts cover the last ten minutes, and all targets of the `relay` job are treated as a single relay.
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
          summary: "Prometheus can't reach any web process of {{ $labels.vertex }}."
          description: Start web. If it is running, check the scrape token and certificate. If you have retired the vertex, silence this alert for a day.
          manual: docs/run/monitoring.md#scraping
      - alert: VertexWebDown
        expr: up{job="vertex"} == 0 and on (vertex) up{job="vertex"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The web process {{ $labels.instance }} of {{ $labels.vertex }} is not responding."
          description: Check its log, and restart only that web process.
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
          summary: "The {{ $labels.check }} health check of {{ $labels.vertex }} is failing."
          description: Run vertex doctor, or look for health_check_failed in the log.
          manual: docs/run/monitoring.md#health
      - alert: VertexStopped
        expr: max by (vertex) (vertex_stopped) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.vertex }} is stopped and won't sign."
          description: The "Stop this vertex" page in the console shows the reason. Fix the cause, then have two operators start the vertex.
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
          description: Run vertex doctor in a worker, and repair the disk, the HSM or Vault. Never restore the keystore from a copy.
          manual: docs/run/monitoring.md#troubleshooting
      - alert: VertexKeystoreNotWritable
        expr: min by (vertex) (vertex_keystore_writable) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "A worker of {{ $labels.vertex }} can't write to its keystore, so it can't sign, or create or erase shares."
          description: Run vertex doctor in a worker. Free space on the keystore's disk or in Vault, or make it writable.
          manual: docs/run/monitoring.md#health
      - alert: VertexErasureOverdue
        expr: max by (vertex) (vertex_erasure_overdue) > 0 unless on (vertex) vertex_root_key_lost > 0
        labels: { severity: warning }
        annotations:
          summary: "Erased secrets of {{ $labels.vertex }} may still be in memory or in disk snapshots."
          description: Run vertex doctor to see the fix.
          manual: docs/reference/ledger.md#memory-and-snapshots
      - alert: VertexRootKeyLost
        expr: max by (vertex) (vertex_root_key_lost) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The TPM of {{ $labels.vertex }} has lost the root key or is unreachable."
          description: Don't restart or stop any worker. Repair the TPM, or move all keys to other vertices now.
          manual: docs/run/keystore.md#a-root-key-in-a-tpm-experimental
      - alert: VertexRootKeyUnrecoverable
        expr: max by (vertex) (vertex_root_key_unrecoverable) > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "Losing the TPM of {{ $labels.vertex }} would destroy a share for good."
          description: Drill a recovery kit, or back up the share. Rotations wait until then.
          manual: docs/run/keystore.md#a-root-key-in-a-tpm-experimental
      - alert: VertexRootKeyFault
        expr: max by (vertex) (vertex_root_key_fault) > 0 unless on (vertex) vertex_root_key_lost > 0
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
          summary: "{{ $labels.vertex }} has returned HTTP 500 errors."
          description: Find the traceback in the web log and report it.
          manual: docs/run/monitoring.md#logs
      - alert: VertexMetricsMissing
        expr: max by (vertex) (vertex_scrape_errors) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.vertex }} can't read some metrics, so their alerts can't fire."
          description: Look for metrics_not_read in the log.
          manual: docs/run/monitoring.md#logs
      # The slowest jobs run every 60 × VERTEX_SWEEP, so raise the limit if that setting is above 8 seconds.
      - alert: VertexJobFailing
        expr: |
          max by (vertex, name) (vertex_job_success_age_seconds) > 600
          unless on (vertex) vertex_ready{check=~"database|listen|reconciled"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The periodic job {{ $labels.name }} of {{ $labels.vertex }} keeps failing."
          description: Look for job_failed or listen_failed in the log of listen.
          manual: docs/run/monitoring.md#logs
      - alert: VertexQueueLong
        expr: max by (vertex, queue) (vertex_queue_length) > 100
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Over 100 tasks are waiting in the {{ $labels.queue }} queue of {{ $labels.vertex }}."
          description: Check that a worker serves this queue. Add cores or workers.
          manual: docs/run/availability.md#sizing
      # One web process holds 192 synchronous calls (VERTEX_MAX_WAITERS). Raise the limit if many calls are asynchronous.
      - alert: VertexManyWaitingCalls
        expr: max by (vertex) (vertex_waiting_calls) / max by (vertex) (vertex_processes{process="web"} > 0) > 150
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Over 150 requests per web process are waiting at {{ $labels.vertex }}."
          description: Check for pending approvals, a slow peer or a long queue. If there are none, add web processes.
          manual: docs/run/availability.md#sizing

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
          summary: "Over 5 % of signatures at {{ $labels.vertex }} are failing (at least 3 in 10 minutes)."
          description: Check the console's overview for slow parties, and the log for the error types.
          manual: docs/run/monitoring.md#logs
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
          summary: "{{ $labels.vertex }} timed out waiting for {{ $labels.peer }}."
          description: Ask that peer's operators to check their vertex. If all peers are missing, check the relay.
          manual: docs/run/monitoring.md#troubleshooting
      - alert: VertexPeerSlow
        expr: vertex:peer_slow:increase10m > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} is responding slowly to {{ $labels.vertex }}."
          description: Ask that peer's operators to check their load and their network.
          manual: docs/run/monitoring.md#troubleshooting
      - alert: VertexPeerAbandons
        expr: max by (vertex, peer) (vertex_peer_alarms{alarm="unfinished"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} starts signatures at {{ $labels.vertex }} but doesn't finish them."
          description: Ask its operators why, or suspend it.
          manual: docs/use/peers.md#messages-between-peers
      # If no relay works, VertexNotReady fires instead.
      - alert: VertexRelayDown
        expr: min by (vertex, relay) (vertex_relay_up) == 0 and on (vertex) vertex_relay_up == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.vertex }} can't use the relay {{ $labels.relay }}, but another relay is available."
          description: Run vertex doctor and contact that relay's operators. If it is the default relay, requests with a room will fail.
          manual: docs/run/install.md#a-second-relay
      - alert: VertexRelayCallsFail
        expr: max by (vertex) (increase(vertex_relay_errors_total[10m])) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Requests from {{ $labels.vertex }} to a relay are failing."
          description: Run vertex doctor, which checks each relay's address, certificate and key.
          manual: docs/run/monitoring.md#doctor

  - name: vertex-keys
    rules:
      - alert: VertexPaymentStuck
        expr: max by (vertex, chain) (vertex_unmined_payments{state="stuck"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "A payment from {{ $labels.vertex }} on chain {{ $labels.chain }} is stuck and is blocking its account."
          description: The console shows the cause. Speed up or cancel the payment, and don't pay again.
          manual: docs/use/ethereum.md#stuck-payments
      - alert: VertexDecisionWaits
        expr: max by (vertex) (vertex_oldest_decision_seconds) > 4 * 3600
        labels: { severity: warning }
        annotations:
          summary: "A decision at {{ $labels.vertex }} has been pending for over 4 hours."
          description: Approve or reject it in the console.
          manual: docs/run/console.md#approving-a-decision
      - alert: VertexDeletionWaits
        expr: max by (vertex) (vertex_oldest_deletion_seconds) > 86400
        labels: { severity: warning }
        annotations:
          summary: "An old share at {{ $labels.vertex }} has been awaiting deletion for over a day."
          description: Open the reshare's page. Confirm or reject the deletion, or ask the parties that have not voted.
          manual: docs/use/rooms.md#confirming-a-deletion
      - alert: VertexDeletionOverdue
        expr: max by (vertex) (vertex_alarms{alarm="deletions_overdue"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "Old shares still exist after a committed reshare of {{ $labels.vertex }}."
          description: They are listed on the Old shares page. Ask the holders to start their vertices, or record the shares as lost. Each company must record this separately.
          manual: docs/use/quorum-changes.md#if-a-reshare-doesnt-finish
      - alert: VertexOldQuorum
        expr: max by (vertex) (vertex_old_quorums) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Old or unused shares of a key of {{ $labels.vertex }} could still sign."
          description: They are listed on the Old shares page. Keep them if that page says that the key depends on them. Otherwise ask the holders to destroy them, or move the funds to a new key.
          manual: docs/run/audit.md#an-old-quorum
      - alert: VertexCopiesRemain
        expr: max by (vertex, holder) (vertex_oldest_holding_seconds{state="due", kind!="share"}) > 86400
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.holder }} has an old backup, an unused share or a whole key of {{ $labels.vertex }}."
          description: It is listed on the Old shares page. Unless that page says to keep it, ask that company to destroy it and record this in its console.
          manual: docs/run/audit.md#what-could-still-sign
      - alert: VertexShareBackupsFail
        expr: max by (vertex) (vertex_automatic_backups_fault) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.vertex }} is not writing its automatic backups."
          description: The console's Backups page has the cause.
          manual: docs/run/recovery.md#when-a-backup-fails
      - alert: VertexKeyUnrecoverable
        expr: max by (vertex) (vertex_unrecoverable_keys) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Keys of {{ $labels.vertex }} could not be recovered if their vertices were lost."
          description: Set up backups or a kit, or accept the risk on the console's Backups page.
          manual: docs/run/recovery.md#back-up-every-share
      - alert: VertexRefreshOverdue
        expr: max by (vertex, cause) (vertex_overdue_refreshes) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Keys of {{ $labels.vertex }} have missed their scheduled refresh ({{ $labels.cause }})."
          description: Each scheduled policy's page lists its overdue keys. Open a key's page to see the reason.
          manual: docs/use/quorum-changes.md#refresh-on-a-schedule
      - alert: VertexReshareHung
        expr: max by (vertex) (vertex_alarms{alarm="hung"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A reshare at {{ $labels.vertex }} is still undecided after its deadline."
          description: The reshare's page shows which parties are late. Ask them to start their vertices, or use that page to supersede or continue the reshare.
          manual: docs/use/quorum-changes.md#if-a-reshare-doesnt-finish
      - alert: VertexNewShareMissing
        expr: max by (vertex) (vertex_alarms{alarm="share_missing"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "A reshare at {{ $labels.vertex }} is held, because a new holder has lost its share."
          description: Keep the backups of the old shares. The reshare's page names the holder. Ask it to repair its keystore, or reject the reshare.
          manual: docs/use/quorum-changes.md#a-held-confirmation
      - alert: VertexNewHolderSilent
        expr: max by (vertex) (vertex_alarms{alarm="holder_silent"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A reshare at {{ $labels.vertex }} is held, because a holder has not proved its share."
          description: The reshare's page names the holder. Ask it to start its vertex, and the reshare continues by itself. If it stays away, the page lists what else you can do.
          manual: docs/use/quorum-changes.md#a-held-confirmation
      - alert: VertexNewPairStateMissing
        expr: max by (vertex) (vertex_alarms{alarm="pair_state_missing"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "A reshare at {{ $labels.vertex }} is held, because a new holder lacks a pair state."
          description: The new share is intact, and can be repaired once it is active. Waive the proof on the reshare's page, or reject the reshare.
          manual: docs/use/quorum-changes.md#a-held-confirmation
      - alert: VertexOldSharesLost
        expr: max by (vertex) (vertex_alarms{alarm="old_shares_lost"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "A reshare at {{ $labels.vertex }} can't be aborted, because the old shares may not be enough to sign."
          description: Keep the new shares. The reshare's page says who reports each loss. Confirm the deletion to complete the reshare, or have the old share repaired.
          manual: docs/use/quorum-changes.md#a-lost-old-share
      - alert: VertexShareMissing
        expr: max by (vertex, survives) (vertex_keys_with_missing_shares) > 0
        labels: { severity: critical }
        annotations:
          summary: "Keys of {{ $labels.vertex }} have a missing share (further losses survived: {{ $labels.survives }})."
          description: Each key's page names the holder. Ask it to repair its keystore, or reshare the key before another share is lost.
          manual: docs/run/recovery.md#a-missing-share
      - alert: VertexOwnShareMissing
        expr: max by (vertex) (vertex_own_missing_shares) > 0
        labels: { severity: critical }
        annotations:
          summary: "Shares are missing from the keystore of {{ $labels.vertex }}, and can't sign."
          description: The console's overview and `vertex doctor` name them. Repair the keystore, or ask the other holders to reshare these keys.
          manual: docs/run/recovery.md#a-missing-share
      - alert: VertexEquivocation
        expr: max by (vertex) (vertex_alarms{alarm="two_faces"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.vertex }} has received contradictory receipts from one party."
          description: Decide on the reshare's page. Then reshare to a quorum without that party.
          manual: docs/run/console.md#contradictory-receipts
      - alert: VertexForgedStatement
        expr: max by (vertex) (vertex_alarms{alarm="unsigned_receipt"} or vertex_holdings{state="disputed"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.vertex }} has received a party's statement that was not signed by that party's vertex."
          description: Someone may have read a backup. The console's overview shows the party. Remove it from the quorum, or move the funds.
          manual: docs/reference/ledger.md#somebody-has-read-a-backup
      - alert: VertexKeystoreRestored
        expr: max by (vertex) (vertex_alarms{alarm="restored"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "The keystore of {{ $labels.vertex }} was restored from a copy."
          description: Destroy the copy, because it may hold erased shares. Then decide on the reshare's page.
          manual: docs/run/console.md#a-restored-keystore
      - alert: VertexSharesSuspended
        expr: max by (vertex) (vertex_suspended_shares) > 0
        labels: { severity: critical }
        annotations:
          summary: "Shares at {{ $labels.vertex }} are suspended and won't sign until operators decide."
          description: Open each key's page to see the reason.
          manual: docs/run/console.md#alarms-that-need-a-decision

  - name: vertex-care
    rules:
      - alert: VertexBackupOld
        expr: max by (vertex) (vertex_backup_age_seconds) > 2 * 86400
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The database of {{ $labels.vertex }} has not been backed up in the last two days."
          description: Check the backup service's log and disk.
          manual: docs/run/recovery.md#back-up-the-database
      - alert: VertexCertificateExpires
        expr: min by (vertex, certificate) (vertex_certificate_expiry_seconds) < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.vertex }} expires in less than 14 days."
          description: Renew it. If it is a relay's certificate, ask the relay's operators.
          manual: docs/run/install.md#in-production
      - alert: VertexSiemLags
        expr: max by (vertex) (vertex_siem_lag_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Events from {{ $labels.vertex }} are not reaching the SIEM."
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
          description: Set VERTEX_SIEM_URL for listen again. If you removed it on purpose, silence this alert for a day.
          manual: docs/reference/event-log.md#siem
      - alert: VertexEmergencyLogin
        expr: vertex:console_logins:increase10m{result="emergency"} > 0
        labels: { severity: critical }
        annotations:
          summary: "An emergency account has signed in at {{ $labels.vertex }}."
          description: Check with the account's owner. If someone else signed in, stop the vertex.
          manual: docs/run/console.md#stop
      - alert: VertexLoginsFail
        expr: vertex:console_logins:increase10m{result="failed"} > 10
        labels: { severity: warning }
        annotations:
          summary: "Over 10 sign-ins at {{ $labels.vertex }} have failed in 10 minutes."
          description: Look for console_login_failed in the log to find the IP address. Block it unless it belongs to an operator.
          manual: docs/run/monitoring.md#logs
      - alert: VertexAccessDenied
        expr: max by (vertex) (increase(vertex_access_denied_total[10m])) > 20
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.vertex }} has refused over 20 tokens in 10 minutes."
          description: Look for access_denied in the log to find the IP address. Fix or block that client.
          manual: docs/run/monitoring.md#logs

  - name: relay
    rules:
      - alert: RelayDown
        expr: group by (job) (last_over_time(up{job="relay"}[1d])) unless on (job) up{job="relay"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Prometheus can't reach any relay process.
          description: Start the relay. If it is running, check the scrape token and certificate.
          manual: docs/run/monitoring.md#scraping
      - alert: RelayNotReady
        expr: min by (job) (relay_ready) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The relay can't use its Redis.
          description: Start that Redis, or give it more memory.
          manual: docs/run/availability.md#running-a-relay
      - alert: RelayMemoryLow
        expr: max by (job) (relay_redis_used_bytes / relay_redis_max_bytes) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The relay's Redis uses over 80 % of its memory.
          description: Raise its maxmemory, because a full Redis refuses new rooms.
          manual: docs/run/availability.md#running-a-relay
      - alert: RelayRefusesCalls
        expr: sum by (job, status) (max by (job, route, status) (increase(relay_requests_total{status=~"429|5.."}[10m]))) > 10
        labels: { severity: warning }
        annotations:
          summary: "The relay has returned status {{ $labels.status }} for over 10 requests."
          description: Status 429 means that an API key has reached a limit. For other statuses, check the relay's log.
          manual: docs/reference/settings.md#the-relay
