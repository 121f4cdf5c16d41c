//! A disk in memory, which can be slow, full or broken.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use corelog_sim_runtime::SimRuntime;
use openraft::AsyncRuntime;

use crate::platform::{Boxed, Disk, lock};

pub(crate) type Files = BTreeMap<String, Vec<u8>>;

#[derive(Default)]
pub(crate) struct DiskState {
    pub(crate) files: Files,
    /// The time that a write takes.
    pub(crate) latency_ms: u64,
    pub(crate) is_full: bool,
    pub(crate) is_broken: bool,
    /// If set, gets the name of each changed file, with all files after the change.
    pub(crate) history: Option<Vec<(String, Files)>>,
}

#[derive(Clone, Default)]
pub(crate) struct MemoryDisk(Arc<Mutex<DiskState>>);

impl MemoryDisk {
    pub(crate) fn of(files: Files) -> MemoryDisk {
        MemoryDisk(Arc::new(Mutex::new(DiskState { files, ..DiskState::default() })))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, DiskState> {
        lock(&self.0)
    }

    fn write(
        &self,
        name: &str,
        allocates: bool,
        change: impl FnOnce(&mut Files, String) + Send + 'static,
    ) -> Boxed<io::Result<()>> {
        let (disk, name) = (self.clone(), name.to_owned());
        Box::pin(async move {
            let latency = Duration::from_millis(disk.state().latency_ms);
            SimRuntime::sleep(latency).await;
            let state = &mut *disk.state();
            if state.is_broken {
                return Err(io::Error::other("the disk is broken"));
            } else if state.is_full && allocates {
                return Err(io::ErrorKind::StorageFull.into());
            }
            change(&mut state.files, name.clone());
            if let Some(history) = &mut state.history {
                history.push((name, state.files.clone()));
            }
            Ok(())
        })
    }
}

impl Disk for MemoryDisk {
    fn list(&self) -> Boxed<io::Result<Vec<String>>> {
        Box::pin(std::future::ready(Ok(self.state().files.keys().cloned().collect())))
    }

    fn read(&self, name: &str) -> Boxed<io::Result<Bytes>> {
        Box::pin(std::future::ready(Ok(self.state().files[name].clone().into())))
    }

    fn create(&self, name: &str, contents: Bytes) -> Boxed<io::Result<()>> {
        self.write(name, true, move |files, name| drop(files.insert(name, contents.into())))
    }

    fn overwrite(&self, name: &str, position: u64, sectors: Bytes) -> Boxed<io::Result<()>> {
        self.write(name, false, move |files, name| {
            let file = files.get_mut(&name).unwrap();
            file[position as usize..][..sectors.len()].copy_from_slice(&sectors);
        })
    }

    fn remove(&self, name: &str) -> Boxed<io::Result<()>> {
        self.write(name, false, |files, name| drop(files.remove(&name)))
    }
}
