//! Model brokers: they register, send heartbeats, and follow the log as Kafka's observers do.

use corelog_core::file::SnapshotId;
use corelog_core::id::{BrokerEpoch, LeaderEpoch, Offset, Timestamp, TopicId};
use corelog_core::io::peer::{Heartbeat, MetadataFetch, MetadataFetched, PeerError, SnapshotFetch};
use corelog_core::metadata::record::{self, BrokerId, DirectoryId};
use corelog_core::metadata::registration::{
    Endpoint, RegisterBroker, Registration, cluster_features,
};
use corelog_core::metadata::{Command, Controller, Image, batch, snapshot};
use corelog_core::quorum::foundation::Foundation;
use corelog_core::quorum::request::{
    BrokerRegistration, ControllerError, Leader, Request, Response,
};
use corelog_core::record::batch::split;
use corelog_core::settings::controller::CORELOG_VERSION;
use corelog_tests::sim::excuse::Excuse;

use crate::client::{ADMIN_HOST, Session, create_topic};
use crate::counters::Path;
use crate::network::address;
use crate::runtime::{ProcessId, sleep, spawn};
use crate::world::{Host, World, fail, world};

const PORT: u16 = 9092;

/// One process of a broker, which starts with an empty log.
pub(crate) struct Broker {
    pub(crate) process: ProcessId,
    pub(crate) image: Image,
    /// Its last registration, also of an earlier process.
    epoch: Option<BrokerEpoch>,
}

pub(crate) fn broker_id(host: Host) -> BrokerId {
    BrokerId((host - ADMIN_HOST).into())
}

fn directory(host: Host) -> DirectoryId {
    DirectoryId([host as u8; 16])
}

/// The foundation of a single node with one topic, which then is the first broker.
pub(crate) fn single_node() -> Foundation {
    let (mut image, directory) = (Image::default(), directory(ADMIN_HOST + 1));
    let register = Command::RegisterBroker(Box::new(RegisterBroker {
        registration: Registration::default(),
        incarnation: [1; 16],
        directories: [directory].into(),
        features: Vec::new(),
        bootstrap: Vec::new(),
    }));
    for command in [register, create_topic(TopicId([7; 16]), 2, 0)] {
        let broker = record::Broker { id: BrokerId(1), directory };
        let records = Controller::new(broker, image.clone()).decide(&command).records;
        assert!(!records.is_empty(), "the single node refuses {command:?}");
        records.iter().for_each(|record| image.replay(record).expect("it follows the image"));
    }
    let end = SnapshotId { end: Offset(image.version().cast_signed()), epoch: LeaderEpoch(57) };
    Foundation::of_single_node(image, end, Timestamp(1))
}

impl World {
    pub(crate) fn start_broker(&mut self, host: Host) {
        if self.brokers.get(&host).is_some_and(|it| self.processes[it.process].is_alive) {
            return;
        }
        let process = self.new_process(host);
        let epoch = self.brokers.get(&host).and_then(|earlier| earlier.epoch);
        self.brokers.insert(host, Broker { process, image: Image::default(), epoch });
        self.network.listen(address(host, PORT), process);
        spawn(process, send_heartbeats(host));
        spawn(process, Observer { host, ..Observer::default() }.run());
    }

    pub(crate) fn kill_broker(&mut self, host: Host) {
        let process = self.broker(host).process;
        self.note("kill", &[host.into()], &());
        self.processes[process].is_alive = false;
        self.network.close_all(process, 0);
    }

    fn broker(&mut self, host: Host) -> &mut Broker {
        self.brokers.get_mut(&host).expect("the broker has started")
    }
}

fn registration(host: Host, incarnation: [u8; 16]) -> Request {
    let features = cluster_features().chain([(CORELOG_VERSION, 0..=1)]);
    let endpoint = Endpoint { name: "PLAINTEXT".into(), host: host.to_string(), port: PORT };
    Request::Register(Box::new(BrokerRegistration {
        id: broker_id(host),
        incarnation,
        endpoints: vec![(endpoint, 0)],
        rack: None,
        features: features.map(|(name, levels)| (name.to_owned(), levels)).collect(),
        directories: vec![directory(host)],
        previous_epoch: world(|w| w.broker(host).epoch),
        has_previous_ended: true,
    }))
}

async fn send_heartbeats(host: Host) {
    let (incarnation, unit) = world(|w| (w.rng.id(), w.plan.unit));
    let (mut session, mut registered) = (Session::default(), None);
    loop {
        let request = match registered {
            None => registration(host, incarnation),
            Some(epoch) if world(|w| !w.is_healed && w.rng.one_in(8)) => {
                Request::AllocateProducerIds(broker_id(host), epoch)
            }
            Some(epoch) => {
                let heartbeat = Heartbeat {
                    epoch,
                    metadata_offset: Offset(world(|w| w.broker(host).image.version()) as i64 - 1),
                    wants_fence: false,
                    wants_shutdown: false,
                    log_ends: Vec::new(),
                    fitness: Default::default(),
                    report: None,
                    timings: Default::default(),
                    offline_directories: Vec::new(),
                    cordoned_directories: None,
                };
                Request::Heartbeat(broker_id(host), heartbeat)
            }
        };
        match session.call(request, 2).await {
            Ok(Response::Register(epoch)) => {
                registered = Some(epoch);
                world(|w| w.broker(host).epoch = registered);
            }
            Ok(Response::Heartbeat(reply)) => {
                sleep(if reply.is_fenced { unit / 4 } else { unit }).await
            }
            Err(Some(ControllerError::Peer(PeerError::StaleBrokerEpoch))) => registered = None,
            _ => {}
        }
    }
}

#[derive(Default)]
struct Observer {
    host: Host,
    session: Session,
    /// The highest epoch that any controller has named, and that of the last batch.
    epoch: LeaderEpoch,
    last_epoch: LeaderEpoch,
    download: Option<(SnapshotId, Vec<u8>)>,
}

impl Observer {
    async fn run(mut self) {
        let (unit, max_bytes) = world(|w| (w.plan.unit, w.rng.pick(&[700, 1 << 20])));
        loop {
            let request = self.request(max_bytes, (unit / 1_000) as u32);
            let (leader, error) = match self.session.call(request, 2).await {
                Ok(Response::Fetch(leader, result)) => {
                    (leader, result.map(|it| self.take(it)).err())
                }
                Ok(Response::FetchSnapshot(leader, result)) => {
                    (leader, result.map(|piece| self.take_piece(piece.size, &piece.bytes)).err())
                }
                _ => continue,
            };
            if let Some(error) = error {
                self.follow(&leader, error);
                sleep(if leader.voter.is_some() { unit / 20 } else { unit / 4 }).await;
            }
        }
    }

    fn request(&self, max_bytes: u32, max_wait_ms: u32) -> Request {
        let (epoch, last_epoch, directory) = (self.epoch, self.last_epoch, directory(self.host));
        if let Some((snapshot, file)) = &self.download {
            let (snapshot, position) = (*snapshot, file.len() as u64);
            let fetch = SnapshotFetch { epoch, snapshot, position, directory, max_bytes };
            return Request::FetchSnapshot(fetch);
        }
        let offset = Offset(world(|w| w.broker(self.host).image.version()).cast_signed());
        let high_watermark = Some(offset);
        let fetch = MetadataFetch {
            epoch,
            offset,
            last_epoch,
            high_watermark,
            directory,
            max_wait_ms,
            max_bytes,
        };
        Request::Fetch(broker_id(self.host), fetch)
    }

    fn follow(&mut self, leader: &Leader, error: PeerError) {
        // A quorum that has committed nothing may be replaced, and its epochs with it.
        let is_fresh = world(|w| w.audit.may_have_strays) && self.last_epoch == LeaderEpoch(0);
        self.epoch = if is_fresh { leader.epoch } else { self.epoch.max(leader.epoch) };
        self.download.take_if(|_| error == PeerError::SnapshotNotFound);
        let current = leader.voter.as_ref().filter(|_| leader.epoch == self.epoch);
        self.session.redirect(current.map(|voter| voter.endpoints[0].1.clone()));
    }

    fn take(&mut self, fetched: MetadataFetched) {
        match fetched {
            MetadataFetched::Records(_, records) => {
                for (header, bytes) in split(&records).flatten() {
                    self.last_epoch = header.leader_epoch;
                    let loaded =
                        world(|w| batch::load(&mut w.broker(self.host).image, &header, &bytes));
                    loaded.unwrap_or_else(|why| fail(format!("an observer cannot replay: {why}")));
                }
            }
            MetadataFetched::Snapshot(id) => self.download = Some((id, Vec::new())),
            MetadataFetched::Diverging(_) => unreachable!("the audit has failed the run"),
        }
    }

    fn take_piece(&mut self, size: u64, piece: &[u8]) {
        self.download.iter_mut().for_each(|(_, file)| file.extend_from_slice(piece));
        let Some((id, file)) = self.download.take_if(|(_, file)| file.len() as u64 >= size) else {
            return;
        };
        let image = match snapshot::decode(Some(id), &file) {
            Ok(image) => image,
            Err(why) => return fail(format!("the fetched snapshot {id} is damaged: {why}")),
        };
        self.last_epoch = id.epoch;
        world(|w| {
            if let Some(history) = w
                .audit
                .history()
                .filter(|_| !Excuse::LostMajority.covers(w.audit.retired.is_some()))
            {
                history.check_snapshot(id, &image, "a fetched snapshot");
            }
            w.broker(self.host).image = image;
            w.count(Path::SnapshotFetched);
        });
    }
}
