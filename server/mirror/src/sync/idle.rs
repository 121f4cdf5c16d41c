//! Has the configs of queues follow that have never had a worker. No broker lists such a group, so
//! it is known by its configs and by its name, which is that of its topic.

use std::collections::{BTreeMap, BTreeSet};

use corelog_metadata::mirror::is_reserved_group;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::list_config_resources::ListConfigResourcesRequest;

use super::configs::{self, BATCH, GROUP};
use super::context::Context;
use super::coordinator::Coordinator;
use super::peer::{Peer, is_too_large, is_too_old};
use super::plan::configs::{Changes, Described, of_queue};
use super::problems::quoted;
use crate::report::Problem;

/// What the source says about its groups with configs.
enum Listing {
    Names(BTreeSet<String>),
    /// It has to be asked for each name.
    Withheld,
    /// Its release is older than queues.
    Unsupported,
}

/// Remembers the source's refusals, since it may log each one.
#[derive(Default)]
pub(super) struct IdleQueues {
    is_list_withheld: bool,
    denied: BTreeSet<String>,
    /// The first round of a promotion asks again, in case a right was granted meanwhile.
    has_asked_again: bool,
    /// Counts the rounds without a list, each of which asks for another batch of names.
    turn: usize,
}

impl IdleQueues {
    /// `synced` are the source's groups with offsets in mirrored topics.
    pub(super) async fn sync(
        &mut self,
        context: &Context<'_>,
        synced: &BTreeSet<String>,
    ) -> Result<(), Problem> {
        if context.promotes() && !self.has_asked_again {
            *self = IdleQueues { has_asked_again: true, ..IdleQueues::default() };
        }
        self.denied.retain(|name| context.followed.contains(name.as_str()));
        let mut names = Vec::from_iter(context.followed.iter().copied());
        names.retain(|name| {
            !synced.contains(*name) && !self.denied.contains(*name) && !is_reserved_group(name)
        });
        if names.is_empty() {
            return Ok(());
        }
        let listing = match self.is_list_withheld {
            true => Listing::Withheld,
            false => list(context.source).await?,
        };
        self.is_list_withheld = matches!(listing, Listing::Withheld);
        match listing {
            Listing::Names(configured) => names.retain(|name| configured.contains(*name)),
            Listing::Unsupported => return Ok(()),
            Listing::Withheld if context.promotes() => {
                names.retain(|name| context.promoted.contains(*name));
            }
            Listing::Withheld => {
                let first = (self.turn % names.len().div_ceil(BATCH)) * BATCH;
                names.truncate(first + BATCH);
                names = names.split_off(first);
                self.turn += 1;
            }
        }
        let mut changes = Vec::new();
        for some in names.chunks(BATCH) {
            changes.extend(self.differences(context, some).await?);
        }
        write(context, changes).await
    }

    /// What the local groups lack, of those `names` that have a queue's configs at the source.
    async fn differences<'a>(
        &mut self,
        context: &Context<'_>,
        names: &[&'a str],
    ) -> Result<Vec<(&'a str, Changes)>, Problem> {
        let mut originals = BTreeMap::new();
        for (name, found) in configs::describe(context.source, GROUP, names, None).await? {
            match found {
                Ok(found) if !of_queue(&found, &Described::default()).is_empty() => {
                    originals.insert(name, found);
                }
                Err(ErrorCode::GroupAuthorizationFailed) => {
                    self.denied.insert(name.to_owned());
                }
                _ => {}
            }
        }
        let (queues, mut all) = (Vec::from_iter(originals.keys().copied()), Vec::new());
        for (name, copy) in configs::describe(context.local, GROUP, &queues, None).await? {
            let copy = copy.map_err(|code| {
                let action = format!("describe the configs of queue {}", quoted(name));
                context.local.refused(code, None, &action)
            })?;
            let changes = of_queue(&originals[name], &copy);
            if !changes.is_empty() {
                all.push((name, changes));
            }
        }
        Ok(all)
    }
}

async fn list(source: &Peer) -> Result<Listing, Problem> {
    let request = ListConfigResourcesRequest { resource_types: vec![GROUP] };
    let response = match source.attempt(None, &request).await {
        Ok(response) => response,
        Err(error) if is_too_old(&error) => return Ok(Listing::Unsupported),
        Err(error) if is_too_large(&error) => return Ok(Listing::Withheld),
        Err(error) => return Err(source.problem(&error)),
    };
    Ok(match response.error_code {
        ErrorCode::None => {
            let groups = response.config_resources.into_iter();
            Listing::Names(groups.map(|group| String::from(group.resource_name)).collect())
        }
        ErrorCode::UnsupportedVersion | ErrorCode::InvalidRequest => Listing::Unsupported,
        _ => Listing::Withheld,
    })
}

/// Leaves out the groups that this cluster lists: they have members or offsets here.
async fn write(context: &Context<'_>, mut changes: Vec<(&str, Changes)>) -> Result<(), Problem> {
    if changes.is_empty() {
        return Ok(());
    }
    let mut used = BTreeSet::new();
    for broker in &context.local_cluster.brokers {
        let at = Coordinator { peer: context.local, broker };
        for group in at.groups().await? {
            used.insert(String::from(group.group_id));
        }
    }
    changes.retain(|(name, _)| !used.contains(*name));
    for some in changes.chunks(BATCH) {
        let some = BTreeMap::from_iter(some.iter().cloned());
        for (queue, problem) in configs::alter(context.local, GROUP, some, |_, _, _| {}).await? {
            context.report_topic(queue, problem);
        }
    }
    Ok(())
}
