//! The brokers' commands for tiered storage in a cluster.

use crate::metadata::placer::Placer;
use crate::metadata::tiering::{self, TieringCommand};
use crate::metadata::{Image, Record};
use crate::quorum::admin::configs::clear_elrs;
use crate::quorum::partitions::ELR_VERSION;

pub(super) fn decide(
    placer: &mut dyn Placer,
    image: &Image,
    command: &TieringCommand,
) -> (Vec<Record>, Result<(), String>) {
    let (mut records, result) = tiering::decide(placer, image, command);
    if image.knows_feature(ELR_VERSION) {
        let clearing = clear_elrs(image, &records);
        records.extend(clearing);
    }
    (records, result)
}
