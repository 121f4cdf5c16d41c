//! Reads the sources in order, and again without the entries whose problems are waived.

use super::{Loaded, Loader, Mode, Names, Sources, dev_entries};
use crate::kafka_environment;
use crate::mode::{self, Intent};
use crate::problem::Rejected;
use crate::settings::Settings;
use crate::stray_roles;
use crate::waiver_record::WaiverRecord;
use crate::waivers::{Circumstances, Waivers};

pub(super) fn load_for(sources: &Sources, intent: Intent) -> Result<Loaded, Rejected> {
    let mut waivers = Waivers::default();
    loop {
        let mut loader = read(sources, waivers.clone());
        let kafka_entries = std::mem::take(&mut loader.kafka_entries);
        let has_data = intent != Intent::Plan && mode::has_data(&loader.settings);
        let record = match has_data {
            true => WaiverRecord::read(&mode::all_directories(&loader.settings)),
            false => Some(WaiverRecord::default()),
        };
        let node = Circumstances { record, kafka_entries };
        let lacks_truststore = stray_roles::lacks_only_truststore(&loader.settings);
        match loader.finish(sources, intent) {
            Ok(loaded)
                if lacks_truststore
                    && stray_roles::needs_truststore(&loaded.config)
                    && waivers.add(&[stray_roles::problem()], &node, &sources.environment) => {}
            Err(rejected) if waivers.add(&rejected.problems, &node, &sources.environment) => {}
            outcome => return outcome,
        }
    }
}

fn read(sources: &Sources, waivers: Waivers) -> Loader {
    let settings = Settings::defaults();
    let home = sources.environment.iter().find(|(name, _)| name == "HOME");
    // A comma would split the path into two directories.
    let is_usable = |path: &String| path.starts_with('/') && !path.contains(',');
    let home = home.map(|(_, path)| path.clone()).filter(is_usable);
    let notices = waivers.warnings().collect();
    let mut loader = Loader { settings, home, notices, waivers, ..Loader::default() };
    if sources.mode == Mode::Dev {
        loader.level(dev_entries(), Names::Ours);
    }
    if let Some(file) = &sources.file {
        loader.file(file, sources);
    }
    loader.kafka_environment(&sources.environment);
    let entries = loader.environment(&sources.environment);
    loader.level(entries, Names::Ours);
    let entries = loader.flags(&sources.flags);
    loader.level(entries, Names::Ours);
    loader.derive_as_images();
    crate::remote::derive_default(&mut loader.settings);
    let listeners = loader.settings.origin("listeners");
    loader.notices.extend(kafka_environment::opened_everywhere(listeners));
    loader.problems.retain(|problem| !loader.waivers.covers(problem));
    loader.resolve_cores(&sources.machine);
    if let Some(total) = sources.machine.memory_bytes {
        let whole_mib = ((total / 8) >> 20).max(1) << 20;
        loader.settings.assign_default("transactional.id.memory.bytes", whole_mib);
    }
    loader
}
