//! What the dashboard shows.

/// A graph over time.
pub(super) struct Panel {
    pub(super) title: &'static str,
    /// As Grafana names it.
    pub(super) unit: &'static str,
    pub(super) legend: &'static str,
    /// PromQL, with `@` for the chosen broker and `[]` for the range of a rate.
    pub(super) query: &'static str,
}

/// With their titles.
pub(super) const ROWS: &[(&str, [Panel; 4])] = &[
    (
        "Health",
        [
            Panel {
                title: "Failing checks",
                unit: "short",
                legend: "{{check}}",
                query: "corelog_check_failing{@}",
            },
            Panel {
                title: "Offline partitions",
                unit: "short",
                legend: "offline",
                query: "corelog_partitions_offline{@}",
            },
            Panel {
                title: "Errors",
                unit: "cps",
                legend: "{{api}} {{error}}",
                query: "rate(corelog_errors_total{@}[]) or on () vector(0)",
            },
            Panel {
                title: "Connections",
                unit: "short",
                legend: "shard {{shard}}",
                query: "corelog_connections{@}",
            },
        ],
    ),
    (
        "Replication",
        [
            Panel {
                title: "Under-replicated partitions",
                unit: "short",
                legend: "led by this broker",
                query: "kafka_server_replicamanager_underreplicatedpartitions{@}",
            },
            Panel {
                title: "Partitions under min ISR",
                unit: "short",
                legend: "led by this broker",
                query: "kafka_server_replicamanager_underminisrpartitioncount{@}",
            },
            Panel {
                title: "ISR changes",
                unit: "cps",
                legend: "shrinks and expansions",
                query: "rate(kafka_server_replicamanager_isrshrinks_total{@}[]) \
                        + rate(kafka_server_replicamanager_isrexpands_total{@}[])",
            },
            Panel {
                title: "Follower lag",
                unit: "short",
                legend: "largest on this broker",
                query: "kafka_server_replicafetchermanager_maxlag{@}",
            },
        ],
    ),
    (
        "Cluster",
        [
            Panel {
                title: "Leaders",
                unit: "short",
                legend: "on this broker",
                query: "kafka_server_replicamanager_leadercount{@}",
            },
            Panel {
                title: "Replication in",
                unit: "Bps",
                legend: "from leaders",
                query: "rate(kafka_server_brokertopicmetrics_replicationbytesin_total{@}[])",
            },
            Panel {
                title: "Replication out",
                unit: "Bps",
                legend: "to followers",
                query: "rate(kafka_server_brokertopicmetrics_replicationbytesout_total{@}[])",
            },
            Panel {
                title: "Contact with the controller",
                unit: "short",
                legend: "connected",
                query: "corelog_controller_connected{@}",
            },
        ],
    ),
    (
        "Quorum (controllers)",
        [
            Panel {
                title: "Active controller",
                unit: "short",
                legend: "this node",
                query: "kafka_controller_kafkacontroller_activecontrollercount{@}",
            },
            Panel {
                title: "Leader of the quorum",
                unit: "none",
                legend: "node id",
                query: "kafka_server_raftmetrics_current_leader{@}",
            },
            Panel {
                title: "Voters",
                unit: "short",
                legend: "voters",
                query: "corelog_quorum_voters{@}",
            },
            Panel {
                title: "Leader changes",
                unit: "cps",
                legend: "seen by this node",
                query: "rate(corelog_quorum_leader_changes_total{@}[])",
            },
        ],
    ),
    (
        "Brokers and partitions (controllers)",
        [
            Panel {
                title: "Fenced brokers",
                unit: "short",
                legend: "fenced",
                query: "kafka_controller_kafkacontroller_fencedbrokercount{@}",
            },
            Panel {
                title: "Fencings",
                unit: "cps",
                legend: "{{cause}}",
                query: "rate(corelog_broker_fencings_total{@}[])",
            },
            Panel {
                title: "Partitions without a leader",
                unit: "short",
                legend: "offline",
                query: "kafka_controller_kafkacontroller_offlinepartitionscount{@}",
            },
            Panel {
                title: "Partitions without their preferred leader",
                unit: "short",
                legend: "imbalanced",
                query: "kafka_controller_kafkacontroller_preferredreplicaimbalancecount{@}",
            },
        ],
    ),
    (
        "Traffic",
        [
            Panel {
                title: "Bytes in",
                unit: "Bps",
                legend: "{{topic}}",
                query: "topk(10, rate(corelog_topic_produced_bytes_total{@}[]))",
            },
            Panel {
                title: "Bytes out",
                unit: "Bps",
                legend: "{{topic}}",
                query: "topk(10, rate(corelog_topic_fetched_bytes_total{@}[]))",
            },
            Panel {
                title: "Records in",
                unit: "cps",
                legend: "all topics",
                query: "sum(rate(corelog_produced_records_total{@}[]))",
            },
            Panel {
                title: "Batch size",
                unit: "bytes",
                legend: "mean",
                query: "sum(rate(corelog_produced_bytes_total{@}[])) \
                        / sum(rate(corelog_produced_batches_total{@}[]))",
            },
        ],
    ),
    (
        "Requests",
        [
            Panel {
                title: "Requests",
                unit: "reqps",
                legend: "{{api}}",
                query: "sum by (api) (rate(corelog_request_duration_seconds_count{@}[]))",
            },
            Panel {
                title: "Produce, median",
                unit: "s",
                legend: "{{api}}",
                query: "histogram_quantile(0.5, sum by (le, api) (rate(\
                        corelog_request_duration_seconds_bucket\
                        {@, api='Produce'}[])))",
            },
            Panel {
                title: "Produce, p99",
                unit: "s",
                legend: "{{api}}",
                query: "histogram_quantile(0.99, sum by (le, api) (rate(\
                        corelog_request_duration_seconds_bucket\
                        {@, api='Produce'}[])))",
            },
            Panel {
                title: "Others that wait for no client, p99",
                unit: "s",
                legend: "{{api}}",
                query: "histogram_quantile(0.99, sum by (le, api) (rate(\
                        corelog_request_duration_seconds_bucket\
                        {@, api!~'Produce|Fetch|JoinGroup|SyncGroup'}[])))",
            },
        ],
    ),
    (
        "Groups",
        [
            Panel {
                title: "Lag in records",
                unit: "short",
                legend: "{{group}}",
                query: "topk(10, corelog_group_lag_records{@})",
            },
            Panel {
                title: "Lag in time",
                unit: "s",
                legend: "{{group}}",
                query: "topk(10, corelog_group_lag_seconds{@})",
            },
            Panel {
                title: "Partitions that lag most",
                unit: "short",
                legend: "{{group}} {{topic}}-{{partition}}",
                query: "topk(10, corelog_group_partition_lag_records{@})",
            },
            Panel {
                title: "Rebalances",
                unit: "cps",
                legend: "all groups",
                query: "rate(corelog_rebalances_total{@}[])",
            },
        ],
    ),
    (
        "Cores and memory",
        [
            Panel {
                title: "Busy",
                unit: "percentunit",
                legend: "shard {{shard}}",
                query: "rate(corelog_shard_cpu_seconds_total{@}[]) \
                        - rate(corelog_shard_poll_seconds_total{@}[])",
            },
            Panel {
                title: "Steps that took too long",
                unit: "cps",
                legend: "shard {{shard}}",
                query: "rate(corelog_shard_stalls_total{@}[])",
            },
            Panel {
                title: "Budgets in use, fullest shard",
                unit: "percentunit",
                legend: "{{class}}",
                query: "max by (class) \
                        (corelog_memory_used_bytes{@} / corelog_memory_limit_bytes{@})",
            },
            Panel {
                title: "Resident memory",
                unit: "bytes",
                legend: "process",
                query: "process_resident_memory_bytes{@}",
            },
        ],
    ),
    (
        "Disks",
        [
            Panel {
                title: "Free space",
                unit: "bytes",
                legend: "{{directory}}",
                query: "corelog_disk_free_bytes{@}",
            },
            Panel {
                title: "Size of all logs",
                unit: "bytes",
                legend: "all topics",
                query: "corelog_log_size_bytes{@}",
            },
            Panel {
                title: "Largest topics",
                unit: "bytes",
                legend: "{{topic}}",
                query: "topk(10, corelog_topic_size_bytes{@})",
            },
            Panel {
                title: "Producers wait for the disk",
                unit: "short",
                legend: "shard {{shard}}",
                query: "corelog_shard_backpressure{@}",
            },
        ],
    ),
    (
        "Remote logs",
        [
            Panel {
                title: "Largest topics in the store",
                unit: "bytes",
                legend: "{{topic}}",
                query: "topk(10, corelog_topic_remote_size_bytes{@})",
            },
            Panel {
                title: "Bytes due for upload",
                unit: "bytes",
                legend: "all topics",
                query: "corelog_upload_lag_bytes{@}",
            },
            Panel {
                title: "Upload lag",
                unit: "s",
                legend: "longest wait",
                query: "corelog_upload_lag_seconds{@}",
            },
            Panel {
                title: "Oldest unsaved change",
                unit: "s",
                legend: "age",
                query: "corelog_backup_unsaved_seconds{@}",
            },
        ],
    ),
    (
        "Remote store",
        [
            Panel {
                title: "Size in the store",
                unit: "bytes",
                legend: "all topics",
                query: "corelog_remote_size_bytes{@}",
            },
            Panel {
                title: "Requests to the store",
                unit: "reqps",
                legend: "{{operation}}",
                query: "rate(corelog_store_requests_total{@}[])",
            },
            Panel {
                title: "Traffic of the store",
                unit: "Bps",
                legend: "{{operation}}",
                query: "rate(corelog_store_bytes_total{@}[])",
            },
            Panel {
                title: "Failed requests to the store",
                unit: "reqps",
                legend: "{{operation}} {{cause}}",
                query: "rate(corelog_store_errors_total{@}[])",
            },
        ],
    ),
    (
        "Remote history",
        [
            Panel {
                title: "Size of the history",
                unit: "bytes",
                legend: "all topics",
                query: "corelog_history_size_bytes{@}",
            },
            Panel {
                title: "Largest histories",
                unit: "bytes",
                legend: "{{topic}}",
                query: "topk(10, corelog_topic_history_size_bytes{@})",
            },
            Panel {
                title: "Deleted topics that are kept",
                unit: "short",
                legend: "topics",
                query: "corelog_history_deleted_topics{@}",
            },
            Panel {
                title: "Size of the deleted topics",
                unit: "bytes",
                legend: "all deleted topics",
                query: "corelog_history_deleted_bytes{@}",
            },
        ],
    ),
    (
        "Scheduled delivery",
        [
            Panel {
                title: "Waiting records",
                unit: "short",
                legend: "{{topic}}",
                query: "topk(10, corelog_scheduled_waiting_records{@})",
            },
            Panel {
                title: "Longest wait of a due record",
                unit: "s",
                legend: "{{topic}}",
                query: "topk(10, corelog_scheduled_overdue_seconds{@})",
            },
            Panel {
                title: "Sent records",
                unit: "cps",
                legend: "{{topic}}",
                query: "topk(10, rate(corelog_scheduled_sent_records_total{@}[]))",
            },
            Panel {
                title: "Records that the target refuses",
                unit: "cps",
                legend: "{{topic}}",
                query: "topk(10, rate(corelog_scheduled_refused_records_total{@}[]))",
            },
        ],
    ),
    (
        "Mirrors",
        [
            Panel {
                title: "Mirrored topics furthest behind",
                unit: "s",
                legend: "{{topic}}",
                query: "topk(10, corelog_mirror_lag_seconds{@})",
            },
            Panel {
                title: "Records to copy",
                unit: "short",
                legend: "{{mirror}}",
                query: "sum by (mirror) (corelog_mirror_lag_records{@})",
            },
            Panel {
                title: "Copied bytes",
                unit: "Bps",
                legend: "{{mirror}}",
                query: "rate(corelog_mirror_copied_bytes_total{@}[])",
            },
            Panel {
                title: "Mirrored partitions",
                unit: "short",
                legend: "{{mirror}} {{state}}",
                query: "corelog_mirror_partitions{@} > 0",
            },
        ],
    ),
];
