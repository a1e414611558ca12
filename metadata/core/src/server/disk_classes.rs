//! Which profile new data gets on each class of disks, and which class a new bucket gets.
//!
//! The settings say what is wanted. A profile is used only once it has groups.

use super::Core;
use crate::known_settings::KnownSettings;
use messages::metadata::MetadataError;
use metadata_state::placement::disk_weights::is_fallback;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{GROUPS, LAYOUTS};
use std::sync::Arc;
use types::Profile;
use types::profile::DiskClass;

impl Core {
    /// The profile of buckets that name none. They are on flash, if flash has groups.
    pub async fn default_profile(&self) -> Result<Profile, MetadataError> {
        let used = self.profiles_in_use().await?.first().copied();
        Ok(used.unwrap_or(self.settings.profile()))
    }

    /// The profile of each class that has groups, flash first.
    pub async fn profiles_in_use(&self) -> Result<Vec<Profile>, MetadataError> {
        let settings = Arc::clone(&self.settings);
        self.read(move |store| {
            let classes = DiskClass::ALL.into_iter();
            let used = classes.map(|class| profile_in_use(store, &settings, class));
            used.filter_map(Result::transpose).collect()
        })
        .await
    }

    /// The same, but empty in a cluster that has only flash.
    pub async fn profiles_with_spinning(&self) -> Result<Vec<Profile>, MetadataError> {
        let used = self.profiles_in_use().await?;
        let has_spinning = used.iter().any(|it| it.class() == DiskClass::Spinning);
        Ok(if has_spinning { used } else { Vec::new() })
    }

    /// `None`: the class has no groups.
    pub async fn profile_of_class(
        &self,
        class: DiskClass,
    ) -> Result<Option<Profile>, MetadataError> {
        let settings = Arc::clone(&self.settings);
        self.read(move |store| profile_in_use(store, &settings, class))
            .await
    }

    pub async fn class_profiles(&self) -> Result<Vec<Profile>, MetadataError> {
        self.profiles_in_use().await
    }
}

/// The wanted profile of a class if it has groups. Otherwise that of the cluster's first group, or else the widest one.
fn profile_in_use(
    store: &Store,
    settings: &KnownSettings,
    class: DiskClass,
) -> Result<Option<Profile>, StoreError> {
    let wanted = settings.profile_on(class);
    if LAYOUTS.contains(store, &wanted)? {
        return Ok(Some(wanted));
    }
    let first = GROUPS.scan(store, &[]).next().transpose()?;
    if let Some((_, group)) = first.filter(|(_, group)| group.profile.class() == class) {
        return Ok(Some(group.profile));
    }
    let mut widest = None;
    for row in LAYOUTS.entries(store, &[]) {
        let (profile, _) = row?;
        if profile.class() == class && !is_fallback(profile) {
            widest = widest.max(Some(profile));
        }
    }
    Ok(widest)
}
