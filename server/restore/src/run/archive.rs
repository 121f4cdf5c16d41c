//! Reads the history of one partition.

use std::collections::BTreeMap;

use corelog_base::id::{Timestamp, TopicPartition};
use corelog_metadata::tiered;
use corelog_remote::history::{self, Pages, Resolved, Unresolved};
use corelog_remote::manifest::{ObjectRef, RemoteLog, RemoteManifest};

use super::bucket::Bucket;
use super::context::{Context, all};
use super::survey;
use crate::error::{Error, Result};
use crate::plan::copies::covering;
use crate::plan::time;

pub(super) struct Archive<'a> {
    pub(super) cx: &'a Context,
    /// The topic's.
    pub(super) name: &'a str,
    pub(super) partition: TopicPartition,
    /// `None` if nothing was ever saved.
    pub(super) manifest: Option<RemoteManifest>,
    pages: Pages,
}

/// Fails unless this cluster has a backup that reaches back to a time.
pub(super) async fn check_backups(cx: &Context, as_of: Option<Timestamp>) -> Result<()> {
    let image = cx.image().await?;
    let has_backups = cx.node.backup_interval_ms.is_some() || tiered::has_backup_objects(&image);
    let why = if tiered::is_restoring(&image) {
        "the cluster is being restored".to_owned()
    } else if !has_backups {
        "this cluster has no backup; set remote.log.backup.interval.ms".to_owned()
    } else {
        let cluster = survey::cluster(cx).await?;
        match (as_of, cluster.oldest_snapshot()) {
            _ if tiered::owner(&image) != Some(&*cluster.owner) => {
                "the store belongs to another cluster; see `corelog cluster status`".to_owned()
            }
            (Some(asked), Some(oldest)) if asked < oldest.taken => {
                format!("that time is before the history, which begins at {}", time(oldest.taken))
            }
            _ => return Ok(()),
        }
    };
    Err(Error::Final(why))
}

impl<'a> Archive<'a> {
    pub(super) async fn open(
        cx: &'a Context,
        name: &'a str,
        partition: TopicPartition,
    ) -> Result<Archive<'a>> {
        let manifest = survey::manifest(cx, name, partition).await?;
        Ok(Archive { cx, name, partition, manifest, pages: Pages::new() })
    }

    pub(super) fn current(&self) -> Option<&RemoteLog> {
        self.manifest.as_ref().map(|manifest| &manifest.log)
    }

    /// The state of a time. `None` if nothing was saved, or the operator accepts its loss.
    pub(super) async fn resolve(&mut self, at: Timestamp) -> Result<Option<Resolved>> {
        let partition = self.partition;
        let found = self.ask(|manifest, pages| history::resolve(partition, manifest, at, pages));
        found.await?.or_else(|why| self.accept(why).map(|()| None))
    }

    /// The log of a time that [`Archive::copies`] has given. It is empty if backups were off, or if
    /// it has expired since.
    pub(super) async fn copy(&mut self, at: Timestamp) -> Result<RemoteLog> {
        self.try_copy(at).await?.or_else(|why| self.accept(why).map(|()| RemoteLog::default()))
    }

    /// The same, but leaves a fault to the caller.
    pub(super) async fn try_copy(
        &mut self,
        at: Timestamp,
    ) -> Result<Result<RemoteLog, Unresolved>> {
        let partition = self.partition;
        let found = self.ask(|manifest, pages| history::resolve(partition, manifest, at, pages));
        Ok(match found.await? {
            Err(Unresolved::Before(_) | Unresolved::NotSaved | Unresolved::Filling) => {
                Ok(RemoteLog::default())
            }
            found => found.map(|one| one.map(|one| one.log).unwrap_or_default()),
        })
    }

    /// The times of states that together have all objects. The last is the current one.
    pub(super) async fn copies(&mut self) -> Result<Vec<Timestamp>> {
        self.try_copies().await?.or_else(|why| self.accept(why).map(|()| Vec::new()))
    }

    async fn try_copies(&mut self) -> Result<Result<Vec<Timestamp>, Unresolved>> {
        let partition = self.partition;
        let found = self.ask(|manifest, pages| history::states(partition, manifest, pages)).await?;
        Ok(found.map(|states| covering(&states.unwrap_or_default())))
    }

    /// The objects of all states, by name, as far as their pages can be read. Also returns why the
    /// others cannot.
    pub(super) async fn objects(&mut self) -> Result<(Vec<ObjectRef>, Vec<Unresolved>)> {
        let (mut objects, mut faults) = (BTreeMap::new(), Vec::new());
        let times = self.try_copies().await?.map_err(|why| faults.push(why));
        for at in times.unwrap_or_default() {
            match self.try_copy(at).await? {
                Ok(log) => objects.extend(log.objects.into_iter().map(|one| (one.name, one))),
                Err(why) => faults.push(why),
            }
        }
        Ok((objects.into_values().collect(), faults))
    }

    /// Gives a question the pages that it needs. `Needs` in the result names missing ones.
    async fn ask<T>(
        &mut self,
        question: impl Fn(&RemoteManifest, &Pages) -> Result<T, Unresolved>,
    ) -> Result<Result<Option<T>, Unresolved>> {
        let (bucket, mut may_repeat) = (Bucket(self.cx), true);
        while let Some(manifest) = &self.manifest {
            let fault = match question(manifest, &self.pages) {
                Err(Unresolved::Needs(keys)) => {
                    let (found, mut fault) =
                        (all(keys.iter().map(|key| bucket.get(key))).await?, None);
                    for (key, contents) in keys.into_iter().zip(found) {
                        match contents {
                            Some(Ok(bytes)) => _ = self.pages.insert(key, bytes),
                            Some(Err(why)) => fault = Some(Unresolved::Damaged(key, why)),
                            None => fault = Some(Unresolved::Needs(vec![key])),
                        }
                    }
                    fault
                }
                Err(Unresolved::Damaged(key, why)) => {
                    self.pages.remove(&key);
                    Some(Unresolved::Damaged(key, why))
                }
                other => return Ok(other.map(Some)),
            };
            match fault {
                // The page may have expired, or been damaged on its way.
                Some(_) if std::mem::take(&mut may_repeat) => {
                    self.manifest = survey::manifest(self.cx, self.name, self.partition).await?;
                }
                Some(fault) => return Ok(Err(fault)),
                None => {}
            }
        }
        Ok(Ok(None))
    }

    /// The advice for a time at which the partition had no backup.
    pub(super) fn other_times(&self) -> String {
        let Some(manifest) = &self.manifest else { return "give another time".to_owned() };
        let (from, ended) = (manifest.restorable_from(), manifest.history.last_change());
        if manifest.is_filling() {
            return "wait until that upload has ended, and give a time after its end".to_owned();
        } else if !manifest.is_ended() {
            return format!("give --as-of a time with backups, such as {}", time(ended));
        } else if ended <= from {
            return "turn backups on, since the earlier ones have expired".to_owned();
        }
        let since = if from.0 > 0 { format!(" from {}", time(from)) } else { String::new() };
        format!("give --as-of a time{since} up to {}", time(Timestamp(ended.0 - 1)))
    }

    /// Fails, unless the operator accepts the loss.
    pub(super) fn accept(&self, why: Unresolved) -> Result<()> {
        let (bucket, name) = (Bucket(self.cx), format!("{}-{}", self.name, self.partition.index.0));
        let loss = format!("the history of {name}");
        let advice = match why {
            Unresolved::NotSaved | Unresolved::Filling => self.other_times(),
            _ => "give another time".to_owned(),
        };
        let cause = match why {
            Unresolved::Needs(keys) => return bucket.damaged(&keys.join(", "), None, &loss),
            Unresolved::Damaged(key, fault) => return bucket.damaged(&key, Some(fault), &loss),
            Unresolved::Before(from) => format!("{loss} begins only at {}", time(from)),
            Unresolved::NotSaved => format!("{name} had no backup at that time"),
            Unresolved::Filling => format!("the first backup of {name} is still being uploaded"),
        };
        if !self.cx.order.skip_damaged {
            return Err(Error::Refused(format!(
                "{cause}; {advice}, or pass --skip-damaged to go on without its records"
            )));
        }
        self.cx.report.borrow_mut().lost.insert(format!("all records of {name}: {cause}"));
        Ok(())
    }
}
