//! The loader's rules for the variables and mounts of Kafka's container images.

use std::path::PathBuf;

use super::{Loader, Names};
use crate::container::{self, Volumes};
use crate::entry::Entry;
use crate::image_variables::{self, Environment};
use crate::mode::{self, Alone, Intent};
use crate::origin::Origin;
use crate::patterns::is_among;
use crate::problem::{Problem, Wrong};
use crate::security_names as names;
use crate::{bitnami, jvm, kafka_environment, paths, roles, table, wurstmeister};

/// The facts about a node's sources that later steps need.
#[derive(Default)]
pub(super) struct Context {
    /// With the content of each `X_FILE` in `X`.
    environment: Vec<(String, String)>,
    /// Whether a variable is a broker's, and not only a client's or another program's.
    has_broker_variables: bool,
    /// Whether the settings were written for Kafka, in a file or in variables.
    pub(super) is_kafkas: bool,
    /// The place of `zookeeper.connect`.
    pub(super) zookeeper: Option<Origin>,
    volumes: Volumes,
    /// A directory with data that the file, the default, a volume or `KAFKA_LOG_DIR` names.
    used_directory: Option<PathBuf>,
}

impl Loader {
    /// The image appends these to the file, so they replace its values, with exceptions: its
    /// `log.dirs` outranks `log.dir`, and its listeners are not opened on more addresses. The file
    /// of Corelog's image only has defaults.
    pub(super) fn kafka_environment(&mut self, environment: &Environment) {
        let mut environment = environment.to_vec();
        self.problems.extend(bitnami::read_files(&mut environment));
        let (mut entries, notices) = kafka_environment::read(&environment);
        self.notices.extend(notices);
        self.context.has_broker_variables = kafka_environment::is_of_broker(&entries);
        self.context.is_kafkas |= self.context.has_broker_variables;
        self.drop_twins(&mut entries);
        entries.extend(jvm::entries(&environment, self.context.is_kafkas));
        self.provide(&mut entries, &environment);
        self.image_variables(&mut entries, &environment);
        if self.settings.bool(container::DEFAULTS) {
            self.context.volumes = Volumes::find();
            self.problems.extend(container::unread_files(&environment));
        }
        let is_adopted = self.context.volumes.adopt(&mut self.settings, &entries);
        let mut named =
            entries.iter().filter(|it| it.name == "log.dir").map(|it| it.raw.to_string());
        self.context.used_directory = paths::with_data(self.settings.text("data.dir"))
            .or_else(|| named.find_map(|path| paths::with_data(&path)));
        if is_adopted || !self.is_default("data.dir") {
            entries.retain(|entry| !self.is_outranked(entry));
        }
        if self.is_default("listeners") && entries.iter().all(|entry| entry.name != "listeners") {
            let derived = kafka_environment::default_listeners(&entries);
            entries.extend(derived.filter(|it| !self.is_port_mapping(it, &environment)));
        }
        self.level(entries, Names::Any);
        self.context.environment = environment;
    }

    /// In the image, a lone advertised PLAINTEXT port is one that Docker maps to 9092. A file for
    /// ZooKeeper was written for another image, which opens the advertised port.
    fn is_port_mapping(&self, derived: &Entry, environment: &Environment) -> bool {
        let listeners = derived.raw.to_string();
        self.settings.bool(container::DEFAULTS)
            && listeners.starts_with("PLAINTEXT://")
            && !listeners.contains(',')
            && environment.iter().all(|(name, _)| name != "KAFKA_ZOOKEEPER_CONNECT")
    }

    /// Whether a setting has the default of the table or of Corelog's image.
    fn is_default(&self, name: &str) -> bool {
        match self.settings.origin(name) {
            Origin::File { .. } => self.settings.bool(container::DEFAULTS),
            origin => origin == Origin::Default,
        }
    }

    /// `KAFKA_X` outranks `KAFKA_CFG_X`, but the two must agree on security and membership.
    fn drop_twins(&mut self, entries: &mut Vec<Entry>) {
        let twins = Vec::from_iter(entries.extract_if(.., |it| bitnami::is_origin(&it.origin)));
        for twin in twins {
            entries.retain(|entry| entry.name != twin.name || !entry.raw.to_string().is_empty());
            let Some(plain) = entries.iter().find(|entry| entry.name == twin.name) else {
                entries.push(twin);
                continue;
            };
            let must_agree = names::find(&twin.name).is_some()
                || is_among("listener* controller.* process.roles", &twin.name);
            match table::find_key(&twin.name) {
                _ if plain.raw == twin.raw => {}
                Some((_, row)) if must_agree => {
                    let wrong = Wrong::SetTwice { name: row.name, first: plain.origin.clone() };
                    self.problems.push(Problem { origin: twin.origin, wrong });
                }
                _ => {
                    let why = format!("ignored: {} is set", plain.origin);
                    self.notice(&twin.origin, &twin.name, why);
                }
            }
        }
    }

    /// Once all sources are read: adds the settings that the images' scripts derive.
    pub(super) fn derive_as_images(&mut self) {
        self.notices.extend(self.context.volumes.unused(&self.settings));
        if !self.context.has_broker_variables {
            return;
        }
        let environment = self.context.environment.clone();
        self.problems.extend(image_variables::refusals(&environment));
        self.notices.extend(image_variables::warnings(&environment));
        if self.context.zookeeper.is_some() && self.is_default("advertised.listeners") {
            let host = if self.settings.bool(container::DEFAULTS) { "" } else { "127.0.0.1" };
            let mut entries = wurstmeister::listeners(&environment, host);
            entries.retain(|entry| self.is_default(&entry.name));
            self.level(entries, Names::Any);
        }
        let derived = bitnami::derive(&self.settings, &environment);
        self.problems.extend(derived.problems);
        self.level(derived.entries, Names::Any);
        self.settings.initial.scram_users = derived.scram_users;
        match wurstmeister::topics(&self.settings, &environment) {
            Ok(topics) => self.settings.initial.topics = topics,
            Err(wrong) => self.notices.push(wurstmeister::warning(&wrong)),
        }
    }

    /// Chooses the kind of node, and refuses the data, the ZooKeeper cluster or the JVM options
    /// that it would lack.
    pub(super) fn choose_mode(&mut self, intent: Intent) -> Option<Alone> {
        let Context { environment, is_kafkas, zookeeper, used_directory, .. } = &self.context;
        if let Some(used) = used_directory {
            self.problems.extend(kafka_environment::hidden_data(&self.settings, used));
        }
        let lone = zookeeper.clone().map(|origin| mode::without_zookeeper(&self.settings, origin));
        let alone = mode::choose(&mut self.settings, intent, &mut self.notices);
        match lone.filter(|_| !roles::is_in_cluster(&self.settings)) {
            Some(Ok(warning)) => self.notices.push(warning),
            Some(Err(problem)) => self.problems.push(*problem),
            None => {}
        }
        let (refusals, warnings) = jvm::missed(&self.settings, environment, *is_kafkas);
        self.problems.extend(refusals);
        self.notices.extend(warnings);
        alone
    }
}
