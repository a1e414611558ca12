//! Samples for the settings of the cluster.

use super::Samples;
use crate::fixture::profile;
use messages::approvals::ApprovalSubject;
use strongroom_metadata::command::ClusterCommand;
use strongroom_metadata::tables::{APPROVALS, ApprovalRow, CLUSTER_SETTINGS};
use types::cluster_settings::{Setting, SettingValue, SettingValues};

pub(super) fn commands() -> [(&'static str, ClusterCommand); 1] {
    let set = ClusterCommand::SetSetting {
        by: 1,
        name: "audit_days".into(),
        value: SettingValue::Number(90),
        in_files: Some(SettingValue::Never),
    };
    [("set cluster setting", set)]
}

pub(super) fn rows(g: &mut Samples) {
    let mut values = SettingValues::default();
    values.set(Setting::AUDIT, SettingValue::Flag(true));
    values.set(Setting::AUDIT_DAYS, SettingValue::Never);
    values.set(Setting::BACKUP_KEEP, SettingValue::Number(9));
    values.set(Setting::PROFILE, SettingValue::Profile(profile()));
    g.check_row("cluster settings", &CLUSTER_SETTINGS, &(), &values);
    let request = ApprovalRow {
        subject: ApprovalSubject::Setting {
            name: "audit".into(),
            value: SettingValue::Flag(false),
        },
        user_id: None,
        requested_by: 1,
        approved_by: None,
        reason: String::new(),
        used: false,
        expires_ms: 9,
    };
    g.check_row("approval of a setting", &APPROVALS, &3, &request);
}
