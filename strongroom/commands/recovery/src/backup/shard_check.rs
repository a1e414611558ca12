//! Which objects of a restored state could not be read from the shards that the disks have.

use anyhow::Result;
use cli::client::unreadable_objects::{MAX_NAMED, object_lines};
use messages::admin::UnreadableObject;
use messages::inventory::DiskInventory;
use metadata::{ShardInventory, Store};
use serde::Serialize;
use types::DiskId;

#[derive(Serialize)]
pub struct ShardCheck {
    /// How many disks have listed their shards.
    listed_disks: usize,
    /// Disks with slots that have not. They count as having no shards.
    missing_disks: Vec<DiskId>,
    unreadable: Vec<UnreadableObject>,
}

impl ShardCheck {
    pub fn of(store: &Store, disks: Vec<DiskInventory>) -> Result<Self> {
        let listed_disks = disks.len();
        let inventory = ShardInventory::new(store, disks)?;
        Ok(Self {
            listed_disks,
            unreadable: inventory.unreadable_objects(store)?,
            missing_disks: inventory.missing_disks(),
        })
    }

    /// For rows that do not know which disks there are now.
    pub(crate) fn with_missing_disks(self, missing_disks: Vec<DiskId>) -> Self {
        Self {
            missing_disks,
            ..self
        }
    }

    pub fn is_clean(&self) -> bool {
        self.unreadable.is_empty()
    }

    pub fn text(&self, heading: &str) -> String {
        let missing: Vec<String> = self.missing_disks.iter().map(ToString::to_string).collect();
        let without = match missing.is_empty() {
            true => String::new(),
            false => format!(", without {}", missing.join(", ")),
        };
        let disks = format!("on {} disks{without}", self.listed_disks);
        match self.unreadable.len() {
            0 => format!("{heading}every object has enough {disks}"),
            count => format!(
                "{heading}{count} objects could NOT be read: too few of their shards are {disks}{}",
                object_lines(&self.unreadable, MAX_NAMED)
            ),
        }
    }
}
