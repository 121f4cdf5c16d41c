//! The page that is printed.

use std::fmt::{self, Formatter};

use serde::Serialize;

use super::activity::{Activity, ROWS};
use super::{advice, replication};
use crate::escape::Escaped;
use crate::output::{Table, at_least, counted, duration, size};
use crate::rates::{printable, table};
use crate::remote::Remote;
use corelog_metrics::report::{Problem, Status, Summary};
use corelog_metrics::traffic::Traffic;

#[derive(Debug, Serialize)]
pub(super) struct Page {
    #[serde(flatten)]
    status: Status,
    activity: Option<Activity>,
    advice: Vec<String>,
}

impl Page {
    pub(super) fn new(status: Status, traffic: Option<&Traffic>) -> Page {
        let advice = status.broker.iter().flat_map(advice::of_broker);
        let advice = advice.chain(traffic.into_iter().flat_map(advice::of_traffic)).collect();
        Page { status, activity: traffic.map(Activity::new), advice }
    }
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Status { health, broker } = &self.status;
        f.write_str(if health.healthy { "healthy" } else { "unhealthy" })?;
        for Problem { reason, remedy, .. } in &health.problems {
            write!(f, "\n- {}: {}", Escaped(reason), Escaped(remedy))?;
        }
        if let Some(broker) = broker {
            write_broker(f, broker)?;
            write_lag(f, broker)?;
        }
        if let Some(activity) = &self.activity {
            write_activity(f, activity)?;
        }
        if !self.advice.is_empty() {
            f.write_str("\n\nwhat to do")?;
            self.advice.iter().try_for_each(|advice| write!(f, "\n- {}", Escaped(advice)))?;
        }
        Ok(())
    }
}

fn write_broker(f: &mut Formatter<'_>, broker: &Summary) -> fmt::Result {
    let Summary { version, node_id, cluster_id, topics, partitions, groups, .. } = broker;
    let (on, up) = (broker.addresses.join(","), duration((broker.uptime_seconds * 1e3) as i64));
    let (version, on, cluster_id) = (Escaped(version), Escaped(on), Escaped(cluster_id));
    writeln!(f, "\n\ncorelog {version} on {on}, node {node_id} of cluster {cluster_id}, up {up}")?;
    let has = [(topics, "topic"), (partitions, "partition"), (groups, "group")];
    f.write_str(&has.map(|(count, noun)| counted(*count as usize, noun)).join(", "))?;
    if let Some(state) = &broker.replication {
        replication::summary(state)
            .lines()
            .try_for_each(|line| write!(f, "\n{}", Escaped(line)))?;
    }
    for directory in &broker.directories {
        let state = if directory.online { "online" } else { "offline" };
        write!(f, "\n{}: {state}", Escaped(&directory.path))?;
        if let Some(space) = directory.space {
            let (free, total) = (size(space.free_bytes as i64), size(space.total_bytes as i64));
            write!(f, ", {free} of {total} free")?;
        }
    }
    if let Some(remote) = &broker.remote {
        let local = size(remote.local_bytes as i64);
        write!(f, "\npartitions led here: local {local}, remote {}", Remote::from(remote))?;
    }
    Ok(())
}

fn write_lag(f: &mut Formatter<'_>, broker: &Summary) -> fmt::Result {
    let rows = broker.lag.iter().take(ROWS).map(|lag| {
        let time = lag.seconds.map(|seconds| duration((seconds * 1e3) as i64));
        let time = at_least(time, lag.is_age_partial());
        let members = if lag.has_members { "" } else { "no members" };
        [
            printable(&lag.group),
            at_least(Some(lag.records), lag.is_partial),
            time,
            members.to_owned(),
        ]
    });
    write_table(f, ["lagging group", "records", "time", ""], rows)?;
    if broker.is_lag_partial {
        f.write_str("\n\nthe lag of some groups is unknown; see `corelog group list --lag`")?;
    }
    Ok(())
}

fn write_activity(f: &mut Formatter<'_>, activity: &Activity) -> fmt::Result {
    let Activity { seconds, total, busiest_clients, slowest_requests } = activity;
    if busiest_clients.is_empty() {
        return write!(f, "\n\nno requests in the last {seconds:.1} s");
    }
    let clients = table("busiest client", busiest_clients.iter().chain([total]));
    write!(f, "\n\nin the last {seconds:.1} s\n{clients}")?;
    let rows = slowest_requests.iter().map(|one| {
        let p99 = one.p99_ms.map_or("-".to_owned(), |ms| format!("{ms} ms"));
        [one.api.clone(), one.requests.to_string(), format!("{:.2} ms", one.mean_ms), p99]
    });
    write_table(f, ["slowest request", "count", "mean", "99% within"], rows)
}

/// Nothing if there are no rows.
fn write_table(
    f: &mut Formatter<'_>,
    head: [&str; 4],
    rows: impl Iterator<Item = [String; 4]>,
) -> fmt::Result {
    let all: Vec<_> = [head.map(str::to_owned)].into_iter().chain(rows).map(Vec::from).collect();
    if all.len() == 1 { Ok(()) } else { write!(f, "\n\n{}", Table(all)) }
}
