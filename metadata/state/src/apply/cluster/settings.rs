//! Changes a setting of the cluster. One operator may make it stricter. It takes two to weaken it.

use super::{approvals, revoked_operators};
use crate::apply::ApplyResult;
use crate::apply::level_checks::require_cluster_level;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::CLUSTER_SETTINGS;
use messages::approvals::ApprovalSubject;
use types::cluster_settings::{Setting, SettingValue};

pub(super) fn set(
    txn: &mut Txn<'_>,
    by: u64,
    name: &str,
    value: SettingValue,
    in_files: Option<SettingValue>,
) -> ApplyResult {
    let setting = name.parse::<Setting>().ok();
    let setting = setting.filter(|setting| setting.allows(value));
    let setting = setting.ok_or(Refusal::BadClusterSetting)?;
    require_cluster_level(txn, setting.level)?;
    revoked_operators::check(txn, by)?;
    let mut values = CLUSTER_SETTINGS.get(txn, &())?.unwrap_or_default();
    let present = values.get(setting).or(in_files);
    if present.is_some_and(|present| setting.is_weakened(present, value)) {
        let name = name.to_owned();
        let subject = ApprovalSubject::Setting { name, value };
        if let Some(waits) = approvals::decide(txn, by, &subject, "")? {
            return Ok(waits);
        }
    }
    values.set(setting, value);
    CLUSTER_SETTINGS.put(txn, &(), &values);
    Ok(Reply::Done)
}
