//! The last part of some runs: days pass. Nothing runs meanwhile, and operators add that time to cluster time. Then the
//! lifecycle rules remove what has expired and nothing else, and locked versions stay.

use crate::content::Content;
use crate::fleet::Fleet;
use crate::fleet::OverRaft;
use crate::invariant::Event;
use crate::load::{KEYS, Worker, name};
use crate::run::{Run, WINDOW};
use client::DeleteError;
use messages::metadata::{
    ListVersions, MetadataError, ObjectVersion, VersionEntry, WriteCondition,
};
use metadata::Reply;
use metadata::command::{Command, DowntimeCommand};
use types::lifecycle::DAY_MS;

/// How often days pass. Then everything has expired that can.
const TIMES: u64 = 3;

impl Run {
    pub(crate) async fn age(&mut self) -> Result<(), String> {
        self.heal().await?;
        self.world.stop().await;
        for _ in 0..TIMES {
            // The clock of one server may be wrong for the first walk.
            let fleet = &self.world.fleet;
            let wrong = self.dice.below(2) == 0;
            fleet.set_wrong_clock(0, wrong.then_some(400 * DAY_MS.cast_signed()));
            fleet.pass(DAY_MS + self.dice.below(DAY_MS)).await?;
            if wrong {
                fleet.carry_out_lifecycles().await?;
                fleet.set_wrong_clock(0, None);
                // The wrong clock may have begun the walk of another day.
                fleet.pass(DAY_MS).await?;
            }
            fleet.carry_out_lifecycles().await?;
            self.world.wires.watch.report(&Event::Walked);
            fleet.look().await;
        }
        self.world.start().await;
        self.world.faults.note("days that passed");
        let reader = self.worker(7, WINDOW);
        reader.read_versions().await?;
        reader.client.shutdown().await;
        Ok(())
    }

    /// Tries to delete every version. Locked ones stay, and can be read.
    pub(crate) async fn remove_unlocked(&self) -> Result<(), String> {
        let worker = self.worker(8, WINDOW);
        for (key, version, _) in worker.all_versions().await? {
            let (name, condition) = (name(key), WriteCondition::default());
            let (client, bucket) = (&worker.client, &worker.bucket);
            let removed = client.delete_version(bucket, &name, Some(version), condition);
            match removed.await {
                Ok(_) | Err(DeleteError::Refused(MetadataError::VersionLocked)) => {}
                Err(other) => return Err(format!("a deletion at the end: {other:?}")),
            }
        }
        worker.read_versions().await?;
        worker.client.shutdown().await;
        Ok(())
    }
}

impl Fleet {
    /// Time passes while nothing runs, and two operators add it to cluster time.
    pub(crate) async fn pass(&self, millis: u64) -> Result<(), String> {
        self.clocks.pass(millis);
        let propose = DowntimeCommand::Propose {
            by: 1,
            length_ms: millis,
            reason: "everything was off".to_owned(),
        };
        let proposed = self.propose(Command::Downtime(propose)).await?;
        let Reply::Ids { first: number, .. } = proposed else {
            return Err(format!("a downtime was not proposed: {proposed:?}"));
        };
        let approve = DowntimeCommand::Approve { by: 2, number };
        match self.propose(Command::Downtime(approve)).await? {
            Reply::Time { .. } => Ok(()),
            other => Err(format!("a downtime was not added: {other:?}")),
        }
    }

    /// Carries out all lifecycle rules that are due by the leader's clock. The leader does so by itself, but looks only
    /// once a minute.
    async fn carry_out_lifecycles(&self) -> Result<(), String> {
        let leader = self.leader().await;
        let wall = self.clocks.of(leader.raft().id().get()).now();
        let walked = leader.reclaimer.carry_out_lifecycles(wall).await;
        walked.map_err(|error| format!("lifecycle rules: {error}"))
    }
}

/// A version of a key.
pub(crate) type Named = (u64, ObjectVersion, Content);

impl Worker {
    /// Reads every version that the bucket lists.
    pub(crate) async fn read_versions(&self) -> Result<Vec<Named>, String> {
        let versions = self.all_versions().await?;
        self.holds_versions(&versions).await?;
        Ok(versions)
    }

    async fn all_versions(&self) -> Result<Vec<Named>, String> {
        let mut versions = Vec::new();
        for key in 0..KEYS {
            let page = self.client.list_versions(ListVersions {
                bucket: self.bucket.id,
                prefix: name(key).as_str().to_owned(),
                delimiter: None,
                after: None,
                limit: 1000,
            });
            let page = page.await;
            let page = page.map_err(|error| format!("key {key} cannot be listed: {error:?}"))?;
            for entry in page.entries {
                if let VersionEntry::Object { version, etag, .. } = entry {
                    versions.push((key, version, Content::of_etag(&etag)));
                }
            }
        }
        Ok(versions)
    }

    /// Checks that these versions can be read.
    pub(crate) async fn holds_versions(&self, versions: &[Named]) -> Result<(), String> {
        for (key, version, content) in versions {
            let read = self.read_version(*key, Some(*version)).await;
            if !matches!(read, Ok(Some(read)) if read == *content) {
                return Err(format!("{content:?} of key {key} is {read:?}"));
            }
        }
        Ok(())
    }
}
