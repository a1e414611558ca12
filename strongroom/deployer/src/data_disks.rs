//! The data disks in the machines of a file, read over SSH. It needs no running server.

use super::remote::{Server, on_each};
use anyhow::{Context, Result};
use messages::inventory::DiskInventory;
use recovery_commands::backup::data_disks::{self, DataDisk, DiskHost};

pub(super) type DataDisks<'a> = data_disks::DataDisks<Server<'a>>;

impl DiskHost for Server<'_> {
    fn name(&self) -> &str {
        &self.machine.name
    }

    fn folders(&self) -> &[String] {
        &self.machine.disks
    }

    fn list(&self, folder: &str) -> Result<Vec<String>> {
        let names = self.as_user(&["ls", folder])?;
        let names = String::from_utf8_lossy(&names);
        Ok(names.lines().map(str::to_owned).collect())
    }

    fn read(&self, path: &str) -> Result<Vec<u8>> {
        Ok(self.as_user(&["cat", path])?.to_vec())
    }
}

/// Which shards the disks have. A disk whose volumes cannot be read is left out.
pub(super) fn inventories<'a>(
    disks: &DataDisks<'a>,
    servers: &[Server<'a>],
) -> Result<Vec<DiskInventory>> {
    let found = on_each(servers, |server| {
        let all = disks.0.iter();
        let own = all.filter(|it| it.server.machine == server.machine);
        let listed = own.filter_map(|disk| {
            let note = |error: &_| eprintln!("note: {}: {error:#}", disk.place());
            inventory(disk).inspect_err(note).ok()
        });
        Ok(listed.collect::<Vec<_>>())
    })?;
    Ok(found.into_iter().flatten().collect())
}

fn inventory(disk: &DataDisk<Server<'_>>) -> Result<DiskInventory> {
    let printed = (disk.server).program(&["metadata", "list-shards", &disk.folder], &[]);
    serde_json::from_str(&printed.context("its shards cannot be listed")?)
        .context("reading the list of its shards")
}
