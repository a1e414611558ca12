//! What the [access list](super::access_list) says about operators, named keys, the recovery key and settings.

use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    CERTIFICATE_TRUST, CERTIFICATES, CLUSTER_SETTINGS, CertificateRow, NAMED_KEYS, NamedKeyRow,
    RECOVERY, ROLES, RoleRow, TrustRow,
};
use messages::certificates::{CertificateRole, KeyDigest};
use messages::metadata::WallTime;
use messages::named_keys::NamedKeyState;
use messages::recovery::{RecoveryKeyId, RecoveryPublicKey};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use types::cluster_settings::{Setting, SettingValues};
use types::codec::is_default;

type CertificateKey = ((CertificateRole, u64), KeyDigest);

/// These parts of the cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct NotedCluster {
    /// The certificates of people, including withdrawn ones.
    #[serde(skip_serializing_if = "is_default")]
    certificates: Vec<(CertificateKey, CertificateRow)>,
    /// As in [`TrustRow::closed`].
    #[serde(skip_serializing_if = "is_default")]
    trust_closed: Option<WallTime>,
    #[serde(skip_serializing_if = "is_default")]
    named_keys: BTreeMap<String, NamedKeyState>,
    /// When named keys were removed, by name.
    #[serde(skip_serializing_if = "is_default")]
    removed_named_keys: BTreeMap<String, WallTime>,
    /// How long sessions of each role last at most, by the role's id.
    #[serde(skip_serializing_if = "is_default")]
    session_seconds: BTreeMap<String, u32>,
    #[serde(skip_serializing_if = "is_default")]
    recovery_key: Option<RecoveryPublicKey>,
    #[serde(skip_serializing_if = "is_default")]
    retired_recovery_keys: Vec<RecoveryKeyId>,
    #[serde(skip_serializing_if = "is_default")]
    settings: SettingValues,
}

impl NotedCluster {
    pub(super) fn read(rows: &impl Rows) -> Result<Self, StoreError> {
        let recovery = RECOVERY.get(rows, &())?.unwrap_or_default();
        let mut noted = Self {
            certificates: certificates_of_people(rows)?,
            trust_closed: CERTIFICATE_TRUST.get(rows, &())?.and_then(|row| row.closed),
            recovery_key: recovery.key,
            retired_recovery_keys: recovery.retired,
            settings: CLUSTER_SETTINGS.get(rows, &())?.unwrap_or_default(),
            ..Self::default()
        };
        for row in NAMED_KEYS.entries(rows, &[]) {
            match row? {
                (name, NamedKeyRow::Held { key, .. }) => {
                    noted.named_keys.insert(name, key.state);
                }
                (name, NamedKeyRow::Removed { at }) => {
                    noted.removed_named_keys.insert(name, at);
                }
            }
        }
        for row in ROLES.scan(rows, &[]) {
            let (_, role) = row?;
            noted.session_seconds.insert(role.id, role.max_seconds);
        }
        Ok(noted)
    }

    /// Changes a backup's rows to what was noted.
    pub(super) fn apply_to(&self, txn: &mut Txn<'_>) -> Result<(), StoreError> {
        forget_valid_certificates(txn)?;
        for (key, row) in &self.certificates {
            // A row that is left was withdrawn.
            if !CERTIFICATES.contains(txn, key)? {
                CERTIFICATES.put(txn, key, row);
            }
        }
        if let Some(at) = self.trust_closed {
            close_trust(txn, at)?;
        }
        for (name, at) in &self.removed_named_keys {
            NAMED_KEYS.put(txn, name, &NamedKeyRow::Removed { at: *at });
        }
        set_named_keys(txn, |name| {
            let state = self.named_keys.get(name);
            state.copied().unwrap_or(NamedKeyState::Disabled)
        })?;
        let roles: Vec<_> = ROLES.entries(txn, &[]).collect::<Result<_, _>>()?;
        for (name, role) in roles {
            if let Some(noted) = self.session_seconds.get(&role.id) {
                let max_seconds = role.max_seconds.min(*noted);
                ROLES.put(
                    txn,
                    &name,
                    &RoleRow {
                        max_seconds,
                        ..role
                    },
                );
            }
        }
        tighten_settings(txn, &self.settings)?;
        self.restore_recovery_key(txn)
    }

    /// No later backup may be sealed for a recovery key that was replaced.
    fn restore_recovery_key(&self, txn: &mut Txn<'_>) -> Result<(), StoreError> {
        let mut row = RECOVERY.get(txn, &())?.unwrap_or_default();
        let Some(key) = &self.recovery_key else {
            return Ok(());
        };
        if row.key.as_ref() != Some(key) && !row.retired.contains(&key.id()) {
            row.replace_key(key);
        }
        for id in &self.retired_recovery_keys {
            if !row.retired.contains(id) {
                row.retired.push(*id);
            }
        }
        RECOVERY.put(txn, &(), &row);
        Ok(())
    }
}

/// Gives each setting its later value, unless the backup's is stricter.
pub(super) fn tighten_settings(txn: &mut Txn<'_>, later: &SettingValues) -> Result<(), StoreError> {
    for &setting in Setting::ALL {
        if let Some(value) = later.get(setting) {
            let mut values = CLUSTER_SETTINGS.get(txn, &())?.unwrap_or_default();
            values.set(setting, setting.at_least(value, values.get(setting)));
            CLUSTER_SETTINGS.put(txn, &(), &values);
        }
    }
    Ok(())
}

/// Admits only the people who get a certificate from the restored server, and disables all named keys.
pub(super) fn close_all(txn: &mut Txn<'_>, wall: WallTime) -> Result<(), StoreError> {
    forget_valid_certificates(txn)?;
    close_trust(txn, wall)?;
    set_named_keys(txn, |_| NamedKeyState::Disabled)
}

fn certificates_of_people(
    rows: &impl Rows,
) -> Result<Vec<(CertificateKey, CertificateRow)>, StoreError> {
    let mut all: Vec<_> = CERTIFICATES.entries(rows, &[]).collect::<Result<_, _>>()?;
    all.retain(|(((role, _), _), _)| role.is_person());
    Ok(all)
}

fn forget_valid_certificates(txn: &mut Txn<'_>) -> Result<(), StoreError> {
    for (key, row) in certificates_of_people(txn)? {
        if row.withdrawn.is_none() {
            CERTIFICATES.delete(txn, &key);
        }
    }
    Ok(())
}

fn close_trust(txn: &mut Txn<'_>, at: WallTime) -> Result<(), StoreError> {
    let row = CERTIFICATE_TRUST.get(txn, &())?.unwrap_or_default();
    let closed = row.closed.or(Some(at));
    CERTIFICATE_TRUST.put(txn, &(), &TrustRow { closed, ..row });
    Ok(())
}

/// Gives each named key that is not removed a state.
fn set_named_keys(
    txn: &mut Txn<'_>,
    state: impl Fn(&String) -> NamedKeyState,
) -> Result<(), StoreError> {
    let rows: Vec<_> = NAMED_KEYS.entries(txn, &[]).collect::<Result<_, _>>()?;
    for (name, row) in rows {
        if let NamedKeyRow::Held { mut key, secret } = row {
            key.state = state(&name);
            NAMED_KEYS.put(txn, &name, &NamedKeyRow::Held { key, secret });
        }
    }
    Ok(())
}
