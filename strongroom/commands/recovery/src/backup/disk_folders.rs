//! The copy on the data disks, from folders of this machine: the disks themselves, or copies of some of their files.

use super::data_disks::{DataDisks, DiskHost, STAMP};
use super::kept_keys::KeptKeys;
use super::newest_state::{CopyOptions, NewestState, Remains};
use anyhow::{Context, Result, ensure};
use metadata::ArchivedGroupTable;
use std::fs;
use std::path::{Path, PathBuf};

/// How far below a machine's folder its disks may be.
const DEPTH: usize = 4;

/// The options that name the disks. The command has the group `source`.
#[derive(clap::Args)]
#[group(skip)]
#[command(
    mut_arg("authority", |flag| flag.requires("disks").conflicts_with("backup")),
    mut_arg("accept_older", |flag| flag.requires("disks").conflicts_with("backup")),
    mut_arg("incarnation", |flag| flag.requires("disks"))
)]
pub(crate) struct DiskFolders {
    /// Instead of a backup, the copy on the data disks: a folder for each machine, with its disks below it, or with their
    /// files `stamp`, `copy-*` and `groups-*`
    #[arg(long, value_name = "DIR", num_args = 1.., group = "source")]
    disks: Vec<PathBuf>,
    #[command(flatten)]
    copy: CopyOptions,
}

impl DiskFolders {
    pub(crate) fn are_named(&self) -> bool {
        !self.disks.is_empty()
    }

    /// Makes a backup of the newest copy below `scratch`. `ca` is the authority's certificate in a connection file.
    pub(crate) async fn newest_state(
        &self,
        kept: &KeptKeys,
        ca: Option<PathBuf>,
        scratch: &Path,
    ) -> Result<(NewestState, Vec<ArchivedGroupTable>)> {
        let machines = self.disks.iter().map(|folder| LocalMachine::at(folder));
        let disks = DataDisks::find(&machines.collect::<Result<Vec<_>>>()?)?;
        let cluster = disks.cluster().context("no disk can be read")?;
        let disks = disks.of_cluster(cluster);
        let tables = self.copy.group_tables(disks.group_tables(), cluster);
        let remains = Remains {
            cluster,
            disks: &disks,
            tables: &tables,
            survivor: None,
            kept,
            authority: self.copy.authority(ca, Some(kept), None)?,
            options: &self.copy,
        };
        Ok((remains.newest_state(scratch).await?, tables))
    }
}

/// A folder that stands for a machine. The operator says which disks belong together, since a disk could lie about it.
#[derive(Clone)]
struct LocalMachine {
    name: String,
    folders: Vec<String>,
}

impl LocalMachine {
    fn at(top: &Path) -> Result<Self> {
        let (name, mut folders) = (top.display().to_string(), Vec::new());
        find_disks(top, DEPTH, &mut folders).with_context(|| format!("reading {name}"))?;
        ensure!(
            !folders.is_empty(),
            "there is no data disk in {name}: no folder there has a file `{STAMP}`"
        );
        folders.sort();
        Ok(Self { name, folders })
    }
}

fn find_disks(folder: &Path, depth: usize, found: &mut Vec<String>) -> Result<()> {
    if folder.join(STAMP).is_file() {
        found.push(folder.to_str().context("a name is not UTF-8")?.to_owned());
    } else if depth > 0 {
        for entry in fs::read_dir(folder)? {
            let below = entry?.path();
            if below.is_dir()
                && !below.ends_with("lost+found")
                && let Err(error) = find_disks(&below, depth - 1, found)
            {
                eprintln!("note: {} is left out: {error}", below.display());
            }
        }
    }
    Ok(())
}

impl DiskHost for LocalMachine {
    fn name(&self) -> &str {
        &self.name
    }

    fn folders(&self) -> &[String] {
        &self.folders
    }

    fn list(&self, folder: &str) -> Result<Vec<String>> {
        let names = fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name().display().to_string()));
        names.collect()
    }

    fn read(&self, path: &str) -> Result<Vec<u8>> {
        Ok(fs::read(path)?)
    }
}
