# Alert rules for Prometheus. List this file under rule_files, and scrape /metrics of each web machine as the job
# "quorate".
# The HELP lines in /metrics explain each metric, and each runbook_url names the manual's section on what to do.
groups:
  - name: quorate
    rules:
      - alert: QuorateDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The coordinator at {{ $labels.instance }} is not responding, or cannot reach Postgres.
          runbook_url: docs/operators/alerts.md#quoratedown
      - alert: QuorateCannotCommit
        expr: max without (check) (quorate_check_failed{check=~"database|migrations|audit|jobs"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The coordinator cannot write to its database, so nothing is signed. /readyz names the failed check.
          runbook_url: docs/operators/alerts.md#quoratecannotcommit
      - alert: QuorateRedisDown
        expr: quorate_check_failed{check="redis"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Redis is down or full. Signing continues more slowly, and all work that needs a worker waits.
          runbook_url: docs/operators/alerts.md#quorateredisdown
      - alert: QuorateSigningStuck
        expr: quorate_signing_oldest_seconds > 30
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A Sign request was approved {{ $value | humanizeDuration }} ago and is still not signed.
          runbook_url: docs/operators/alerts.md#quoratesigningstuck
      - alert: QuorateSigningSlow
        expr: quorate_signing_p90_seconds > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: At least one in ten signatures takes {{ $value | humanizeDuration }} or more after its approval.
          runbook_url: docs/operators/alerts.md#quoratesigningslow
      - alert: QuorateNoWorker
        expr: quorate_alive{part="worker"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No worker is running, so ceremonies do not start and webhooks are not delivered.
          runbook_url: docs/operators/alerts.md#quoratenoworker
      - alert: QuorateQueueWithoutWorker
        expr: quorate_alive{part=~"worker_.+"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The heartbeat {{ $labels.part }} is missing, so the jobs of that queue wait.
          runbook_url: docs/operators/alerts.md#quoratequeuewithoutworker
      - alert: QuorateJobFailing
        expr: increase(quorate_job_failures_total[15m]) > 3 or increase(quorate_job_failures_total{reason="overdue"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Steps of the job {{ $labels.kind }} are failing ({{ $labels.reason }}). Read the workers' logs.
          runbook_url: docs/operators/alerts.md#quoratejobfailing
      - alert: QuorateNoBeat
        expr: quorate_alive{part="beat"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The scheduler (beat) is not running, so requests do not expire and lost jobs are not retried.
          runbook_url: docs/operators/alerts.md#quoratenobeat
      - alert: QuorateNoSweep
        expr: quorate_alive{part="sweep"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The periodic sweep is not running, so requests do not expire and lost jobs are not retried.
          runbook_url: docs/operators/alerts.md#quoratenosweep
      - alert: QuorateJobsLate
        expr: quorate_job_oldest_due_seconds > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A job has been due for {{ $value | humanizeDuration }} and no worker is processing it.
          runbook_url: docs/operators/alerts.md#quoratejobslate
      - alert: QuorateRequestStuck
        expr: quorate_requests_open{state="Approved"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: An approved request has not started. The request's page shows what it is waiting for.
          runbook_url: docs/operators/alerts.md#quoraterequeststuck
      - alert: QuorateRequestFailed
        expr: delta(quorate_requests_day{state=~"Failed|Unsatisfiable"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A request has ended in the state {{ $labels.state }}. The request's page shows why and what to do.
          runbook_url: docs/operators/alerts.md#quoraterequestfailed
      - alert: QuorateNodeOffline
        expr: quorate_nodes{online="no"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} enrolled nodes ({{ $labels.kind }}) have been offline for 15 minutes."
          runbook_url: docs/operators/alerts.md#quoratenodeoffline
      - alert: QuorateVaultConflict
        expr: quorate_vaults_in_conflict > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The history of a vault has a conflict, which can stop its payments. See the vault's Overview tab.
          runbook_url: docs/operators/alerts.md#quoratevaultconflict
      - alert: QuorateKeyAtRisk
        expr: quorate_vaults_at_risk > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: One lost disk would cost the keys of {{ $value }} vaults that may hold money.
          runbook_url: docs/operators/alerts.md#quoratekeyatrisk
      - alert: QuorateKeyNotRecoverable
        expr: quorate_vaults{recoverable="no"} > 0
        for: 1d
        labels: {severity: critical}
        annotations:
          summary: The keys of {{ $value }} vaults cannot be recovered from the holders' backups.
          runbook_url: docs/operators/alerts.md#quoratekeynotrecoverable
      - alert: QuorateSharesWithoutBackup
        expr: quorate_shares_without_backup > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} active key shares have no backup."
          runbook_url: docs/operators/alerts.md#quorateshareswithoutbackup
      - alert: QuorateErasureOverdue
        expr: quorate_erasures_overdue > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Old key shares are still usable a week after their grace period. See the vault's Overview tab.
          runbook_url: docs/operators/alerts.md#quorateerasureoverdue
      - alert: QuorateDrillsOverdue
        expr: quorate_drills_overdue > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes have not passed a restore test for 90 days."
          runbook_url: docs/operators/alerts.md#quoratedrillsoverdue
      - alert: QuorateWebhooksLate
        expr: quorate_delivery_oldest_due_seconds > 120
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Webhook deliveries have been waiting for {{ $value | humanizeDuration }}.
          runbook_url: docs/operators/alerts.md#quoratewebhookslate
      - alert: QuorateWebhookDisabled
        expr: delta(quorate_webhook_endpoints{status="STATUS_INACTIVE"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A webhook endpoint has failed for three days and no longer receives events.
          runbook_url: docs/operators/alerts.md#quoratewebhookdisabled
      - alert: QuorateAuditAlarm
        expr: delta(quorate_audit_alarms[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: A node reports that the audit log was altered. Run `quorate manage audit verify`.
          runbook_url: docs/operators/alerts.md#quorateauditalarm
      - alert: QuorateAuditDelayed
        expr: quorate_audit_pending_oldest_seconds > 30
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Audit events are not being added to the hash chain. Check that a worker runs, and read its log.
          runbook_url: docs/operators/alerts.md#quorateauditdelayed
      - alert: QuorateAuditNotCountersigned
        expr: >-
          quorate_audit_rows > quorate_audit_countersigned_rows
          and changes(quorate_audit_countersigned_rows[30m]) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: No node has countersigned the audit log for an hour.
          runbook_url: docs/operators/alerts.md#quorateauditnotcountersigned
      # A large backlog is normal after an upgrade or a change of retention, as long as it shrinks.
      - alert: QuorateCompactionBehind
        expr: quorate_compaction_backlog_seconds > 3600 and delta(quorate_compaction_backlog_seconds[15m]) >= 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Old requests are not being compacted fast enough, so the database grows. Read the workers' logs.
          runbook_url: docs/operators/alerts.md#quoratecompactionbehind
      - alert: QuoratePruningBehind
        expr: quorate_pruning_backlog_seconds > 3600 and delta(quorate_pruning_backlog_seconds[15m]) >= 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Expired rows are not being deleted fast enough, so the database grows. Read the workers' logs.
          runbook_url: docs/operators/alerts.md#quoratepruningbehind
      - alert: QuorateSearchIndexBehind
        expr: quorate_search_backlog_seconds > 300 and delta(quorate_search_backlog_seconds[15m]) >= 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The search index is not catching up, so searches miss requests. Read the workers' logs.
          runbook_url: docs/operators/alerts.md#quoratesearchindexbehind
      - alert: QuorateTransferTrackingBehind
        expr: quorate_transfer_tracking_backlog_seconds > 120
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The transfers of a chain are broadcast and tracked late. Check the workers and the RPC providers.
          runbook_url: docs/operators/alerts.md#quoratetransfertrackingbehind
      - alert: QuorateUpgradeUnfinished
        expr: quorate_upgrade_unfinished > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: New features are off. When all processes are upgraded, run `quorate manage upgrade finish`.
          runbook_url: docs/operators/alerts.md#quorateupgradeunfinished
      - alert: QuorateDepositScanBehind
        expr: quorate_deposit_scan_delay_seconds > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Deposits on a chain are reported late. A vault's Receive tab shows the reason.
          runbook_url: docs/operators/alerts.md#quoratedepositscanbehind
      - alert: QuorateDepositHeld
        expr: quorate_deposits_held > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A deposit cannot be confirmed. An administrator decides on the vault's Receive tab.
          runbook_url: docs/operators/alerts.md#quoratedepositheld
      - alert: QuorateTracesMissing
        expr: quorate_deposit_scan_untraced_blocks > min_over_time(quorate_deposit_scan_untraced_blocks[1d])
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The RPC provider gave no traces of some blocks, so payments from contracts may be missing.
          runbook_url: docs/operators/alerts.md#quoratetracesmissing
      - alert: QuorateBalanceUnattributed
        expr: quorate_balance_changes_unattributed > min_over_time(quorate_balance_changes_unattributed[1d])
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A balance changed, and no deposit or payment was found. See the vault's Receive tab.
          runbook_url: docs/operators/alerts.md#quoratebalanceunattributed
      - alert: QuorateBitcoinHalted
        expr: quorate_bitcoin_halted > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A reorganisation has removed a final Bitcoin block. Deposits and transfers have stopped.
          runbook_url: docs/operators/alerts.md#quoratebitcoinhalted
      - alert: QuorateBitcoinDeepReorg
        expr: quorate_bitcoin_deep_reorg > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A reorganisation has replaced final Bitcoin blocks without recorded transactions. The scan goes on.
          runbook_url: docs/operators/alerts.md#quoratebitcoindeepreorg
      - alert: QuorateBitcoinScanBehind
        expr: quorate_bitcoin_scan_delay_seconds > 600 or quorate_bitcoin_block_age_seconds > 10800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The Bitcoin scan or its RPC provider is behind, so deposits are reported late.
          runbook_url: docs/operators/alerts.md#quoratebitcoinscanbehind
      - alert: QuorateAllocationStopped
        expr: quorate_vaults_allocation_stopped > 0 or quorate_bitcoin_allocation_stopped > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No deposit address is allocated since a restore or a move. See `quorate manage address_allocation`.
          runbook_url: docs/operators/alerts.md#quorateallocationstopped
      - alert: QuorateVaultRestored
        expr: quorate_vaults_restored > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Transfers wait for the nodes after a restore. See `quorate manage restored status`.
          runbook_url: docs/operators/alerts.md#quoratevaultrestored
      - alert: QuorateAccessGateClosed
        expr: quorate_access_gate_closed == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The APIs and the console respond with HTTP 503. See `quorate manage restored access`.
          runbook_url: docs/operators/alerts.md#quorateaccessgateclosed
      - alert: QuorateRestartUnconfirmed
        expr: quorate_vaults_restarted > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Vaults wait for a node after a restart of the database. See `quorate manage restored status`.
          runbook_url: docs/operators/alerts.md#quoraterestartunconfirmed
      - alert: QuorateDatabaseBackupOld
        expr: quorate_database_backup_age_seconds > 30 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The database has had no backup for {{ $value | humanizeDuration }}.
          runbook_url: docs/operators/alerts.md#quoratedatabasebackupold
      - alert: QuorateTransferHeld
        expr: quorate_transfers_held > 0 or quorate_bitcoin_transfers_held > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Transfers must be resumed or cancelled after a restore. See the vault's Overview tab.
          runbook_url: docs/operators/alerts.md#quoratetransferheld
      - alert: QuorateTransferStuck
        expr: quorate_transfers_stuck > 0 or quorate_bitcoin_transfers_stuck > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A signed transfer is not being mined. Its page shows the reason, and can speed it up or cancel it.
          runbook_url: docs/operators/alerts.md#quoratetransferstuck
      - alert: QuorateTransferUnsettled
        expr: quorate_transfers_unsettled > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A mined transfer has no evidence of whether it paid. An administrator can settle it on its page.
          runbook_url: docs/operators/alerts.md#quoratetransferunsettled
      - alert: QuorateTransferNotFinal
        expr: quorate_transfers_not_final > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A mined transfer is not becoming final. Check the finality of the chain and its RPC providers.
          runbook_url: docs/operators/alerts.md#quoratetransfernotfinal
      - alert: QuorateRpcProviderFailing
        expr: quorate_accounts_provider_failing > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The RPC providers of a chain are failing, so its transfers are neither broadcast nor tracked.
          runbook_url: docs/operators/alerts.md#quoraterpcproviderfailing
      - alert: QuorateWalletSecondStore
        expr: quorate_wallet_second_store_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A wallet signer has no working second store, so one lost disk could lose wallets.
          runbook_url: docs/operators/alerts.md#quoratewalletsecondstore
      - alert: QuorateWalletBackupCopies
        expr: quorate_wallet_backups_without_second_copy > 0
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: Users' backup files have no second copy, so a restore of the coordinator could lose wallets.
          runbook_url: docs/operators/alerts.md#quoratewalletbackupcopies
