//! The profiles in `tuning/`, which are built into the binary.

use clap::ValueEnum;

use super::document::Section;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Profile {
    /// The shortest time for each request, at the cost of CPU time; needs over two cores
    Latency,
    /// The most bytes a second, at the cost of disk space and restart time; needs over two cores
    Throughput,
    /// The least memory and disk space
    Small,
}

impl Profile {
    pub(super) fn name(self) -> &'static str {
        match self {
            Profile::Latency => "latency",
            Profile::Throughput => "throughput",
            Profile::Small => "small",
        }
    }

    fn text(self) -> &'static str {
        match self {
            Profile::Latency => include_str!("../../../../tuning/latency.toml"),
            Profile::Throughput => include_str!("../../../../tuning/throughput.toml"),
            Profile::Small => include_str!("../../../../tuning/small.toml"),
        }
    }

    /// Each paragraph of the file that has settings, with its comment. Its keys are quoted.
    pub(super) fn sections(self) -> Vec<Section> {
        let sections = self.text().split("\n\n").map(|paragraph| {
            let settings: toml::Table = paragraph.parse().expect("a test parses every profile");
            let comments: Vec<&str> =
                paragraph.lines().filter_map(|line| line.strip_prefix("# ")).collect();
            let reason = format!("Profile {}: {}", self.name(), comments.join(" "));
            Section { settings: settings.into_iter().collect(), ..Section::comment(reason) }
        });
        sections.filter(|section| !section.settings.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_setting_of_a_profile_has_its_main_name() {
        for profile in Profile::value_variants() {
            let settings = profile.sections().into_iter().flat_map(|section| section.settings);
            let names: Vec<String> = settings.map(|(name, _)| name).collect();
            assert_eq!(names.len(), profile.text().parse::<toml::Table>().expect("TOML").len());
            for name in names {
                let row = corelog_config::table::find_broker(&name);
                assert_eq!(row.map(|row| row.name), Some(name.as_str()), "{profile:?}");
            }
        }
    }
}
