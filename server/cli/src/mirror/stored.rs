//! The cluster configs of mirrors.

use std::collections::BTreeMap;

use corelog_client::blocking::Setting;
use corelog_config::mirror::{Mirror, State, key};

use super::words::command;
use crate::client::{Changes, Cluster, Resource};
use crate::failure::Failure;

pub(super) const BOOTSTRAP: &str = "bootstrap.servers";
pub(super) const CREDENTIALS: &str = "credentials";
pub(super) const LIMIT: &str = "max.bytes.per.second";

/// A cluster config with its new value, or none to delete it.
pub(super) type Change = (String, Option<String>);

/// The configs `mirror.*`. A secret has no value here.
#[derive(Clone, Debug, Default)]
pub(super) struct Stored(pub(super) BTreeMap<String, Option<String>>);

impl Stored {
    pub(super) fn read(cluster: &mut Cluster) -> Result<Stored, Failure> {
        let configs = cluster.configs(&Resource::all_brokers())?;
        let own = configs.iter().filter(|config| config.name.starts_with("mirror."));
        Ok(Stored(own.map(|one| (one.name.clone(), one.text().map(str::to_owned))).collect()))
    }

    /// The mirrors by name, or what is wrong with each.
    pub(super) fn all(&self) -> BTreeMap<String, Result<Mirror, String>> {
        let shown = self.0.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
        Mirror::all(&shown.collect())
    }

    pub(super) fn mirror(&self, name: &str) -> Result<Mirror, Failure> {
        self.all().remove(name).ok_or_else(|| missing(name))?.map_err(|why| {
            let create = command("create", name);
            Failure::Declined(format!("mirror `{name}`: {why}; correct that with {create}"))
        })
    }

    pub(super) fn has(&self, name: &str) -> bool {
        !self.removal(name).is_empty()
    }

    /// Deletes all configs of a mirror, also those of a later release.
    pub(super) fn removal(&self, name: &str) -> Vec<Change> {
        let prefix = key(name, "");
        let own = self.0.keys().filter(|key| key.starts_with(&prefix));
        own.map(|key| (key.clone(), None)).collect()
    }
}

pub(super) fn missing(name: &str) -> Failure {
    Failure::Declined(format!("there is no mirror `{name}`; `corelog mirror status` shows all"))
}

pub(super) fn refuse_sealed(mirror: &Mirror) -> Result<(), Failure> {
    if mirror.state != State::Sealed {
        return Ok(());
    }
    Err(Failure::Declined(format!(
        "mirror `{}` is promoted or failed over; to follow a source again, run {}, and then \
         `corelog mirror create` with --adopt",
        mirror.name,
        command("delete", &mirror.name)
    )))
}

pub(super) fn state(name: &str, state: State) -> Change {
    (key(name, "state"), Some(state.name().to_owned()))
}

/// Makes all of the changes or none, and waits for the brokers to apply them.
pub(super) fn write(
    cluster: &mut Cluster,
    changes: &[Change],
    dry_run: bool,
) -> Result<(), Failure> {
    let (mut set, mut unset) = (Vec::new(), Vec::new());
    for (name, value) in changes.iter().cloned() {
        match value {
            Some(value) => set.push(Setting { name, value }),
            None => unset.push(name),
        }
    }
    cluster.alter_configs(&Resource::all_brokers(), &Changes { set, unset }, dry_run)
}
