# Alert rules for Prometheus. List this file under rule_files, and scrape /metrics of one web process as the job
# "quorate".
# The HELP lines in /metrics explain each metric, and docs/operators/failures.md explains what to do.
groups:
  - name: quorate
    rules:
      - alert: QuorateDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The site does not answer.
      - alert: QuorateNoWorker
        expr: quorate_alive{part="worker"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No worker lives, so no ceremony starts and no webhook is delivered.
      - alert: QuorateNoBeat
        expr: quorate_alive{part="beat"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Beat is missing, so nothing expires and lost work is not found again.
      - alert: QuorateNoSweep
        expr: quorate_alive{part="sweep"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Nobody looks for what is due, so nothing expires and lost work is not found again.
      - alert: QuorateJobsLate
        expr: quorate_job_oldest_due_seconds > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A job has been due for {{ $value | humanizeDuration }} and nobody works on it.
      - alert: QuorateRequestStuck
        expr: quorate_requests_open{state="Approved"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A request that is approved does not start. Its page says what it waits for.
      - alert: QuorateRequestFailed
        expr: delta(quorate_requests_day{state=~"Failed|Unsatisfiable"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A request has ended as {{ $labels.state }}. Its page says why and what to do.
      - alert: QuorateNodeOffline
        expr: quorate_nodes{online="no"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} enrolled nodes ({{ $labels.kind }}) have not called for 15 minutes."
      - alert: QuorateKeyNotRecoverable
        expr: quorate_vaults{recoverable="no"} > 0
        for: 1d
        labels: {severity: critical}
        annotations:
          summary: The holders' backups would not give the keys of {{ $value }} vaults back.
      - alert: QuorateSharesWithoutBackup
        expr: quorate_shares_without_backup > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} shares in use are in no backup."
      - alert: QuorateDrillsOverdue
        expr: quorate_drills_overdue > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes have proved no backup for 90 days."
      - alert: QuorateWebhooksLate
        expr: quorate_delivery_oldest_due_seconds > 120
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Webhook deliveries wait for {{ $value | humanizeDuration }}.
      - alert: QuorateWebhookDisabled
        expr: delta(quorate_webhook_endpoints{status="STATUS_INACTIVE"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A webhook endpoint has failed for three days and gets no more events.
      - alert: QuorateAuditAlarm
        expr: delta(quorate_audit_alarms[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: A node says that the audit log was changed. Run `audit verify`.
      - alert: QuorateAuditNotCountersigned
        expr: >-
          quorate_audit_rows > quorate_audit_countersigned_rows
          and changes(quorate_audit_countersigned_rows[30m]) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: No node has countersigned the audit log for an hour.
