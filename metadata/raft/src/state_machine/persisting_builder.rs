//! Makes the stored rows durable with each snapshot, before Raft purges the log that leads to it.
//!
//! The LSM tree loses its memtables in a crash. If the log no longer had their entries, all rows would have to be rebuilt.

use super::{OpenraftSnapshot, RowSnapshotBuilder};
use crate::storage::snapshot::SnapshotFile;
use crate::type_config::TypeConfig;
use openraft::storage::RaftSnapshotBuilder;
use std::io;
use std::sync::Arc;

pub(crate) struct PersistingBuilder(pub(super) RowSnapshotBuilder);

impl RaftSnapshotBuilder<TypeConfig> for PersistingBuilder {
    type SnapshotData = Arc<SnapshotFile>;

    async fn build_snapshot(&mut self) -> io::Result<OpenraftSnapshot> {
        let snapshot = self.0.build_snapshot().await?;
        let store = Arc::clone(&self.0.store);
        let persisted = self.0.gate.apart.run(move || store.persist()).await?;
        persisted.map_err(io::Error::other)?;
        Ok(snapshot)
    }
}
