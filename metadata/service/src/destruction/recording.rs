//! Records in the audit what became of each target, before the destruction goes on or is cancelled.
//!
//! The position is in memory. So a new leader records the earlier targets again, and misses none.

use super::Destructions;
use messages::destruction::DestructionTarget;
use messages::metadata::MetadataError;
use messages::takedown::PAGE_ENTRIES;
use metadata_state::command::DestructionCommand;
use metadata_state::queries::erasure::targets::targets_from;
use metadata_state::queries::ring_seals::open_destruction;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::ERASURE_OUTCOMES;
use tokio::sync::MutexGuard;

/// A destruction, and the place of its first target that is not recorded.
pub(super) type Position = (u64, u32);

struct Page {
    /// Each with what the destruction has done to it.
    targets: Vec<(DestructionTarget, &'static str)>,
    next: Position,
    is_last: bool,
}

impl Destructions {
    /// The destruction is not cancelled while the caller holds the guard.
    pub(super) async fn record_deleted(&self) -> Result<MutexGuard<'_, Position>, MetadataError> {
        let mut next = self.unrecorded.lock().await;
        self.record_from(&mut next, None).await.map(|()| next)
    }

    /// This also works without room in the audit.
    pub(crate) async fn cancel(&self, number: u64) -> Result<(), MetadataError> {
        let mut next = self.unrecorded.lock().await;
        if let Err(error) = self.record_from(&mut next, Some(number)).await {
            tracing::warn!(number, %error, "the audit lacks the last deletions of a cancelled destruction");
        }
        self.propose_destruction(DestructionCommand::Cancel { number })
            .await
            .map(drop)
    }

    async fn record_from(
        &self,
        next: &mut Position,
        cancelled: Option<u64>,
    ) -> Result<(), MetadataError> {
        while let from = *next
            && let Some(page) = self
                .core
                .read(move |store| page_from(store, from, cancelled))
                .await?
        {
            self.audit
                .record_deleted_targets(page.next.0, page.targets)
                .await?;
            *next = page.next;
            if page.is_last {
                break;
            }
        }
        Ok(())
    }
}

fn page_from(
    store: &Store,
    from: Position,
    cancelled: Option<u64>,
) -> Result<Option<Page>, StoreError> {
    let open = open_destruction(store)?.filter(|(_, row)| row.begun.is_none() && row.sealed == 0);
    let Some((number, row)) = open else {
        return Ok(None);
    };
    let mut page = Page {
        targets: Vec::new(),
        next: if number == from.0 { from } else { (number, 0) },
        is_last: false,
    };
    for found in targets_from(store, &row, page.next.1).take(PAGE_ENTRIES) {
        let (index, target) = found?;
        let outcome = ERASURE_OUTCOMES.get(store, &(number, index))?;
        if index >= row.gone {
            if outcome.is_some() && cancelled == Some(number) {
                page.targets.push((target, "had begun to erase it"));
            }
            page.is_last = true;
            break;
        }
        let words = match outcome.map(|it| (it.remaining, it.erased)) {
            Some((1.., _)) => "has not erased all of it",
            Some((0, 0)) => "has found nothing to erase",
            _ => "has deleted it",
        };
        page.targets.push((target, words));
        page.next.1 += 1;
    }
    Ok((!page.targets.is_empty()).then_some(page))
}
