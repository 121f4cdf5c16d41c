//! The names that dashboards and alerts for Kafka read: as Strimzi's rules for the JMX exporter and
//! its metrics reporter spell them, and those of kafka_exporter.

use super::family::{Family, Labels, counter, gauge};

const PARTITION: Labels = &["topic", "partition"];
const REQUEST: Labels = &["name", "request"];
const GROUP_TOPIC: Labels = &["consumergroup", "topic"];
const COMMIT: Labels = &["consumergroup", "topic", "partition"];

pub(super) const FAMILIES: &[Family] = &[
    counter("kafka_server_brokertopicmetrics_bytesin_total", &["topic"])
        .alias("kafka_server_brokertopicmetrics_bytesinpersec_total")
        .help("Bytes of acknowledged batches.")
        .of(|s, out| out.traffic_and_total(s, |counts| counts.bytes_in)),
    counter("kafka_server_brokertopicmetrics_bytesout_total", &["topic"])
        .alias("kafka_server_brokertopicmetrics_bytesoutpersec_total")
        .help("Bytes of batches in responses to Fetch.")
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
        .help("Partitions.")
        .of(|s, out| out.add(&[], s.summary.partitions)),
    gauge("kafka_server_replicamanager_leadercount", &[])
        .help("Partitions that are online.")
        .of(|s, out| out.add(&[], s.summary.partitions.saturating_sub(s.logs.offline))),
    gauge("kafka_server_replicamanager_underreplicatedpartitions", &[])
        .help("0: a partition has one replica.")
        .of(|_, out| out.add(&[], 0)),
    gauge("kafka_server_replicamanager_underminisrpartitioncount", &[])
        .help("0: no produce is refused for a lack of replicas.")
        .of(|_, out| out.add(&[], 0)),
    gauge("kafka_controller_kafkacontroller_activecontrollercount", &[])
        .help("1: the broker is its own controller.")
        .of(|_, out| out.add(&[], 1)),
    gauge("kafka_controller_kafkacontroller_offlinepartitionscount", &[])
        .help("Partitions that are not served.")
        .of(|s, out| out.add(&[], s.logs.offline)),
    counter("kafka_controller_controllerstats_uncleanleaderelections_total", &[])
        .help("0: there is no other replica to elect.")
        .of(|_, out| out.add(&[], 0)),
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
    gauge("kafka_server_kafkaserver_linux_disk_read_bytes", &[])
        .help("Bytes that the process has read from disks.")
        .of(|s, out| out.add_known(&[], s.process.read_bytes)),
    gauge("kafka_server_kafkaserver_linux_disk_write_bytes", &[])
        .help("Bytes that the process has written to disks.")
        .of(|s, out| out.add_known(&[], s.process.written_bytes)),
    gauge("kafka_log_log_size", PARTITION)
        .help("Bytes of the partition.")
        .of(|s, out| out.partitions(s, |log| Some(log.bytes))),
    gauge("kafka_cluster_partition_underminisr", PARTITION)
        .help("0: no produce is refused for a lack of replicas.")
        .of(|s, out| out.partitions(s, |_| Some(0))),
    gauge("kafka_cluster_partition_atminisr", PARTITION)
        .help("1: a partition has no replica to spare.")
        .of(|s, out| out.partitions(s, |_| Some(1))),
    gauge("kafka_brokers", &[]).help("1: there is one broker.").of(|_, out| out.add(&[], 1)),
    gauge("kafka_broker_info", &["id", "address"])
        .help("Always 1; the address is that of the first listener.")
        .of(|s, out| out.add(&[&s.summary.node_id, &s.summary.addresses[0]], 1)),
    gauge("kafka_topic_partitions", &["topic"])
        .help("Partitions of the topic.")
        .of(|s, out| out.topics(s, |logs| logs.topic.partitions.into())),
    gauge("kafka_topic_partition_current_offset", PARTITION)
        .help("The high watermark.")
        .of(|s, out| out.partitions(s, |log| Some(log.end.0))),
    gauge("kafka_topic_partition_oldest_offset", PARTITION)
        .help("The log start.")
        .of(|s, out| out.partitions(s, |log| Some(log.start.0))),
    gauge("kafka_topic_partition_leader", PARTITION)
        .help("This broker's node.id.")
        .of(|s, out| out.partitions(s, |_| Some(s.summary.node_id))),
    gauge("kafka_topic_partition_leader_is_preferred", PARTITION)
        .help("1: the only replica is the preferred leader.")
        .of(|s, out| out.partitions(s, |_| Some(1))),
    gauge("kafka_topic_partition_replicas", PARTITION)
        .alias("kafka_cluster_partition_replicascount")
        .help("1: a partition has one replica.")
        .of(|s, out| out.partitions(s, |_| Some(1))),
    gauge("kafka_topic_partition_in_sync_replica", PARTITION)
        .help("1: a partition has one replica.")
        .of(|s, out| out.partitions(s, |_| Some(1))),
    gauge("kafka_topic_partition_under_replicated_partition", PARTITION)
        .help("0: a partition has one replica.")
        .of(|s, out| out.partitions(s, |_| Some(0))),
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
