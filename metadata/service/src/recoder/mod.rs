//! The leader's part in recoding (`docs/design/recoding.md`).
//!
//! | file | job |
//! | --- | --- |
//! | `requests.rs` | begins and stops recodings |
//! | `rounds.rs` | drives the walks, prunes the queue, and looks what the disks can take |
//! | `tasks.rs` | hands blobs to gateways, and takes their results |
//! | `retention.rs` | releases the old locations that no backup names |
//! | `endings.rs` | records the end of each recoding in the log of events |
//! | `status.rs` | progress for operators |
//!
//! Everything that matters is in rows. A new leader knows nothing of the tasks under way, and learns of them when their
//! gateways ask again. If two gateways recode one blob, the first switch counts.

mod class_changes;
mod endings;
mod requests;
mod retention;
mod rounds;
mod status;
mod tasks;

pub use retention::BackupCensus;
pub(crate) use retention::RetiredShards;
pub(crate) use rounds::RecodingQueue;

use crate::server::MetadataServer;
use metadata_state::command::{Command, NamespaceCommand, RecodeCommand};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{Table, TableKey};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::sync::Arc;
use types::id::{BlobId, BucketId};
use types::wire::metadata::MetadataError;

/// The name of the job that fills the queue. It is woken when a recoding begins or stops.
pub(crate) const JOB: &str = "recoding";

/// What a server remembers about recoding.
#[derive(Default)]
pub(crate) struct RecodingMemory {
    dispatcher: Arc<Mutex<tasks::Dispatcher>>,
    retention: Mutex<retention::Retention>,
    census: Mutex<Option<Arc<dyn BackupCensus>>>,
    /// The recodings that this leader has seen running.
    running: Mutex<BTreeSet<BucketId>>,
}

impl MetadataServer {
    async fn propose_recode(&self, command: RecodeCommand) -> Result<(), MetadataError> {
        let command = Command::Namespace(NamespaceCommand::Recode(command));
        self.propose(command).await.map(drop)
    }
}

/// The rows of a table from a blob on.
fn rows_from<'s, V: Serialize + DeserializeOwned>(
    table: &Table<BlobId, V>,
    store: &'s Store,
    from: u64,
) -> impl Iterator<Item = Result<(BlobId, V), StoreError>> + use<'s, V> {
    table.entries_between(store, &from.bytes(), &u64::MAX.bytes())
}
