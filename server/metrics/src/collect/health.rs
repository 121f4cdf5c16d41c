//! The checks of a broker whose shards answer, each with its reason and remedy.

use corelog_core::io::disk::Health;
use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::record::BrokerId;

use super::controller::missing_vote;
use super::logs::Logs;
use crate::monitor::{Monitor, Shards, Snapshot};
use crate::report::{Check, Directory, Problem};

const REPAIR: &str = "see the broker's log and `dmesg`, repair the disk, and restart the broker";

/// Those in use by their indexes, then the others; without their space.
pub(super) async fn directories(shards: &Shards) -> Result<Vec<Directory>, Problem> {
    let health = match shards.submit(vec![Request::Directories]).await?.pop() {
        Some(Reply::Directories(health)) => health,
        _ => Vec::new(),
    };
    let in_use = shards.identity.directories.iter().map(|directory| &directory.path);
    let all = in_use.chain(shards.identity.unusable.iter().map(|(path, _)| path));
    let all = all.enumerate().map(|(index, path)| Directory {
        path: path.display().to_string(),
        online: health.get(index) == Some(&Health::Online),
        space: None,
    });
    Ok(all.collect())
}

/// The checks that fail.
pub(super) fn problems(
    monitor: &Monitor,
    node_id: i32,
    shards: &[Snapshot],
    directories: &[Directory],
    logs: &Logs,
) -> Vec<Problem> {
    let mut problems = Vec::from_iter(missing_vote(monitor));
    if shards[0].image.broker(BrokerId(node_id)).is_none_or(|own| own.is_fenced) {
        let reason = "the broker is fenced, and leads no partition";
        let remedy = "the broker's log has the reason: check its disks and its network path to \
                      the controllers";
        problems.push(Problem::new(Check::Unfenced, reason, remedy));
    }
    for Directory { path, .. } in directories.iter().filter(|directory| !directory.online) {
        problems.push(Problem::new(Check::Directories, format!("{path} is offline"), REPAIR));
    }
    for index in shards.iter().filter_map(|shard| shard.totals.full_directory) {
        let path = &directories[index].path;
        let reason = format!("the disk of {path} is full, and producers are refused");
        let remedy = "make room, delete topics or records, or lower retention.ms, retention.bytes \
                      or disk.reserve.bytes; for a tiered topic, lower local.retention.ms instead";
        problems.push(Problem::new(Check::Disk, reason, remedy));
    }
    if let Some(first) = &logs.first_offline {
        let reason = match logs.offline {
            1 => format!("partition {first} is offline"),
            count => format!("{count} partitions are offline, {first} among them"),
        };
        problems.push(Problem::new(Check::Partitions, reason, REPAIR));
    }
    problems
}
