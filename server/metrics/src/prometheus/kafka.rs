//! The names that dashboards and alerts for Kafka read: as Strimzi's rules for the JMX exporter and
//! its metrics reporter spell them, and those of kafka_exporter.

use super::family::{Family, Labels, counter, gauge};
use crate::monitor::LoginEvent;

const PARTITION: Labels = &["topic", "partition"];
const REQUEST: Labels = &["name", "request"];
const PROCESSOR: Labels = &["listener", "networkProcessor"];
const GROUP_TOPIC: Labels = &["consumergroup", "topic"];
const COMMIT: Labels = &["consumergroup", "topic", "partition"];

pub(super) const FAMILIES: &[Family] = &[
    counter("kafka_server_brokertopicmetrics_bytesin_total", &["topic"])
        .alias("kafka_server_brokertopicmetrics_bytesinpersec_total")
        .help("Bytes of acknowledged batches.")
        .of(|s, out| out.traffic_and_total(s, |counts| counts.bytes_in)),
    counter("kafka_server_brokertopicmetrics_bytesout_total", &["topic"])
        .alias("kafka_server_brokertopicmetrics_bytesoutpersec_total")
        .help("Bytes of batches in responses to consumers.")
        .of(|s, out| out.traffic_and_total(s, |counts| counts.bytes_out)),
    counter("kafka_server_brokertopicmetrics_messagesin_total", &["topic"])
        .alias("kafka_server_brokertopicmetrics_messagesinpersec_total")
        .help("Records of acknowledged batches.")
        .of(|s, out| out.traffic_and_total(s, |counts| counts.records_in)),
    counter("kafka_server_brokertopicmetrics_totalproducerequests_total", &["topic"])
        .alias("kafka_server_brokertopicmetrics_totalproducerequestspersec_total")
        .help("Partitions of Produce requests.")
        .of(|s, out| out.traffic_and_total(s, |counts| counts.batches_in + counts.refused_batches)),
    counter("kafka_server_brokertopicmetrics_failedproducerequests_total", &["topic"])
        .alias("kafka_server_brokertopicmetrics_failedproducerequestspersec_total")
        .help("Partitions of Produce requests that were answered with any error.")
        .of(|s, out| out.traffic_and_total(s, |counts| counts.refused_batches)),
    counter("kafka_server_brokertopicmetrics_totalfetchrequests_total", &["topic"])
        .alias("kafka_server_brokertopicmetrics_totalfetchrequestspersec_total")
        .help("Partitions of Fetch requests.")
        .of(|s, out| out.traffic_and_total(s, |counts| counts.reads)),
    counter("kafka_server_brokertopicmetrics_failedfetchrequests_total", &["topic"])
        .alias("kafka_server_brokertopicmetrics_failedfetchrequestspersec_total")
        .help("Partitions of Fetch requests that were answered with any error.")
        .of(|s, out| out.traffic_and_total(s, |counts| counts.failed_reads)),
    gauge("kafka_server_BrokerTopicMetrics_OneMinuteRate", &["name", "topic"])
        .help("Moving averages of bytes, records and requests a second, such as BytesInPerSec.")
        .of(|s, out| out.averages(s, |average| average.one_minute)),
    gauge("kafka_server_BrokerTopicMetrics_FifteenMinuteRate", &["name", "topic"])
        .help("The moving averages over fifteen minutes.")
        .of(|s, out| out.averages(s, |average| average.fifteen_minutes)),
    gauge("kafka_network_RequestMetrics_OneMinuteRate", REQUEST)
        .help("RequestsPerSec: the moving average of requests a second.")
        .of(|s, out| {
            for (request, api) in s.request_times.all() {
                out.add(&[&"RequestsPerSec", &request], format!("{:.6}", api.rate()));
            }
        }),
    gauge("kafka_network_RequestMetrics_Mean", REQUEST)
        .help("TotalTimeMs and RequestQueueTimeMs of the last minutes: their mean.")
        .of(|s, out| out.request_times(s, |times| times.mean_ms())),
    gauge("kafka_network_RequestMetrics_50thPercentile", REQUEST)
        .help("Their median, estimated from the buckets of corelog_request_duration_seconds.")
        .of(|s, out| out.request_times(s, |times| times.quantile_ms(0.5))),
    gauge("kafka_network_RequestMetrics_999thPercentile", REQUEST)
        .help("Their 99.9th percentile, estimated likewise.")
        .of(|s, out| out.request_times(s, |times| times.quantile_ms(0.999))),
    gauge("kafka_network_RequestMetrics_Max", REQUEST)
        .help("The bound of the bucket that has the longest of them.")
        .of(|s, out| out.request_times(s, |times| times.quantile_ms(1.0))),
    gauge("kafka_network_RequestChannel_Value", &["name"])
        .help("RequestQueueSize: requests that wait for memory, or to be decoded.")
        .of(|s, out| {
            let queued = s.shards.iter().map(|shard| shard.totals.queued);
            out.add(&[&"RequestQueueSize"], queued.sum::<u64>());
        }),
    gauge("kafka_server_replicamanager_partitioncount", &[])
        .help("Partitions with a replica on this broker.")
        .of(|s, out| out.add(&[], s.logs.replication.replicas)),
    gauge("kafka_server_replicamanager_leadercount", &[])
        .help("Partitions that it leads.")
        .of(|s, out| out.add(&[], s.logs.replication.leaders)),
    gauge("kafka_server_replicamanager_underreplicatedpartitions", &[])
        .help("Those of them whose ISR is smaller than their replication factor.")
        .of(|s, out| out.add(&[], s.logs.replication.under_replicated.count)),
    gauge("kafka_server_replicamanager_underminisrpartitioncount", &[])
        .help("Those whose ISR is smaller than min.insync.replicas: acks=all is refused.")
        .of(|s, out| out.add(&[], s.logs.replication.under_min_isr.count)),
    gauge("kafka_server_replicamanager_atminisrpartitioncount", &[])
        .help("Those whose ISR has exactly min.insync.replicas members.")
        .of(|s, out| out.add(&[], s.logs.replication.at_min_isr)),
    gauge("kafka_server_replicamanager_reassigningpartitions", &[])
        .help("Those with a reassignment in progress.")
        .of(|s, out| out.add(&[], s.logs.replication.reassigning)),
    gauge("kafka_server_replicamanager_offlinereplicacount", &[])
        .help("Replicas on this broker that are offline.")
        .of(|s, out| out.add(&[], s.logs.offline)),
    counter("kafka_server_replicamanager_isrshrinks_total", &[])
        .alias("kafka_server_replicamanager_isrshrinkspersec_total")
        .help("Times that this broker, as leader, has had lagging followers removed from an ISR.")
        .of(|s, out| out.sum(s, |shard| shard.totals.isr_shrinks)),
    counter("kafka_server_replicamanager_isrexpands_total", &[])
        .alias("kafka_server_replicamanager_isrexpandspersec_total")
        .help("Times that it has had a follower added to an ISR.")
        .of(|s, out| out.sum(s, |shard| shard.totals.isr_expansions)),
    counter("kafka_server_replicamanager_failedisrupdates_total", &[])
        .alias("kafka_server_replicamanager_failedisrupdatespersec_total")
        .help("Changes of an ISR that the controller has refused.")
        .of(|s, out| out.sum(s, |shard| shard.totals.failed_isr_updates)),
    gauge("kafka_server_replicafetchermanager_maxlag", &["clientId"])
        .help("The most offsets by which a follower here is below its leader's high watermark.")
        .of(|s, out| out.add(&[&"Replica"], s.logs.replication.max_follower_lag)),
    gauge("kafka_server_replicafetchermanager_failedpartitionscount", &["clientId"])
        .help("Followers here that have had a fault, and no progress since.")
        .of(|s, out| out.add(&[&"Replica"], s.logs.replication.failed_followers)),
    counter("kafka_server_brokertopicmetrics_replicationbytesin_total", &[])
        .alias("kafka_server_brokertopicmetrics_replicationbytesinpersec_total")
        .help("Bytes of batches received from leaders.")
        .of(|s, out| out.add(&[], s.logs.replication.bytes_in)),
    counter("kafka_server_brokertopicmetrics_replicationbytesout_total", &[])
        .alias("kafka_server_brokertopicmetrics_replicationbytesoutpersec_total")
        .help("Bytes of batches sent to followers.")
        .of(|s, out| out.add(&[], s.logs.replication.bytes_out)),
    gauge("kafka_server_kafkaserver_brokerstate", &[])
        .help("3 (RUNNING), or 2 (RECOVERY) while the broker is fenced.")
        .of(|s, out| out.add(&[], if s.logs.replication.is_fenced { 2 } else { 3 })),
    gauge("kafka_server_brokermetadatametrics_last_applied_record_offset", &[])
        .help("In a cluster: the offset of the last metadata record that was applied.")
        .of(|s, out| out.add_known(&[], s.logs.replication.metadata_offset)),
    gauge("kafka_controller_kafkacontroller_activecontrollercount", &[])
        .help("On a controller: 1 while it is the active one. A single node has 1.")
        .of(|s, out| out.controller(s, 1))
        .of_node(|n, out| out.status(n, |c| u8::from(c.is_active))),
    gauge("kafka_controller_kafkacontroller_offlinepartitionscount", &[])
        .help("On a controller: partitions without a leader. On a single node: those not served.")
        .of(|s, out| out.controller(s, s.logs.offline))
        .of_node(|n, out| out.counts(n, |all| all.offline)),
    counter("kafka_controller_controllerstats_uncleanleaderelections_total", &[])
        .help("On a controller: unclean elections that it has decided. A single node has 0.")
        .of(|s, out| out.controller(s, 0))
        .of_node(|n, out| out.status(n, |c| c.counters.unclean_elections)),
    gauge("kafka_log_logmanager_offlinelogdirectorycount", &[])
        .help("Data directories that are not in use.")
        .of(|s, out| out.add(&[], s.summary.directories.iter().filter(|one| !one.online).count())),
    gauge("kafka_network_socketserver_networkprocessoravgidle_percent", &[])
        .alias("kafka_network_socketserver_networkprocessoravgidlepercent")
        .help("The share of time, 0 to 1, in which shards did not run since the last scrape.")
        .of(|s, out| out.add(&[], s.idle)),
    gauge("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent", &[])
        .alias("kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent")
        .help("The share of time, 0 to 1, in which shards did not run since the last scrape.")
        .of(|s, out| out.add(&[], s.idle)),
    gauge("kafka_server_socket_server_metrics_connection_count", &["listener", "networkProcessor"])
        .help("Open connections of a shard, on each listener that it has had any on.")
        .of(|s, out| {
            for (number, shard) in s.shards.iter().enumerate() {
                for (listener, open) in &shard.totals.connections {
                    out.add(&[listener, &number], open);
                }
            }
        }),
    counter("kafka_server_socket_server_metrics_successful_authentication_total", PROCESSOR)
        .help("Connections that have got their principal, on listeners of any protocol.")
        .of(|s, out| out.logins(s, LoginEvent::Succeeded)),
    counter("kafka_server_socket_server_metrics_failed_authentication_total", PROCESSOR)
        .help("Connections whose TLS handshake or SASL login has failed.")
        .of(|s, out| out.logins(s, LoginEvent::Failed)),
    counter("kafka_server_socket_server_metrics_successful_reauthentication_total", PROCESSOR)
        .help("Re-authentications of SASL sessions.")
        .of(|s, out| out.logins(s, LoginEvent::Renewed)),
    counter("kafka_server_socket_server_metrics_failed_reauthentication_total", PROCESSOR)
        .help("Failed re-authentications.")
        .of(|s, out| out.logins(s, LoginEvent::RenewalFailed)),
    gauge("kafka_server_socket_server_metrics_expired_connections_killed_count", PROCESSOR)
        .help("Connections closed for a request after the end of their SASL session.")
        .of(|s, out| out.logins(s, LoginEvent::Expired)),
    gauge("kafka_server_kafkaserver_linux_disk_read_bytes", &[])
        .help("Bytes that the process has read from disks.")
        .of_node(|n, out| out.add_known(&[], n.process.read_bytes)),
    gauge("kafka_server_kafkaserver_linux_disk_write_bytes", &[])
        .help("Bytes that the process has written to disks.")
        .of_node(|n, out| out.add_known(&[], n.process.written_bytes)),
    gauge("kafka_log_log_size", PARTITION)
        .help("Bytes of this broker's replica.")
        .of(|s, out| out.partitions(s, |log| Some(log.bytes))),
    gauge("kafka_cluster_partition_underminisr", PARTITION)
        .help("At the leader: 1 if the ISR is smaller than min.insync.replicas.")
        .of(|s, out| out.leaders(s, |one| u8::from(one.is_under_min_isr()))),
    gauge("kafka_cluster_partition_atminisr", PARTITION)
        .help("At the leader: 1 if the ISR has exactly min.insync.replicas members.")
        .of(|s, out| out.leaders(s, |one| u8::from(one.is_at_min_isr()))),
    gauge("kafka_brokers", &[])
        .help("Unfenced brokers of the cluster.")
        .of(|s, out| out.add(&[], s.logs.replication.brokers)),
    gauge("kafka_broker_info", &["id", "address"])
        .help("Always 1; the address is that of the first listener.")
        .of(|s, out| out.add(&[&s.summary.node_id, &s.summary.addresses[0]], 1)),
    gauge("kafka_topic_partitions", &["topic"])
        .help("At the leader of its first partition: partitions of the topic.")
        .of(|s, out| {
            for logs in s.logs.topics.iter().filter(|logs| logs.is_reporter) {
                out.add(&[&logs.topic.name], logs.topic.partitions);
            }
        }),
    gauge("kafka_topic_partition_current_offset", PARTITION)
        .help("At the leader: the high watermark.")
        .of(|s, out| out.partitions(s, |log| log.leadership.map(|_| log.end.0))),
    gauge("kafka_topic_partition_oldest_offset", PARTITION)
        .help("At the leader: the log start offset.")
        .of(|s, out| out.partitions(s, |log| log.leadership.map(|_| log.start.0))),
    gauge("kafka_topic_partition_leader", PARTITION)
        .help("At the leader: its node.id.")
        .of(|s, out| out.partitions(s, |log| log.leadership.map(|_| s.summary.node_id))),
    gauge("kafka_topic_partition_leader_is_preferred", PARTITION)
        .help("At the leader: 1 if it is the first replica.")
        .of(|s, out| out.leaders(s, |one| u8::from(one.is_preferred))),
    gauge("kafka_topic_partition_replicas", PARTITION)
        .alias("kafka_cluster_partition_replicascount")
        .help("At the leader: the number of replicas.")
        .of(|s, out| out.leaders(s, |one| one.counts.replicas)),
    gauge("kafka_topic_partition_in_sync_replica", PARTITION)
        .alias("kafka_cluster_partition_insyncreplicascount")
        .help("At the leader: the size of the ISR.")
        .of(|s, out| out.leaders(s, |one| one.counts.isr)),
    gauge("kafka_topic_partition_under_replicated_partition", PARTITION)
        .alias("kafka_cluster_partition_underreplicated")
        .help("At the leader: 1 if the ISR is smaller than the replication factor.")
        .of(|s, out| out.leaders(s, |one| u8::from(one.is_under_replicated()))),
    gauge("kafka_consumergroup_current_offset", COMMIT)
        .help("The committed offset.")
        .of(|s, out| out.commits(s, |lag| Some(lag.committed.0))),
    gauge("kafka_consumergroup_lag", COMMIT)
        .help("The high watermark less the committed offset.")
        .of(|s, out| out.commits(s, |lag| Some(lag.records))),
    gauge("kafka_consumergroup_current_offset_sum", GROUP_TOPIC)
        .help("The sum of the committed offsets in all partitions of the topic.")
        .of(|s, out| out.group_topics(s, |lag| lag.committed)),
    gauge("kafka_consumergroup_lag_sum", GROUP_TOPIC)
        .help("The sum of the lag in all partitions of the topic.")
        .of(|s, out| out.group_topics(s, |lag| lag.records)),
    gauge("kafka_consumergroup_members", &["consumergroup"])
        .help("Members of the group.")
        .of(|s, out| out.groups(s, |lag| Some(lag.members))),
];
