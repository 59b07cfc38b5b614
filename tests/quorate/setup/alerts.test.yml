# promtool test rules: which value a metric must have, and for how long, before an alert fires.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'quorate_alive{part="worker_chains"}', values: "1 1 0x10"}
      - {series: 'quorate_job_failures_total{kind="bitcoin",reason="overdue"}', values: "0x3 1x8"}
      - {series: 'quorate_job_failures_total{kind="bitcoin",reason="error"}', values: "0x3 1x8"}
    alert_rule_test:
      - alertname: QuorateQueueWithoutWorker
        eval_time: 4m
        exp_alerts:
          - exp_labels: {part: worker_chains, severity: critical}
            exp_annotations:
              summary: "The heartbeat worker_chains is missing, so the jobs of that queue wait."
              runbook_url: docs/operators/alerts.md#quoratequeuewithoutworker
      - alertname: QuorateJobFailing
        eval_time: 8m
        exp_alerts:
          - exp_labels: {kind: bitcoin, reason: overdue, severity: warning}
            exp_annotations:
              summary: "Steps of the job bitcoin are failing (overdue). Read the workers' logs."
              runbook_url: docs/operators/alerts.md#quoratejobfailing
  - interval: 1m
    input_series:
      - {series: 'quorate_alive{part="worker"}', values: "1 1 0x10"}
      - {series: 'quorate_alive{part="beat"}', values: "1x12"}
      - {series: 'quorate_alive{part="sweep"}', values: "1x3 0x9"}
      - {series: quorate_job_oldest_due_seconds, values: "0 0 120x10"}
      - {series: 'quorate_requests_day{state="Failed"}', values: "3x5 4x6"}
      - {series: quorate_audit_pending_oldest_seconds, values: "1 0 40 2 60+60x5"}
      - {series: quorate_audit_rows, values: "100+1x120"}
      - {series: quorate_audit_countersigned_rows, values: "100+1x20 120x100"}
    alert_rule_test:
      - {alertname: QuorateNoWorker, eval_time: 1m, exp_alerts: []}
      - alertname: QuorateNoWorker
        eval_time: 4m
        exp_alerts:
          - exp_labels: {part: worker, severity: critical}
            exp_annotations:
              summary: "No worker is running, so ceremonies do not start and webhooks are not delivered."
              runbook_url: docs/operators/alerts.md#quoratenoworker
      - {alertname: QuorateNoBeat, eval_time: 12m, exp_alerts: []}
      - {alertname: QuorateNoSweep, eval_time: 3m, exp_alerts: []}
      - alertname: QuorateNoSweep
        eval_time: 8m
        exp_alerts:
          - exp_labels: {part: sweep, severity: critical}
            exp_annotations:
              summary: The periodic sweep is not running, so requests do not expire and lost jobs are not retried.
              runbook_url: docs/operators/alerts.md#quoratenosweep
      - alertname: QuorateJobsLate
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: A job has been due for 2m 0s and no worker is processing it.
              runbook_url: docs/operators/alerts.md#quoratejobslate
      - {alertname: QuorateRequestFailed, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateRequestFailed
        eval_time: 8m
        exp_alerts:
          - exp_labels: {state: Failed, severity: warning}
            exp_annotations:
              summary: A request has ended in the state Failed. The request's page shows why and what to do.
              runbook_url: docs/operators/alerts.md#quoraterequestfailed
      - {alertname: QuorateAuditDelayed, eval_time: 5m, exp_alerts: []}
      - alertname: QuorateAuditDelayed
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Audit events are not being added to the hash chain. Check that a worker runs, and read its log.
              runbook_url: docs/operators/alerts.md#quorateauditdelayed
      - {alertname: QuorateAuditNotCountersigned, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateAuditNotCountersigned
        eval_time: 110m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: No node has countersigned the audit log for an hour.
              runbook_url: docs/operators/alerts.md#quorateauditnotcountersigned
  - interval: 1m
    input_series:
      - {series: 'quorate_transfers_stuck{chain_id="1"}', values: "0 1x10"}
      - {series: 'quorate_transfers_unsettled{chain_id="1"}', values: "0 1x10"}
      - {series: 'quorate_transfers_not_final{chain_id="1"}', values: "0 1x10"}
    alert_rule_test:
      - {alertname: QuorateTransferUnsettled, eval_time: 3m, exp_alerts: []}
      - alertname: QuorateTransferUnsettled
        eval_time: 8m
        exp_alerts:
          - exp_labels: {chain_id: "1", severity: warning}
            exp_annotations:
              summary: A mined transfer has no evidence of whether it paid. An administrator can settle it on its page.
              runbook_url: docs/operators/alerts.md#quoratetransferunsettled
      - {alertname: QuorateTransferNotFinal, eval_time: 3m, exp_alerts: []}
      - alertname: QuorateTransferNotFinal
        eval_time: 8m
        exp_alerts:
          - exp_labels: {chain_id: "1", severity: warning}
            exp_annotations:
              summary: A mined transfer is not becoming final. Check the finality of the chain and its RPC providers.
              runbook_url: docs/operators/alerts.md#quoratetransfernotfinal
      - {alertname: QuorateTransferStuck, eval_time: 3m, exp_alerts: []}
      - alertname: QuorateTransferStuck
        eval_time: 8m
        exp_alerts:
          - exp_labels: {chain_id: "1", severity: warning}
            exp_annotations:
              summary: A signed transfer is not being mined. Its page shows the reason, and can speed it up or cancel it.
              runbook_url: docs/operators/alerts.md#quoratetransferstuck
  - interval: 1m
    input_series:
      - {series: quorate_signing_oldest_seconds, values: "0 45 0 1 60 120 180"}
      - {series: quorate_signing_p90_seconds, values: "0.2 0.2 0.2 70x3"}
      - {series: 'quorate_check_failed{check="redis"}', values: "0 1 1 1 0 0 0"}
      - {series: 'quorate_check_failed{check="audit"}', values: "0 0 0 0 1 1 1"}
      - {series: 'quorate_check_failed{check="database"}', values: "0x6"}
    alert_rule_test:
      - {alertname: QuorateSigningStuck, eval_time: 2m, exp_alerts: []}
      - alertname: QuorateSigningStuck
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: A Sign request was approved 2m 0s ago and is still not signed.
              runbook_url: docs/operators/alerts.md#quoratesigningstuck
      - {alertname: QuorateSigningSlow, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateSigningSlow
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: At least one in ten signatures takes 1m 10s or more after its approval.
              runbook_url: docs/operators/alerts.md#quoratesigningslow
      - {alertname: QuorateCannotCommit, eval_time: 3m, exp_alerts: []}
      - alertname: QuorateRedisDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {check: redis, severity: critical}
            exp_annotations:
              summary: Redis is down or full. Signing continues more slowly, and all work that needs a worker waits.
              runbook_url: docs/operators/alerts.md#quorateredisdown
      - alertname: QuorateCannotCommit
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The coordinator cannot write to its database, so nothing is signed. /readyz names the failed check.
              runbook_url: docs/operators/alerts.md#quoratecannotcommit
  - interval: 1m
    input_series:
      - {series: 'quorate_compaction_backlog_seconds{instance="stuck"}', values: "4000+60x70"}
      - {series: 'quorate_compaction_backlog_seconds{instance="healthy"}', values: "5x70"}
      - {series: 'quorate_compaction_backlog_seconds{instance="shrinking"}', values: "90000-600x70"}
    alert_rule_test:
      - {alertname: QuorateCompactionBehind, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateCompactionBehind
        eval_time: 65m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: Old requests are not being compacted fast enough, so the database grows. Read the workers' logs.
              runbook_url: docs/operators/alerts.md#quoratecompactionbehind
  - interval: 1m
    input_series:
      - {series: 'quorate_pruning_backlog_seconds{instance="stuck"}', values: "4000+60x70"}
      - {series: 'quorate_pruning_backlog_seconds{instance="healthy"}', values: "5x70"}
      - {series: 'quorate_pruning_backlog_seconds{instance="shrinking"}', values: "90000-600x70"}
    alert_rule_test:
      - {alertname: QuoratePruningBehind, eval_time: 4m, exp_alerts: []}
      - alertname: QuoratePruningBehind
        eval_time: 65m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: Expired rows are not being deleted fast enough, so the database grows. Read the workers' logs.
              runbook_url: docs/operators/alerts.md#quoratepruningbehind
  - interval: 1m
    input_series:
      - {series: 'quorate_search_backlog_seconds{instance="stuck"}', values: "4000+60x70"}
      - {series: 'quorate_search_backlog_seconds{instance="healthy"}', values: "5x70"}
      - {series: 'quorate_search_backlog_seconds{instance="shrinking"}', values: "90000-600x70"}
    alert_rule_test:
      - {alertname: QuorateSearchIndexBehind, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateSearchIndexBehind
        eval_time: 65m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: The search index is not catching up, so searches miss requests. Read the workers' logs.
              runbook_url: docs/operators/alerts.md#quoratesearchindexbehind
  - interval: 1m
    input_series:
      - {series: 'quorate_transfer_tracking_backlog_seconds{instance="stuck"}', values: "4000+60x70"}
      - {series: 'quorate_transfer_tracking_backlog_seconds{instance="healthy"}', values: "5x70"}
    alert_rule_test:
      - {alertname: QuorateTransferTrackingBehind, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateTransferTrackingBehind
        eval_time: 65m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: The transfers of a chain are broadcast and tracked late. Check the workers and the RPC providers.
              runbook_url: docs/operators/alerts.md#quoratetransfertrackingbehind
  - interval: 1m
    input_series:
      - {series: 'quorate_upgrade_unfinished{instance="stuck"}', values: "1x70"}
      - {series: 'quorate_upgrade_unfinished{instance="healthy"}', values: "0x70"}
    alert_rule_test:
      - {alertname: QuorateUpgradeUnfinished, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateUpgradeUnfinished
        eval_time: 65m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: New features are off. When all processes are upgraded, run `quorate manage upgrade finish`.
              runbook_url: docs/operators/alerts.md#quorateupgradeunfinished
  - interval: 1m
    input_series:
      - {series: 'quorate_deposit_scan_delay_seconds{instance="stuck"}', values: "4000+60x70"}
      - {series: 'quorate_deposit_scan_delay_seconds{instance="healthy"}', values: "12x70"}
    alert_rule_test:
      - alertname: QuorateDepositScanBehind
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: Deposits on a chain are reported late. A vault's Receive tab shows the reason.
              runbook_url: docs/operators/alerts.md#quoratedepositscanbehind
  - interval: 1m
    input_series:
      - {series: 'quorate_vaults_in_conflict{instance="stuck"}', values: "1x70"}
      - {series: 'quorate_vaults_in_conflict{instance="healthy"}', values: "0x70"}
    alert_rule_test:
      - alertname: QuorateVaultConflict
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: critical}
            exp_annotations:
              summary: The history of a vault has a conflict, which can stop its payments. See the vault's Overview tab.
              runbook_url: docs/operators/alerts.md#quoratevaultconflict
  - interval: 1m
    input_series:
      - {series: 'quorate_erasures_overdue{instance="stuck"}', values: "1x70"}
      - {series: 'quorate_erasures_overdue{instance="healthy"}', values: "0x70"}
    alert_rule_test:
      - alertname: QuorateErasureOverdue
        eval_time: 61m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: Old key shares are still usable a week after their grace period. See the vault's Overview tab.
              runbook_url: docs/operators/alerts.md#quorateerasureoverdue
  - interval: 1m
    input_series:
      - {series: 'quorate_vaults_allocation_stopped{instance="stuck"}', values: "1x70"}
      - {series: 'quorate_vaults_allocation_stopped{instance="healthy"}', values: "0x70"}
    alert_rule_test:
      - alertname: QuorateAllocationStopped
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: No deposit address is allocated since a restore or a move. See `quorate manage address_allocation`.
              runbook_url: docs/operators/alerts.md#quorateallocationstopped
  - interval: 1m
    input_series:
      - {series: 'quorate_balance_changes_unattributed{instance="stuck"}', values: "5 6x70"}
      - {series: 'quorate_balance_changes_unattributed{instance="healthy"}', values: "5 6 5x70"}
    alert_rule_test:
      - alertname: QuorateBalanceUnattributed
        eval_time: 17m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: A balance changed, and no deposit or payment was found. See the vault's Receive tab.
              runbook_url: docs/operators/alerts.md#quoratebalanceunattributed
  - interval: 1m
    input_series:
      - {series: 'quorate_deposits_held{instance="stuck"}', values: "1x70"}
      - {series: 'quorate_deposits_held{instance="healthy"}', values: "0x70"}
    alert_rule_test:
      - alertname: QuorateDepositHeld
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: A deposit cannot be confirmed. An administrator decides on the vault's Receive tab.
              runbook_url: docs/operators/alerts.md#quoratedepositheld
  - interval: 1m
    input_series:
      - {series: 'quorate_deposit_scan_untraced_blocks{instance="stuck"}', values: "5 6x70"}
      - {series: 'quorate_deposit_scan_untraced_blocks{instance="healthy"}', values: "5x70"}
    alert_rule_test:
      - alertname: QuorateTracesMissing
        eval_time: 32m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: The RPC provider gave no traces of some blocks, so payments from contracts may be missing.
              runbook_url: docs/operators/alerts.md#quoratetracesmissing
  - interval: 1m
    input_series:
      - {series: 'quorate_vaults_restored{instance="stuck"}', values: "1x70"}
      - {series: 'quorate_vaults_restored{instance="healthy"}', values: "0x70"}
    alert_rule_test:
      - alertname: QuorateVaultRestored
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: Transfers wait for the nodes after a restore. See `quorate manage restored status`.
              runbook_url: docs/operators/alerts.md#quoratevaultrestored
  - interval: 1m
    input_series:
      - {series: 'quorate_access_gate_closed{instance="stuck"}', values: "1x70"}
      - {series: 'quorate_access_gate_closed{instance="healthy"}', values: "0x70"}
    alert_rule_test:
      - alertname: QuorateAccessGateClosed
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: critical}
            exp_annotations:
              summary: The APIs and the console respond with HTTP 503. See `quorate manage restored access`.
              runbook_url: docs/operators/alerts.md#quorateaccessgateclosed
  - interval: 1m
    input_series:
      - {series: 'quorate_vaults_restarted{instance="stuck"}', values: "1x70"}
      - {series: 'quorate_vaults_restarted{instance="healthy"}', values: "0x70"}
    alert_rule_test:
      - alertname: QuorateRestartUnconfirmed
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: Vaults wait for a node after a restart of the database. See `quorate manage restored status`.
              runbook_url: docs/operators/alerts.md#quoraterestartunconfirmed
  - interval: 1m
    input_series:
      - {series: 'quorate_database_backup_age_seconds{instance="stuck"}', values: "172800x70"}
      - {series: 'quorate_database_backup_age_seconds{instance="healthy"}', values: "90000x70"}
    alert_rule_test:
      - alertname: QuorateDatabaseBackupOld
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: The database has had no backup for 2d 0h 0m 0s.
              runbook_url: docs/operators/alerts.md#quoratedatabasebackupold
  - interval: 1m
    input_series:
      - {series: 'quorate_transfers_held{instance="stuck"}', values: "1x70"}
      - {series: 'quorate_transfers_held{instance="healthy"}', values: "0x70"}
    alert_rule_test:
      - alertname: QuorateTransferHeld
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: stuck, severity: warning}
            exp_annotations:
              summary: Transfers must be resumed or cancelled after a restore. See the vault's Overview tab.
              runbook_url: docs/operators/alerts.md#quoratetransferheld
  - interval: 1m
    input_series:
      - {series: quorate_wallet_second_store_failing, values: "0 1x10"}
    alert_rule_test:
      - {alertname: QuorateWalletSecondStore, eval_time: 3m, exp_alerts: []}
      - alertname: QuorateWalletSecondStore
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: A wallet signer has no working second store, so one lost disk could lose wallets.
              runbook_url: docs/operators/alerts.md#quoratewalletsecondstore
  - interval: 1m
    input_series:
      - {series: quorate_wallet_backups_without_second_copy, values: "0 2x300"}
    alert_rule_test:
      - {alertname: QuorateWalletBackupCopies, eval_time: 2h, exp_alerts: []}
      - alertname: QuorateWalletBackupCopies
        eval_time: 5h
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Users' backup files have no second copy, so a restore of the coordinator could lose wallets.
              runbook_url: docs/operators/alerts.md#quoratewalletbackupcopies
  - interval: 1m
    input_series:
      - {series: 'quorate_bitcoin_halted{network="btc"}', values: "1x10"}
      - {series: 'quorate_bitcoin_halted{network="btc-signet"}', values: "0x10"}
    alert_rule_test:
      - alertname: QuorateBitcoinHalted
        eval_time: 6m
        exp_alerts:
          - exp_labels: {network: btc, severity: critical}
            exp_annotations:
              summary: A reorganisation has removed a final Bitcoin block. Deposits and transfers have stopped.
              runbook_url: docs/operators/alerts.md#quoratebitcoinhalted
  - interval: 1m
    input_series:
      - {series: 'quorate_bitcoin_deep_reorg{network="btc"}', values: "1x10"}
      - {series: 'quorate_bitcoin_deep_reorg{network="btc-signet"}', values: "0x10"}
    alert_rule_test:
      - alertname: QuorateBitcoinDeepReorg
        eval_time: 6m
        exp_alerts:
          - exp_labels: {network: btc, severity: warning}
            exp_annotations:
              summary: A reorganisation has replaced final Bitcoin blocks without recorded transactions. The scan goes on.
              runbook_url: docs/operators/alerts.md#quoratebitcoindeepreorg
  - interval: 1m
    input_series:
      - {series: 'quorate_bitcoin_scan_delay_seconds{network="btc"}', values: "700x10"}
      - {series: 'quorate_bitcoin_scan_delay_seconds{network="btc-signet"}', values: "0x10"}
    alert_rule_test:
      - alertname: QuorateBitcoinScanBehind
        eval_time: 6m
        exp_alerts:
          - exp_labels: {network: btc, severity: warning}
            exp_annotations:
              summary: The Bitcoin scan or its RPC provider is behind, so deposits are reported late.
              runbook_url: docs/operators/alerts.md#quoratebitcoinscanbehind
