//! What the broker does for the child: logins, decisions of the authorizer, audit lines, and local
//! connections.

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use corelog_config::broker::Config;
use corelog_core::acl::{CLUSTER, Operation, Policy, ResourceType, Subject, host_text};
use corelog_core::id::Timestamp;
use corelog_core::metadata::changes::Author;
use corelog_http::Access;
use corelog_kafka::{
    Actor, LocalListener, RegistryQuotas, audit_service_denial, record_service_changes,
};
use corelog_metrics::monitor::Monitor;
use corelog_security::clock::now_ms;
use corelog_security::principal::Principal;
use corelog_security::sasl::HttpLogin;

use super::messages::{Answer, Api, CallerName, Member, Question, ServiceChange};
use super::ports::Port;
use crate::control;

pub(super) struct Answers {
    node_id: i32,
    /// For each listener.
    logins: Vec<Access>,
    policy: Option<Arc<Policy>>,
    monitor: Arc<Monitor>,
    local: Arc<LocalListener>,
    quotas: RegistryQuotas,
    started: Instant,
}

impl Answers {
    pub(super) fn new(
        config: &Config,
        ports: &[Port],
        monitor: &Arc<Monitor>,
        local: Arc<LocalListener>,
    ) -> Arc<Answers> {
        let access = |port: &Port| control::access(config, monitor.clone(), port.security.clone());
        Arc::new(Answers {
            node_id: config.node_id,
            logins: ports.iter().map(access).collect(),
            policy: config.security.authorizer.clone(),
            monitor: monitor.clone(),
            local,
            quotas: RegistryQuotas::default(),
            started: Instant::now(),
        })
    }

    pub(super) async fn answer(&self, question: Question) -> Answer {
        match question {
            Question::Login { listener, peer, header } => {
                let Some(login) = HttpLogin::parse(&header) else { return Answer::Login(None) };
                let principal = self.logins[listener].check(peer, login).await;
                Answer::Login(principal.map(|it| Member::new(it.as_str(), &it.groups)))
            }
            Question::Quota { principal, bytes } => {
                self.charge(&principal, bytes).await.map_or(Answer::Unavailable, Answer::Debt)
            }
            Question::Rights { caller, rights, audited } => {
                let decisions = self.decide(caller, &rights, audited).await;
                decisions.map_or(Answer::Unavailable, Answer::Rights)
            }
        }
    }

    async fn charge(&self, principal: &str, bytes: u64) -> Option<Duration> {
        let (user, image) = (Principal::parse(principal)?, self.monitor.image().await?);
        let now = corelog_core::id::Instant(self.started.elapsed().as_micros() as u64);
        Some(Duration::from_millis(self.quotas.charge(&image, user.name(), bytes, now)))
    }

    async fn decide(
        &self,
        (member, address): CallerName,
        rights: &[(i8, Option<String>)],
        audited: Option<Api>,
    ) -> Option<Vec<bool>> {
        let (policy, image) = (self.policy.as_ref()?, self.monitor.image().await?);
        let (user, host) = (member.decode()?, host_text(address));
        let (caller, groups) = ((user.as_str(), address), user.groups.principals());
        let subject = Subject { principal: caller.0, groups, host: &host };
        let decide = |(code, topic): &(i8, Option<String>)| {
            let operation = Operation::from_code(*code)?;
            let (kind, name) = match topic {
                Some(name) => (ResourceType::Topic, name.as_str()),
                None => (ResourceType::Cluster, CLUSTER),
            };
            let decision = image.acls().authorize(policy, subject, operation, kind, name);
            if let Some(api) = audited.filter(|_| !decision.is_allowed()) {
                audit_service_denial(api.name(), caller, (operation, kind, name), &decision);
            }
            Some(decision.is_allowed())
        };
        rights.iter().map(decide).collect()
    }

    pub(super) fn record(&self, api: Api, (member, address): CallerName, change: ServiceChange) {
        let (host, api) = (address.to_canonical().to_string(), api.name().to_owned());
        let author = Author { principal: member.principal, host, client_id: String::new(), api };
        let changes = Vec::from_iter(change.decode());
        let (has_authorizer, now) = (self.policy.is_some(), Timestamp(now_ms()));
        record_service_changes(&self.monitor, has_authorizer, author, now, changes);
    }

    /// Hands a socket to a shard. A malformed caller closes the socket.
    pub(super) fn connect(&self, caller: Option<CallerName>, socket: OwnedFd) {
        let actor = match caller {
            Some((member, address)) => member.decode().map(|it| Actor::Caller(it, address)),
            None => Some(Actor::Node(self.node_id)),
        };
        // A shard must never wait for a socket.
        if let (Some(actor), Ok(())) = (actor, rustix::io::ioctl_fionbio(&socket, true)) {
            self.local.accept(socket, actor);
        }
    }
}
