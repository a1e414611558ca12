//! The settings that this server runs with.
//!
//! Every linearizable read also reads the cluster's row. So a server knows of a change before it answers anything from
//! rows that contain the change. `types::cluster_settings` says how the row and the server's file combine.

use metadata_state::store::{Store, StoreError};
use metadata_state::tables::CLUSTER_SETTINGS;
use parking_lot::{Mutex, MutexGuard};
use std::sync::atomic::{AtomicBool, Ordering};
use types::Profile;
use types::cluster_settings::{Setting, SettingValue, SettingValues};
use types::profile::DiskClass;

/// A server's file, and the cluster's values as the server has last read them.
pub struct KnownSettings {
    pub file: SettingValues,
    cluster: Mutex<SettingValues>,
    /// False until the first linearizable read. The rows that a server starts with may be old.
    is_confirmed: AtomicBool,
}

impl KnownSettings {
    pub fn new(file: SettingValues) -> Self {
        Self {
            file,
            cluster: Mutex::default(),
            is_confirmed: AtomicBool::new(false),
        }
    }

    pub fn cluster(&self) -> MutexGuard<'_, SettingValues> {
        self.cluster.lock()
    }

    pub fn is_on(&self, setting: Setting) -> bool {
        self.in_force(setting) == Some(SettingValue::Flag(true))
    }

    /// `None` means never.
    pub fn number(&self, setting: Setting) -> Option<u64> {
        match self.in_force(setting)? {
            SettingValue::Number(number) => Some(number),
            _ => None,
        }
    }

    /// A setting that counts seconds, in milliseconds.
    pub fn millis(&self, setting: Setting) -> u64 {
        let seconds = self.number(setting).unwrap_or(u64::MAX);
        seconds.saturating_mul(1000)
    }

    pub fn profile(&self) -> Profile {
        match self.in_force(Setting::PROFILE) {
            Some(SettingValue::Profile(profile)) => profile,
            other => unreachable!("every server has a profile, and this one has {other:?}"),
        }
    }

    /// The profile that is wanted on a class of disks.
    pub fn profile_on(&self, class: DiskClass) -> Profile {
        match (class, self.in_force(Setting::SPINNING_PROFILE)) {
            (DiskClass::Spinning, Some(SettingValue::Profile(own))) => own.on(class),
            _ if self.profile().class() == class => self.profile(),
            _ => self.profile().on(class),
        }
    }

    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Acquire)
    }

    /// Takes the values in the rows that the server starts with, unless a read has been faster.
    pub fn assume(&self, store: &Store) {
        let mut cluster = self.cluster();
        if let (false, Ok(Some(values))) = (self.is_confirmed(), CLUSTER_SETTINGS.get(store, &())) {
            *cluster = values;
        }
    }

    /// Takes the values at the beginning of a linearizable read. No batch is applied then, so old values never replace newer ones.
    pub fn confirm(&self, store: &Store) -> Result<(), StoreError> {
        let values = CLUSTER_SETTINGS.get(store, &())?.unwrap_or_default();
        let mut cluster = self.cluster();
        *cluster = values;
        self.is_confirmed.store(true, Ordering::Release);
        Ok(())
    }

    pub fn in_force(&self, setting: Setting) -> Option<SettingValue> {
        setting.in_force(&self.cluster(), &self.file)
    }
}
