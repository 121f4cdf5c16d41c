//! A directory as an object store, which several processes may share. Every call blocks.
//!
//! An object is a file at its key. It is written and synced under another name, and gets its own
//! name in its key's [turn](crate::drafts). Its version is a hash of its bytes.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Read};
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_core::remote::keys::{self, Key};
use corelog_core::remote::store::{
    Excess, Operation, Outage, PutMode, Response, StoreError, StoreResult, Version,
};
use corelog_drive::{sync_directory, sync_new_directory};
use rustix::fs::{Advice, fadvise, statvfs};
use twox_hash::XxHash3_64;

use crate::drafts::{ABANDONED, BUFFER_BYTES, Draft, FILE_MODE, create_folder, remove_abandoned};
use crate::failure::{of_file, outage};
use crate::limits::Timeout;
use crate::listings::Listings;
use crate::read_back::ReadBack;

/// The folder of the lock files and of unfinished writes.
const WORK: &str = ".corelog";

/// Keys share so many turns and lock files. The latter are never deleted. All releases must agree
/// on the number.
const LOCKS: u64 = 256;

pub(crate) struct DirectoryStore {
    root: PathBuf,
    /// Free bytes that uploads leave on the disk.
    reserve: u64,
    timeout: Timeout,
    /// Whether the root has had an entry. If it is empty later, its file system is gone.
    was_used: AtomicBool,
    /// When abandoned writes were last removed.
    cleaned: Mutex<Option<Instant>>,
    listings: Listings,
}

impl DirectoryStore {
    pub(crate) fn new(root: PathBuf, reserve: u64, timeout: Timeout) -> DirectoryStore {
        let (was_used, cleaned, listings) = Default::default();
        DirectoryStore { root, reserve, timeout, was_used, cleaned, listings }
    }

    pub(crate) fn perform(&self, operation: Operation) -> StoreResult {
        self.listings.drop_abandoned();
        self.check_root()?;
        let result = match operation {
            Operation::Get { key, range, most } => get(&self.path(&key)?, range, most),
            Operation::Put { key, parts, mode } => self.put(&key, &parts, &mode),
            Operation::List { folder, after, limit } => {
                let (prefix, mut found) = (as_prefix(&folder), Vec::new());
                let listed = self.list(&prefix, &after.unwrap_or_default(), limit, &mut found);
                listed.map(|()| Response::Objects(found))
            }
            Operation::Find(keys) => {
                let found = keys.into_iter().filter_map(|key| self.find(key).transpose());
                found.collect::<Result<_, _>>().map(Response::Objects)
            }
            Operation::Folders(folder) => self.folders(&as_prefix(&folder)),
            Operation::Delete(keys) => self.delete(&keys),
        };
        // A missing file means nothing if the whole directory has gone meanwhile.
        self.check_root().and(result)
    }

    fn check_root(&self) -> Result<(), StoreError> {
        let was_used = self.was_used.load(Ordering::SeqCst);
        let fault = match fs::read_dir(&self.root).map(|mut all| all.next().is_some()) {
            Ok(false) if was_used => "has become empty, as if it were not mounted",
            Ok(is_used) => {
                self.was_used.fetch_or(is_used, Ordering::SeqCst);
                return Ok(());
            }
            Err(error) if error.kind() == ErrorKind::NotFound => "does not exist",
            Err(error) if error.kind() == ErrorKind::NotADirectory => "is not a directory",
            Err(error) => return Err(of_file(&self.root)(error)),
        };
        Err(outage(Outage::NoBucket, format!("{} {fault}", self.root.display())))
    }

    /// Keys come from objects too, and must not lead out of the root.
    fn path(&self, key: &str) -> Result<PathBuf, StoreError> {
        match key.starts_with('/') || key.split('/').any(|name| name.starts_with('.')) {
            true => Err(outage(Outage::Denied, format!("{key:?} is not a valid key"))),
            false => Ok(self.root.join(key)),
        }
    }

    /// The folders between a file and the root, the innermost first.
    fn folders_of<'a>(&self, path: &'a Path) -> Vec<&'a Path> {
        let is_inside = |it: &&Path| it.starts_with(&self.root) && **it != *self.root;
        path.ancestors().skip(1).take_while(is_inside).collect()
    }

    fn put(&self, key: &str, parts: &[Bytes], mode: &PutMode) -> StoreResult {
        let path = self.path(key)?;
        let failed = of_file(&path);
        // The flag precedes the deletion of a topic, which frees space.
        if *mode == PutMode::Immutable && !matches!(keys::parse(key), Some(Key::Deleted(..))) {
            self.check_space(parts.iter().map(|part| part.len() as u64).sum())?;
        }
        // Outlasts the draft, so that the next writer finds the turn free.
        let _lock;
        let work = self.work_folder().map_err(of_file(&self.root))?;
        let mut draft = Draft::write(&work, parts).map_err(of_file(&self.root))?;
        read_back(draft.path(), parts)?;
        if *mode != PutMode::Immutable {
            let shared = work.join((XxHash3_64::oneshot(key.as_bytes()) % LOCKS).to_string());
            _lock = self.lock(&shared.with_extension("lock")).map_err(failed)?;
            draft.take_turn(&shared.with_extension("turn")).map_err(failed)?;
        }
        if let PutMode::Update(expected) = mode {
            match read_whole(&path, keys::longest(key)) {
                Ok((_, found)) | Err(StoreError::TooLong(_, found)) if found == *expected => {}
                Err(error @ StoreError::Unavailable(..)) => return Err(error),
                _ => return Err(StoreError::Conflict),
            }
        }
        match self.publish(&draft, &path, mode) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(StoreError::Conflict),
            Err(error) if error.kind() == ErrorKind::NotFound && !draft.path().exists() => {
                Err(outage(Outage::Slow, format!("the write of {key} has outlasted its lock")))
            }
            Err(error) => Err(failed(error)),
            Ok(()) if *mode == PutMode::Immutable => Ok(Response::Written(Version::default())),
            Ok(()) => Ok(Response::Written(version(&parts.concat()))),
        }
    }

    fn check_space(&self, bytes: u64) -> Result<(), StoreError> {
        let free = statvfs(&self.root).map(|it| it.f_bavail.saturating_mul(it.f_frsize));
        if free.is_ok_and(|free| free.saturating_sub(bytes) < self.reserve) {
            let why = format!("the disk of {} has only its reserve left", self.root.display());
            return Err(outage(Outage::Full, why));
        }
        Ok(())
    }

    fn work_folder(&self) -> io::Result<PathBuf> {
        let work = self.root.join(WORK);
        if create_folder(&work)? {
            sync_new_directory(&self.root)?;
        }
        let mut cleaned = self.cleaned.lock().unwrap_or_else(PoisonError::into_inner);
        if cleaned.is_none_or(|time| time.elapsed() > ABANDONED) {
            *cleaned = Some(Instant::now());
            remove_abandoned(&work);
        }
        Ok(work)
    }

    /// Keeps writers from taking each other's turn. Polls, because a frozen process may hold the
    /// lock for any time.
    fn lock(&self, path: &Path) -> io::Result<File> {
        let file = File::options().append(true).create(true).mode(FILE_MODE).open(path)?;
        let began = Instant::now();
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(file),
                Err(TryLockError::WouldBlock) if began.elapsed() < self.timeout.0 => {
                    thread::sleep(Duration::from_millis(1) + began.elapsed() / 8);
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Gives a draft its durable name.
    fn publish(&self, draft: &Draft, path: &Path, mode: &PutMode) -> io::Result<()> {
        let folders = self.folders_of(path);
        let name = || {
            folders.iter().rev().try_for_each(|folder| create_folder(folder).map(drop))?;
            match mode {
                PutMode::Create => fs::hard_link(draft.path(), path),
                PutMode::Immutable | PutMode::Update(_) => fs::rename(draft.path(), path),
            }
        };
        // A deletion may remove a new folder while that is empty.
        unless_missing(name())?.map_or_else(name, Ok)?;
        folders.iter().try_for_each(|folder| sync_directory(folder))?;
        sync_directory(&self.root)
    }

    /// The key with its object's length.
    fn find(&self, key: String) -> Result<Option<(String, u64)>, StoreError> {
        let path = self.path(&key)?;
        let file = unless_missing(fs::metadata(&path)).map_err(of_file(&path))?;
        Ok(file.map(|file| (key, file.len())))
    }

    /// The keys in one folder that are above `after`, or may contain such keys; in order. Those of
    /// folders end with a slash.
    fn entries(&self, prefix: &str, after: &str) -> Result<Vec<String>, StoreError> {
        let (path, mut keys) = (self.path(prefix)?, Vec::new());
        let failed = of_file(&path);
        for entry in unless_missing(fs::read_dir(&path)).map_err(failed)?.into_iter().flatten() {
            let entry = entry.map_err(failed)?;
            let slash = if entry.file_type().map_err(failed)?.is_dir() { "/" } else { "" };
            let name = entry.file_name().into_string().ok();
            let name = name.filter(|name| !name.starts_with('.') && name != "lost+found");
            let key = name.map(|name| [prefix, &name, slash].concat());
            let is_parent = |key: &str| key.ends_with('/') && after.starts_with(key);
            keys.extend(key.filter(|key| key.as_str() > after || is_parent(key)));
        }
        keys.sort_unstable();
        Ok(keys)
    }

    fn list(
        &self,
        prefix: &str,
        after: &str,
        limit: usize,
        found: &mut Vec<(String, u64)>,
    ) -> Result<(), StoreError> {
        let is_own = |key: &str| key.strip_prefix(prefix).is_some_and(|name| !name.contains('/'));
        let mut keys = if is_own(after) { self.listings.resume(after) } else { VecDeque::new() };
        self.list_entries(&mut keys, after, limit, found)?;
        if found.len() < limit {
            let after = found.last().map_or(after, |(key, _)| key).to_owned();
            keys = self.entries(prefix, &after)?.into();
            self.list_entries(&mut keys, &after, limit, found)?;
        }
        // A search for any one object has no next page.
        if let Some((last, _)) = found.last().filter(|(last, _)| limit > 1 && is_own(last)) {
            self.listings.pause(last, keys);
        }
        Ok(())
    }

    /// Takes entries until the page is full.
    fn list_entries(
        &self,
        keys: &mut VecDeque<String>,
        after: &str,
        limit: usize,
        found: &mut Vec<(String, u64)>,
    ) -> Result<(), StoreError> {
        while found.len() < limit
            && let Some(key) = keys.pop_front()
        {
            if key.ends_with('/') {
                self.list(&key, after, limit, found)?;
            } else {
                found.extend(self.find(key)?);
            }
        }
        Ok(())
    }

    /// As in a bucket, a folder exists only while it has an object.
    fn folders(&self, prefix: &str) -> StoreResult {
        let mut names = Vec::new();
        for key in self.entries(prefix, "")? {
            let Some(name) = key[prefix.len()..].strip_suffix('/') else { continue };
            let mut first = Vec::new();
            self.list(&key, "", 1, &mut first)?;
            names.extend(first.first().map(|_| name.to_owned()));
        }
        names.sort_unstable();
        Ok(Response::Folders(names))
    }

    /// Takes no lock, so that it needs no space. A concurrent update may create its object again.
    fn delete(&self, keys: &[String]) -> StoreResult {
        let mut changed = BTreeSet::new();
        for key in keys {
            let path = self.path(key)?;
            unless_missing(fs::remove_file(&path)).map_err(of_file(&path))?;
            changed.extend(self.folders_of(&path).into_iter().map(Path::to_path_buf));
        }
        for folder in changed.iter().rev() {
            if fs::remove_dir(folder).is_err() {
                unless_missing(sync_directory(folder)).map_err(of_file(folder))?;
            }
        }
        sync_directory(&self.root).map_err(of_file(&self.root))?;
        Ok(Response::Deleted)
    }
}

fn open(path: &Path) -> Result<File, StoreError> {
    unless_missing(File::open(path)).map_err(of_file(path))?.ok_or(StoreError::NotFound)
}

/// The version of a file that is too long is its length.
fn read_whole(path: &Path, most: u64) -> Result<(Vec<u8>, Version), StoreError> {
    let (file, failed) = (open(path)?, of_file(path));
    let check = |length| match Excess::of(length, most) {
        None => Ok(()),
        Some(excess) => {
            let tag = Some(format!("{length} bytes"));
            Err(StoreError::TooLong(excess, Version { tag, generation: None }))
        }
    };
    let length = file.metadata().map_err(failed)?.len();
    check(length)?;
    let mut bytes = Vec::with_capacity(length as usize);
    // A file may grow, and a device states no length.
    file.take(most.saturating_add(1)).read_to_end(&mut bytes).map_err(failed)?;
    check(bytes.len() as u64)?;
    let version = version(&bytes);
    Ok((bytes, version))
}

fn get(path: &Path, range: Option<Range<u64>>, most: u64) -> StoreResult {
    let failed = of_file(path);
    let Some(range) = range else {
        let (bytes, version) = read_whole(path, most)?;
        // The writer may have died before its sync, and the reader may delete its own copy now.
        match sync_directory(path.parent().unwrap_or(path)) {
            Err(error) if error.kind() == ErrorKind::ReadOnlyFilesystem => {}
            other => other.map_err(failed)?,
        }
        return Ok(Response::Object(bytes.into(), version));
    };
    let file = open(path)?;
    if file.metadata().map_err(failed)?.len() < range.end {
        return Err(StoreError::TooShort);
    }
    let mut bytes = vec![0; range.end.saturating_sub(range.start) as usize];
    file.read_exact_at(&mut bytes, range.start).map_err(failed)?;
    Ok(Response::Object(bytes.into(), Version::default()))
}

/// Reads a synced file from its device, and leaves nothing in the page cache.
fn read_back(path: &Path, parts: &[Bytes]) -> Result<(), StoreError> {
    let mut file = File::open(path).map_err(of_file(path))?;
    let (mut expected, mut buffer) = (ReadBack::of(parts), vec![0; BUFFER_BYTES]);
    let _ = fadvise(&file, 0, None, Advice::DontNeed);
    while let length @ 1.. = file.read(&mut buffer).map_err(of_file(path))? {
        expected.compare(&buffer[..length])?;
    }
    let _ = fadvise(&file, 0, None, Advice::DontNeed);
    expected.finish()
}

fn version(bytes: &[u8]) -> Version {
    Version { tag: Some(format!("{:016x}", XxHash3_64::oneshot(bytes))), generation: None }
}

fn as_prefix(folder: &str) -> String {
    if folder.is_empty() { String::new() } else { format!("{folder}/") }
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
