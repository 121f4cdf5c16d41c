//! A disk whose power can be cut, under a real ext4. `qemu-storage-daemon` records each write and
//! flush (in the format of dm-log-writes); after a cut the disk has all that was flushed, and of
//! the rest whatever chance says.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread::{scope, sleep};
use std::time::Duration;

use corelog_live::report::NotPassed;
use corelog_wire::populate::Seed;
use rustix::process::{Pid, Signal, kill_process};

use crate::folder::{Layer, SharedFolder};
use crate::mount::{Mount, make_ext4, run};

const BYTES: u64 = 8 << 30;
const SECTOR: usize = 512;
/// Flags of an entry of the recording.
const FLUSH: u64 = 1;
const DISCARD: u64 = 4;
/// Long enough for an answer that is given too early to reach its client.
const PAUSE: Duration = Duration::from_millis(100);
const START_PAUSES: usize = 100;

/// A mounted disk that is being recorded.
pub(crate) struct RecordedDisk {
    dir: PathBuf,
    folder: Option<SharedFolder>,
    mount: Mount,
    recorder: Recorder,
}

/// The daemon, and the file as which it offers the disk.
struct Recorder(Child, PathBuf);

/// Bytes, and where they are written.
type Write<'a> = (u64, &'a [u8]);

impl RecordedDisk {
    /// An empty one, with its files in `dir`.
    pub(crate) fn new(dir: &Path) -> Result<RecordedDisk, NotPassed> {
        make_ext4(&dir.join("durable.img"), BYTES)?;
        RecordedDisk::switch_on(fs::canonicalize(dir)?)
    }

    fn switch_on(dir: PathBuf) -> Result<RecordedDisk, NotPassed> {
        run(Command::new("cp").args(["durable.img", "cached.img"]).current_dir(&dir))?;
        let recorder = Recorder::start(&dir)?;
        let mount = Mount::image(recorder.1.clone(), dir.join("disk"))?;
        Ok(RecordedDisk { dir, folder: None, mount, recorder })
    }

    /// The same disk, reached through a shared folder.
    pub(crate) fn shared(self, layer: Layer) -> Result<RecordedDisk, NotPassed> {
        let folder = Some(SharedFolder::mount(layer, self.mount.path(), self.dir.join("folder"))?);
        Ok(RecordedDisk { folder, ..self })
    }

    /// Where it is mounted.
    pub(crate) fn path(&self) -> &Path {
        self.folder.as_ref().map_or(self.mount.path(), SharedFolder::path)
    }

    /// Cuts the power: no write ends any more, and then `kill` ends whoever waits for one.
    pub(crate) fn cut(&mut self, kill: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let daemon = &mut self.recorder.0;
        kill_process(Pid::from_child(daemon), Signal::STOP)?;
        sleep(PAUSE);
        scope(|scope| {
            // A process does not end before its writes have failed.
            scope.spawn(|| {
                sleep(PAUSE);
                daemon.kill()
            });
            kill()
        })
    }

    /// The disk after a cut, and how many writes had not been flushed.
    pub(crate) fn restore(self, seed: &mut Seed) -> Result<(RecordedDisk, usize), NotPassed> {
        let RecordedDisk { dir, folder, mount, recorder } = self;
        let layer = folder.as_ref().map(|folder| folder.1);
        let share = |disk| layer.into_iter().try_fold(disk, RecordedDisk::shared);
        drop((folder, mount, recorder));
        let recording = fs::read(dir.join("writes.log"))?;
        let (flushed, cached) = writes(&recording);
        let image = File::options().write(true).open(dir.join("durable.img"))?;
        let survivors = cached.iter().flat_map(|write| survivors(*write, seed));
        for (at, bytes) in flushed.into_iter().chain(survivors) {
            image.write_all_at(bytes, at)?;
        }
        // The tools were there a moment ago.
        let disk = RecordedDisk::switch_on(dir).and_then(share).map_err(|error| match error {
            NotPassed::Skipped(why) | NotPassed::Failed(why) => NotPassed::Failed(why),
        })?;
        Ok((disk, cached.len()))
    }
}

impl Recorder {
    fn start(dir: &Path) -> Result<Recorder, NotPassed> {
        let export = dir.join("export");
        File::create(&export)?;
        File::create(dir.join("writes.log"))?;
        let mut daemon = Command::new("qemu-storage-daemon");
        for node in [
            "driver=file,node-name=cached,filename=cached.img,cache.no-flush=on",
            "driver=file,node-name=log,filename=writes.log,cache.no-flush=on",
            "driver=blklogwrites,node-name=disk,file=cached,log=log,log-sector-size=512",
        ] {
            daemon.args(["--blockdev", node]);
        }
        daemon.args(["--export", "type=fuse,id=e,node-name=disk,mountpoint=export,writable=on"]);
        let missing =
            |why| NotPassed::Skipped(format!("needs qemu-storage-daemon and FUSE: {why}"));
        let daemon = daemon.current_dir(dir).spawn().map_err(|error| missing(error.to_string()))?;
        let mut recorder = Recorder(daemon, export);
        for _ in 0..START_PAUSES {
            sleep(PAUSE);
            if let Some(status) = recorder.0.try_wait()? {
                return Err(missing(status.to_string()));
            } else if fs::metadata(&recorder.1)?.len() == BYTES {
                return Ok(recorder);
            }
        }
        Err(NotPassed::Failed("the recorder offers no disk".into()))
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        // It may have ended before, and without a mount.
        let _ = self.0.kill().and_then(|()| self.0.wait());
        let _ = run(Command::new("umount").args(["--lazy", "--no-canonicalize"]).arg(&self.1));
    }
}

/// The writes of a recording before its last flush, and those behind it. Behind a first sector each
/// entry has one with its position, length and flags, and then its bytes.
fn writes(recording: &[u8]) -> (Vec<Write<'_>>, Vec<Write<'_>>) {
    let (mut flushed, mut cached) = (Vec::new(), Vec::new());
    let mut rest = recording.get(SECTOR..).unwrap_or_default();
    while let Some((head, behind)) = rest.split_at_checked(SECTOR) {
        let [sector, sectors, flags] =
            [0, 1, 2].map(|at| u64::from_le_bytes(head.as_chunks().0[at]));
        let len = if flags & DISCARD == 0 { sectors as usize * SECTOR } else { 0 };
        let Some((bytes, behind)) = behind.split_at_checked(len) else { break };
        match flags & FLUSH {
            0 => cached.push((sector * SECTOR as u64, bytes)),
            _ => flushed.append(&mut cached),
        }
        rest = behind;
    }
    (flushed, cached)
}

/// What reaches the disk of a write that was not flushed: nothing, all, or some of its sectors.
fn survivors<'a>((at, bytes): Write<'a>, seed: &mut Seed) -> Vec<Write<'a>> {
    match seed.below(3) {
        0 => Vec::new(),
        1 => vec![(at, bytes)],
        _ => (at..).step_by(SECTOR).zip(bytes.chunks(SECTOR)).filter(|_| seed.one_in(2)).collect(),
    }
}
