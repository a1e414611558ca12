//! The status of a cluster, as servers send it. `status_text.rs` has it for people, and `status_json.rs` for programs.

use super::capacity::Capacity;
use super::classes::ClassStatus;
use super::withheld_events::WithheldAt;
use messages::checkup::Checkup;
use messages::recovery::{KeyFilesState, RecoveryStatus};
use messages::shard_store::{DiskReport, DiskState};
use messages::upkeep::ClusterHealth;
use serde::{Deserialize, Serialize};
use storage_node::upkeep::UpkeepTotals;
use types::profile::DiskClass;
use types::server_names::ServerNames;
use types::wording::plural;
use types::{ClusterId, DiskId, Profile};

/// The answer to `strongroom status`.
#[derive(Debug, Serialize, Deserialize)]
pub struct ClusterStatus {
    pub cluster: ClusterId,
    /// How new buckets are coded.
    pub profile: Profile,
    /// The metadata servers in the process that answers.
    pub metadata: Vec<MetadataStatus>,
    /// Every admitted disk. A storage server lists its own here, and a metadata server none.
    pub disks: Vec<DiskReport>,
    /// Every admitted disk, if a storage server answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub all_disks: Option<Vec<DiskReport>>,
    /// How safe the data is. None while the metadata servers do not answer, and if one of them is asked for the status.
    pub health: Option<ClusterHealth>,
    /// What gateways and metadata servers can do now. None if the checkup has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkup: Option<Checkup>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkup_failure: Option<String>,
    /// The repairs that run.
    pub upkeep: UpkeepStatus,
    /// The library with which the gateway that answers encrypts object data. None if no gateway answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<String>,
    /// Why uploads are refused. None if they are accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
    /// None if no group has several shards on one of several servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_servers: Option<metadata::shared_servers::SharedServers>,
    /// How many more devices may fail. None unless disks share devices, so that `health.tolerates` says too much.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spare_devices: Option<u32>,
    /// The events that may not be sent to their targets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld_events: Vec<WithheldAt>,
    /// Whether the cluster was made by `strongroom dev --trial`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trial: bool,
    /// None while the metadata servers do not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Capacity>,
    /// Empty in a cluster that has only flash, and while the metadata servers do not answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub classes: Vec<ClassStatus>,
    #[serde(default, skip_serializing_if = "ServerNames::is_empty")]
    pub server_names: ServerNames,
}

/// The work of the upkeep since the process started.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct UpkeepStatus {
    /// Shards that were rebuilt.
    pub(crate) repaired_shards: u64,
    /// Bytes in them.
    pub(crate) repaired_bytes: u64,
    /// Present speed in bytes.
    pub bytes_a_second: f64,
    /// Present speed in shards.
    pub(crate) shards_a_second: f64,
    /// Shards that were removed.
    pub(crate) removed_shards: u64,
}

impl From<UpkeepTotals> for UpkeepStatus {
    fn from(done: UpkeepTotals) -> Self {
        Self {
            repaired_shards: done.shards,
            repaired_bytes: done.bytes,
            bytes_a_second: done.bytes_a_second,
            shards_a_second: done.shards_a_second,
            removed_shards: done.removed,
        }
    }
}

/// One metadata server.
#[derive(Debug, Serialize, Deserialize)]
pub struct MetadataStatus {
    /// Its id.
    pub node: u64,
    /// Whether it leads.
    pub leader: bool,
    /// Its Raft term.
    pub term: u64,
    /// The last log index that it applied.
    pub applied: u64,
    /// How many log entries it is behind the others.
    #[serde(default)]
    pub lag: u64,
    /// Why it does not run. None if it runs.
    #[serde(default)]
    pub stopped: Option<String>,
}

/// From one server's view, which does not know whether others are ahead.
impl From<metadata::raft::NodeStatus> for MetadataStatus {
    fn from(status: metadata::raft::NodeStatus) -> Self {
        Self {
            node: status.node.get(),
            leader: status.leader == Some(status.node),
            term: status.term,
            applied: status.applied.unwrap_or(0),
            lag: 0,
            stopped: status.stopped,
        }
    }
}

/// The state of a disk in a word, and the reason if it is not well.
pub fn disk_state_text(disk: &DiskReport) -> (&'static str, String) {
    match &disk.state {
        DiskState::Serving => {
            let state = match &disk.slow {
                Some(_) => "slow",
                None if disk.full => "full",
                None => "serving",
            };
            let full = disk.full.then(|| FULL_TEXT.to_owned());
            let orphans = disk.orphans.map(|orphans| orphans_text(disk.disk, orphans));
            let comparing = disk.uncompared.then(|| COMPARING_TEXT.to_owned());
            let removed = disk.removed.then(|| REMOVED_TEXT.to_owned());
            let why = [removed, disk.slow.clone(), full, orphans, comparing]
                .into_iter()
                .flatten();
            (state, why.collect::<Vec<_>>().join("; "))
        }
        DiskState::Absent(why) => ("absent", why.clone()),
        DiskState::Failed(why) if disk.readable => {
            ("read-only", format!("{why}; {READ_ONLY_TEXT}"))
        }
        DiskState::Failed(why) => ("failed", why.clone()),
        DiskState::Stalled(why) => ("stalled", why.clone()),
        _ => ("unknown", "this version does not know the state".to_owned()),
    }
}

const FULL_TEXT: &str = "it takes no more shards: add disks, or delete objects";
const READ_ONLY_TEXT: &str = "its data can still be read: replace it";
const COMPARING_TEXT: &str = "still being compared with the metadata: shards may be missing";

const REMOVED_TEXT: &str = "removed from the cluster: once it has no shards, take its folder out of the server's configuration";

fn orphans_text(disk: DiskId, orphans: u64) -> String {
    let disk = disk.number();
    format!(
        "{orphans} orphaned shards, too many to remove without an operator: find out why, then \
         `strongroom disk collect {disk} {orphans}`"
    )
}

impl ClusterStatus {
    /// Whether a gateway has answered, or a storage server that has asked the others.
    pub fn knows_all_disks(&self) -> bool {
        self.encryption.is_some() || self.all_disks.is_some()
    }

    /// This status with all disks that its server knows, and with what only an earlier answer has.
    pub fn completing(mut self, earlier: Option<Self>) -> Self {
        let is_complete = self.knows_all_disks();
        if let Some(all) = &mut self.all_disks {
            self.disks = std::mem::take(all);
        }
        if let Some(earlier) = earlier {
            if self.server_names.is_empty() {
                self.server_names = earlier.server_names;
            }
            if !earlier.metadata.is_empty() {
                self.metadata = earlier.metadata;
            }
            if !is_complete {
                if self.classes.is_empty() {
                    self.classes = earlier.classes;
                }
                self.disks.extend(earlier.disks);
                self.disks.sort_by_key(|report| report.disk);
                self.disks.dedup_by_key(|report| report.disk);
                self.health = self.health.or(earlier.health);
                self.checkup = self.checkup.or(earlier.checkup);
                self.checkup_failure = self.checkup_failure.or(earlier.checkup_failure);
            }
        }
        self
    }

    /// `None` while the metadata servers do not answer.
    pub fn class_of(&self, disk: DiskId) -> Option<DiskClass> {
        let mut classes = self.classes.iter();
        let found = classes.find(|it| it.disks.binary_search(&disk).is_ok());
        let only_flash = self.classes.is_empty() && self.health.is_some();
        found
            .map(|it| it.class)
            .or(only_flash.then_some(DiskClass::Flash))
    }

    /// A trial is thrown away with its folder, so nobody keeps copies of its key files.
    pub(crate) fn recovery(&self) -> Option<RecoveryStatus> {
        let mut recovery = self.health.as_ref()?.recovery.clone()?;
        if self.trial && recovery.keys.key_files != KeyFilesState::Current {
            recovery.keys.key_files = KeyFilesState::NotNeeded;
        }
        Some(recovery)
    }

    /// Whether all data can be read.
    pub fn is_readable(&self) -> bool {
        match &self.health {
            Some(health) => health.tolerates.is_none_or(|spare| spare >= 0),
            // A metadata server lists no disks, and does not know.
            None => self.disks.is_empty(),
        }
    }

    /// Such as "2 more disks may fail, or 1 rack". `None` if there is no data on disks, or some cannot be read.
    pub(crate) fn tolerance(&self) -> Option<(u32, String)> {
        let health = self.health.as_ref()?;
        let disks = u32::try_from(health.tolerates?).ok()?;
        let (spare, unit) = self
            .spare_devices
            .map_or((disks, "disk"), |spare| (spare, "device"));
        let text = match spare {
            0 => format!("no further {unit} may fail"),
            1 => format!("1 more {unit} may fail"),
            _ => format!("{spare} more {unit}s may fail"),
        };
        let racks = match health.racks.map(|racks| racks.spare) {
            Some(0) if spare == 0 => ", and no rack".to_owned(),
            Some(0) => ", but no rack".to_owned(),
            Some(racks) if spare > 0 => format!(", or {}", plural(racks.into(), "rack", "racks")),
            // Racks that share a device are no racks.
            _ => String::new(),
        };
        Some((spare, text + &racks))
    }

    /// The disks that cannot be read.
    pub(crate) fn away(&self) -> Vec<DiskId> {
        let away = self.disks.iter().filter(|disk| !disk.is_readable());
        away.map(|disk| disk.disk).collect()
    }

    pub(crate) fn serving(&self) -> usize {
        self.disks
            .iter()
            .filter(|disk| disk.state == DiskState::Serving)
            .count()
    }
}

/// States of a cluster for tests, also those of other crates.
#[doc(hidden)]
pub mod samples {
    use super::*;
    use messages::redundancy::{DiskContent, DiskLoss};
    use types::{ByteCount, NodeId};

    /// A cluster without a fault. The servers 4, 5 and 6 have two disks each.
    pub fn sound() -> ClusterStatus {
        let disk = |at: u64| DiskReport {
            node: Some(NodeId::new(4 + at / 2)),
            ..DiskReport::unavailable(DiskId::new(at + 1), DiskState::Serving)
        };
        ClusterStatus {
            cluster: ClusterId::new([7; 16]),
            profile: "4+2".parse().unwrap(),
            metadata: vec![MetadataStatus {
                node: 1,
                leader: true,
                term: 1,
                applied: 1,
                lag: 0,
                stopped: None,
            }],
            disks: (0..6).map(disk).collect(),
            all_disks: None,
            health: Some(ClusterHealth {
                tolerates: Some(2),
                ..ClusterHealth::default()
            }),
            checkup: None,
            checkup_failure: None,
            upkeep: UpkeepStatus::default(),
            encryption: None,
            refused: None,
            shared_servers: None,
            spare_devices: None,
            withheld_events: Vec::new(),
            trial: false,
            capacity: None,
            classes: Vec::new(),
            server_names: ServerNames::default(),
        }
    }

    /// Takes a disk away. If it has slots, it has 250 shards of 1 MiB.
    pub fn lose(status: &mut ClusterStatus, at: usize, why: &str, slots: u64) {
        status.disks[at].state = DiskState::Absent(why.to_owned());
        let shards = if slots > 0 { 250 } else { 0 };
        let bytes = ByteCount::new(shards << 20);
        let (disk, content) = (status.disks[at].disk, Some(DiskContent { shards, bytes }));
        let away = &mut status.health.as_mut().unwrap().away;
        away.push(DiskLoss {
            disk,
            slots,
            content,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::samples::sound;
    use super::*;
    use serde_json::json;

    /// A cluster is whole if nothing is missing. A slow disk, or one that is still being compared, is not missing.
    /// Method: take away one thing at a time.
    #[test]
    fn missing_parts_are_noticed() {
        let away = DiskState::Absent("it is empty".to_owned());
        let changed = |change: &dyn Fn(&mut ClusterStatus)| {
            let mut changed = sound();
            change(&mut changed);
            changed.is_whole()
        };
        assert!(sound().is_whole());
        assert!(changed(
            &|status| status.disks[0].slow = Some("it is slow".to_owned())
        ));
        assert!(!changed(&|status| status.disks[0].state = away.clone()));
        assert!(!changed(
            &|status| status.metadata[0].stopped = Some("away".to_owned())
        ));
        assert!(!changed(&|status| status.health = None));
        assert!(!changed(&|status| status.refused = Some("full".to_owned())));
        assert!(!changed(&|status| status
            .health
            .as_mut()
            .unwrap()
            .tolerates = Some(-1)));
        let json = sound().json();
        assert_eq!(
            (&json["whole"], &json["disks"][0]["state_text"]),
            (&json!(true), &json!("serving"))
        );
    }

    /// A disk that needs an operator names the command, beside any other trouble.
    #[test]
    fn orphans_are_shown_with_their_command() {
        let mut disk = DiskReport::unavailable(DiskId::new(4), DiskState::Serving);
        assert_eq!(disk_state_text(&disk), ("serving", String::new()));
        disk.orphans = Some(7000);
        let (state, why) = disk_state_text(&disk);
        assert_eq!(state, "serving");
        assert!(why.ends_with("`strongroom disk collect 4 7000`"), "{why}");
        disk.slow = Some("it is slow".to_owned());
        assert_eq!(
            disk_state_text(&disk),
            ("slow", format!("it is slow; {why}"))
        );
    }

    /// The state shows what a disk cannot do: a full one takes no shards, a read-only one no writes.
    #[test]
    fn the_state_shows_what_a_disk_cannot_do() {
        let mut disk = DiskReport::unavailable(DiskId::new(4), DiskState::Serving);
        disk.full = true;
        assert_eq!(disk_state_text(&disk), ("full", FULL_TEXT.to_owned()));
        disk.state = DiskState::Failed("syncing: Input/output error".to_owned());
        disk.full = false;
        assert_eq!(disk_state_text(&disk).0, "failed");
        disk.readable = true;
        let (state, why) = disk_state_text(&disk);
        assert_eq!(state, "read-only");
        assert!(
            why.starts_with("syncing: Input/output error; its data can still be read"),
            "{why}"
        );
    }
}
