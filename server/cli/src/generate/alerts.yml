# Alert rules for Corelog. Name this file under `rule_files` in prometheus.yml.
groups:
  - name: corelog
    rules:
      - alert: CorelogDown
        expr: up == 0 and on (job, instance) last_over_time(corelog_info[1d])
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot be scraped'
          description: 'See whether it runs, and what `corelog status` says.'

      - alert: CorelogCheckFailing
        expr: corelog_check_failing == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The check "{{ $labels.check }}" of {{ $labels.instance }} fails'
          description: '`corelog status` has the reason and the remedy.'

      - alert: CorelogDamagedBatch
        expr: increase(corelog_damaged_batches_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has found a damaged batch'
          description: 'Its log names the file. See `dmesg` for the disk.'

      - alert: CorelogFault
        expr: corelog_findings{severity="fault"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} reports {{ $labels.kind }}'
          description: '`corelog cluster status` has the details and the remedy.'

      - alert: CorelogReplicaRepaired
        expr: increase(corelog_repairs_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has repaired a replica'
          description: 'See `dmesg`, and replace the disk if repairs recur.'

      - alert: CorelogFilesSalvaged
        expr: corelog_findings{kind="files_salvaged"} > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has started with damaged files'
          description: 'Check the disk, and remove the files that `corelog cluster status` names.'

      - alert: CorelogUnconfirmedElection
        expr: increase(corelog_unconfirmed_elections_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has elected a replica without comparing logs'
          description: 'Start the other replicas, and run `corelog cluster status`.'

      - alert: CorelogAutopilotPaused
        expr: >-
          corelog_autopilot_mode{mode="on"} == 0
          and on (job, instance) kafka_controller_kafkacontroller_fencedbrokercount > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'A broker is fenced, and the autopilot will not rebuild its replicas'
          description: 'Start or decommission it, or run `corelog cluster autopilot resume`.'

      - alert: CorelogPartitionsLeaderless
        expr: corelog_partitions_leaderless > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} sees {{ $value }} partitions without a leader'
          description: 'Start their brokers. `corelog status` names a partition.'

      - alert: CorelogUnderMinIsr
        expr: >-
          kafka_server_replicamanager_underminisrpartitioncount > 0
          and on (job, instance) corelog_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} partitions of {{ $labels.instance }} refuse acks=all'
          description: 'Too few replicas are in sync. `corelog status` names the fenced brokers.'

      - alert: CorelogNoController
        expr: corelog_controller_connected == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has no contact with an active controller'
          description: 'No leader can fail over. Check that a majority of the controllers runs.'

      - alert: CorelogNoActiveController
        expr: >-
          kafka_server_raftmetrics_current_leader == -1
          and on (job, instance) corelog_controller_responding
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The controller on {{ $labels.instance }} knows no leader of the quorum'
          description: 'Start a majority of the voters. `corelog cluster status` names them.'

      - alert: CorelogControllerSilent
        expr: corelog_controller_responding == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The controller on {{ $labels.instance }} does not respond'
          description: 'Check the load of its machine, and restart the node if this lasts.'

      - alert: CorelogUncleanElection
        expr: >-
          increase(kafka_controller_controllerstats_uncleanleaderelections_total[15m]) > 0
          and on (job, instance) corelog_controller_responding
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has elected a leader that was not in sync'
          description: 'Acknowledged records may be lost. Its log names the partitions.'

      - alert: CorelogQuorumAtRisk
        expr: corelog_quorum_tolerated_failures == 0 and corelog_quorum_voters > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'No further voter of the quorum that {{ $labels.instance }} leads may fail'
          description: 'Start the missing voter, or a new controller. See `corelog cluster status`.'

      - alert: CorelogControllerNotVoter
        expr: corelog_quorum_voter == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The controller on {{ $labels.instance }} is not a voter'
          description: 'Unless it is meant as a spare, add it with the command in its log.'

      - alert: CorelogBrokerSlow
        expr: max without (instance) (corelog_slow_brokers) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} brokers are slow or sidelined'
          description: '`corelog cluster status` names them, with the figures and a remedy.'

      - alert: CorelogUnderReplicated
        expr: >-
          kafka_server_replicamanager_underreplicatedpartitions > 0
          and on (job, instance) corelog_info
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} partitions of {{ $labels.instance }} are under-replicated'
          description: '`corelog topic describe` shows the missing replicas and their lag.'

      - alert: CorelogIsrFlapping
        expr: >-
          changes(kafka_server_replicamanager_isrshrinks_total[30m]) > 3
          and on (job, instance) corelog_info
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Followers of {{ $labels.instance }} keep leaving the ISR'
          description: 'Its log names them. Check their disks and the network.'

      - alert: CorelogLeaderUnreachable
        expr: corelog_leaders_unreachable > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot fetch from {{ $value }} leaders'
          description: 'Its log names them. Check their advertised.listeners and the network.'

      - alert: CorelogFollowersFailed
        expr: >-
          kafka_server_replicafetchermanager_failedpartitionscount > 0
          and on (job, instance) corelog_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot replicate {{ $value }} partitions'
          description: 'Its log says which, and why.'

      - alert: CorelogDiskNearlyFull
        expr: corelog_disk_free_bytes / corelog_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Less than 10% of {{ $labels.directory }} on {{ $labels.instance }} is free'
          description: '`corelog topic retention` shows what holds records.'

      - alert: CorelogProduceSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(corelog_request_duration_seconds_bucket{api="Produce"}[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Produce requests to {{ $labels.instance }} take more than 250 ms'
          description: '`iostat -x 1` shows whether the disk keeps up.'

      - alert: CorelogProduceErrors
        expr: rate(corelog_errors_total{api="Produce"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} refuses batches with {{ $labels.error }}'
          description: '`corelog top --sort errors` shows whose they are.'

      - alert: CorelogShardBusy
        expr: >-
          rate(corelog_shard_cpu_seconds_total[5m]) > 0.9 unless
          rate(corelog_shard_cpu_seconds_total[5m])
          - rate(corelog_shard_poll_seconds_total[5m]) <= 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Shard {{ $labels.shard }} of {{ $labels.instance }} is nearly always busy'
          description: '`corelog status` names the cause and its remedy.'

      - alert: CorelogGroupLags
        expr: corelog_group_lag_seconds > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind'
          description: '`corelog group describe` shows where. Delete a group that is not used.'

      - alert: CorelogJobsDiscarded
        # A broker may count jobs before its first scrape.
        expr: >-
          increase(corelog_share_discarded_records_total[15m]) > 0 or
          (corelog_share_discarded_records_total > 0 and ignoring (cause) corelog_uptime_seconds < 900)
        labels: {severity: warning}
        annotations:
          summary: 'A queue on {{ $labels.instance }} has discarded {{ $labels.cause }} jobs'
          description: 'Its log names the share group, the offsets and the remedy.'

      - alert: CorelogScheduledRecordsOverdue
        expr: max by (job, topic) (corelog_scheduled_overdue_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Records of the holding topic {{ $labels.topic }} are {{ $value | humanizeDuration }} late'
          description: '`corelog cluster status` has the cause and the remedy.'

      - alert: CorelogMirrorLags
        expr: max by (job, mirror) (corelog_mirror_lag_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind its source'
          description: 'A failover would lose that much. `corelog mirror status` shows where.'

      - alert: CorelogMirrorSyncLate
        expr: max by (job, mirror) (corelog_mirror_sync_age_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The offsets of mirror {{ $labels.mirror }} are {{ $value | humanizeDuration }} old'
          description: 'A failover would repeat that much work. `corelog mirror status` has the cause.'

      - alert: CorelogMirrorStopped
        expr: >-
          sum by (job, mirror, state)
          (corelog_mirror_partitions{state=~"stopped|blocked|unreachable"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} partitions of mirror {{ $labels.mirror }} are {{ $labels.state }}'
          description: '`corelog mirror status` has the cause and the remedy.'

      - alert: CorelogUploadLags
        expr: corelog_upload_lag_seconds > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Uploads of {{ $labels.instance }} are {{ $value | humanizeDuration }} behind'
          description: 'Its disks keep what is not uploaded. Run `corelog cluster status`.'

      - alert: CorelogBackupLate
        expr: >-
          corelog_backup_unsaved_seconds
          and on (job, instance) corelog_findings{kind="backup_late"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The backup of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind'
          description: 'A restore would lose that much. Run `corelog cluster status`.'

      - alert: CorelogStoreFails
        expr: sum by (job, instance, cause) (rate(corelog_store_errors_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Requests of {{ $labels.instance }} to the store fail: {{ $labels.cause }}'
          description: 'Its log has the error, and `corelog cluster status` the remedy.'

      - alert: CorelogCompactionFails
        expr: corelog_partitions_uncleanable > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot compact {{ $value }} partitions'
          description: 'Its log says which, and why.'

      - alert: CorelogBacklogGrows
        expr: max by (instance, kind) (max_over_time(corelog_findings{kind=~"compaction_backlog|deletion_backlog"}[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has a growing {{ $labels.kind }}'
          description: '`corelog cluster status` has the details and the remedy.'

      - alert: CorelogErasureLate
        expr: corelog_findings{kind="erasure_late"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps deleted records on its disk for too long'
          description: '`corelog cluster status` has the details and the remedy.'

      - alert: CorelogLateTransaction
        expr: increase(corelog_late_transactions_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A transaction on {{ $labels.instance }} is open for longer than any may be'
          description: 'Its log says where. `corelog transaction abort` ends it.'

      - alert: CorelogCertificateExpires
        expr: corelog_tls_expiry_seconds < 14 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: 'A certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          description: 'Its metrics name the certificate. Replace the file; it is reloaded.'

      - alert: CorelogRevocationListExpires
        expr: min by (instance) (corelog_tls_certificate_expiry_timestamp_seconds{store="crl"}) - time() < 6 * 3600
        labels: {severity: critical}
        annotations:
          summary: 'A revocation list of {{ $labels.instance }} expires within six hours, or has expired'
          description: 'An expired list refuses new connections. Replace the file; it is reloaded.'

      - alert: CorelogCertificateRefused
        expr: corelog_tls_refused_listeners > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has refused a new keystore or truststore'
          description: 'Its log says why. It keeps the old one until it restarts.'
