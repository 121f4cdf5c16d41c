//! Resolves host names, and keeps the last result of each for the time when the name server is slow
//! or down. The C library's resolver blocks, possibly for many seconds, so each lookup has a thread
//! of its own, which nothing else waits for, not even the broker's stop.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::thread;

use corelog_core::id::Instant;

use crate::runtime::oneshot::{Receiver, Sender, channel};

/// Milliseconds after which a peer's name is looked up again without a need, and for which a
/// lookup in progress serves further requests.
const REFRESH_MS: u64 = 60_000;

/// The same for a name that has no result yet. A lookup from before a name existed may wait a
/// minute for an unreachable name server, while a new one would succeed at once.
const RETRY_MS: u64 = 5_000;

/// Milliseconds after its last lookup at which a name is forgotten.
const FORGET_MS: u64 = 3_600_000;

/// Threads that one call of [`Resolver::refresh`] starts.
const REFRESHES: usize = 4;

/// A blocking lookup. The ports of its result mean nothing.
type LookUp = fn(&str) -> io::Result<Vec<SocketAddr>>;

/// At least one address, or the reason why there is none.
type Found = Result<Vec<SocketAddr>, String>;

/// A lookup in progress.
pub(super) struct Lookup {
    pub(super) started: Instant,
    /// The result of the last lookup that has succeeded.
    pub(super) known: Option<Vec<SocketAddr>>,
    result: Receiver<Found>,
}

impl Lookup {
    pub(super) async fn result(&mut self) -> Found {
        (&mut self.result).await.unwrap_or_else(|_| Err("the lookup was abandoned".to_owned()))
    }
}

#[derive(Default)]
struct Name {
    known: Option<Vec<SocketAddr>>,
    /// The start of the latest lookup.
    started: Instant,
    /// The start of the latest lookup that has ended. The results of earlier ones are outdated.
    answered: Instant,
    /// Present during a lookup. Requests share it, so threads do not pile up.
    waiters: Option<Vec<Sender<Found>>>,
    /// Whether the log says that `known` is in use.
    is_stale: bool,
}

impl Name {
    fn is_due(&self, now: Instant) -> bool {
        now.ms_since(self.started) >= if self.known.is_none() { RETRY_MS } else { REFRESH_MS }
    }
}

/// The names of the peers.
pub(super) struct Resolver {
    look_up: LookUp,
    names: Mutex<BTreeMap<Arc<str>, Name>>,
}

impl Resolver {
    pub(super) fn new(look_up: LookUp) -> Arc<Resolver> {
        Arc::new(Resolver { look_up, names: Mutex::default() })
    }

    /// Asks the C library. All shards share it: after a failover they open new channels.
    pub(super) fn system() -> Arc<Resolver> {
        static SYSTEM: LazyLock<Arc<Resolver>> =
            LazyLock::new(|| Resolver::new(|host| Ok((host, 0).to_socket_addrs()?.collect())));
        SYSTEM.clone()
    }

    /// Starts a lookup, or joins the one in progress.
    pub(super) fn resolve(self: &Arc<Self>, host: &Arc<str>, now: Instant) -> Lookup {
        let (sender, result) = channel();
        if let Ok(ip) = host.parse::<IpAddr>() {
            sender.send(Ok(vec![SocketAddr::new(ip, 0)]));
            return Lookup { started: now, known: None, result };
        }
        let mut names = self.names();
        let name = names.entry(host.clone()).or_default();
        let starts = name.waiters.is_none() || name.is_due(now);
        if starts {
            // Another shard may have read the clock later, and come here first.
            name.started = now.max(name.started);
        }
        let waiters = name.waiters.get_or_insert_default();
        waiters.retain(Sender::is_wanted);
        waiters.push(sender);
        let lookup = Lookup { started: name.started, known: name.known.clone(), result };
        drop(names);
        if starts {
            self.start(host, lookup.started);
        }
        lookup
    }

    /// Looks up some of these hosts, so that each has a recent result before it is needed.
    pub(super) fn refresh(self: &Arc<Self>, mut hosts: Vec<Arc<str>>, now: Instant) {
        let mut names = self.names();
        names.retain(|_, name| now.ms_since(name.started) < FORGET_MS);
        let is_due = |name: &Name| name.is_due(now);
        hosts.retain(|host| host.parse::<IpAddr>().is_err() && names.get(host).is_none_or(is_due));
        hosts.sort_by_cached_key(|host| (names.get(host).map(|name| name.started), host.clone()));
        hosts.dedup();
        drop(names);
        hosts.iter().take(REFRESHES).for_each(|host| drop(self.resolve(host, now)));
    }

    fn start(self: &Arc<Self>, host: &Arc<str>, now: Instant) {
        let (resolver, name) = (self.clone(), host.clone());
        let look_up = move || resolver.finish(&name, now, (resolver.look_up)(&name));
        if let Err(error) = thread::Builder::new().name("corelog-resolve".into()).spawn(look_up) {
            self.finish(host, now, Err(error));
        }
    }

    fn finish(&self, host: &Arc<str>, started: Instant, result: io::Result<Vec<SocketAddr>>) {
        let found = match result {
            Ok(all) if all.is_empty() => Err("it has no address".to_owned()),
            other => other.map_err(|error| error.to_string()),
        };
        let mut names = self.names();
        let name = names.entry(host.clone()).or_default();
        if started < name.answered {
            return;
        }
        name.answered = started;
        name.known = found.clone().ok().or(name.known.take());
        let is_stale = found.is_err() && name.known.is_some();
        let is_news = std::mem::replace(&mut name.is_stale, is_stale) != is_stale;
        let waiters = name.waiters.take();
        drop(names);
        match &found {
            Ok(_) if is_news => tracing::info!(?host, "a peer's name resolves again"),
            Err(why) if is_news => tracing::warn!(
                ?host,
                why,
                "a peer's name does not resolve, so its last addresses are used; check the name \
                 server"
            ),
            _ => {}
        }
        waiters.into_iter().flatten().for_each(|waiter| waiter.send(found.clone()));
    }

    fn names(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, Name>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use futures_lite::future::block_on;

    use super::*;

    #[test]
    fn a_lookup_that_hangs_is_overtaken_and_its_failure_is_ignored() {
        static IS_ASKED: AtomicBool = AtomicBool::new(false);
        let resolver = Resolver::new(|_| {
            if !IS_ASKED.swap(true, Ordering::SeqCst) {
                loop {
                    thread::park();
                }
            }
            Ok(vec![([127, 0, 0, 1], 0).into()])
        });
        let (host, start) = (Arc::from("peer"), Instant(1));
        let mut first = resolver.resolve(&host, start);
        while !IS_ASKED.load(Ordering::SeqCst) {
            thread::yield_now();
        }
        for (ms, started_ms) in [(RETRY_MS - 1, 0), (RETRY_MS, RETRY_MS)] {
            let lookup = resolver.resolve(&host, start.plus_ms(ms));
            assert_eq!(lookup.started, start.plus_ms(started_ms));
        }
        assert!(block_on(first.result()).is_ok());
        resolver.finish(&host, start, Err(io::Error::other("timed out")));
        assert!(!resolver.names()[&host].is_stale);
        let mut with_older_time = resolver.resolve(&host, start);
        assert!(block_on(with_older_time.result()).is_ok());
    }
}
