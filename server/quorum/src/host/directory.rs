//! A locked quorum directory on a real file system.

use std::collections::VecDeque;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use rustix::fs::{Timespec, Timestamps, UTIME_NOW, futimens};
use rustix::io::Errno;

use crate::error::QuorumError;
use crate::options::{Format, Options};
use crate::platform::{Boxed, Disk, lock};
use crate::store::{self, SEGMENT_SECTORS};

/// The files that stay open for overwrites: the state, and the segments at the log's end.
const OPEN_FILES: usize = 3;

/// The metadata hold SCRAM keys and passwords.
const MODE: u32 = 0o640;

/// A killed process may hold the lock for a moment longer.
const LOCK_ATTEMPTS: u32 = 50;
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// Bytes after which a large file is synced, so that it does not fill the disk's queue.
const SYNC_BYTES: usize = 8 << 20;

/// A directory whose lock is held until the last write to it has ended.
#[derive(Clone, Debug)]
pub(super) struct Directory(Arc<Locked>);

#[derive(Debug)]
struct Locked {
    path: PathBuf,
    handle: File,
    /// The most recently used first.
    open: Mutex<VecDeque<(PathBuf, Arc<File>)>>,
}

/// Names the file. An exhausted quota or descriptor table is retried like a full disk.
fn at(path: &Path, error: &io::Error) -> io::Error {
    let kind = match Errno::from_io_error(error) {
        Some(Errno::DQUOT | Errno::MFILE | Errno::NFILE) => io::ErrorKind::StorageFull,
        _ => error.kind(),
    };
    io::Error::new(kind, format!("{}: {error}", path.display()))
}

fn failed(path: &Path) -> impl Fn(io::Error) -> QuorumError {
    move |error| QuorumError::io(at(path, &error))
}

/// The path with a suffix after its last component.
pub(super) fn sibling(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(suffix);
    path.with_file_name(name)
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Creates a directory and its missing parents, durably.
fn create_parents(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    create_parents(parent(path))?;
    fs::create_dir_all(path)?;
    File::open(parent(path))?.sync_all()
}

/// Makes the new name of a directory durable. FUSE may ignore the sync of the parent, but a
/// journaling file system behind FUSE commits the rename with a later change of any inode.
fn sync_rename(path: &Path) -> io::Result<()> {
    File::open(parent(path))?.sync_all()?;
    let entry = fs::read_dir(path)?.next().ok_or(io::ErrorKind::NotFound)??;
    let file = File::options().write(true).open(entry.path())?;
    let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
    futimens(&file, &Timestamps { last_access: now, last_modification: now })?;
    file.sync_all()
}

impl Directory {
    pub(super) async fn lock(path: &Path) -> Result<Directory, QuorumError> {
        let handle = File::open(path).map_err(failed(path))?;
        for _ in 0..LOCK_ATTEMPTS {
            match handle.try_lock() {
                Ok(()) => return Ok(Directory::of(path, handle)),
                Err(TryLockError::WouldBlock) => tokio::time::sleep(LOCK_PAUSE).await,
                Err(TryLockError::Error(error)) => return Err(failed(path)(error)),
            }
        }
        let fault = format!("{} is in use by another process", path.display());
        Err(QuorumError::new(
            fault,
            "stop that process; if it is another node, give each its own log.dirs",
        ))
    }

    /// Other users lose all rights on it, whatever a umask or a copy has left in it. If that is not
    /// allowed, the files still have their own mode.
    fn of(path: &Path, handle: File) -> Directory {
        let mode = handle.metadata().map_or(0, |metadata| metadata.permissions().mode());
        if mode & 0o007 != 0 {
            _ = handle.set_permissions(fs::Permissions::from_mode(mode & 0o7770));
        }
        Directory(Arc::new(Locked { path: path.to_owned(), handle, open: Mutex::default() }))
    }

    /// Builds a directory beside `path` and renames it. One that is there moves to `set_aside`.
    pub(super) async fn create(
        path: &Path,
        options: &Options,
        format: Format,
        is_lost: bool,
        set_aside: Option<&Path>,
    ) -> Result<Directory, QuorumError> {
        let unfinished = sibling(path, ".new");
        create_parents(parent(path)).map_err(failed(parent(path)))?;
        fs::create_dir_all(&unfinished).map_err(failed(&unfinished))?;
        let directory = Directory::lock(&unfinished).await?;
        for name in directory.list().await.map_err(QuorumError::io)? {
            directory.remove(&name).await.map_err(QuorumError::io)?;
        }
        store::create(&directory, options, format, is_lost, SEGMENT_SECTORS).await?;
        if let Some(set_aside) = set_aside {
            fs::rename(path, set_aside).map_err(failed(path))?;
        }
        fs::rename(&unfinished, path).map_err(failed(path))?;
        sync_rename(path).map_err(failed(parent(path)))?;
        Ok(Directory::of(path, directory.0.handle.try_clone().map_err(failed(path))?))
    }

    /// Runs a job on the path of a file, on a helper thread.
    fn run<T: Send + 'static>(
        &self,
        name: &str,
        job: impl FnOnce(&Locked, &Path) -> io::Result<T> + Send + 'static,
    ) -> Boxed<io::Result<T>> {
        let (locked, path) = (self.0.clone(), self.0.path.join(name));
        let job = move || job(&locked, &path).map_err(|error| at(&path, &error));
        Box::pin(async { tokio::task::spawn_blocking(job).await.map_err(io::Error::other)? })
    }
}

impl Locked {
    fn file(&self, path: &Path) -> io::Result<Arc<File>> {
        let file = match self.close(path) {
            Some(file) => file,
            None => Arc::new(File::options().write(true).open(path)?),
        };
        let mut open = lock(&self.open);
        open.push_front((path.to_owned(), file.clone()));
        open.truncate(OPEN_FILES);
        Ok(file)
    }

    fn close(&self, path: &Path) -> Option<Arc<File>> {
        let mut open = lock(&self.open);
        let index = open.iter().position(|(open, _)| open == path)?;
        open.remove(index).map(|(_, file)| file)
    }
}

impl Disk for Directory {
    fn list(&self) -> Boxed<io::Result<Vec<String>>> {
        self.run("", |_, path| {
            let names = fs::read_dir(path)?.map(|it| Ok(it?.file_name().to_string_lossy().into()));
            names.collect()
        })
    }

    fn read(&self, name: &str) -> Boxed<io::Result<Bytes>> {
        self.run(name, |_, path| fs::read(path).map(Bytes::from))
    }

    fn create(&self, name: &str, contents: Bytes) -> Boxed<io::Result<()>> {
        self.run(name, move |locked, path| {
            locked.close(path);
            let mut file =
                File::options().write(true).create(true).truncate(true).mode(MODE).open(path)?;
            // Pages that are written singly stay small in the page cache, and so does the I/O of a
            // later overwrite.
            let step = if path.extension() == Some("segment".as_ref()) { 4096 } else { SYNC_BYTES };
            for (number, part) in contents.chunks(SYNC_BYTES).enumerate() {
                if number > 0 {
                    file.sync_data()?;
                }
                part.chunks(step).try_for_each(|bytes| file.write_all(bytes))?;
            }
            file.sync_all()?;
            locked.handle.sync_all()
        })
    }

    fn overwrite(&self, name: &str, position: u64, sectors: Bytes) -> Boxed<io::Result<()>> {
        self.run(name, move |locked, path| {
            let file = locked.file(path)?;
            file.write_all_at(&sectors, position)?;
            file.sync_data()
        })
    }

    fn remove(&self, name: &str) -> Boxed<io::Result<()>> {
        self.run(name, |locked, path| {
            locked.close(path);
            match fs::remove_file(path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                result => result,
            }
        })
    }
}
