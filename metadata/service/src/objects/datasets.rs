//! Versions of data sets: read-only buckets that show another bucket as it was.

use super::Objects;
use messages::metadata::{Dataset, DropDataset, ListObjects, MetadataError, NameDataset};
use metadata_core::errors::unexpected_reply;
use metadata_state::command::{Command, NamespaceCommand};
use metadata_state::queries::listing::RowPage;
use metadata_state::queries::transfers::{live_dataset, versions_of_bucket};
use metadata_state::queries::{datasets, object_list};
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKET_USAGE, BUCKETS, DatasetRow, HeadRow};
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;
use types::id::BucketId;
use types::name::ObjectKey;

/// Longest search for the next object of a data set version. A client asks again, and the search goes on.
const SEARCH_BUDGET: Duration = Duration::from_secs(2);
type ObjectPage = RowPage<(ObjectKey, HeadRow)>;

impl Objects {
    pub(crate) async fn name_dataset(
        &self,
        request: NameDataset,
    ) -> Result<Dataset, MetadataError> {
        self.propose_dataset(request.bucket, NamespaceCommand::NameDataset(request))
            .await
    }

    /// Proposes a command that makes a version of `bucket`.
    pub(super) async fn propose_dataset(
        &self,
        bucket: BucketId,
        command: NamespaceCommand,
    ) -> Result<Dataset, MetadataError> {
        self.core
            .read(move |store| check_counted(store, bucket))
            .await??;
        match self.core.propose(Command::Namespace(command)).await? {
            Reply::Dataset(dataset) => Ok(dataset),
            _ => Err(unexpected_reply()),
        }
    }

    pub(crate) async fn drop_dataset(&self, request: DropDataset) -> Result<(), MetadataError> {
        let command = NamespaceCommand::DropDataset(request);
        self.core
            .propose(Command::Namespace(command))
            .await
            .map(drop)
    }

    pub(crate) async fn datasets(&self, bucket: BucketId) -> Result<Vec<Dataset>, MetadataError> {
        self.core
            .read(move |store| {
                let versions = versions_of_bucket(store, bucket)?.into_iter().rev();
                Ok(versions.map(|(id, row)| row.shown(id)).collect())
            })
            .await
    }

    pub(crate) async fn selected_datasets(
        &self,
        bucket: BucketId,
        ids: Vec<BucketId>,
    ) -> Result<Vec<Dataset>, MetadataError> {
        let read = move |store: &Store| {
            let mut found = Vec::new();
            for id in ids {
                found.extend(live_dataset(store, bucket, id)?.map(|row| row.shown(id)));
            }
            Ok(found)
        };
        self.core.read(read).await
    }

    /// A page of a bucket, or of a data set version. Returns the bucket that stores the objects as well.
    pub(super) async fn object_page(
        &self,
        request: ListObjects,
    ) -> Result<(BucketId, ObjectPage), MetadataError> {
        let first = move |store: &Store| {
            if BUCKETS
                .get(store, &request.bucket)?
                .is_some_and(|row| !row.is_mirror)
            {
                let page = object_list::list_objects(store, &request)?;
                return Ok(Ok(FirstPage::OfBucket(request.bucket, page)));
            }
            let found = datasets::find_view(store, request.bucket)?;
            Ok(match found {
                Some(found) => Ok(FirstPage::OfDataset(request, found.dataset)),
                None => Err(MetadataError::NoSuchBucket),
            })
        };
        match self.core.read(first).await?? {
            FirstPage::OfBucket(bucket, page) => Ok((bucket, page)),
            FirstPage::OfDataset(request, dataset) => {
                let source = dataset.source;
                Ok((source, self.dataset_page(request, dataset).await?))
            }
        }
    }

    /// A page ends early after many objects that came later. It goes on here, unless it has entries already.
    pub(super) async fn dataset_page(
        &self,
        request: ListObjects,
        dataset: DatasetRow,
    ) -> Result<ObjectPage, MetadataError> {
        let began = Instant::now();
        let listing = (
            // A mirror shows another version later.
            (request.bucket, dataset.revision),
            request.prefix.clone(),
            request.delimiter.clone(),
            request.after.clone(),
        );
        let mut from = self.dataset_searches.lock().0.get(&listing).cloned();
        loop {
            let (list, row) = (request.clone(), dataset.clone());
            let page = self
                .core
                .read(move |store| datasets::list_objects(store, &row, &list, from))
                .await?;
            let Some(reached) = page.reached.clone().filter(|_| page.entries.is_empty()) else {
                return Ok(page);
            };
            self.dataset_searches
                .lock()
                .note(listing.clone(), reached.clone());
            if began.elapsed() > SEARCH_BUDGET {
                let text = "many later objects lie between two of this version: try again";
                return Err(MetadataError::Unavailable(text.to_owned()));
            }
            from = Some(reached);
        }
    }
}

enum FirstPage {
    OfBucket(BucketId, ObjectPage),
    OfDataset(ListObjects, DatasetRow),
}

/// What a data set version keeps counts against quotas, so everything must be counted.
fn check_counted(store: &Store, bucket: BucketId) -> Result<Result<(), MetadataError>, StoreError> {
    let usage = BUCKET_USAGE.get(store, &bucket)?;
    let is_counted = usage.is_some_and(|row| row.counted.is_none());
    if !is_counted && BUCKETS.contains(store, &bucket)? {
        let text = "the bucket's usage is still being counted: try again later".to_owned();
        return Ok(Err(MetadataError::Unavailable(text)));
    }
    Ok(Ok(()))
}

/// Most searches that are remembered.
const MAX_SEARCHES: usize = 10_000;

/// A listing of a data set version: its id, the prefix, the delimiter, and where the page begins.
pub(super) type Listing = ((BucketId, u64), String, Option<String>, Option<String>);

/// Row keys up to which searches have found no object, because all that is there came later. That never changes.
#[derive(Debug, Default)]
pub(super) struct DatasetSearches(pub(super) HashMap<Listing, Vec<u8>>);

impl DatasetSearches {
    pub(super) fn note(&mut self, listing: Listing, reached: Vec<u8>) {
        if self.0.len() >= MAX_SEARCHES {
            self.0.clear();
        }
        self.0.insert(listing, reached);
    }
}
