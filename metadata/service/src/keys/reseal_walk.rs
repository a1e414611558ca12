//! One walk over a bucket's rows, which seals those under old keys again.
//!
//! Its position is recorded after every round, and a new leader goes on from there. The pages
//! after that position may have been sealed again already. The walk then finds nothing in them, which is true.
//!
//! A walk is proof enough, because rows under a retired key only become fewer. A count would cost each commit a row. Uploads
//! are walked before objects, because a completion moves parts there without sealing them again.

use crate::walker::Page;
use messages::metadata::MetadataError;
use messages::usage::{ResealProgress, WalkProgress};
use metadata_core::Core;
use metadata_core::errors::report_damaged;
use metadata_core::keyring::{BucketKey, Resealer};
use metadata_core::rows::versions;
use metadata_state::command::{Command, NamespaceCommand, ResealRows, ResealedRow};
use metadata_state::queries::stale_rows::{self, ResealPosition};
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKET_USAGE, BucketRow, RESEAL_WALKS, ResealWalkRow};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::id::BucketId;

pub(super) struct ResealWalk {
    bucket: BucketId,
    /// As of the end of the last round.
    row: ResealWalkRow,
    key: Arc<BucketKey>,
    resealer: Resealer,
    at: Option<ResealPosition>,
}

impl ResealWalk {
    /// Goes on with the last walk under the current key, or begins the next one.
    pub(super) async fn after(
        core: &Core,
        bucket_row: &BucketRow,
        last: Option<ResealWalkRow>,
    ) -> Result<Self, MetadataError> {
        let (bucket, kek_version) = (bucket_row.bucket.id, bucket_row.kek_version);
        let mut keys = BTreeMap::new();
        for version in core.read(move |store| versions(store, bucket)).await? {
            keys.insert(version, core.bucket_key(bucket, version).await?);
        }
        let key = core.bucket_key(bucket, kek_version).await?;
        let sealed = last.as_ref().and_then(|last| last.position.as_ref());
        let (at, row) = match (sealed.and_then(|sealed| key.open_position(sealed)), last) {
            (Some(at), Some(last)) => (at, last),
            (_, last) => {
                let now_ms = core.read(cluster_time_ms).await?;
                let row = ResealWalkRow {
                    kek_version,
                    pass: last.map_or(1, |last| last.pass.saturating_add(1)),
                    position: None,
                    versions: 0,
                    stale: 0,
                    unreadable: 0,
                    began_ms: now_ms,
                    at_ms: now_ms,
                };
                (ResealPosition::Beginning, row)
            }
        };
        Ok(Self {
            bucket,
            row,
            key,
            resealer: Resealer::new(bucket_row, keys).ok_or(MetadataError::RowDamaged)?,
            at: Some(at),
        })
    }

    fn has_ended(&self) -> bool {
        self.at.is_none()
    }

    /// Seals the next page again. After an error the walk must be dropped.
    pub(super) async fn go_on(&mut self, core: &Core) -> Result<Page, MetadataError> {
        if let Some(at) = self.at.clone() {
            self.at = self.reseal_page(core, at).await?;
        }
        Ok(Page::last_if(self.has_ended()))
    }

    /// Records how far the walk is.
    pub(super) async fn record(&mut self, core: &Core) -> Result<(), MetadataError> {
        self.row.position = self.at.as_ref().map(|at| self.key.seal_position(at));
        self.row.at_ms = core.read(cluster_time_ms).await?;
        let (bucket, walk) = (self.bucket, self.row.clone());
        if self.has_ended() {
            let (stale, unreadable) = (walk.stale, walk.unreadable);
            tracing::info!(%bucket, stale, unreadable, "the rows of a bucket were looked through for old keys");
        }
        let note = NamespaceCommand::NoteResealWalk { bucket, walk };
        core.propose(Command::Namespace(note)).await.map(drop)
    }

    /// Returns where the walk goes on.
    async fn reseal_page(
        &mut self,
        core: &Core,
        at: ResealPosition,
    ) -> Result<Option<ResealPosition>, MetadataError> {
        let (bucket, kek_version, from) = (self.bucket, self.row.kek_version, at.clone());
        let page = core
            .read(move |store| stale_rows::find_stale_rows(store, bucket, kek_version, &from))
            .await?;
        let mut rows = Vec::with_capacity(page.stale.len());
        for row in &page.stale {
            match self.resealer.reseal(row) {
                Ok(now) => rows.push(ResealedRow {
                    was: row.digest(),
                    now,
                }),
                Err(error) => {
                    self.row.unreadable += 1;
                    report_damaged("a row that has to be sealed again", bucket, error);
                }
            }
        }
        self.row.stale += page.stale.len() as u64;
        self.row.versions += page.versions;
        let stuck = rows.is_empty() && !page.stale.is_empty();
        if !rows.is_empty() {
            let reseal = NamespaceCommand::Reseal(ResealRows {
                bucket,
                kek_version,
                rows,
            });
            core.propose(Command::Namespace(reseal)).await?;
        }
        Ok(page.next.filter(|next| !(stuck && *next == at)))
    }
}

/// All walks that are under way.
pub(crate) fn resealing_walks(store: &Store) -> Result<Vec<WalkProgress>, StoreError> {
    let mut walks = Vec::new();
    for row in RESEAL_WALKS.entries(store, &[]) {
        walks.extend(progress(store, row?.0)?.map(|pass| pass.walk));
    }
    Ok(walks)
}

/// What an operator sees of a walk that is under way.
pub(crate) fn progress(
    store: &Store,
    bucket: BucketId,
) -> Result<Option<ResealProgress>, StoreError> {
    let walk = RESEAL_WALKS.get(store, &bucket)?;
    let Some(walk) = walk.filter(|walk| walk.position.is_some()) else {
        return Ok(None);
    };
    let usage = BUCKET_USAGE.get(store, &bucket)?;
    let counted = usage.filter(|row| row.counted.is_none());
    let all = counted.map_or(0, |row| row.used.versions + row.used.delete_markers);
    let took_ms = walk.at_ms.saturating_sub(walk.began_ms);
    Ok(Some(ResealProgress {
        pass: walk.pass,
        walk: WalkProgress::estimate(walk.versions, all, took_ms),
    }))
}
