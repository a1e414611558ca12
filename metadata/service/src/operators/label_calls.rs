//! Answers operators who change the names of labels, or the label of a bucket.

use super::CallingOperator;
use messages::labels::{GuardedChange, LabelLoad, Relabel, Relabelled};
use messages::metadata::MetadataError;
use types::label_catalogue::LabelEntry;

messages::label_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn labels(&self) -> Result<Vec<LabelEntry>, MetadataError> {
        self.server().core.label_names().await
    }

    async fn review_labels(
        &self,
        entries: Vec<LabelEntry>,
    ) -> Result<Vec<GuardedChange>, MetadataError> {
        self.server().core.review_labels(entries).await
    }

    async fn load_labels(&self, entries: Vec<LabelEntry>) -> Result<LabelLoad, MetadataError> {
        self.server().core.load_labels(self.number, entries).await
    }

    async fn relabel(&self, change: Relabel) -> Result<Relabelled, MetadataError> {
        self.server().keys.relabel(self.number, change).await
    }
}
