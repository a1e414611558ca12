//! The leader's part in recoding (`docs/design/placement.md`).
//!
//! | file | job |
//! | --- | --- |
//! | `requests.rs` | begins and stops recodings |
//! | `class_changes.rs` | gives buckets another class of disks, and stages data set versions |
//! | `rounds.rs` | drives the walks, prunes the queue, and looks what the disks can take |
//! | `tasks.rs` | hands blobs to gateways, and takes their results |
//! | `retention.rs` | releases the old locations that no backup names |
//! | `endings.rs` | records the end of each recoding in the log of events |
//! | `space.rs` | what a bucket takes on disks |
//! | `status.rs` | progress for operators |
//!
//! Everything that matters is in rows. A new leader knows nothing of the tasks under way, and learns of them when their
//! gateways ask again. If two gateways recode one blob, the first switch counts.
//!
//! Gateways do the work, because they already have sessions, leases and the write path. The unit is a blob, because
//! chunks of two profiles differ in length. A walk visits uploads, then versions, then kept heads: rows move only in that
//! direction. An operator's rate limit holds on average over the disks, not for each disk at each moment.

mod class_changes;
mod endings;
mod requests;
mod retention;
mod rounds;
mod space;
mod status;
mod tasks;

pub use retention::BackupCensus;

use crate::fleet::Fleet;
use jobs::Schedule;
use messages::metadata::MetadataError;
use metadata_core::Core;
use metadata_state::command::{Command, NamespaceCommand, RecodeCommand};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{Table, TableKey};
use parking_lot::Mutex;
use retention::RetiredShards;
use rounds::RecodingQueue;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use types::id::{BlobId, BucketId};

/// Drives recodings. It may lose what it remembers at any time.
pub struct Recoder {
    core: Arc<Core>,
    fleet: Arc<Fleet>,
    dispatcher: Arc<Mutex<tasks::Dispatcher>>,
    retention: Mutex<retention::Retention>,
    census: Mutex<Option<Arc<dyn BackupCensus>>>,
    /// The recodings that this leader has seen running.
    running: Mutex<BTreeSet<BucketId>>,
}

/// The name of the job that fills the queue. It is woken when a recoding begins or stops.
pub(crate) const JOB: &str = "recoding";

impl Recoder {
    pub(crate) fn start(core: &Arc<Core>, fleet: &Arc<Fleet>) -> Arc<Self> {
        let recoder = Arc::new(Self {
            core: Arc::clone(core),
            fleet: Arc::clone(fleet),
            dispatcher: Arc::default(),
            retention: Mutex::default(),
            census: Mutex::default(),
            running: Mutex::default(),
        });
        let schedule = Schedule::every(Duration::from_secs(10))
            .bulk(Duration::from_millis(500))
            .retry_after(Duration::from_secs(1), Duration::from_secs(1));
        core.lead(JOB, schedule, &recoder, RecodingQueue::default);
        let schedule = Schedule::every(Duration::from_secs(10)).bulk(Duration::from_millis(750));
        core.lead(
            "retention of recoded shards",
            schedule,
            &recoder,
            RetiredShards::default,
        );
        recoder
    }

    async fn propose_recode(&self, command: RecodeCommand) -> Result<(), MetadataError> {
        let command = Command::Namespace(NamespaceCommand::Recode(command));
        self.core.propose(command).await.map(drop)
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
