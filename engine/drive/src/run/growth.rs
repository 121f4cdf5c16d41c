//! Turns a stopped single node's directories into those of a cluster's first node
//! (docs/reference/directories.md).

use std::io;

use corelog_core::boot::{BootReport, Founder, Recovered};

use crate::clock::Clock;
use crate::error::{IoContext, RunError};
use crate::run::{plan, plan_registration};
use crate::settings::{Roles, Settings};
use crate::storage::directories::DataDirectories;
use crate::storage::identity::Identity;
use crate::storage::membership;

/// A single node that is recovered, and whose directories are locked.
#[derive(Debug)]
pub struct Growth {
    directories: DataDirectories,
    founder: Founder,
    /// The findings of the recovery.
    pub report: BootReport,
}

impl Growth {
    /// Recovers the single node in the directories of a cluster's `settings`. It stays one.
    ///
    /// # Errors
    /// As for a start of the single node.
    ///
    /// # Panics
    /// If the settings are a single node's.
    pub fn recover(settings: &Settings) -> Result<Growth, RunError> {
        let mut single = Settings { roles: None, ..settings.clone() };
        let cluster = single.limits.cluster.take().expect("the settings are a cluster's");
        let (mut directories, clock) = (DataDirectories::open(&single)?, Clock::start());
        let mut recovered: Recovered =
            directories.recover(&single, |all, at, role| plan(&single, all, at, role, clock))?;
        plan_registration(&single, &directories, &[], &mut recovered)?;
        let report = recovered.report.clone();
        let founder =
            recovered.into_founder(membership::plan(&single, &cluster, &directories, &[])?);
        let path = directories.usable[0].path();
        let founder = founder.map_err(io::Error::other).context("registering", path)?;
        Ok(Growth { directories, founder, report })
    }

    /// The node and its directories.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.directories.identity()
    }

    /// Stores the claim of a clean shutdown, and returns the metadata for the quorum. A single node
    /// ignores that claim.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn begin(&mut self) -> Result<&Founder, RunError> {
        let first = &mut self.directories.usable[0];
        let text = self.founder.registration.encode();
        membership::write(&first.layout, text.as_bytes()).context("writing to", first.path())?;
        first.meta.roles = Some(Roles::SingleNode);
        first.begin()?;
        Ok(&self.founder)
    }

    /// Makes the node a cluster's, in one step. The other directories follow at the next start.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn commit(mut self) -> Result<(), RunError> {
        let first = &mut self.directories.usable[0];
        first.meta.roles = Some(Roles::Broker);
        first.begin()
    }
}
