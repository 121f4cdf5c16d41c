//! The child's questions to the broker.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use corelog_client::nonblocking::Caller;
use corelog_http_listener::{ApiError, FairPermit, FairSemaphore, Logins};
use corelog_security::principal::Principal;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;

use crate::services::channel::Packet;
use crate::services::messages::{Answer, CallerName, Member, Question, ToBroker};

/// Open questions of each kind. Logins are slow, and must not delay questions about rights.
const OPEN_LOGINS: usize = 8;
const OPEN_RIGHTS: usize = 64;

/// The permit stays here until the answer, also if nobody waits for the answer any more.
type Open = HashMap<u64, (oneshot::Sender<Answer>, FairPermit)>;

pub(super) struct Link {
    outbox: UnboundedSender<Packet<ToBroker>>,
    next: AtomicU64,
    open: Mutex<Open>,
    logins: FairSemaphore,
    rights: FairSemaphore,
}

impl Link {
    pub(super) fn new(outbox: UnboundedSender<Packet<ToBroker>>) -> Arc<Link> {
        let [logins, rights] = [OPEN_LOGINS, OPEN_RIGHTS].map(FairSemaphore::new);
        Arc::new(Link { outbox, next: AtomicU64::new(0), open: Mutex::default(), logins, rights })
    }

    /// Sends a message. Without the broker this process is about to end.
    pub(super) fn tell(&self, message: ToBroker, descriptor: Option<OwnedFd>) {
        _ = self.outbox.send((message, Vec::from_iter(descriptor)));
    }

    pub(super) async fn ask(&self, question: Question) -> Answer {
        let permits = match question {
            Question::Login { .. } => &self.logins,
            Question::Rights { .. } | Question::Quota { .. } => &self.rights,
        };
        let permit = permits.acquire(1).await;
        let ((sender, answer), number) =
            (oneshot::channel(), self.next.fetch_add(1, Ordering::Relaxed));
        self.open().insert(number, (sender, permit));
        self.tell(ToBroker::Question(number, question), None);
        answer.await.unwrap_or(Answer::Unavailable)
    }

    pub(super) fn answered(&self, number: u64, answer: Answer) {
        let (sender, _permit) = self.open().remove(&number).expect("a question has one answer");
        _ = sender.send(answer);
    }

    fn open(&self) -> MutexGuard<'_, Open> {
        self.open.lock().expect("a panic ends the process")
    }
}

pub(super) fn name_of(caller: &Caller) -> CallerName {
    (Member::new(&caller.principal, &caller.groups), caller.address)
}

pub(super) fn unavailable() -> ApiError {
    ApiError::new(503, "The broker of this node is stopping or overloaded; try again")
}

/// The users of one listener. The broker checks their passwords and tokens.
pub(super) struct BrokerLogins {
    pub(super) link: Arc<Link>,
    pub(super) listener: usize,
    pub(super) takes_tokens: bool,
    pub(super) failure_delay: Duration,
}

impl Logins for BrokerLogins {
    fn check<'a>(
        &'a self,
        peer: SocketAddr,
        header: &'a str,
    ) -> BoxFuture<'a, Result<Option<Principal>, ApiError>> {
        let question = Question::Login { listener: self.listener, peer, header: header.to_owned() };
        Box::pin(async move {
            match self.link.ask(question).await {
                Answer::Login(member) => Ok(member.as_ref().and_then(Member::decode)),
                Answer::Rights(_) | Answer::Debt(_) | Answer::Unavailable => Err(unavailable()),
            }
        })
    }

    fn takes_tokens(&self) -> bool {
        self.takes_tokens
    }

    fn failure_delay(&self) -> Duration {
        self.failure_delay
    }
}
