//! Turns the audit on in a cluster whose operators have not decided about it.
//!
//! It becomes a setting of the cluster, so that it takes two operators to turn it off, and no edited file does.

use super::Registrar;
use jobs::{Failure, Job, Outcome, Turn};
use messages::events::EventKind;
use messages::metadata::MetadataError;
use metadata_state::command::ClusterCommand;
use metadata_state::feature_level;
use std::sync::Arc;
use types::cluster_settings::{Setting, SettingValue, SettingValues};

/// The number of no operator.
const THE_CLUSTER: u64 = 0;

impl Registrar {
    /// Turns the audit on, unless the cluster has a value, or a server's file says `false` or is not known. Returns
    /// whether it has.
    ///
    /// # Errors
    /// When this server does not lead.
    pub async fn turn_on_audit(&self) -> Result<bool, MetadataError> {
        let (server, report) = (self.server(), self.settings_report().await?);
        let objects = |file: &Option<SettingValues>| {
            let is_off =
                |file: &SettingValues| file.get(Setting::AUDIT) == Some(SettingValue::Flag(false));
            file.as_ref().is_none_or(is_off)
        };
        if report.level < feature_level::TRAILS_ON_DISKS
            || report.cluster.get(Setting::AUDIT).is_some()
            || report.files.values().any(objects)
            || !server.audit.has_trail()
        {
            return Ok(false);
        }
        let set = ClusterCommand::SetSetting {
            by: THE_CLUSTER,
            name: Setting::AUDIT.name.to_owned(),
            value: SettingValue::Flag(true),
            in_files: None,
        };
        self.member.propose(set).await?;
        server.audit.confirm_settings().await?;
        server.audit.sync().await?;
        Ok(true)
    }

    /// The same in a cluster that has data, once its disks can keep the trails.
    pub(crate) async fn audit_by_default(&self) -> Result<(), Failure> {
        let core = &self.server().core;
        let is_decided = core.settings.cluster().get(Setting::AUDIT).is_some()
            || core.settings.file.get(Setting::AUDIT) == Some(SettingValue::Flag(false));
        let Some(trails) = self.trails.get().filter(|_| !is_decided) else {
            return Ok(());
        };
        if core
            .has_reached_level(feature_level::TRAILS_ON_DISKS)
            .await?
            && trails.can_be_kept().await?
            && self.turn_on_audit().await?
        {
            let text = "the audit is on, because the data disks now keep its trails";
            tracing::warn!("{text}");
            core.record_event(EventKind::Action, text).await;
        }
        Ok(())
    }
}

/// For a cluster that was upgraded or restored. `init` and `dev` do not wait for it.
pub(super) struct AuditDefault;

impl Job<Registrar> for AuditDefault {
    async fn step(&mut self, registrar: &Arc<Registrar>, _: &Turn) -> Result<Outcome, Failure> {
        registrar.audit_by_default().await.map(|()| Outcome::Idle)
    }
}
