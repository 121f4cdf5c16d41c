//! Corelog's own metrics.

use std::collections::BTreeMap;
use std::fmt::Display;

use corelog_core::io::share::DiscardCause;
use corelog_drive::{MemoryUsage, deletion_backlog_bytes, heap_bytes, peak_heap_bytes};
use std::sync::atomic::Ordering;

use super::family::{Family, Labels, Samples, counter, gauge, histogram};
use crate::audit::{DENIALS, SUPPRESSED};
use crate::collect::{NodeScrape, Scrape};
use crate::monitor::DAMAGE_AT_START;
use crate::report::{Check, Summary};
use crate::services::{COPIER, SERVICES};
use crate::shares::{ACKNOWLEDGE_TYPES, SESSION_PARTITIONS, SESSIONS, ShareTotals};
use crate::version::VERSION;

const COMMIT: Labels = &["group", "topic", "partition"];

pub(super) const FAMILIES: &[Family] = &[
    gauge("corelog_info", &["version", "cluster", "node"])
        .help("Always 1; the labels say which node this is. `cluster` is empty without a broker.")
        .of(info)
        .of_node(info_without_broker),
    gauge("corelog_io_backend_info", &["backend"])
        .help("Always 1; `backend` is `io_uring`, or the slower `epoll`.")
        .of(|s, out| out.add(&[&s.backend], 1)),
    gauge("corelog_uptime_seconds", &[])
        .help("Time since the start.")
        .of(|s, out| out.add(&[], s.summary.uptime_seconds)),
    gauge("corelog_check_failing", &["check"])
        .help("1 while this check of /readyz fails.")
        .of(checks)
        .of_node(checks_without_broker),
    histogram("corelog_request_duration_seconds", &["shard", "api"])
        .help("Time from taking up a request until its response is made, waiting included.")
        .of(durations),
    counter("corelog_errors_total", &["api", "error"])
        .help("Partitions of produces, fetches and acknowledgements answered with an error.")
        .of(errors),
    counter("corelog_produced_bytes_total", &["shard"])
        .help("Bytes of acknowledged batches, as they are stored.")
        .of(|s, out| out.shards(s, |shard| shard.totals.counts.bytes_in)),
    counter("corelog_produced_records_total", &["shard"])
        .help("Records of acknowledged batches.")
        .of(|s, out| out.shards(s, |shard| shard.totals.counts.records_in)),
    counter("corelog_produced_batches_total", &["shard"])
        .help("Acknowledged batches.")
        .of(|s, out| out.shards(s, |shard| shard.totals.counts.batches_in)),
    counter("corelog_fetched_bytes_total", &["shard"])
        .help("Bytes of batches in responses to consumers.")
        .of(|s, out| out.shards(s, |shard| shard.totals.counts.bytes_out)),
    gauge("corelog_share_sessions", &[])
        .help("Open share sessions: one for each member of a share group that fetches here.")
        .of(|_, out| out.add(&[], SESSIONS.load(Ordering::Relaxed))),
    gauge("corelog_share_session_partitions", &[])
        .help("Partitions in those sessions.")
        .of(|_, out| out.add(&[], SESSION_PARTITIONS.load(Ordering::Relaxed))),
    counter("corelog_share_delivered_records_total", &["group"])
        .help("Records that members of share groups have acquired.")
        .of(|s, out| by_group(s, out, &[], |totals| totals.delivered)),
    counter("corelog_share_redelivered_records_total", &["group"])
        .help("Those with a delivery count above 1.")
        .of(|s, out| by_group(s, out, &[], |totals| totals.redelivered)),
    counter("corelog_share_acknowledged_records_total", &["group", "type"])
        .help("Confirmed acknowledgements: `accept`, `release`, `reject`, `renew` or `gap`.")
        .of(acknowledged),
    gauge("corelog_share_partitions", &[])
        .help("Share-partitions that this broker leads and has loaded.")
        .of(|s, out| out.add(&[], s.logs.queues.loaded)),
    counter("corelog_share_expired_locks_total", &[])
        .help("Records whose locks have expired without an acknowledgement.")
        .of(|s, out| out.add(&[], s.logs.queues.expired)),
    counter("corelog_share_state_writes_total", &[])
        .help("Writes of share-partitions to their coordinators.")
        .of(|s, out| out.add(&[], s.logs.queues.writes)),
    counter("corelog_share_state_write_failures_total", &[])
        .help("Those that have failed.")
        .of(|s, out| out.add(&[], s.logs.queues.failed_writes)),
    counter("corelog_share_dead_letters_total", &[])
        .help("Records written to dead-letter topics.")
        .of(|s, out| out.add(&[], s.logs.queues.dead_letters)),
    counter("corelog_share_discarded_records_total", &["cause"])
        .help("Jobs given up without a dead letter: `rejected`, `exhausted` or `deleted`.")
        .of(discarded),
    gauge("corelog_connections", &["shard"])
        .help("Open connections.")
        .of(|s, out| out.shards(s, |shard| shard.totals.all_connections())),
    counter("corelog_connections_accepted_total", &["shard"])
        .help("Accepted connections.")
        .of(|s, out| out.shards(s, |shard| shard.totals.accepted)),
    counter("corelog_connection_handoffs_total", &["shard"])
        .help("Connections that the shard has taken over from another shard.")
        .of(|s, out| out.shards(s, |shard| shard.totals.adopted)),
    counter("corelog_balance_partition_moves_total", &[])
        .help("Replicas that were ordered to another shard to even out the load.")
        .of(|s, out| out.sum(s, |shard| shard.totals.balanced_logs)),
    counter("corelog_balance_connection_moves_total", &[])
        .help("The same of connections, without those that follow a replica.")
        .of(|s, out| out.sum(s, |shard| shard.totals.balanced_connections)),
    counter("corelog_shard_cpu_seconds_total", &["shard"])
        .help("Processor time of the shard's thread, without its helper threads.")
        .of(|s, out| out.shards(s, |shard| shard.usage.cpu_time.as_secs_f64())),
    counter("corelog_shard_poll_seconds_total", &["shard"])
        .help("The part of that time spent polling for work (`poll.us`); it is not load.")
        .of(|s, out| out.shards(s, |shard| shard.usage.poll_time.as_secs_f64())),
    gauge("corelog_shard_core", &["shard"])
        .help("The CPU number of the shard.")
        .of(|s, out| out.owners(s, |shard| shard.core.map(u64::from))),
    gauge("corelog_shard_pinned", &["shard"])
        .help("1 while a topic is pinned to its core.")
        .of(|s, out| out.owners(s, |shard| Some(u64::from(!shard.pinned_topics.is_empty())))),
    gauge("corelog_shard_partitions", &["shard"])
        .help("Online replicas that it owns.")
        .of(|s, out| out.owners(s, |shard| Some(shard.partitions))),
    counter("corelog_shard_stalls_total", &["shard"])
        .help("Steps that held up the shard for too long; the log names them.")
        .of(|s, out| out.shards(s, |shard| shard.usage.stalls)),
    gauge("corelog_shard_backpressure", &["shard"])
        .help("1 while producers wait because they are faster than the disk.")
        .of(|s, out| out.shards(s, |shard| u8::from(shard.usage.holds_back_appends))),
    counter("corelog_segments_begun_total", &["shard", "file"])
        .help("Segments begun in a `recycled`, `prewritten` or `new` file (from 1 MiB on).")
        .of(segments_begun),
    counter("corelog_journal_erased_bytes_total", &["shard"])
        .help("Bytes of the journal that were overwritten with zeros to erase old records.")
        .of(|s, out| out.shards(s, |shard| shard.usage.erased_bytes)),
    gauge("corelog_disk_reclaimable_bytes", &["shard"])
        .help("Bytes of spare files, which are freed when the space is needed.")
        .of(|s, out| out.shards(s, |shard| shard.usage.spare_bytes)),
    gauge("corelog_memory_used_bytes", &["shard", "class"])
        .help("Memory that connections hold: for frames, for work, for fetches, and lent pages.")
        .of(|s, out| memory(s, out, |class| class.used)),
    gauge("corelog_memory_limit_bytes", &["shard", "class"])
        .help("The budget of that class.")
        .of(|s, out| memory(s, out, |class| class.limit)),
    counter("corelog_lent_bytes_total", &["shard"])
        .help("Bytes of recent records that were sent without a copy.")
        .of(|s, out| out.shards(s, |shard| shard.usage.lent_bytes)),
    gauge("corelog_heap_bytes", &[])
        .help("The memory that is allocated. Only debug builds count it.")
        .of(|_, out| out.add_known(&[], heap_bytes())),
    gauge("corelog_heap_peak_bytes", &[])
        .help("The most memory that was allocated at one time. Only debug builds count it.")
        .of(|_, out| out.add_known(&[], peak_heap_bytes())),
    gauge("corelog_directory_online", &["directory"])
        .help("1 while the data directory is in use.")
        .of(|s, out| out.directories(s, |one| Some(one.online.into()))),
    gauge("corelog_disk_free_bytes", &["directory"])
        .help("Free space of its file system.")
        .of(|s, out| out.directories(s, |one| Some(one.space?.free_bytes))),
    gauge("corelog_disk_size_bytes", &["directory"])
        .help("Size of its file system.")
        .of(|s, out| out.directories(s, |one| Some(one.space?.total_bytes))),
    gauge("corelog_log_size_bytes", &[])
        .help("Size of all replicas on this broker.")
        .of(|s, out| out.add(&[], s.logs.bytes)),
    gauge("corelog_topics", &[])
        .help("Topics of the cluster, internal ones included.")
        .of(|s, out| out.add(&[], s.summary.topics)),
    gauge("corelog_partitions", &[])
        .help("Their partitions.")
        .of(|s, out| out.add(&[], s.summary.partitions)),
    gauge("corelog_partitions_offline", &[])
        .help("Replicas on this broker that are offline.")
        .of(|s, out| out.add(&[], s.logs.offline)),
    gauge("corelog_partitions_leaderless", &[])
        .help("Partitions of the cluster that have no leader.")
        .of(|s, out| out.add(&[], s.logs.replication.leaderless.count)),
    gauge("corelog_controller_connected", &[])
        .help("1 while the broker follows the active controller's log, and on a single node.")
        .of(|s, out| {
            out.add(&[], u8::from(s.is_single_node() || s.logs.replication.controller.is_some()))
        }),
    gauge("corelog_leaders_unreachable", &[])
        .help("Brokers from which this broker's followers cannot fetch.")
        .of(|s, out| out.add(&[], s.logs.replication.unreachable_leaders)),
    counter("corelog_follower_truncations_total", &[])
        .help("Times that a follower has truncated its log, or restarted it at the leader's start.")
        .of(|s, out| out.add(&[], s.logs.replication.truncations)),
    counter("corelog_committed_truncations_total", &[])
        .help("Times that a follower has kept committed records aside that its leader lacked.")
        .of(|s, out| out.sum(s, |shard| shard.totals.committed_truncations)),
    counter("corelog_salvaged_damage_total", &[])
        .help("Cases of damaged, missing or stale files that this start has recovered from.")
        .of(|_, out| out.add(&[], DAMAGE_AT_START.load(Ordering::Relaxed) as u64)),
    gauge("corelog_partition_follower_lag_records", &["topic", "partition"])
        .help("At the leader: offsets by which the slowest follower is behind the log end offset.")
        .of(|s, out| {
            out.partitions(s, |log| {
                let counts = log.leadership?.counts;
                (counts.replicas > 1).then_some(counts.max_lag)
            })
        }),
    gauge("corelog_partitions_uncleanable", &[])
        .help("Partitions whose last compaction has failed.")
        .of(|s, out| out.add(&[], s.logs.uncleanable)),
    gauge("corelog_compaction_backlog_bytes", &[])
        .help("Uncompacted bytes of the partitions whose compaction is due.")
        .of(|s, out| out.add(&[], s.logs.backlog_bytes)),
    gauge("corelog_deletion_backlog_bytes", &[])
        .help("Bytes of removed files whose space is still to be freed.")
        .of(|_, out| out.add(&[], deletion_backlog_bytes())),
    counter("corelog_damaged_batches_total", &[])
        .help("Ranges of stored batches that were found damaged, unreadable or missing.")
        .of(|s, out| out.sum(s, |shard| shard.totals.damaged_batches)),
    counter("corelog_schema_invalid_batches_total", &[])
        .help("Batches refused because a record names no schema of its topic's subject.")
        .of(|s, out| out.sum(s, |shard| shard.totals.invalid_schema_batches)),
    counter("corelog_schema_unchecked_batches_total", &[])
        .help("Batches refused with a retriable error because `_schemas` could not be read.")
        .of(|s, out| out.sum(s, |shard| shard.totals.unchecked_schema_batches)),
    gauge("corelog_findings", &["kind", "severity"])
        .help("Conditions that this broker reports to `corelog cluster status`: fault or note.")
        .of(findings),
    counter("corelog_repairs_total", &[])
        .help("Damaged segments and offline replicas that were repaired from other replicas.")
        .of(|s, out| out.sum(s, |shard| shard.totals.repairs)),
    counter("corelog_damage_skips_total", &[])
        .help("Segments whose damaged records an operator has dropped.")
        .of(|s, out| out.sum(s, |shard| shard.totals.skips)),
    counter("corelog_late_transactions_total", &[])
        .help("Times that a transaction was found open for longer than any may be.")
        .of(|s, out| out.sum(s, |shard| shard.totals.late_transactions)),
    gauge("corelog_topic_size_bytes", &["topic"])
        .help("Size of the topic's replicas on this broker.")
        .of(|s, out| out.topics(s, |logs| logs.bytes)),
    counter("corelog_topic_produced_bytes_total", &["topic"])
        .help("Bytes of its acknowledged batches.")
        .of(|s, out| out.traffic(s, |counts| counts.bytes_in)),
    counter("corelog_topic_produced_records_total", &["topic"])
        .help("Records of its acknowledged batches.")
        .of(|s, out| out.traffic(s, |counts| counts.records_in)),
    counter("corelog_topic_fetched_bytes_total", &["topic"])
        .help("Bytes of its batches in responses to consumers.")
        .of(|s, out| out.traffic(s, |counts| counts.bytes_out)),
    gauge("corelog_groups", &[])
        .help("Groups that this broker coordinates.")
        .of(|s, out| out.add(&[], s.summary.groups)),
    counter("corelog_rebalances_total", &[])
        .help("Rebalances of all groups.")
        .of(|s, out| out.sum(s, |shard| shard.totals.rebalances)),
    gauge("corelog_group_active", &["group"])
        .help("1 while the group has members.")
        .of(|s, out| out.groups(s, |lag| Some(u8::from(lag.has_members)))),
    gauge("corelog_group_lag_records", &["group"])
        .help("The sum of the lag in all partitions in which the group has committed.")
        .of(|s, out| out.groups(s, |lag| Some(lag.records))),
    gauge("corelog_group_lag_seconds", &["group"])
        .help("The largest of its corelog_group_partition_lag_seconds.")
        .of(|s, out| out.groups(s, |lag| lag.seconds)),
    gauge("corelog_group_lag_complete", &["group"])
        .help("0 if the group's lags are lower bounds, since they lack a partition.")
        .of(|s, out| out.groups(s, |lag| Some(u8::from(!lag.is_age_partial())))),
    gauge("corelog_share_waiting_records", &["group"])
        .help("A share group's unfinished records of which a delivery has failed.")
        .of(|s, out| out.groups(s, |lag| lag.waiting)),
    gauge("corelog_group_partition_lag_records", COMMIT)
        .help("The high watermark less the committed offset.")
        .of(|s, out| out.commits(s, |lag| Some(lag.records))),
    gauge("corelog_group_partition_lag_seconds", COMMIT)
        .help("Age of the next committed record that the group reads; 0 if there is none.")
        .of(|s, out| out.commits(s, |lag| lag.seconds)),
    gauge("corelog_lag_complete", &[])
        .help("0 if this scrape lacks groups or ages: they did not come, or not in time.")
        .of(|s, out| out.add(&[], u8::from(s.lag.is_complete))),
    gauge("corelog_series_omitted", &["kind"])
        .help("Things that have no series because of a bound, such as metrics.series.max.")
        .of(omitted),
    counter("corelog_authorization_denials_total", &[])
        .help("Rights that the authorizer has denied.")
        .of_node(|_, out| out.add(&[], DENIALS.load(Ordering::Relaxed))),
    counter("corelog_audit_suppressed_total", &[])
        .help("Lines that the audit log has left out because of its rate limits.")
        .of_node(|_, out| out.add(&[], SUPPRESSED.load(Ordering::Relaxed))),
    gauge("corelog_tls_certificate_expiry_timestamp_seconds", &["listener", "store", "subject"])
        .help("When a certificate in a store, or a revocation list, expires, as Unix time.")
        .of_node(expiries),
    gauge("corelog_tls_expiry_seconds", &[])
        .help("Time until an own certificate or one of its issuers expires; +Inf without TLS.")
        .of_node(seconds_left),
    counter("corelog_tls_reload_failures_total", &[])
        .help("Changes of keystores or truststores that were refused.")
        .of_node(|n, out| out.add(&[], n.certificates.reload_failures)),
    gauge("corelog_tls_refused_listeners", &[])
        .help("Listeners that keep old certificates, because the current files are refused.")
        .of_node(|n, out| out.add(&[], n.certificates.refused)),
    gauge("corelog_services_running", &[])
        .help("1 while the process of the registry and the proxy serves; it starts at first use.")
        .of(|_, out| out.add(&[], u8::from(SERVICES.is_running.load(Ordering::Relaxed)))),
    counter("corelog_services_restarts_total", &[])
        .help("How often that process has ended, or has failed to start.")
        .of(|_, out| out.add(&[], SERVICES.restarts.load(Ordering::Relaxed))),
    gauge("corelog_mirror_lag_records", &["mirror", "topic"])
        .help("Offsets by which the partitions led here are behind the source's last known ends.")
        .of(|s, out| out.mirrored(s, |lag| lag.records)),
    gauge("corelog_mirror_lag_seconds", &["mirror", "topic"])
        .help("How far the worst of those partitions may be behind; it grows during an outage.")
        .of(|s, out| out.mirrored(s, |lag| lag.ms.map(|ms| ms as f64 / 1e3))),
    gauge("corelog_mirror_partitions", &["mirror", "state"])
        .help("Partitions led here: copying, starting, paused, blocked, unreachable or stopped.")
        .of(mirrored_partitions),
    counter("corelog_mirror_copied_bytes_total", &["mirror"])
        .help("Bytes of batches that this node has copied from the source.")
        .of(|s, out| out.mirrors(s, |one| Some(one.copied_bytes))),
    gauge("corelog_mirror_sync_age_seconds", &["mirror"])
        .help("Age of the last complete sync, or of the offsets that it held back; on one node.")
        .of(|s, out| out.mirrors(s, |one| one.sync_age_ms.map(|ms| ms as f64 / 1e3))),
    gauge("corelog_mirror_running", &[])
        .help("1 while the process of the mirrors runs; it does so only while it has work.")
        .of(|_, out| out.add(&[], u8::from(COPIER.is_running.load(Ordering::Relaxed)))),
    counter("corelog_mirror_restarts_total", &[])
        .help("How often that process has failed.")
        .of(|_, out| out.add(&[], COPIER.restarts.load(Ordering::Relaxed))),
    counter("process_cpu_seconds_total", &[])
        .help("Processor time of all threads.")
        .of_node(|n, out| out.add_known(&[], n.process.cpu_seconds)),
    gauge("process_resident_memory_bytes", &[])
        .help("Resident memory.")
        .of_node(|n, out| out.add_known(&[], n.process.resident_bytes)),
];

fn mirrored_partitions(scrape: &Scrape, out: &mut Samples<'_>) {
    for mirror in &scrape.mirrors.mirrors {
        for (state, count) in &mirror.partitions {
            out.add(&[&mirror.name, state], count);
        }
    }
}

fn expiries(node: &NodeScrape, out: &mut Samples<'_>) {
    for ((listener, store, subject), expiry) in &node.certificates.expiries {
        out.add(&[listener, store, subject], expiry.not_after);
    }
}

fn seconds_left(node: &NodeScrape, out: &mut Samples<'_>) {
    match node.certificates.seconds_left() {
        Some(seconds) => out.add(&[], seconds),
        None => out.add(&[], "+Inf"),
    }
}

fn info(scrape: &Scrape, out: &mut Samples<'_>) {
    let Summary { version, cluster_id, node_id, .. } = &scrape.summary;
    out.add(&[version, cluster_id, node_id], 1);
}

fn info_without_broker(node: &NodeScrape, out: &mut Samples<'_>) {
    if let (None, Some(controller)) = (&node.broker, &node.controller) {
        out.add(&[&VERSION, &"", &controller.status.id.node.0], 1);
    }
}

fn checks_without_broker(node: &NodeScrape, out: &mut Samples<'_>) {
    if node.broker.is_none() {
        for check in [Check::Running, Check::Controller, Check::Quorum] {
            let fails = node.problems.iter().any(|problem| problem.check == check);
            out.add(&[&check.name()], u8::from(fails));
        }
    }
}

/// While one of the others fails there is no scrape.
fn checks(scrape: &Scrape, out: &mut Samples<'_>) {
    for check in [Check::Unfenced, Check::Directories, Check::Disk, Check::Partitions] {
        let fails = scrape.problems.iter().any(|problem| problem.check == check);
        out.add(&[&check.name()], u8::from(fails));
    }
}

fn durations(scrape: &Scrape, out: &mut Samples<'_>) {
    for (number, shard) in scrape.traffic.shards.iter().enumerate() {
        for (api, histogram) in &shard.durations {
            out.add_histogram(&[&number, api], histogram);
        }
    }
}

fn acknowledged(scrape: &Scrape, out: &mut Samples<'_>) {
    for (index, kind) in ACKNOWLEDGE_TYPES.iter().enumerate() {
        by_group(scrape, out, &[kind], |totals| totals.acknowledged[index]);
    }
}

fn discarded(scrape: &Scrape, out: &mut Samples<'_>) {
    for (cause, count) in DiscardCause::ALL.iter().zip(scrape.logs.queues.discarded) {
        out.add(&[&cause.name()], count);
    }
}

/// Sums a counter of each share group over the shards. `labels` follow that of the group.
fn by_group(
    scrape: &Scrape,
    out: &mut Samples<'_>,
    labels: &[&dyn Display],
    value: impl Fn(&ShareTotals) -> u64,
) {
    let mut sums: BTreeMap<&str, u64> = BTreeMap::new();
    for (group, totals) in scrape.shards.iter().flat_map(|shard| shard.totals.shares.iter()) {
        *sums.entry(group).or_default() += value(totals);
    }
    for (group, sum) in sums {
        out.add(&[&[&group as &dyn Display], labels].concat(), sum);
    }
}

fn errors(scrape: &Scrape, out: &mut Samples<'_>) {
    let mut sums: BTreeMap<_, u64> = BTreeMap::new();
    for (key, count) in scrape.shards.iter().flat_map(|shard| &shard.totals.errors) {
        *sums.entry(*key).or_default() += count;
    }
    for ((api, error), count) in sums {
        out.add(&[&api.name(), &error.name()], count);
    }
}

fn memory(scrape: &Scrape, out: &mut Samples<'_>, value: fn(&MemoryUsage) -> u64) {
    for (number, shard) in scrape.shards.iter().enumerate() {
        for usage in &shard.usage.memory {
            out.add(&[&number, &usage.class], value(usage));
        }
    }
}

fn segments_begun(scrape: &Scrape, out: &mut Samples<'_>) {
    for (number, shard) in scrape.shards.iter().enumerate() {
        let begun = shard.usage.segments;
        out.add(&[&number, &"recycled"], begun.recycled);
        out.add(&[&number, &"prewritten"], begun.prewritten);
        out.add(&[&number, &"new"], begun.new);
    }
}

fn findings(scrape: &Scrape, out: &mut Samples<'_>) {
    for (examples, count) in scrape.findings.kinds() {
        let severity = if examples[0].is_fault { "fault" } else { "note" };
        out.add(&[&examples[0].kind, &severity], count);
    }
}

fn omitted(Scrape { logs, lag, pushed, mirrors, scheduler, .. }: &Scrape, out: &mut Samples<'_>) {
    out.add(&[&"topics"], logs.topic_count.saturating_sub(logs.topics.len() as u64));
    let online = logs.replication.replicas.saturating_sub(logs.offline);
    out.add(&[&"partitions"], online.saturating_sub(logs.partitions.len() as u64));
    out.add(&[&"groups"], lag.omitted_groups);
    out.add(&[&"group_topics"], lag.omitted_topics);
    out.add(&[&"group_partitions"], lag.omitted_partitions);
    if !mirrors.mirrors.is_empty() {
        out.add(&[&"mirrored_topics"], mirrors.omitted_topics);
    }
    if !scheduler.topics.is_empty() || scheduler.omitted_topics > 0 {
        out.add(&[&"holding_topics"], scheduler.omitted_topics);
    }
    out.add(&[&"client_metrics"], pushed.iter().map(|one| one.omitted).sum::<usize>());
}
