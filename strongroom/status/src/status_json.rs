//! The status of a cluster for programs: its JSON, and what decides its exit code.

use super::checkup::{Finding, Level};
use super::recovery::RecoveryWarning;
use super::status::{ClusterStatus, disk_state_text};
use super::verdict::Verdict;
use super::{checkup, healing, recoding, recovery};
use serde_json::{Value, json};

impl ClusterStatus {
    /// The disks for programs, with the texts of the table.
    pub fn disks_json(&self) -> Value {
        let disks = self.disks.iter().map(|disk| {
            let (state, why) = disk_state_text(disk);
            let mut value = json!(disk);
            value["state_text"] = state.into();
            value["why"] = why.into();
            value["class"] = json!(self.class_of(disk.disk));
            value
        });
        disks.collect()
    }

    /// The status for programs.
    pub fn json(&self) -> Value {
        let mut value = json!(self);
        if let Some(fields) = value.as_object_mut() {
            fields.remove("all_disks");
        }
        value["disks"] = self.disks_json();
        let healing = self.health.iter().flat_map(|health| &health.healing);
        for (at, disk) in healing.flat_map(|it| &it.away).enumerate() {
            let text = self.server_names.in_text(&disk.state.to_string());
            value["health"]["healing"]["away"][at]["state_text"] = text.into();
        }
        value["whole"] = self.is_whole().into();
        value["verdict"] = json!(Verdict::of(self));
        value["warnings"] = json!(self.warnings());
        let notes = self.other_findings().into_iter();
        let notes = notes.filter(|it| it.level == Level::Good);
        value["notes"] = json!(Vec::from_iter(notes.map(|it| self.as_warning(&it))));
        value
    }

    /// Whether `status` exits with 3: something is missing, or it warns of anything.
    pub fn needs_attention(&self) -> bool {
        !self.is_whole() || Verdict::of(self).level > Level::Good || !self.warnings().is_empty()
    }

    fn warnings(&self) -> Vec<RecoveryWarning> {
        let mut warnings = Vec::from_iter(checkup::warnings(self));
        warnings.extend(self.recovery().iter().flat_map(recovery::warnings));
        warnings.extend(self.row_cache_warnings());
        warnings.extend(
            self.health
                .iter()
                .flat_map(|health| super::sites::warnings(&health.sites)),
        );
        warnings.extend(self.other_warnings().map(|it| self.as_warning(&it)));
        warnings
    }

    fn as_warning(&self, finding: &Finding) -> RecoveryWarning {
        RecoveryWarning {
            title: finding.title.to_owned(),
            detail: self.server_names.in_text(&finding.text),
            command: None,
        }
    }

    pub(crate) fn other_warnings(&self) -> impl Iterator<Item = Finding> {
        let all = self.other_findings().into_iter();
        all.filter(|it| it.level > Level::Good)
    }

    /// The findings that have a line in the text, and no part in the verdict.
    fn other_findings(&self) -> Vec<Finding> {
        let mut all = checkup::findings(self);
        all.retain(|it| it.level == Level::Good);
        for work in self.health.iter().flat_map(|health| &health.healing) {
            all.extend(healing::restraints(work));
            all.extend(work.recoding.iter().filter_map(recoding::failure));
        }
        all.extend(self.setup_findings());
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::samples::sound;
    use messages::healing::HealingStatus;
    use messages::redundancy::RackTolerance;
    use messages::row_cache::{RowCacheState, RowEngine};
    use messages::upkeep::ClusterHealth;
    use types::{ByteCount, NodeId};

    fn pause(health: &mut ClusterHealth, paused: bool) {
        let mut work = HealingStatus::default();
        work.pace.paused = paused;
        health.healing = Some(work);
    }

    fn hold_deletions(health: &mut ClusterHealth, held: bool) {
        let keys = json!({ "key_files": messages::recovery::KeyFilesState::NotNeeded, "ring": 1 });
        let status = json!({ "keys": keys, "backups": { "server": 1 }, "deletions_held": held });
        health.recovery = Some(serde_json::from_value(status).unwrap());
    }

    fn outgrow_sled(health: &mut ClusterHealth) {
        let cache = RowCacheState {
            engine: RowEngine::Sled,
            bytes: ByteCount::new(9 << 30),
            verified: true,
            verifying: None,
            rewriting: None,
        };
        health.row_caches = vec![(NodeId::new(2), cache)];
    }

    fn crowd_racks(health: &mut ClusterHealth, is_crowded: bool) {
        health.racks = Some(RackTolerance {
            spare: 0,
            is_crowded,
        });
    }

    /// A cluster needs attention exactly if its status says `WARNING`, and it is whole all the same.
    #[test]
    fn every_warning_needs_attention() {
        type Change = fn(&mut ClusterHealth);
        let cases: [(Change, bool); 10] = [
            (|_| (), false),
            (|it| it.silent_members = vec![NodeId::new(2)], true),
            (|it| it.tolerates = Some(0), true),
            (|it| crowd_racks(it, false), false),
            (|it| crowd_racks(it, true), true),
            (|it| pause(it, false), false),
            (|it| pause(it, true), true),
            (|it| hold_deletions(it, false), false),
            (|it| hold_deletions(it, true), true),
            (outgrow_sled, true),
        ];
        for (change, warns) in cases {
            let mut status = sound();
            change(status.health.as_mut().unwrap());
            let text = status.to_string();
            assert_eq!(status.needs_attention(), warns, "{text}");
            assert_eq!(text.contains("WARNING"), warns, "{text}");
            assert_eq!(status.json()["whole"], true, "{text}");
        }
    }

    #[test]
    fn paused_repairs_are_a_warning() {
        let mut status = sound();
        let warns = |json: serde_json::Value| json["warnings"].to_string().contains("paused");
        assert!(!warns(status.json()));
        pause(status.health.as_mut().unwrap(), true);
        assert!(warns(status.json()));
    }
}
