//! Another program fills a disk on which an overwrite of the journal needs new blocks.

use std::fs;
use std::process::Command;
use std::time::Instant;

use corelog_live::calls;
use corelog_live::report::{NotPassed, Outcome, Report};

use super::{AFTERWARDS, FREED, FULL, FULL_AFTER, SOON, Site};
use crate::mount::{self, BTRFS, EXT4, XFS};
use crate::options::Options;

pub(super) fn run(options: &Options, report: &mut Report) {
    for (name, mkfs, copy, setting) in [
        ("xfs-reflink", XFS, "--reflink=always", "io.direct=required"),
        ("ext4-sparse", EXT4, "--sparse=always", "io.direct=required"),
        ("btrfs", BTRFS, "--reflink=never", "io.direct=required"),
        ("btrfs-buffered", BTRFS, "--reflink=never", "io.direct=never"),
    ] {
        report.test(&format!("full/overwrite-{name}"), || {
            let settings = [setting, "disk.reserve.bytes=16MiB", "memory.per.core=128MiB"];
            recovers(&mut Site::on(mkfs, options, &settings)?, copy)
        });
    }
}

/// The broker runs on a copy of its directory, which `cp` makes with the option `copy`.
fn recovers(site: &mut Site, copy: &str) -> Outcome {
    let topic = site.create("topic")?;
    site.produce(&topic, 3)?;
    site.broker.take().expect("the broker runs").stop(SOON)?;
    let [data, original] = ["data", "original"].map(|name| site.mount.path().join(name));
    fs::rename(&data, &original)?;
    mount::run(Command::new("cp").args(["-a", copy]).arg(&original).arg(&data))?;
    site.kill_and_start()?;

    // Metadata changes are admitted on a full disk, so one of them meets the refused overwrite.
    let mut client = site.broker.as_ref().expect("the broker runs").connect(FULL_AFTER)?;
    let (began, mut changes) = (Instant::now(), 0);
    let ballast = loop {
        let (ballast, value) = (site.leave(0)?, changes.to_string());
        if calls::alter_topic(&mut client, "topic", ("delete.retention.ms", &value)).is_err() {
            break ballast;
        } else if began.elapsed() > SOON {
            return Err(NotPassed::Failed(format!("{changes} commits have needed no space")));
        }
        changes += 1;
    };
    site.verify("while the journal has no space")?;
    site.expect_logged(FULL, 1)?;
    site.expect_logged(FREED, 0)?;

    fs::remove_file(ballast)?;
    site.produce(&topic, AFTERWARDS)?;
    site.expect_logged(FREED, 1)?;
    site.kill_and_start()?;
    site.verify("after a crash")?;
    Ok(format!("{changes} commits on the full disk"))
}
