//! The data disks in the machines of a file, as their own files show them. It needs no running server.

use super::remote::{Server, on_each};
use anyhow::{Context, Result};
use messages::disk_copy::CopyFileName;
use messages::inventory::DiskInventory;
use metadata::disk_copy::{CopyFiles, FoundDisk};
use std::collections::{BTreeMap, BTreeSet};
use storage_node::{Stamp, kept_file};
use types::{ClusterId, DiskId};

/// A folder with a stamp.
pub(super) struct DataDisk<'a> {
    pub(super) server: Server<'a>,
    pub(super) stamp: Stamp,
    folder: &'a str,
    /// Those that it keeps for a restore.
    files: Vec<String>,
}

pub(super) struct DataDisks<'a>(pub(super) Vec<DataDisk<'a>>);

impl<'a> DataDisks<'a> {
    /// Looks into every folder of these storage servers. One that cannot be read counts as a missing disk.
    pub(super) fn find(servers: &[Server<'a>]) -> Result<Self> {
        let found = on_each(servers, |server| {
            let folders = server.machine.disks.iter();
            let found = folders.filter_map(|folder| DataDisk::find(server, folder));
            Ok(found.collect::<Vec<_>>())
        })?;
        Ok(Self(found.into_iter().flatten().collect()))
    }

    /// The cluster to which most of them belong.
    pub(super) fn cluster(&self) -> Option<ClusterId> {
        let clusters = self.0.iter().map(|disk| disk.stamp.cluster);
        let count = |cluster: &ClusterId| clusters.clone().filter(|it| it == cluster).count();
        clusters.clone().max_by_key(count)
    }

    /// Leaves out the disks of other clusters, and second disks with the same stamp.
    pub(super) fn of_cluster(mut self, cluster: ClusterId) -> Self {
        let mut seen = BTreeSet::new();
        self.0.retain(|disk| {
            let why = match disk.stamp.cluster == cluster {
                true if seen.insert(disk.stamp.disk) => return true,
                true => format!("another folder also has {}", disk.stamp.disk),
                false => format!("it is of cluster {}", disk.stamp.cluster),
            };
            eprintln!("note: {} is left out: {why}", disk.place());
            false
        });
        self
    }

    /// The disks with the names of their files of the metadata's copy.
    pub(super) fn with_copies(&self) -> Vec<FoundDisk> {
        let found = self.0.iter().map(|disk| FoundDisk {
            disk: disk.stamp.disk,
            machine: disk.server.machine.name.clone(),
            files: disk.files.iter().filter_map(|it| it.parse().ok()).collect(),
        });
        found.collect()
    }

    /// The group tables on the disks. All disks of a machine have the same ones, so two of each are enough.
    pub(super) fn group_tables(&self) -> Vec<Vec<u8>> {
        let (mut tables, mut taken) = (Vec::new(), BTreeMap::new());
        for disk in &self.0 {
            for name in disk.files.iter().filter(|it| kept_file::is_group_table(it)) {
                let key = (&disk.server.machine.name, disk.stamp.node, name);
                let count: &mut usize = taken.entry(key).or_default();
                if let Some(table) = (*count < 2).then(|| disk.read(name)).flatten() {
                    tables.push(table);
                    *count += 1;
                }
            }
        }
        tables
    }

    /// Which shards the disks have. A disk whose volumes cannot be read is left out.
    pub(super) fn inventories(&self, servers: &[Server<'a>]) -> Result<Vec<DiskInventory>> {
        let found = on_each(servers, |server| {
            let own = self
                .0
                .iter()
                .filter(|it| it.server.machine == server.machine);
            let listed = own.filter_map(|disk| {
                let listed = disk.inventory();
                let note = |error: &_| eprintln!("note: {}: {error:#}", disk.place());
                listed.inspect_err(note).ok()
            });
            Ok(listed.collect::<Vec<_>>())
        })?;
        Ok(found.into_iter().flatten().collect())
    }
}

impl CopyFiles for DataDisks<'_> {
    fn read(&self, disk: DiskId, name: &CopyFileName) -> Option<Vec<u8>> {
        let found = self.0.iter().find(|found| found.stamp.disk == disk)?;
        found.read(&name.to_string())
    }
}

impl<'a> DataDisk<'a> {
    fn find(server: Server<'a>, folder: &'a str) -> Option<Self> {
        let names = server.as_user(&["ls", folder]).ok()?;
        let names = String::from_utf8_lossy(&names);
        names.lines().find(|name| *name == "stamp")?;
        let stamp = server.as_user(&["cat", &format!("{folder}/stamp")]).ok()?;
        let note = |error: &_| eprintln!("note: {}: {folder}: {error}", server.machine.name);
        let is_kept =
            |name: &&str| kept_file::is_group_table(name) || name.parse::<CopyFileName>().is_ok();
        Some(Self {
            server,
            stamp: Stamp::decode(&stamp).inspect_err(note).ok()?,
            folder,
            files: names.lines().filter(is_kept).map(str::to_owned).collect(),
        })
    }

    fn read(&self, name: &str) -> Option<Vec<u8>> {
        let path = format!("{}/{name}", self.folder);
        let file = self.server.as_user(&["cat", &path]).ok()?;
        kept_file::content(&file).map(<[u8]>::to_vec)
    }

    fn inventory(&self) -> Result<DiskInventory> {
        let printed = (self.server).program(&["metadata", "list-shards", self.folder], &[]);
        serde_json::from_str(&printed.context("its shards cannot be listed")?)
            .context("reading the list of its shards")
    }

    fn place(&self) -> String {
        format!("{}: {}", self.server.machine.name, self.folder)
    }
}
