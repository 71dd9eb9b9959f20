"""Series for which each alert must fire, and series for which it must stay quiet.

Values are in promtool's notation, one a minute: `5x3` is 5 four times, `0+2x3` is 0 2 4 6, and `_x3` is three missing
samples. The alert is read at minute 30. Both `web` processes of the vertex `a` report each series that doesn't name
its own `instance`, so a rule that adds them up fires in its quiet case.
"""

from dataclasses import dataclass

HOUR, DAY = 3600, 86400


@dataclass(frozen=True)
class Case:
    """Series by their selectors. `fires` has the labels of the one expected alert, or is None if none may fire."""

    alert: str
    name: str
    series: dict[str, str]
    fires: dict[str, str] | None = None


def fires(alert: str, name: str, series: dict[str, str], /, **labels: str) -> Case:
    target = {"job": "relay"} if alert.startswith("Relay") else {"vertex": "a"}
    return Case(alert, f"fires {name}", series, target | labels)


def quiet(alert: str, name: str, series: dict[str, str]) -> Case:
    return Case(alert, f"is quiet {name}", series)


def gauge(alert: str, selector: str, *, good: int, bad: int, **labels: str) -> list[Case]:
    return [
        fires(alert, f"at {bad}", {selector: f"{bad}x30"}, **labels),
        quiet(alert, f"at {good}", {selector: f"{good}x30"}),
        quiet(alert, "after the repair", {selector: f"{bad}x28 {good}x1"}),
    ]


def counter(alert: str, selector: str, *, good: int, bad: int, **labels: str) -> list[Case]:
    """Return the cases of a counter that rises by `good` or by `bad` at minute 23."""
    return [
        fires(alert, f"after {bad} more", {selector: f"500x22 {500 + bad}x7"}, **labels),
        fires(alert, "after Redis has lost the totals", {selector: f"500x21 0 {bad}x7"}, **labels),
        quiet(alert, f"after {good} more", {selector: f"500x22 {500 + good}x7"}),
        quiet(alert, "ten minutes later", {selector: f"0x10 {bad}x19"}),
    ]


def new_series(alert: str, selector: str, *, bad: int, **labels: str) -> list[Case]:
    """Return the cases of a counter whose series appears with its first increase."""
    young, gap = "_x22 0x8", "0x17 stale _x4 0x7"
    return [
        fires(alert, "at the first increase", {selector: f"_x23 {bad}x7"}, **labels),
        fires(alert, "in a young Prometheus", {selector: f"_x23 {bad}x7", DENIED: young}, **labels),
        quiet(alert, "if a new web reports old totals", {selector: "_x22 500x8", DENIED: young}),
        quiet(alert, "if old totals return after an outage", {selector: "500x17 stale _x4 500x7", DENIED: gap}),
    ]


DENIED = "vertex_access_denied_total"
ONE, TWO = 'up{instance="one"}', 'up{instance="two"}'
RELAY_ONE, RELAY_TWO = 'up{job="relay", instance="one"}', 'up{job="relay", instance="two"}'
REDIS, WORKER, KEYSTORE = (f'vertex_ready{{check="{check}"}}' for check in ("redis", "worker", "keystore"))
SIEM, DATABASE = "vertex_siem_lag_seconds", 'vertex_ready{check="database"}'
DONE, REFUSED, FAILED = (f'vertex_signatures_total{{way="room", outcome="{o}"}}' for o in ("done", "refused", "failed"))
ERRORS = 'vertex_request_seconds_count{route="sign", status="500"}'
MISSING, SLOW = 'vertex_peer_missing_total{peer="b"}', 'vertex_peer_slow_total{peer="b"}'
EMERGENCY, BAD_LOGINS = (f'vertex_console_logins_total{{result="{result}"}}' for result in ("emergency", "failed"))
WAITING, WEBS = "vertex_waiting_calls", 'vertex_processes{process="web"}'
COPY = 'vertex_oldest_holding_seconds{holder="b", kind="backup", state="due"}'
UNFINISHED = 'vertex_peer_alarms{peer="b", alarm="unfinished"}'
JOB = 'vertex_job_success_age_seconds{name="plans"}'
EXPIRY = 'vertex_certificate_expiry_seconds{certificate="own"}'
FIRST, SECOND = 'vertex_relay_up{relay="one.test"}', 'vertex_relay_up{relay="two.test"}'
USED, MOST = 'relay_redis_used_bytes{job="relay"}', 'relay_redis_max_bytes{job="relay"}'
LOST = "vertex_root_key_lost"
LIMITED = 'relay_requests_total{job="relay", route="join", status="429"}'

CASES = [
    fires("VertexDown", "if no web answers", {"up": "0x30"}),
    fires("VertexDown", "if its targets are gone", {"up": "1x10 stale"}),
    quiet("VertexDown", "while one web answers", {ONE: "0x30", TWO: "1x30"}),
    fires("VertexWebDown", "for one of two", {ONE: "0x30", TWO: "1x30"}, instance="one", job="vertex"),
    quiet("VertexWebDown", "during a restart", {ONE: "1x28 0x1", TWO: "1x30"}),
    quiet("VertexWebDown", "if the whole vertex is down", {"up": "0x30"}),
    *gauge("VertexNotReady", WORKER, good=1, bad=0, check="worker"),
    fires("VertexNotReady", "only for Redis if that is down", {REDIS: "0x30", WORKER: "0x30"}, check="redis"),
    quiet("VertexNotReady", "during a restart", {WORKER: "1x29 0"}),
    quiet("VertexNotReady", "for the keystore", {KEYSTORE: "0x30"}),
    *gauge("VertexStopped", "vertex_stopped", good=0, bad=1),
    *gauge("VertexKeystoreDown", KEYSTORE, good=1, bad=0),
    quiet("VertexKeystoreDown", "if Redis is down", {REDIS: "0x30", KEYSTORE: "0x30"}),
    *gauge("VertexKeystoreNotWritable", "vertex_keystore_writable", good=1, bad=0),
    *counter("VertexKeystoreErrors", "vertex_keystore_errors_total", good=0, bad=1),
    *counter("VertexServerErrors", ERRORS, good=0, bad=1),
    *new_series("VertexServerErrors", ERRORS, bad=1),
    quiet("VertexServerErrors", "for refusals", {ERRORS.replace("500", "400"): "0+9x30"}),
    *gauge("VertexMetricsMissing", "vertex_scrape_errors", good=0, bad=1),
    *gauge("VertexJobFailing", JOB, good=600, bad=601, name="plans"),
    quiet("VertexJobFailing", "if the database is down", {JOB: "601x30", DATABASE: "0x30"}),
    *gauge("VertexQueueLong", 'vertex_queue_length{queue="sign"}', good=100, bad=101, queue="sign"),
    fires("VertexManyWaitingCalls", "with one web", {WAITING: "160x30", WEBS: "1x30"}),
    quiet("VertexManyWaitingCalls", "with two webs", {WAITING: "160x30", WEBS: "2x30"}),
    quiet("VertexManyWaitingCalls", "while no web is counted", {WAITING: "1x30", WEBS: "0x30"}),
    *counter("VertexSignaturesFail", FAILED, good=2, bad=3),
    *new_series("VertexSignaturesFail", FAILED, bad=3),
    fires("VertexSignaturesFail", "at 6 %", {FAILED: "0+6x30", DONE: "0+94x30", REFUSED: "0+900x30"}),
    quiet("VertexSignaturesFail", "at 4 %", {FAILED: "0+4x30", DONE: "0+96x30"}),
    *counter("VertexSignaturesRefused", REFUSED, good=15, bad=21),
    *counter("VertexPeerMissing", MISSING, good=0, bad=1, peer="b"),
    *new_series("VertexPeerMissing", MISSING, bad=1, peer="b"),
    *counter("VertexPeerSlow", SLOW, good=4, bad=6, peer="b"),
    *new_series("VertexPeerSlow", SLOW, bad=6, peer="b"),
    *gauge("VertexPeerAbandons", UNFINISHED, good=0, bad=1, peer="b"),
    fires("VertexRelayDown", "for one of two", {FIRST: "0x30", SECOND: "1x30"}, relay="one.test"),
    quiet("VertexRelayDown", "while all work", {FIRST: "1x30", SECOND: "1x30"}),
    quiet("VertexRelayDown", "during a restart", {FIRST: "1x29 0", SECOND: "1x30"}),
    quiet("VertexRelayDown", "if none works", {FIRST: "0x30", SECOND: "0x30"}),
    *counter("VertexRelayCallsFail", "vertex_relay_errors_total", good=8, bad=11),
    *gauge("VertexPaymentStuck", 'vertex_unmined_payments{chain="1",state="stuck"}', good=0, bad=1, chain="1"),
    quiet("VertexPaymentStuck", "while payments flow", {'vertex_unmined_payments{state="pending"}': "9x30"}),
    quiet("VertexPaymentStuck", "while a caller reacts", {'vertex_unmined_payments{state="stuck"}': "0x28 1x1"}),
    *gauge("VertexDecisionWaits", "vertex_oldest_decision_seconds", good=3 * HOUR, bad=5 * HOUR),
    *gauge("VertexDeletionWaits", "vertex_oldest_deletion_seconds", good=23 * HOUR, bad=25 * HOUR),
    *gauge("VertexRefreshOverdue", 'vertex_overdue_refreshes{cause="backup"}', good=0, bad=1, cause="backup"),
    quiet("VertexRefreshOverdue", "while a new schedule catches up", {"vertex_overdue_refreshes": "0x20 100x9"}),
    *gauge("VertexDeletionOverdue", 'vertex_alarms{alarm="deletions_overdue"}', good=0, bad=1),
    *gauge("VertexOldQuorum", "vertex_old_quorums", good=0, bad=1),
    *gauge("VertexCopiesRemain", COPY, good=23 * HOUR, bad=25 * HOUR, holder="b"),
    quiet("VertexCopiesRemain", "for a backup of a present share", {COPY.replace("due", "present"): "999999x30"}),
    *gauge("VertexShareBackupsFail", "vertex_automatic_backups_fault", good=0, bad=1),
    *gauge("VertexKeyUnrecoverable", "vertex_unrecoverable_keys", good=0, bad=1),
    *gauge("VertexReshareHung", 'vertex_alarms{alarm="hung"}', good=0, bad=1),
    *gauge("VertexEquivocation", 'vertex_alarms{alarm="two_faces"}', good=0, bad=1),
    *gauge("VertexForgedStatement", 'vertex_alarms{alarm="unsigned_receipt"}', good=0, bad=1),
    *gauge("VertexKeystoreRestored", 'vertex_alarms{alarm="restored"}', good=0, bad=1),
    *gauge("VertexErasureOverdue", 'vertex_erasure_overdue{fact="memory"}', good=0, bad=1),
    *gauge("VertexRootKeyFault", "vertex_root_key_fault", good=0, bad=1),
    *gauge("VertexRootKeyUnrecoverable", "vertex_root_key_unrecoverable", good=0, bad=1),
    *gauge("VertexRootKeyLost", LOST, good=0, bad=1),
    quiet("VertexErasureOverdue", "while the root key is lost", {"vertex_erasure_overdue": "1x30", LOST: "1x30"}),
    quiet("VertexRootKeyFault", "while the root key is lost", {"vertex_root_key_fault": "1x30", LOST: "1x30"}),
    fires("VertexRootKeyFault", "while the root key is there", {"vertex_root_key_fault": "1x30", LOST: "0x30"}),
    *gauge("VertexNewShareMissing", 'vertex_alarms{alarm="share_missing"}', good=0, bad=1),
    *gauge("VertexNewHolderSilent", 'vertex_alarms{alarm="holder_silent"}', good=0, bad=1),
    *gauge("VertexNewPairStateMissing", 'vertex_alarms{alarm="pair_state_missing"}', good=0, bad=1),
    *gauge("VertexOldSharesLost", 'vertex_alarms{alarm="old_shares_lost"}', good=0, bad=1),
    *gauge("VertexShareMissing", 'vertex_keys_with_missing_shares{survives="0"}', good=0, bad=1, survives="0"),
    *gauge("VertexOwnShareMissing", "vertex_own_missing_shares", good=0, bad=1),
    *gauge("VertexSharesSuspended", "vertex_suspended_shares", good=0, bad=1),
    *gauge("VertexBackupOld", "vertex_backup_age_seconds", good=47 * HOUR, bad=49 * HOUR),
    *gauge("VertexCertificateExpires", EXPIRY, good=15 * DAY, bad=13 * DAY, certificate="own"),
    *gauge("VertexSiemLags", "vertex_siem_lag_seconds", good=300, bad=301),
    fires("VertexSiemRemoved", "if its gauge ends", {SIEM: "0x10 stale", DATABASE: "1x30"}),
    quiet("VertexSiemRemoved", "with a SIEM", {SIEM: "0x30", DATABASE: "1x30"}),
    quiet("VertexSiemRemoved", "if there never was one", {DATABASE: "1x30"}),
    quiet("VertexSiemRemoved", "if the database is down", {SIEM: "0x10 stale", DATABASE: "1x10 0x19"}),
    *counter("VertexEmergencyLogin", EMERGENCY, good=0, bad=1, result="emergency"),
    *new_series("VertexEmergencyLogin", EMERGENCY, bad=1, result="emergency"),
    *counter("VertexLoginsFail", BAD_LOGINS, good=8, bad=11, result="failed"),
    *counter("VertexAccessDenied", DENIED, good=15, bad=21),
    fires("RelayDown", "if no process answers", {RELAY_ONE: "0x30", RELAY_TWO: "0x30"}),
    fires("RelayDown", "if its target is gone", {RELAY_ONE: "1x10 stale"}),
    quiet("RelayDown", "while one process answers", {RELAY_ONE: "0x30", RELAY_TWO: "1x30"}),
    quiet("RelayDown", "where another company runs the relay", {"up": "1x30"}),
    *gauge("RelayNotReady", 'relay_ready{job="relay"}', good=1, bad=0),
    fires("RelayMemoryLow", "at 81 %", {USED: "81x30", MOST: "100x30"}),
    quiet("RelayMemoryLow", "at 79 %", {USED: "79x30", MOST: "100x30"}),
    quiet("RelayMemoryLow", "without a limit", {USED: "81x30"}),
    *counter("RelayRefusesCalls", LIMITED, good=8, bad=11, status="429"),
    quiet("RelayRefusesCalls", "for answered calls", {LIMITED.replace("429", "200"): "0+99x30"}),
]
