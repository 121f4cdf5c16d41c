//! Power cuts under a shared folder right after a format, a stop or a recovery. No later sync then
//! hides one that is missing, as it may under load.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::{Duration, Instant};

use corelog_live::calls::{self, NewTopic};
use corelog_live::process::{Broker, Launch};
use corelog_live::report::{NotPassed, Outcome, Report};
use corelog_wire::populate::Seed;

use crate::folder::Layer;
use crate::load::{load, writers};
use crate::options::Options;
use crate::power::RecordedDisk;
use crate::rounds::{PATIENCE, READY_WITHIN};
use crate::verify::verify;
use crate::world::{Phase, World};

/// More files than one thread of a barrier syncs.
const PARTITIONS: usize = 24;
const LOAD: Duration = Duration::from_millis(400);
const CORES: &str = "0";

/// The last step before the cut.
#[derive(Clone, Copy)]
enum Step {
    Format,
    Stop,
    Recovery,
}

pub(crate) fn run(options: &Options, report: &mut Report) {
    let steps = [("format", Step::Format), ("stop", Step::Stop), ("recovery", Step::Recovery)];
    for (name, step) in steps {
        let dir = options.dir.join(format!("folder-{name}"));
        let _ = fs::remove_dir_all(&dir);
        if report.test(&format!("folder/after-{name}"), || cut_after(step, options, &dir)) {
            let _ = fs::remove_dir_all(&dir);
        }
    }
}

fn cut_after(step: Step, options: &Options, dir: &Path) -> Outcome {
    let mut seed = Seed(options.seed);
    let launch = Launch::new(&options.broker, dir)?;
    let mut disk = RecordedDisk::new(dir)?.shared(Layer::Bindfs)?;
    let data = disk.path().join("new/data");
    let launch = launch.data(data.clone()).set("journal.file.bytes=6MiB").set("journal.files=2");
    let (world, mut running) = (World::new(&mut seed), None);
    match step {
        Step::Format => format(&options.broker, &data)?,
        Step::Stop => _ = loaded(&launch, &world, &mut seed)?.stop(READY_WITHIN)?,
        Step::Recovery => {
            loaded(&launch, &world, &mut seed)?.kill()?;
            running = Some(launch.ready(CORES, READY_WITHIN)?.0);
        }
    }
    let meta = fs::read(data.join("meta.properties"))?;
    disk.cut(|| running.map_or(Ok(()), Broker::kill))?;
    let _disk = disk.restore(&mut seed)?;
    if fs::read(data.join("meta.properties")).ok() != Some(meta) {
        return Err("meta.properties is missing or older".into());
    }
    let (broker, _) = launch.ready(CORES, READY_WITHIN)?;
    let compared = verify(&mut broker.connect(PATIENCE)?, &world).map_err(NotPassed::Failed)?;
    Ok(format!("{} batches compared", compared.batches))
}

fn format(program: &Path, data: &Path) -> Result<(), NotPassed> {
    let mut command = Command::new(program);
    command.args(["format", "--cluster-id", "q1Sh7CtQTn2xWzVbLk0aPg", "--data-dir"]).arg(data);
    match command.output()? {
        output if output.status.success() => Ok(()),
        output => Err(format!("{output:?}").into()),
    }
}

/// A broker that has acknowledged batches for a new topic, and is idle.
fn loaded(launch: &Launch, world: &World, seed: &mut Seed) -> Result<Broker, NotPassed> {
    let (broker, _) = launch.ready(CORES, READY_WITHIN)?;
    let topic = NewTopic { name: "quiet", partitions: PARTITIONS as i32, configs: &[] };
    let id = calls::create_topic(&mut broker.connect(PATIENCE)?, topic)?;
    world.topics().created("quiet", id, PARTITIONS);
    let (began, is_empty) = (Instant::now(), || world.acknowledged.load(Ordering::Relaxed) == 0);
    load(broker.socket_address(), world, &mut writers(seed), None, LOAD, || {
        while is_empty() && began.elapsed() < READY_WITHIN {
            sleep(LOAD);
        }
        world.enter(Phase::Drain);
        Ok(())
    })?;
    if is_empty() { Err("no batch was acknowledged".into()) } else { Ok(broker) }
}
