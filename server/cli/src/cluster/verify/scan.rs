//! Has the brokers of a partition read their replicas from the device, all at the same time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use corelog_client::fetch::EARLIEST_LOCAL;
use corelog_wire::messages::describe_log_dirs::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, VerifyRange,
};
use corelog_wire::messages::list_offsets::ListOffsetsRequest;

use super::Target;
use crate::client::{Cluster, EARLIEST, replica_offsets};
use crate::failure::{Failure, check};

/// The scan of one replica.
#[derive(Debug, Default)]
pub(super) struct Scan {
    /// The offsets that are left to read, and whether they count for the digest.
    left: VecDeque<(Range<i64>, bool)>,
    /// The digest of the offsets that all replicas should have.
    pub(super) digest: i64,
    pub(super) damaged_ranges: i64,
    /// The first damage, and its remedy.
    pub(super) damage: Option<(String, String)>,
}

/// The scans of one command.
#[derive(Default)]
pub(super) struct Scanner {
    bytes: u64,
    /// Brokers that are skipped, because each of their partitions would cost a timeout.
    unreachable: BTreeSet<i32>,
}

/// The first offset on the broker's disk.
pub(super) fn log_start(
    cluster: &mut Cluster,
    target: Target<'_>,
    broker: i32,
) -> Result<i64, Failure> {
    let index = target.partition.index;
    let broker = cluster.broker(broker)?;
    let knows_tiers = broker.version::<ListOffsetsRequest>()? >= 8;
    let bound = if knows_tiers { EARLIEST_LOCAL } else { EARLIEST };
    let mut found = replica_offsets(broker, target.topic, &[index], bound)?;
    found.remove(&index).ok_or_else(|| Failure::Replica("the replica is offline".to_owned()))
}

impl Scanner {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the highest log start offset, from which the digests reach to `end`, and each
    /// broker's scan. A broker that cannot verify has none.
    pub(super) fn scan(
        &mut self,
        cluster: &mut Cluster,
        target: Target<'_>,
        end: i64,
        progress: impl Fn(u64),
    ) -> (i64, BTreeMap<i32, Result<Option<Scan>, Failure>>) {
        let brokers = &target.partition.replicas;
        let starts = Vec::from_iter(brokers.iter().map(|id| self.reach(cluster, target, *id)));
        let start = starts.iter().flatten().copied().fold(0, i64::max).min(end);
        let scan = |own: i64| {
            let parts = [(own..start, false), (start..end, true), (end..i64::MAX, false)];
            let left = parts.into_iter().filter(|(offsets, _)| !offsets.is_empty()).collect();
            Some(Scan { left, ..Scan::default() })
        };
        let scans = brokers.iter().copied().zip(starts.into_iter().map(|own| own.map(scan)));
        let mut scans = BTreeMap::from_iter(scans);
        loop {
            progress(self.bytes);
            let sent = Vec::from_iter(scans.iter().filter_map(|(&broker, scan)| {
                let (offsets, _) = scan.as_ref().ok()?.as_ref()?.left.front()?;
                Some((
                    broker,
                    cluster.broker(broker).and_then(|at| at.send(&request(target, offsets))),
                ))
            }));
            if sent.is_empty() {
                return (start, scans);
            }
            for (broker, pending) in sent {
                let Some(Ok(Some(scan))) = scans.remove(&broker) else {
                    unreachable!("only a running scan sends a request");
                };
                let response = pending.and_then(|pending| cluster.broker(broker)?.receive(pending));
                let response = response.map_err(Failure::from);
                scans.insert(broker, response.and_then(|response| self.advance(scan, response)));
            }
        }
    }

    fn reach(
        &mut self,
        cluster: &mut Cluster,
        target: Target<'_>,
        broker: i32,
    ) -> Result<i64, Failure> {
        if self.unreachable.contains(&broker) {
            return Err(Failure::Replica("the broker has not responded".to_owned()));
        }
        // A broker closes a connection that has been idle for long.
        let start =
            log_start(cluster, target, broker).or_else(|_| log_start(cluster, target, broker));
        if matches!(start, Err(Failure::Client(_))) {
            self.unreachable.insert(broker);
        }
        start
    }

    fn advance(
        &mut self,
        mut scan: Scan,
        response: DescribeLogDirsResponse,
    ) -> Result<Option<Scan>, Failure> {
        let what = || "the replica cannot be verified".to_owned();
        check(response.error_code, None, what)?;
        let Some(step) = response.verified else { return Ok(None) };
        check(step.error_code, None, what)?;
        let (offsets, is_compared) = scan.left.pop_front().expect("these offsets were requested");
        if !step.is_complete {
            scan.left.push_front((step.next_offset..offsets.end, is_compared));
        }
        if is_compared {
            scan.digest = scan.digest.wrapping_add(step.digest);
        }
        if step.damaged_ranges > 0 {
            scan.damaged_ranges = scan.damaged_ranges.saturating_add(step.damaged_ranges);
            scan.damage.get_or_insert((step.problem.into(), step.remedy.into()));
        }
        self.bytes = self.bytes.saturating_add_signed(step.bytes);
        Ok(Some(scan))
    }
}

pub(super) fn request(target: Target<'_>, offsets: &Range<i64>) -> DescribeLogDirsRequest {
    let verify = Some(VerifyRange {
        topic: target.topic.wire_name(),
        partition: target.partition.index,
        from_offset: offsets.start,
        until_offset: offsets.end,
    });
    DescribeLogDirsRequest { topics: Some(Vec::new()), verify, ..Default::default() }
}
