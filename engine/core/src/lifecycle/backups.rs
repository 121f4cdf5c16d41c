//! Java brokers and those before 0.3.0 in a cluster with backups. The controller admits them while
//! `corelog.version` is 0, as it is after an upgrade from 0.3.0 or after a downgrade.

use crate::finding::Finding;
use crate::metadata::Image;
use crate::settings::cluster::{UNFINALIZED_LEVEL, supports};
use crate::tiered;

/// Brokers that the finding names.
const NAMED: usize = 20;

/// Until the store has an owner, the catalog reports such brokers.
pub(super) fn finding(has_backups: bool, image: &Image) -> Option<Finding> {
    tiered::owner(image).filter(|_| has_backups)?;
    let older =
        image.brokers().filter(|one| !one.is_fenced && !supports(&one.features, UNFINALIZED_LEVEL));
    let mut ids = Vec::from_iter(older.map(|one| one.id.0.to_string()));
    if ids.len() > NAMED {
        let more = format!("and {} more", ids.len() - NAMED);
        ids.splice(NAMED.., [more]);
    }
    let problem = format!(
        "these brokers lack Corelog's backups, so the partitions that they lead are not saved: {}",
        ids.join(", ")
    );
    let remedy =
        "restart them with this release, or unset remote.log.backup.interval.ms on every node";
    (!ids.is_empty()).then(|| Finding::fault("backup_late", problem, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lifecycle::tests::controller::Controller;

    #[test]
    fn an_older_broker_is_a_fault_only_while_backups_are_made() {
        for (has_backups, has_owner) in [(true, true), (true, false), (false, true)] {
            // Broker 2 has no features.
            let mut controller = Controller::new();
            if has_owner {
                controller.append(tiered::config_record(tiered::OWNER, Some("us")));
            }
            let found = finding(has_backups, &controller.image);
            let names_it = found.map(|one| one.problem.ends_with(": 2"));
            assert_eq!(names_it, (has_backups && has_owner).then_some(true));
        }
    }
}
