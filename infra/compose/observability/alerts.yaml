# Set the external label `quorate_repository` to the address of your copy of this repository, with a slash at its end.
# Then each alert links to its section of the manual.
groups:
  - name: quorate
    rules:
      - alert: QuorateWithoutLeader
        # Members that run add the label `command`. A member that is cut off has it too, so it counts only if nobody has a leader.
        # The side of a split brain that has stopped serving needs another command, which QuorateSplitBrain gives.
        expr: >-
          (
          max by (job, command) (quorate_quorum_lost) and on (job) max by (job) (etcd_server_has_leader) == 0
          or on (job) max by (job) (etcd_server_has_leader) == 0
          )
          unless on (job) quorate_split_brain == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratewithoutleader"
          summary: "Quorum loss: the cluster has no leader, so writes fail."
          description: >-
            Start the brokers and the members that still have their data, or repair the network: that loses nothing.
            If a majority of the voters is lost for good,
            {{ if $labels.command }}run `{{ $labels.command }}` at a surviving member. It shows what is lost, and asks first.
            {{- else }}start any member that is left. Then `quorate doctor` gives the command that recovers the cluster.{{ end }}
      - alert: QuorateSplitBrain
        expr: max by (job) (quorate_split_brain) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratesplitbrain"
          summary: "Split brain: after a recovery or a failover, the old and the new cluster each have writes that the other lacks."
          description: Run `quorate recover --keep` on a machine of the side that you want to keep. It shows what the other side loses, and asks first.
      - alert: QuorateVotersMissing
        expr: max by (job) (quorate_voters_missing) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratevotersmissing"
          summary: "The cluster has fewer voters than before its recovery, so new writes may be on one disk only."
          description: Start the other members, or add new ones. If the cluster is to stay this small, `quorate doctor` gives the command for that.
      - alert: QuorateMemberDown
        # The other members tell it, so it also fires when service discovery has dropped the member.
        expr: max by (To, member) (quorate_peer_up) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratememberdown"
          summary: "The member {{ $labels.member }} ({{ $labels.To }}) is down, or no other member can reach it."
      - alert: QuorateStandbyLags
        expr: max by (To, member) (quorate_standby_lag_seconds) > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratestandbylags"
          summary: "Replication lag: the standby {{ $labels.member }} is {{ $value | humanizeDuration }} behind."
      - alert: QuorateHalfServesAlone
        expr: quorate_witness_claimed == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratehalfservesalone"
          summary: "{{ $labels.instance }} reports degraded mode: only half of the voters serve. New writes may be on one disk."
      - alert: QuorateWitnessUnavailable
        expr: quorate_witness_available == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratewitnessunavailable"
          summary: "{{ $labels.instance }} can't use the witness, so losing half of the voters loses quorum."
      - alert: QuorateWritesQuarantined
        expr: quorate_writes_quarantined == 1
        labels: { severity: critical }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratewritesquarantined"
          summary: "{{ $labels.instance }} has quarantined acknowledged writes that the cluster lacks."
      - alert: QuorateGatewayDown
        expr: up{job="quorate"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quorategatewaydown"
          summary: "{{ $labels.instance }} does not answer."
      - alert: QuorateLeaderChanges
        expr: max(increase(etcd_server_leader_changes_seen_total[15m])) > 4
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quorateleaderchanges"
          summary: The leader changes frequently. Check the members' disk latency and network.
      - alert: QuorateAlarm
        expr: max by (server_id, alarm_type) (etcd_debugging_server_alarms) == 1
        labels: { severity: critical }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratealarm"
          summary: "The alarm {{ $labels.alarm_type }} is active on member {{ $labels.server_id }}."
      - alert: QuorateEntryHeld
        expr: max by (instance) (quorate_held_entry) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quorateentryheld"
          summary: "The member of {{ $labels.instance }} is stuck at a Raft log entry that it can't apply."
          description: Its log names the entry and the reason.
      - alert: QuorateRequestsVoided
        expr: increase(quorate_voided_requests_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoraterequestsvoided"
          summary: No member could apply a request, and it changed nothing.
          description: The members' logs name the request. Please report it.
      - alert: QuorateNearlyFull
        expr: etcd_mvcc_db_total_size_in_use_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratenearlyfull"
          summary: "{{ $labels.instance }} has used more than 80% of its storage quota."
          description: Compact the history, delete keys, or raise --quota-backend-bytes on all members.
      - alert: QuorateQuotaNearlyUsed
        # A client may well use all of its rate.
        expr: max by (resource) (quorate_quota_fullest_ratio{resource!~".*-rate"}) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratequotanearlyused"
          summary: "A prefix or user has used {{ $value | humanizePercentage }} of its quota on {{ $labels.resource }}."
          description: "`quorate doctor` names it."
      - alert: QuorateQueueHasDeadJobs
        expr: max(quorate_queues_dead_jobs) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratequeuehasdeadjobs"
          summary: "Work queues have {{ $value }} dead jobs."
          description: "`quorate queue list` names the queues, and `quorate queue dead` tells why."
      - alert: QuorateQueueWaits
        expr: max(quorate_queues_oldest_job_seconds) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratequeuewaits"
          summary: "A job has waited {{ $value | humanizeDuration }} for a worker."
          description: "`quorate doctor` names the queue."
      - alert: QuorateDiskFull
        expr: quorate_disk_free_bytes < clamp_max(0.1 * quorate_disk_size_bytes, 16 * 2 ^ 30)
        for: 1m
        labels: { severity: critical }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratediskfull"
          summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free."
      - alert: QuorateDiskSlow
        expr: histogram_quantile(0.5, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.025
        for: 5m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratediskslow"
          summary: "The disk of {{ $labels.instance }} is slow: its p50 fsync latency is {{ $value | humanizeDuration }}."
      - alert: QuorateCertificateExpires
        # QuorateCredentialExpires judges the certificate for the brokers by its lifetime.
        expr: >-
          quorate_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          unless on (instance, flag) label_replace(quorate_credential_expiry_timestamp_seconds, "flag", "$1", "source", "(.*)")
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratecertificateexpires"
          summary: "The certificate of {{ $labels.flag }} on {{ $labels.instance }} expires in less than two weeks."
      - alert: QuorateCredentialExpires
        expr: quorate_credential_renew_by_timestamp_seconds < time()
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratecredentialexpires"
          summary: "The credential of {{ $labels.source }} on {{ $labels.instance }} was not renewed in time."
      - alert: QuorateWatcherLags
        expr: quorate_watch_lag_revisions > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratewatcherlags"
          summary: "A watch client of {{ $labels.instance }} is {{ $value }} revisions behind."
      - alert: QuorateWritesFail
        expr: sum by (instance) (rate(etcd_server_proposals_failed_total[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratewritesfail"
          summary: "Writes through {{ $labels.instance }} get no answer."
      - alert: QuorateBackupLate
        # An agent without a broker counts only if no other agent makes the backups.
        expr: max(quorate_backup_late) > sum(quorate_backup_active * (1 - quorate_backup_late))
        for: 5m
        labels: { severity: critical }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratebackuplate"
          summary: A backup is overdue.
          description: "`quorate backup status` says what the last attempt failed with."
      - alert: QuorateBackupBehind
        # An agent without a broker counts only if no other agent is up to date.
        expr: min(quorate_backup_lag_seconds and quorate_backup_continuous == 1) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratebackupbehind"
          summary: The continuous backup lags, so the RPO is more than a minute.
          description: "A restore would lose the newest writes. `quorate backup status` says why."
      - alert: QuorateBackupUnconfirmed
        # A reason counts for five more minutes while backups stay unconfirmed. Otherwise changing reasons would restart the wait forever.
        # An agent without a broker counts only if no active agent is confirmed.
        expr: >-
          max by (reason) (max_over_time(quorate_backup_unconfirmed[5m])) == 1
          and on () max(quorate_backup_unconfirmed) == 1
          unless on () (quorate_backup_active == 1 unless on (instance) quorate_backup_unconfirmed == 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratebackupunconfirmed"
          summary: "Backups are unconfirmed ({{ $labels.reason }}), so a restore may lose writes."
          description: >-
            {{ if eq $labels.reason "no-member" }}No member answers the agent.
            {{- else if eq $labels.reason "no-leader" }}No member that answers the agent has a leader.
            {{- else if eq $labels.reason "chain" }}The newest backup, or one that it depends on, can't be used.
            {{- else }}The agent can't use its target.{{ end }}
            `quorate backup status` has the details.
      - alert: QuorateBackupWithoutAgent
        expr: sum(quorate_backup_active) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratebackupwithoutagent"
          summary: Backup agents run, but none of them makes backups.
          description: They can't elect an active agent, or the cluster does not answer.
      - alert: QuorateBackupFails
        expr: sum(increase(quorate_backup_runs_total{outcome="failed"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratebackupfails"
          summary: A backup failed within the last hour.
      - alert: QuorateBackupNotRestorable
        expr: sum(increase(quorate_backup_verifications_total{outcome="failed"}[1d])) > 0
        labels: { severity: critical }
        annotations:
          runbook_url: "{{ $externalLabels.quorate_repository }}docs/troubleshooting/alerts.md#quoratebackupnotrestorable"
          summary: A backup failed verification. It could not be restored, or its data differ from the cluster's.
