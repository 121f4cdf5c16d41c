//! A series for each shard, topic, partition and so on: what rows of both tables have in common.

use std::fmt::Display;

use corelog_core::quorum::request::ControllerStatus;

use super::family::Samples;
use crate::collect::{
    Average, ClusterCounts, Leadership, NodeScrape, PartitionLag, PartitionLog, Scrape, Times,
    TopicLag, TopicLogs,
};
use crate::mirrors::{MirrorFigures, MirroredLag};
use crate::monitor::{LoginEvent, Snapshot};
use crate::report::{Directory, GroupLag, RemoteLogs};
use crate::scheduler::HoldingFigures;
use crate::traffic::{Counts, ShardTraffic};

impl Samples<'_> {
    pub(super) fn shards<T: Display>(&mut self, scrape: &Scrape, value: fn(&Snapshot) -> T) {
        for (number, shard) in scrape.shards.iter().enumerate() {
            self.add(&[&number], value(shard));
        }
    }

    /// A count for each shard, on each listener that it has had a connection on.
    pub(super) fn logins(&mut self, scrape: &Scrape, event: LoginEvent) {
        for (number, shard) in scrape.shards.iter().enumerate() {
            for listener in shard.totals.connections.keys() {
                let count = shard.totals.logins.get(&(event, listener.clone()));
                self.add(&[listener, &number], count.copied().unwrap_or(0));
            }
        }
    }

    /// A value for each shard, from its traffic.
    pub(super) fn owners(&mut self, scrape: &Scrape, value: fn(&ShardTraffic) -> Option<u64>) {
        for (number, shard) in scrape.traffic.shards.iter().enumerate() {
            self.add_known(&[&number], value(shard));
        }
    }

    /// One series: the sum over all shards.
    pub(super) fn sum(&mut self, scrape: &Scrape, value: fn(&Snapshot) -> u64) {
        self.add(&[], scrape.shards.iter().map(value).sum::<u64>());
    }

    pub(super) fn directories(&mut self, scrape: &Scrape, value: fn(&Directory) -> Option<u64>) {
        for directory in &scrape.summary.directories {
            self.add_known(&[&directory.path], value(directory));
        }
    }

    pub(super) fn topics(&mut self, scrape: &Scrape, value: impl Fn(&TopicLogs) -> u64) {
        for logs in &scrape.logs.topics {
            self.add(&[&logs.topic.name], value(logs));
        }
    }

    pub(super) fn remote<T: Display>(
        &mut self,
        scrape: &Scrape,
        value: fn(RemoteLogs) -> Option<T>,
    ) {
        self.add_known(&[], scrape.logs.remote.and_then(value));
    }

    pub(super) fn remote_topics(&mut self, scrape: &Scrape, value: fn(RemoteLogs) -> Option<u64>) {
        for logs in &scrape.logs.topics {
            self.add_known(&[&logs.topic.name], logs.remote.and_then(value));
        }
    }

    pub(super) fn traffic(&mut self, scrape: &Scrape, value: fn(&Counts) -> u64) {
        self.topics(scrape, |logs| scrape.traffic.topics.get(&*logs.topic.name).map_or(0, value));
    }

    /// As in Kafka, the series without a topic is that of the broker.
    pub(super) fn traffic_and_total(&mut self, scrape: &Scrape, value: fn(&Counts) -> u64) {
        self.add(&[], value(&scrape.traffic.total()));
        self.traffic(scrape, value);
    }

    /// Likewise, of each meter.
    pub(super) fn averages(&mut self, scrape: &Scrape, value: fn(&Average) -> f64) {
        let shown = |average| format!("{:.6}", value(average));
        scrape.averages.of("").for_each(|(meter, average)| self.add(&[&meter], shown(average)));
        self.add(&[&"ReplicationBytesInPerSec"], shown(&scrape.averages.replication_in));
        self.add(&[&"ReplicationBytesOutPerSec"], shown(&scrape.averages.replication_out));
        for topic in scrape.logs.topics.iter().map(|logs| &logs.topic.name) {
            for (meter, average) in scrape.averages.of(topic) {
                self.add(&[&meter, topic], shown(average));
            }
        }
    }

    /// Of each time of each API.
    pub(super) fn request_times(&mut self, scrape: &Scrape, value: fn(Times<'_>) -> f64) {
        for (request, api) in scrape.request_times.all() {
            for (name, times) in api.times() {
                self.add(&[&name, &request], format!("{:.3}", value(times)));
            }
        }
    }

    pub(super) fn partitions<T: Display>(
        &mut self,
        scrape: &Scrape,
        value: impl Fn(&PartitionLog) -> Option<T>,
    ) {
        for log in &scrape.logs.partitions {
            self.add_known(&[&log.topic, &log.partition.index.0], value(log));
        }
    }

    /// Of the partitions that this broker leads, so that a sum over brokers counts each once.
    pub(super) fn leaders<T: Display>(&mut self, scrape: &Scrape, value: fn(&Leadership) -> T) {
        self.partitions(scrape, |log| log.leadership.as_ref().map(value));
    }

    /// A series that only a controller has.
    pub(super) fn controller(&mut self, scrape: &Scrape, value: u64) {
        self.add_known(&[], scrape.is_single_node().then_some(value));
    }

    /// A series from the status of a cluster's controller.
    pub(super) fn status<T: Display>(
        &mut self,
        node: &NodeScrape,
        value: fn(&ControllerStatus) -> T,
    ) {
        self.add_known(&[], node.controller.as_ref().map(|one| value(&one.status)));
    }

    /// A series from that controller's metadata.
    pub(super) fn counts(&mut self, node: &NodeScrape, value: fn(&ClusterCounts) -> u64) {
        self.add_known(
            &[],
            node.controller.as_ref().and_then(|one| one.counts.as_ref()).map(value),
        );
    }

    pub(super) fn groups<T: Display>(
        &mut self,
        scrape: &Scrape,
        value: fn(&GroupLag) -> Option<T>,
    ) {
        for lag in &scrape.lag.groups {
            self.add_known(&[&lag.group], value(lag));
        }
    }

    pub(super) fn group_topics(&mut self, scrape: &Scrape, value: fn(&TopicLag) -> u64) {
        for lag in &scrape.lag.topics {
            self.add(&[&lag.group, &lag.topic], value(lag));
        }
    }

    pub(super) fn mirrors<T: Display>(
        &mut self,
        scrape: &Scrape,
        value: fn(&MirrorFigures) -> Option<T>,
    ) {
        for mirror in &scrape.mirrors.mirrors {
            self.add_known(&[&mirror.name], value(mirror));
        }
    }

    pub(super) fn mirrored<T: Display>(
        &mut self,
        scrape: &Scrape,
        value: fn(&MirroredLag) -> Option<T>,
    ) {
        for lag in &scrape.mirrors.topics {
            self.add_known(&[&lag.mirror, &lag.topic], value(lag));
        }
    }

    pub(super) fn holding<T: Display>(
        &mut self,
        scrape: &Scrape,
        value: fn(&HoldingFigures) -> Option<T>,
    ) {
        for figures in &scrape.scheduler.topics {
            self.add_known(&[&figures.topic], value(figures));
        }
    }

    pub(super) fn commits<T: Display>(
        &mut self,
        scrape: &Scrape,
        value: fn(&PartitionLag) -> Option<T>,
    ) {
        for lag in &scrape.lag.partitions {
            self.add_known(&[&lag.group, &lag.topic, &lag.partition.index.0], value(lag));
        }
    }
}
