//! A controller on this machine: its threads, files and sockets.

mod admission;
mod attempts;
mod challenge;
mod directory;
mod front;
mod listener;
mod outbound;
mod random;
mod security;
mod sockets;
mod stream;
mod system;
#[cfg(test)]
mod tests;
mod threads;

use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use challenge::Challenger;
use corelog_core::id::{LeaderEpoch, Timestamp};
use corelog_core::metadata::Image;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::foundation::Foundation;
use corelog_core::quorum::io::ConnectionId;
use corelog_core::quorum::request::{Refused, Request, Response};
use corelog_core::quorum::voters::{Voter, VoterId, VoterSet};
use corelog_security::protocol::SecurityProtocol;
use directory::{Directory, sibling};
pub use front::{Front, Peer, Service};
pub use listener::Listeners;
use listener::Server;
use outbound::{Connector, Identity};
pub use security::Security;
pub use system::Metadata;
use system::{System, Tokio};
use threads::Worker;

pub use crate::error::QuorumError;
use crate::node::{Client, Node};
pub use crate::options::Format;
use crate::options::{Founding, Options};
pub use crate::platform::Boxed;
use crate::platform::{lock, random_id};
use crate::store::{self, Contents, LoadError, Replayed};

/// A timer for a [`Service`], whose futures run on the controller's thread.
#[must_use]
pub fn sleep(duration: Duration) -> Boxed<()> {
    Box::pin(tokio::time::sleep(duration))
}

/// Whether `path` is a quorum directory that [`format`] has completed or a start has made.
#[must_use]
pub fn is_formatted(path: &Path) -> bool {
    path.is_dir()
}

/// Whether `path` is the quorum directory of a stopped node that has yet to get any metadata.
#[must_use]
pub fn lacks_metadata(path: &Path) -> bool {
    let path = path.to_owned();
    let read = async move { store::load(&Directory::lock(&path).await.ok()?).await.ok() };
    let contents = Worker::quorum().ok().and_then(|worker| worker.run(read));
    contents.is_some_and(|contents| !store::has_metadata(&contents))
}

/// Creates the quorum directory `path` durably, all or nothing. `options` has a cluster id.
///
/// # Errors
/// It exists, or cannot be written.
pub fn format(path: &Path, options: &Options, format: Format) -> Result<(), QuorumError> {
    if path.exists() {
        let fault = format!("{} exists already", path.display());
        return Err(QuorumError::new(fault, "format an empty directory"));
    }
    Foundation::new_cluster(&options.controller, &format.features, system::wall())
        .map_err(|why| QuorumError::new(why, "correct the features"))?;
    let (path, options) = (path.to_owned(), options.clone());
    let create = async move { Directory::create(&path, &options, format, false, None).await };
    Worker::quorum()?.run(create).map(drop)
}

fn unusable(path: &Path, error: LoadError) -> QuorumError {
    match error {
        LoadError::Failed(error) => error,
        LoadError::Damaged(why) => QuorumError::new(
            format!("the quorum directory {} is damaged: {why}", path.display()),
            "check the disk. Recover from another voter; if none is left, start this node once, \
             which sets the directory aside, and recover again",
        ),
    }
}

/// The state of a stopped voter, with all entries of its log applied. It locks the directory.
pub struct Survivor {
    /// Its identity.
    pub id: VoterId,
    /// The last voters that it knows; none if the metadata are its broker's copy.
    pub voters: VoterSet,
    /// Whether a change of them was in progress, which may need another majority.
    pub is_joint: bool,
    /// The highest epoch that it knows.
    pub epoch: LeaderEpoch,
    /// The time of its last record.
    pub last_record: Timestamp,
    /// The metadata.
    pub image: Image,
    directory: Directory,
    contents: Contents,
}

impl Survivor {
    /// Reads the quorum directory `path`, and changes nothing.
    ///
    /// # Errors
    /// It is in use, damaged, or has no quorum.
    pub fn read(path: &Path) -> Result<Survivor, QuorumError> {
        Survivor::read_or(path, || Ok::<_, QuorumError>(None))
    }

    /// The same, but a directory without metadata takes those of `copy`, with their last epoch.
    ///
    /// # Errors
    /// Also those of `copy`.
    pub fn read_or<E: From<QuorumError>>(
        path: &Path,
        copy: impl FnOnce() -> Result<Option<(Image, LeaderEpoch)>, E>,
    ) -> Result<Survivor, E> {
        if !is_formatted(path) {
            Err(QuorumError::new(
                format!("the quorum directory {} does not exist", path.display()),
                "recover from another voter; if none is left, start this node once, stop it, and \
                 recover again",
            ))?;
        }
        let path = path.to_owned();
        let (directory, contents) = Worker::quorum()?.run(async move {
            let directory = Directory::lock(&path).await?;
            let contents = store::load(&directory).await.map_err(|error| unusable(&path, error))?;
            Ok::<_, QuorumError>((directory, contents))
        })?;
        let copy = if store::has_metadata(&contents) { None } else { copy()? };
        let Replayed { voters, is_joint, epoch, last_record, image } = match copy {
            None => store::replay(&contents)?,
            Some((image, epoch)) => {
                let (voters, last_record) = (VoterSet::default(), Timestamp::NONE);
                Replayed { voters, is_joint: false, epoch, last_record, image }
            }
        };
        let id = contents.id();
        Ok(Survivor { id, voters, is_joint, epoch, last_record, image, directory, contents })
    }

    /// Its quorum, and the term and the index of its last entry.
    #[must_use]
    pub fn position(&self) -> (Option<QuorumId>, (u64, u64)) {
        self.contents.position()
    }

    /// Makes the node the only voter of a new quorum, all or nothing.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn recover(self, options: &Options, now: Timestamp) -> Result<(), QuorumError> {
        let (foundation, options) =
            (Foundation::of_survivor(&self.image, self.epoch, now), options.clone());
        let (disk, contents) = (Arc::new(self.directory), self.contents);
        let quorum = QuorumId(random_id(random::random));
        Worker::quorum()?.run(async move {
            store::recover::<Tokio>(disk, contents, &options, foundation, quorum).await
        })
    }
}

impl fmt::Debug for Survivor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Survivor").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Locks and reads the directory, after replacing it if it is missing or damaged.
async fn open(path: &Path, options: &Options) -> Result<(Directory, Contents), QuorumError> {
    let (mut is_lost, mut damaged) = (options.data_directory.is_some(), None);
    if path.exists() {
        let directory = Directory::lock(path).await?;
        match store::load(&directory).await {
            Ok(contents) => return Ok((directory, contents)),
            Err(LoadError::Failed(error)) => return Err(error),
            Err(LoadError::Damaged(why)) => {
                let set_aside = sibling(path, &format!(".damaged-{}", system::wall().0));
                tracing::error!(
                    "the quorum directory {} is damaged: {why}. It is moved to {}, and this node \
                     starts with a new identity, which is not a voter yet",
                    path.display(),
                    set_aside.display()
                );
                (is_lost, damaged) = (true, Some((set_aside, directory)));
            }
        }
    } else if is_lost {
        let path = path.display();
        tracing::warn!(
            "{path} is missing, so this node starts with a new identity, not as a voter"
        );
    }
    let directory = DirectoryId(random_id(random::random));
    let format =
        Format { directory, founding: Founding::Together, features: Vec::new(), foundation: None };
    let set_aside = damaged.as_ref().map(|(set_aside, _)| set_aside.as_path());
    let directory = Directory::create(path, options, format, is_lost, set_aside).await?;
    let contents = store::load(&directory).await.map_err(|error| unusable(path, error))?;
    Ok((directory, contents))
}

/// The image with the SCRAM credentials by which voters log in before a leader is known: those of
/// the whole log, or else those of `corelog format`.
fn stored_credentials(contents: &Contents, options: &Options) -> Result<Image, QuorumError> {
    if store::has_metadata(contents) {
        return store::replay(contents).map(|replayed| replayed.image);
    }
    let mut image = Image::default();
    for record in &options.controller.bootstrap {
        image.replay(record).map_err(|error| {
            let fault = format!("a record of `corelog format` cannot be replayed: {error}");
            QuorumError::new(fault, "empty the directory, and format it again")
        })?;
    }
    Ok(image)
}

/// Starts a controller on the quorum directory `path`, and returns when it listens. A missing or
/// damaged directory is replaced by an empty one with a random identity. `on_failure` is called at
/// most once, on one of the controller's threads, when the controller has stopped for good.
///
/// # Errors
/// The directory is in use, unwritable or another node's, or a listener cannot be bound.
pub fn start(
    path: &Path,
    options: Options,
    listeners: Listeners,
    service: Box<dyn FnOnce(Handle) -> Service + '_>,
    on_failure: Box<dyn FnOnce(QuorumError) + Send>,
) -> Result<Running, QuorumError> {
    let controller = Worker::start("controller", "controller-work", Duration::ZERO)?;
    let quorum = Worker::quorum()?;
    let (path, Listeners { addresses, max_frame_bytes, security }) = (path.to_owned(), listeners);
    // Peers that flood a listener with handshakes must not delay this node's own.
    let worker = |name: &str, is_needed: bool| {
        is_needed.then(|| Worker::start(name, "quorum-sasl", Duration::ZERO)).transpose()
    };
    let accepts = worker("quorum-accept", security.has_secure_listener())?;
    let connects =
        worker("quorum-connect", security.client.protocol != SecurityProtocol::Plaintext)?;
    let identity = connects.as_ref().map(|worker| Identity {
        security: security.client.clone(),
        timeout: security.authentication_timeout,
        runtime: worker.runtime.clone(),
    });
    let (metadata, has_sasl) = (Arc::<Mutex<Metadata>>::default(), security.has_sasl_listener());
    let challenger =
        security.has_authorizer.then(|| Challenger::new(&options, security.nodes.clone()));
    let connector = Arc::new(Connector::new(identity, challenger));
    let system = Arc::new(System {
        quorum: quorum.runtime.clone(),
        controller: controller.runtime.clone(),
        connector: connector.clone(),
        metadata: metadata.clone(),
        shares_image: has_sasl || security.has_authorizer,
        no_image: Arc::default(),
        on_failure: Mutex::new(Some(on_failure)),
    });
    let stored = metadata.clone();
    let (node, sockets) = quorum.run(async move {
        let (directory, contents) = open(&path, &options).await?;
        if has_sasl {
            lock(&stored).image = Arc::new(stored_credentials(&contents, &options)?);
        }
        let sockets = addresses.into_iter().map(listener::bind).collect::<Result<Vec<_>, _>>()?;
        let node = Node::start(system, Arc::new(directory), contents, options).await?;
        Ok::<_, QuorumError>((node, sockets))
    })?;
    let handle = Handle(node.client(), metadata);
    let runtimes =
        [&controller, accepts.as_ref().unwrap_or(&controller)].map(|one| one.runtime.clone());
    let service = service(handle.clone());
    let server = Server::new(node.clone(), service, connector, runtimes, max_frame_bytes, security);
    let server = Arc::new(server);
    for (position, socket) in sockets.into_iter().enumerate() {
        quorum.runtime.spawn(server.clone().listen(socket, position));
    }
    Ok(Running { quorum, _controller: controller, _handshakes: [accepts, connects], node, handle })
}

/// A running controller. Dropping it stops the controller without a hand-over.
#[derive(Debug)]
pub struct Running {
    quorum: Worker,
    _controller: Worker,
    _handshakes: [Option<Worker>; 2],
    node: Node<System>,
    handle: Handle,
}

impl Running {
    /// The way to ask it.
    #[must_use]
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Its identity.
    #[must_use]
    pub fn id(&self) -> VoterId {
        self.node.id()
    }

    /// Hands the quorum's leadership over, within a bounded time, and stops.
    pub fn stop(self) {
        let node = self.node.clone();
        self.quorum.run(async move { node.stop().await });
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.node.kill();
    }
}

/// Sends requests to the controller of this process, from any thread.
#[derive(Clone, Debug)]
pub struct Handle(Client, Arc<Mutex<Metadata>>);

impl Handle {
    /// The response. A controller that has stopped refuses with NOT_CONTROLLER.
    pub fn call(
        &self,
        connection: ConnectionId,
        request: Request,
    ) -> Boxed<Result<Response, Refused>> {
        self.0.call(connection, request)
    }

    /// See [`Client::controllers`].
    pub fn controllers(&self) -> Boxed<Vec<Voter>> {
        self.0.controllers()
    }

    /// Drops the requests of a connection that the controller has not begun to decide.
    pub fn disconnected(&self, connection: ConnectionId) {
        self.0.disconnected(connection);
    }

    /// The cluster's id, once this node is formatted, belongs to a quorum or has heard from its
    /// members.
    #[must_use]
    pub fn cluster_id(&self) -> Option<Arc<str>> {
        self.0.cluster_id()
    }

    /// See [`Client::note_follower`].
    pub fn note_follower(&self, broker: BrokerId) {
        self.0.note_follower(broker);
    }

    /// See [`Client::initial_voters`].
    #[must_use]
    pub fn initial_voters(&self) -> &[(BrokerId, Address)] {
        self.0.initial_voters()
    }

    /// See [`Client::awaits_vote`].
    #[must_use]
    pub fn awaits_vote(&self) -> bool {
        self.0.awaits_vote()
    }

    /// The metadata for logins and ACLs. Without SASL and an authorizer the image is empty.
    #[must_use]
    pub fn metadata(&self) -> Metadata {
        lock(&self.1).clone()
    }

    /// Random bytes.
    #[must_use]
    pub fn random(&self) -> [u8; 16] {
        random::random()
    }
}
