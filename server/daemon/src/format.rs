//! Formats the data directories of checked settings, as `kafka-storage format` does.

use corelog_config::broker::Config;
use corelog_core::id::TopicId;
use corelog_drive::Formatted;

use crate::refusal::Refusal;
use crate::{join, remedy, run_settings};

/// Formats the empty directories of `config` and returns them.
///
/// # Errors
/// Messages with their remedies. A formatted directory is one, unless `ignores_formatted`.
pub fn format(
    config: &Config,
    cluster_id: &str,
    ignores_formatted: bool,
) -> Result<Vec<Formatted>, Vec<String>> {
    let messages = |refusals: Vec<Refusal>| Vec::from_iter(refusals.iter().map(Refusal::to_string));
    let refuse = |refusal| messages(vec![refusal]);
    check_id(config, cluster_id).map_err(refuse)?;
    let mut settings = run_settings::for_storage(config);
    settings.cluster_id = Some(cluster_id.to_owned());
    for one in join::check_roles(&settings).map_err(refuse)? {
        let fact = format!("{} is formatted for cluster {}", one.path.display(), one.cluster_id);
        let remedy = match (one.cluster_id == cluster_id, ignores_formatted) {
            (true, true) => continue,
            (true, false) => "nothing was changed: add --ignore-formatted to format the others",
            (false, _) => "nothing was changed: correct --cluster-id, or use an empty directory",
        };
        return Err(refuse(Refusal::new(fact, remedy)));
    }
    let is_in_cluster = config.cluster.is_some();
    corelog_drive::format(&settings)
        .map_err(|error| messages(remedy::of_run(&error, is_in_cluster)))
}

fn check_id(config: &Config, id: &str) -> Result<(), Refusal> {
    let is_valid = match config.cluster {
        Some(_) => join::is_storable(id),
        None => TopicId::parse(id).is_some(),
    };
    if !is_valid {
        let remedy = "give the controllers' id, or one as `kafka-storage random-uuid` prints it";
        return Err(Refusal::new(format!("{id:?} is not a cluster id"), remedy));
    }
    match &config.cluster_id {
        Some(configured) if configured != id => Err(Refusal::new(
            format!("--cluster-id is {id}, and `cluster.id` is {configured}"),
            "correct one of them",
        )),
        _ => Ok(()),
    }
}
