//! Backups: all metadata servers are lost, and one starts again from the rows of a backup.

use crate::fleet::{Fleet, Lines, Member, OverRaft, cache};
use crate::plant::Plant;
use crate::world::CLUSTER;
use disk::DiskIo;
use disk::sim::SimDisk;
use futures::future::BoxFuture;
use messages::recoding::KeptBackup;
use metadata::command::{Command, HoldCommand, NamespaceCommand, Proposal};
use metadata::raft::{BackupDescription, Restore};
use metadata::{ArchivedGroupTable, BackupCensus, ReplicatedLog, Reply, Store};
use parking_lot::Mutex;
use seal::StorageKey;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct Backup {
    about: BackupDescription,
    disk: Arc<dyn DiskIo>,
}

/// The backups that leaders are told of.
#[derive(Default)]
pub(crate) struct KeptBackups(Mutex<Vec<KeptBackup>>);

impl BackupCensus for KeptBackups {
    fn kept_backups(&self) -> BoxFuture<'_, Result<Vec<KeptBackup>, String>> {
        Box::pin(std::future::ready(Ok(self.0.lock().clone())))
    }
}

impl Fleet {
    /// Takes a backup. `None` if the servers are called through pipes, because callers then know only the first
    /// servers.
    pub(crate) async fn backup(&self) -> Option<Backup> {
        if matches!(self.lines, Lines::Pipes(..)) {
            return None;
        }
        let disk: Arc<dyn DiskIo> = Arc::new(SimDisk::new(0));
        let (provider, ring) = (seal::provider::default(), &self.rings[0]);
        let leader = self.leader().await;
        // A hold would hide the planted bugs.
        let is_scheduled = self.plant.is_none();
        let (name, server) = ("scheduled".to_owned(), leader.raft().id());
        if is_scheduled {
            let name = name.clone();
            self.change_hold(HoldCommand::Begin { name, server }).await;
        }
        let written = leader
            .raft()
            .backup_onto(Arc::clone(&disk), provider, ring, CLUSTER);
        let about = written.await.ok();
        if is_scheduled {
            let end = match about {
                Some(BackupDescription {
                    ring, recovery_key, ..
                }) => HoldCommand::Complete {
                    name,
                    ring,
                    recovery_key,
                },
                None => HoldCommand::Abandon { name },
            };
            self.change_hold(end).await;
        }
        let about = about?;
        if self.plant != Some(Plant::ForgottenBackups) {
            self.backups.0.lock().push(KeptBackup {
                name: about.entry.to_string(),
                server: None,
                span: about.span.expect("this build has written it"),
                expires: None,
            });
        }
        Some(Backup { about, disk })
    }

    /// Repeats the command until it is applied.
    pub(crate) async fn change_hold(&self, command: HoldCommand) {
        let command = Command::Namespace(NamespaceCommand::Hold(command));
        while self.propose(command.clone()).await.is_err() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Removes every server, and starts one from a backup and from what storage servers have noted since.
    pub(crate) async fn restore(
        &self,
        Backup { about, disk }: Backup,
        noted: Vec<ArchivedGroupTable>,
    ) {
        self.stop().await;
        let (log, cache, entry) = (SimDisk::new(1), cache(), about.entry);
        let restore = Restore {
            backup: Path::new(""),
            rings: &self.rings,
            provider: seal::provider::default(),
            storage: StorageKey::new([7; 32]),
            store: cache.path(),
            log: Arc::new(log.clone()),
            address: "here".to_owned(),
            wall: self.clocks.now(),
            noted,
            access_as_backed_up: true,
            recovery_key: None,
        };
        let id = restore.run_from(about, disk).await;
        let id = id.expect("a whole backup").node;
        {
            let (rows, _) = Store::open(cache.path()).expect("the cache opens");
            self.wires.watch.restored(&rows, entry);
            rows.close_clean().expect("a folder");
        }
        *self.members.lock() = vec![Arc::new(Member::new(id, log, cache))];
        self.clocks.set_servers(1);
        self.start().await;
        self.leader().await;
    }

    /// Releases the deletions that are held after a restore, as an operator does after a check.
    pub(crate) async fn release_deletions(&self) -> Result<(), String> {
        let release = NamespaceCommand::ReleaseDeletions;
        self.propose(Command::Namespace(release)).await.map(drop)
    }

    /// Has the leader propose a command of its own.
    pub(crate) async fn propose(&self, command: Command) -> Result<Reply, String> {
        let proposal = Proposal {
            wall: self.clocks.now(),
            command,
        };
        let leader = self.leader().await;
        let proposed = ReplicatedLog::propose(&**leader.raft(), proposal).await;
        proposed.map_err(|error| format!("proposing a command: {error}"))
    }
}
