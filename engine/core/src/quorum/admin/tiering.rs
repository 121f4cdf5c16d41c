//! The brokers' commands for tiered storage in a cluster, which takes a store only when all its
//! nodes can use one.

use crate::metadata::placer::Placer;
use crate::metadata::tiering::{self, TieringCommand};
use crate::metadata::{Image, Record};
use crate::quorum::admin::configs::clear_elrs;
use crate::quorum::admin::features::VoterFeatures;
use crate::quorum::partitions::ELR_VERSION;
use crate::settings::cluster::{check_tiering, knows_tiering};
use crate::tiered;

pub(super) fn decide(
    placer: &mut dyn Placer,
    image: &Image,
    command: &TieringCommand,
    voters: &VoterFeatures<'_>,
) -> (Vec<Record>, Result<(), String>) {
    let (mut records, result) = tiering::decide(placer, image, command);
    let sets_owner = |one: &Record| matches!(one, Record::Config(it) if it.name == tiered::OWNER);
    if records.iter().any(sets_owner)
        && let Err(why) = check_nodes(image, voters)
    {
        return (Vec::new(), Err(why));
    }
    if image.knows_feature(ELR_VERSION) {
        let clearing = clear_elrs(image, &records);
        records.extend(clearing);
    }
    (records, result)
}

/// A silent voter is judged by its last registration, and refused without one.
fn check_nodes(image: &Image, voters: &VoterFeatures<'_>) -> Result<(), String> {
    check_tiering(image)?;
    for &(id, reported) in voters {
        let broker = image.broker(id).map(|broker| &broker.features);
        let features = reported.or(broker).or(image.controller(id).map(|it| &it.features));
        if !features.is_some_and(|features| knows_tiering(features)) {
            let fault = if reported.is_some() { "lacks" } else { "does not respond, and may lack" };
            return Err(format!(
                "controller {} {fault} tiered storage; start it with this release, or remove it \
                 from the voters",
                id.0
            ));
        }
    }
    Ok(())
}
