//! Brokers, one after the other, on directories with short names, and one topic with its ledgers.

use std::fmt::Debug;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use corelog_live::calls::{self, CallError, NewTopic};
use corelog_live::client::Client;
use corelog_live::log_dirs::{self, Held};
use corelog_live::process::{Broker, Launch};
use corelog_live::report::NotPassed;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::populate::Seed;
use corelog_wire::uuid::Uuid;

use crate::batch::Stored;
use crate::ledger::Delivery;
use crate::options::Options;
use crate::rounds::{PATIENCE, READY_WITHIN};
use crate::verify::{Compared, verify};
use crate::world::{Partition, World};

pub(super) const TOPIC: &str = "spread";
pub(super) const PARTITIONS: i32 = 6;

const SMALL: [&str; 3] = ["journal.file.bytes=8MiB", "journal.files=3", "disk.reserve.bytes=1MiB"];
const CONFIGS: &[(&str, &str)] = &[("segment.bytes", "1048576"), ("file.delete.delay.ms", "100")];
const POLL: Duration = Duration::from_millis(10);

pub(super) type Step<T = ()> = Result<T, NotPassed>;

pub(super) struct Site {
    /// Absolute; the data directories are below it.
    pub(super) dir: PathBuf,
    pub(super) broker: Option<Broker>,
    pub(super) world: World,
    pub(super) seed: Seed,
    pub(super) rounds: usize,
    /// The id of [`TOPIC`].
    pub(super) topic: Uuid,
    launch: Launch,
}

impl Site {
    pub(super) fn new(options: &Options, dir: &Path) -> Step<Site> {
        let launch = SMALL.into_iter().fold(Launch::new(&options.broker, dir)?, Launch::set);
        let mut seed = Seed(options.seed);
        let (dir, world, rounds) = (fs::canonicalize(dir)?, World::new(&mut seed), options.rounds);
        Ok(Site { dir, broker: None, world, seed, rounds, topic: Uuid::ZERO, launch })
    }

    pub(super) fn path(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    /// A setting for all further starts.
    pub(super) fn set(&mut self, setting: &str) {
        self.launch = self.launch.clone().set(setting);
    }

    /// The first start: the topic is made, and written to.
    pub(super) fn begin(&mut self, names: &[&str], cores: &str) -> Step {
        self.start(names, cores)?;
        self.topic = self.create(TOPIC)?;
        self.write(10)
    }

    /// Kills the broker, if there is one, and starts the next.
    pub(super) fn start(&mut self, names: &[&str], cores: &str) -> Step {
        self.kill()?;
        let paths: Vec<String> = names.iter().map(|name| self.path(name)).collect();
        let launch = self.launch.clone().data(paths.join(",").into());
        self.broker = Some(launch.ready(cores, READY_WITHIN)?.0);
        Ok(())
    }

    pub(super) fn kill(&mut self) -> Step {
        Ok(self.broker.take().map_or(Ok(()), Broker::kill)?)
    }

    /// A new connection, to any shard.
    pub(super) fn client(&self) -> Step<Client> {
        Ok(self.broker.as_ref().ok_or("there is no broker")?.connect(PATIENCE)?)
    }

    pub(super) fn create(&self, name: &str) -> Step<Uuid> {
        let topic = NewTopic { name, partitions: PARTITIONS, configs: CONFIGS };
        let id = calls::create_topic(&mut self.client()?, topic)?;
        self.world.topics().created(name, id, PARTITIONS as usize);
        Ok(id)
    }

    /// Writes so many batches to each partition.
    pub(super) fn write(&mut self, batches: usize) -> Step {
        (0..batches).try_for_each(|_| expect("partitions offline", self.write_each()?, vec![]))
    }

    /// Writes a batch to each partition; gives those that answer KAFKA_STORAGE_ERROR.
    pub(super) fn write_each(&mut self) -> Step<Vec<i32>> {
        let (mut client, mut offline) = (self.client()?, Vec::new());
        for index in 0..PARTITIONS {
            let (partition, id) =
                (Partition { topic: self.topic, index }, self.world.new_batch_id());
            let batch = self.world.maker.make(id, None, &mut self.seed);
            let stored = Stored::of(&batch, 0).ok_or("no batch")?;
            self.world.sending(partition, &stored, Delivery::Plain);
            let produce = || calls::produce(&mut client, self.topic, index, batch.clone());
            match calls::eventually(PATIENCE, produce) {
                Ok(offset) => self.world.acknowledged(partition, id, offset),
                Err(CallError::Refused(ErrorCode::KafkaStorageError)) => offline.push(index),
                Err(error) => return Err(format!("writing to {index}: {error}").into()),
            }
        }
        Ok(offline)
    }

    pub(super) fn verify(&self, when: &str) -> Step<Compared> {
        Ok(verify(&mut self.client()?, &self.world).map_err(|why| format!("{when}: {why}"))?)
    }

    /// What a directory has of the topic.
    pub(super) fn held(&self, name: &str) -> Step<Held> {
        Ok(log_dirs::held(&mut self.client()?, &self.path(name), TOPIC)?)
    }

    /// Asks for a move; gives the answer.
    pub(super) fn ask_move(&self, partition: i32, to: &str) -> Step<ErrorCode> {
        code(log_dirs::begin_move(&mut self.client()?, TOPIC, partition, &self.path(to)))
    }

    /// Moves all partitions of the topic, and waits for them.
    pub(super) fn move_all(&self, to: &str) -> Step {
        for partition in 0..PARTITIONS {
            expect("a move", self.ask_move(partition, to)?, ErrorCode::None)?;
        }
        let all = Held { current: (0..PARTITIONS).collect(), ..Held::default() };
        soon(&format!("what {to} has"), || self.held(to), &all)
    }

    /// How often the log says this, earlier runs included.
    pub(super) fn logged(&self, text: &str) -> Step<usize> {
        Ok(fs::read_to_string(self.dir.join("broker.log"))?.matches(text).count())
    }

    pub(super) fn expect_logged(&self, text: &str, times: usize) -> Step {
        soon(&format!("`{text}` {times} times"), || Ok(self.logged(text)? >= times), &true)
    }
}

/// The broker's error code, of a call that it has answered.
pub(super) fn code<T>(result: Result<T, CallError>) -> Step<ErrorCode> {
    match result {
        Ok(_) => Ok(ErrorCode::None),
        Err(CallError::Refused(code)) => Ok(code),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn expect<T: Debug + PartialEq>(what: &str, found: T, wanted: T) -> Step {
    match found == wanted {
        true => Ok(()),
        false => Err(format!("{what}: {found:?}, not {wanted:?}").into()),
    }
}

/// Looks until it is as wanted.
pub(super) fn soon<T: Debug + PartialEq>(
    what: &str,
    mut look: impl FnMut() -> Step<T>,
    wanted: &T,
) -> Step {
    let began = Instant::now();
    loop {
        let found = look()?;
        if found == *wanted || began.elapsed() > PATIENCE {
            return expect(what, &found, wanted);
        }
        sleep(POLL);
    }
}
