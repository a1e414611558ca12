//! Data disks as their own files show them. It needs no running server.

use anyhow::Result;
use messages::disk_copy::CopyFileName;
use metadata::disk_copy::{CopyFiles, FoundDisk};
use std::collections::{BTreeMap, BTreeSet};
use storage_node::{Stamp, kept_file};
use types::{ClusterId, DiskId};

pub(super) const STAMP: &str = "stamp";
/// How many machines or disks are read at once.
const AT_ONCE: usize = 16;

/// A machine with data disks.
pub trait DiskHost: Clone + Send + Sync {
    fn name(&self) -> &str;
    /// Where its disks may be.
    fn folders(&self) -> &[String];
    /// The names of the files in a folder.
    fn list(&self, folder: &str) -> Result<Vec<String>>;
    fn read(&self, path: &str) -> Result<Vec<u8>>;
}

/// A folder with a stamp.
pub struct DataDisk<H> {
    pub server: H,
    pub stamp: Stamp,
    pub folder: String,
    files: Vec<String>,
}

pub struct DataDisks<H>(pub Vec<DataDisk<H>>);

impl<H: DiskHost> DataDisks<H> {
    /// Looks into every folder of these machines. One that cannot be read counts as a missing disk.
    pub fn find(servers: &[H]) -> Result<Self> {
        let found = in_parallel(servers, |server| {
            let folders = server.folders().iter();
            Vec::from_iter(folders.filter_map(|folder| DataDisk::find(server, folder)))
        });
        Ok(Self(found.into_iter().flatten().collect()))
    }

    /// The cluster to which most of them belong.
    pub fn cluster(&self) -> Option<ClusterId> {
        let clusters = self.0.iter().map(|disk| disk.stamp.cluster);
        let count = |cluster: &ClusterId| clusters.clone().filter(|it| it == cluster).count();
        clusters.clone().max_by_key(count)
    }

    /// Leaves out the disks of other clusters, and second disks with the same stamp.
    #[must_use]
    pub fn of_cluster(mut self, cluster: ClusterId) -> Self {
        let mut seen = BTreeSet::new();
        self.0.retain(|disk| {
            let why = if disk.stamp.cluster != cluster {
                format!("it is of cluster {}", disk.stamp.cluster)
            } else if seen.insert(disk.stamp.disk) {
                return true;
            } else {
                format!("another folder also has {}", disk.stamp.disk)
            };
            eprintln!("note: {} is left out: {why}", disk.place());
            false
        });
        self
    }

    /// The disks with the names of their files of the metadata's copy.
    pub fn with_copies(&self) -> Vec<FoundDisk> {
        self.0.iter().map(|disk| disk.with(&disk.files)).collect()
    }

    /// The same as they are now. A disk that no longer answers keeps its files, so that it cannot hide a newer copy.
    pub(super) fn listed_again(&self) -> Vec<FoundDisk> {
        in_parallel(&self.0, |disk| {
            let names = disk.server.list(&disk.folder);
            disk.with(names.as_ref().unwrap_or(&disk.files))
        })
    }

    /// The group tables on the disks. All disks of a machine have the same ones, so two of each are enough.
    pub fn group_tables(&self) -> Vec<Vec<u8>> {
        let (mut tables, mut taken) = (Vec::new(), BTreeMap::new());
        for disk in &self.0 {
            for name in disk.files.iter().filter(|it| kept_file::is_group_table(it)) {
                let key = (disk.server.name(), disk.stamp.node, name);
                let count: &mut usize = taken.entry(key).or_default();
                if let Some(table) = (*count < 2).then(|| disk.read(name)).flatten() {
                    tables.push(table);
                    *count += 1;
                }
            }
        }
        tables
    }
}

impl<H: DiskHost> CopyFiles for DataDisks<H> {
    fn read(&self, disk: DiskId, name: &CopyFileName) -> Option<Vec<u8>> {
        let found = self.0.iter().find(|found| found.stamp.disk == disk)?;
        found.read(&name.to_string())
    }
}

impl<H: DiskHost> DataDisk<H> {
    pub fn place(&self) -> String {
        format!("{}: {}", self.server.name(), self.folder)
    }

    fn find(server: &H, folder: &str) -> Option<Self> {
        let mut files = server.list(folder).ok()?;
        files.iter().find(|name| *name == STAMP)?;
        let stamp = server.read(&format!("{folder}/{STAMP}")).ok()?;
        let note = |error: &_| eprintln!("note: {}: {folder}: {error}", server.name());
        files.retain(|it| kept_file::is_group_table(it) || it.parse::<CopyFileName>().is_ok());
        Some(Self {
            server: server.clone(),
            stamp: Stamp::decode(&stamp).inspect_err(note).ok()?,
            folder: folder.to_owned(),
            files,
        })
    }

    fn with(&self, names: &[String]) -> FoundDisk {
        FoundDisk {
            disk: self.stamp.disk,
            machine: self.server.name().to_owned(),
            files: names.iter().filter_map(|it| it.parse().ok()).collect(),
        }
    }

    fn read(&self, name: &str) -> Option<Vec<u8>> {
        let file = self.server.read(&format!("{}/{name}", self.folder)).ok()?;
        kept_file::content(&file).map(<[u8]>::to_vec)
    }
}

fn in_parallel<I: Sync, T: Send>(items: &[I], work: impl Fn(&I) -> T + Sync) -> Vec<T> {
    let mut done = Vec::new();
    for some in items.chunks(AT_ONCE) {
        std::thread::scope(|scope| {
            let threads = Vec::from_iter(some.iter().map(|item| scope.spawn(|| work(item))));
            let results = threads.into_iter().map(|thread| thread.join());
            done.extend(results.map(|result| result.expect("reading does not panic")));
        });
    }
    done
}
