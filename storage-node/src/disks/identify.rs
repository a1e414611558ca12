//! Finds out which disk is in a folder, from its stamp.

use crate::format::stamp;
use crate::format::stamp::{FolderContent, Stamp};
use disk::{DiskIo, EngineChoice};
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use types::{ClusterId, DiskId, NodeId};

/// Where a disk may be.
#[derive(Clone)]
pub(crate) enum DiskSource {
    Folder(PathBuf, EngineChoice),
    /// An open device, such as a simulated one.
    Device(Arc<dyn DiskIo>),
}

/// Why a location has no disk that this server may serve.
#[derive(Debug)]
pub(crate) struct UnusableDisk {
    pub(crate) why: String,
    /// Another process uses it, or this one has not closed it yet.
    pub(crate) in_use: bool,
    /// The folder is empty.
    pub(crate) empty: bool,
}

/// The disks that a storage server may serve: those with its stamp, and those that it has adopted.
#[derive(Clone, Debug)]
pub(crate) struct DiskOwner {
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    /// Every disk that belongs to this server according to the group table, whatever server its stamp
    /// names.
    pub(crate) disks: Arc<BTreeSet<DiskId>>,
}

impl DiskOwner {
    fn has(&self, stamp: &Stamp) -> bool {
        stamp.node == self.node || self.disks.contains(&stamp.disk)
    }
}

pub(crate) type IdentifiedDisk = Result<(Arc<dyn DiskIo>, Stamp), UnusableDisk>;

impl DiskSource {
    /// Opens the disk and reads its stamp. A folder without a valid stamp is not opened, because an engine
    /// would write to it.
    pub(crate) async fn identify(&self, owner: &DiskOwner) -> IdentifiedDisk {
        let disk = match self {
            Self::Device(disk) => Arc::clone(disk),
            Self::Folder(folder, engine) => {
                let (path, engine, owner) = (folder.clone(), *engine, owner.clone());
                let opened = run_blocking(move || {
                    check_owner(stamp::peek_folder(&path), &owner)?;
                    disk::open(&path, engine).map_err(UnusableDisk::from)
                });
                opened.await.map_err(|problem| problem.at_source(self))?
            }
        };
        let found = stamp::read_from(&*disk).await;
        let stamp = check_owner(found, owner).map_err(|problem| problem.at_source(self))?;
        Ok((disk, stamp))
    }
}

impl UnusableDisk {
    pub(crate) fn new(why: impl Into<String>) -> Self {
        Self {
            why: why.into(),
            in_use: false,
            empty: false,
        }
    }

    /// Adds the folder to the message.
    fn at_source(mut self, source: &DiskSource) -> Self {
        if let DiskSource::Folder(folder, _) = source {
            self.why = format!("{}: {}", folder.display(), self.why);
        }
        self
    }
}

impl From<io::Error> for UnusableDisk {
    fn from(error: io::Error) -> Self {
        Self {
            in_use: error.kind() == io::ErrorKind::ResourceBusy,
            ..Self::new(error.to_string())
        }
    }
}

/// The stamp, if the disk belongs to this server.
fn check_owner(found: io::Result<FolderContent>, owner: &DiskOwner) -> Result<Stamp, UnusableDisk> {
    match found {
        Ok(FolderContent::Stamp(stamp)) if stamp.cluster != owner.cluster => {
            let why = format!("it belongs to cluster {}", stamp.cluster);
            Err(UnusableDisk::new(why))
        }
        Ok(FolderContent::Stamp(stamp)) if !owner.has(&stamp) => {
            let why = format!("it belongs to {} of this cluster", stamp.node);
            Err(UnusableDisk::new(why))
        }
        Ok(FolderContent::Stamp(stamp)) => Ok(stamp),
        Ok(FolderContent::Empty) => Err(UnusableDisk {
            empty: true,
            ..UnusableDisk::new("it is empty")
        }),
        Ok(FolderContent::Foreign) => Err(UnusableDisk::new("it holds files, but no stamp")),
        Ok(FolderContent::Damaged(why)) => Err(UnusableDisk::new(why.to_string())),
        Err(error) => Err(UnusableDisk::new(format!("reading its stamp: {error}"))),
    }
}

/// Runs blocking calls on a thread for such calls.
pub(crate) async fn run_blocking<T: Send + 'static>(
    call: impl FnOnce() -> Result<T, UnusableDisk> + Send + 'static,
) -> Result<T, UnusableDisk> {
    let done = tokio::task::spawn_blocking(call).await;
    done.unwrap_or_else(|broken| {
        Err(UnusableDisk::new(format!(
            "opening it failed unexpectedly: {broken}"
        )))
    })
}
