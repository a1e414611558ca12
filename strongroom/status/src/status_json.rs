//! The status of a cluster for programs.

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
        let mut warnings = Vec::from_iter(checkup::warnings(self));
        warnings.extend(self.recovery().iter().flat_map(recovery::warnings));
        warnings.extend(self.row_cache_warnings());
        warnings.extend(
            self.health
                .iter()
                .flat_map(|health| super::sites::warnings(&health.sites)),
        );
        let mut notes = Vec::new();
        for finding in self.other_findings() {
            let shown = RecoveryWarning {
                title: finding.title.to_owned(),
                detail: self.server_names.in_text(&finding.text),
                command: None,
            };
            match finding.level {
                Level::Good => notes.push(shown),
                Level::Warn | Level::Bad => warnings.push(shown),
            }
        }
        value["warnings"] = json!(warnings);
        value["notes"] = json!(notes);
        value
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
    use crate::status::samples::sound;
    use messages::healing::HealingStatus;

    #[test]
    fn paused_repairs_are_a_warning() {
        let mut status = sound();
        let warns = |json: serde_json::Value| json["warnings"].to_string().contains("paused");
        assert!(!warns(status.json()));
        let mut work = HealingStatus::default();
        work.pace.paused = true;
        status.health.as_mut().unwrap().healing = Some(work);
        assert!(warns(status.json()));
    }
}
