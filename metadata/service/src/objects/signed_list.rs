//! Pages of the [signed list](messages::metadata::ListLine) of a data set version.

use super::Objects;
use super::digests::listed;
use messages::metadata::{
    DatasetDescription, ListEnd, ListLine, ListObjects, ListStart, MetadataError,
};
use metadata_state::queries::datasets;
use metadata_state::queries::listing::RowEntry;
use metadata_state::queries::object_list::MAX_ENTRIES;
use types::LabelCatalogue;
use types::id::BucketId;

/// A page ends early behind this many bytes. Long keys take much more space than usual ones.
const FULL_BYTES: usize = 1 << 20;

impl Objects {
    /// The page behind a key, with its signature.
    pub(crate) async fn signed_list(
        &self,
        dataset: BucketId,
        after: Option<String>,
    ) -> Result<String, MetadataError> {
        let found = self
            .core
            .read(move |store| datasets::find_dataset(store, dataset));
        let found = found.await?.ok_or(MetadataError::NoSuchBucket)?;
        let version = found.dataset.shown(dataset);
        let names = LabelCatalogue::of_checked(self.core.label_names().await?);
        let description = match after {
            None => self.dataset_description(dataset).await?,
            Some(_) => DatasetDescription::default(),
        };
        let start = ListStart {
            identity: Some(version.shown_identity().to_string()),
            label: Some(names.text(&found.source.bucket.label)),
            description: (description != DatasetDescription::default()).then(|| description.into()),
            list: version.name.as_str().to_owned(),
            id: version.created.0,
            made: version.created.0 / 1000,
            prefix: version.prefix.map(|prefix| prefix.as_str().to_owned()),
            after: after.clone(),
        };
        let list = ListObjects {
            bucket: dataset,
            prefix: String::new(),
            delimiter: None,
            after,
            limit: MAX_ENTRIES,
        };
        let (bucket, page) = self.object_page(list).await?;
        let mut text = ListLine::Start(start).to_text();
        let mut last = None;
        let mut entries = page.entries.into_iter().peekable();
        while let Some(RowEntry::Row(row)) = entries.next_if(|_| text.len() < FULL_BYTES) {
            let (key, head) = *row;
            let attributes = self.attributes(bucket, &key, &head).await?;
            text += &ListLine::Object(listed(&key, &head, attributes)).to_text();
            last = Some(key.as_str().to_owned());
        }
        let ends = !page.truncated && entries.peek().is_none();
        if !ends && last.is_none() {
            let text = "a page of the list has no objects: try again";
            return Err(MetadataError::Unavailable(text.to_owned()));
        }
        let end = ListEnd {
            until: last.filter(|_| !ends),
            signed: self.core.log.wall_now().0 / 1000,
            lines: Some(text.lines().map(ListLine::mark).collect()),
        };
        text += &ListLine::End(end).to_text();
        text += &self.core.sign(&text)?.to_text();
        Ok(text)
    }
}
