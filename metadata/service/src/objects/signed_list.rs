//! Pages of the [signed list](types::wire::metadata::ListLine) of a data set version.

use crate::server::MetadataServer;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use metadata_state::queries::datasets;
use metadata_state::queries::listing::RowEntry;
use metadata_state::queries::object_list::MAX_ENTRIES;
use metadata_state::tables::HeadRow;
use types::attributes::{Attributes, Checksum, ChecksumKind};
use types::id::BucketId;
use types::name::ObjectKey;
use types::wire::metadata::{
    ListEnd, ListLine, ListObjects, ListSignature, ListStart, ListedObject, MetadataError,
};

/// A page ends early behind this many bytes. Long keys take much more space than usual ones.
const FULL_BYTES: usize = 1 << 20;

impl MetadataServer {
    /// The page behind a key, with its signature.
    pub(crate) async fn signed_list(
        &self,
        dataset: BucketId,
        after: Option<String>,
    ) -> Result<String, MetadataError> {
        let found = self.read(move |store| datasets::find_dataset(store, dataset));
        let version = found.await?.ok_or(MetadataError::NoSuchBucket)?.dataset;
        let start = ListStart {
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
            signed: self.log.wall_now().0 / 1000,
        };
        text += &ListLine::End(end).to_text();
        text += &self.sign(&text)?.to_text();
        Ok(text)
    }

    /// The signature of this server for a text.
    pub(crate) fn sign(&self, text: &str) -> Result<ListLine, MetadataError> {
        let cannot = |why: String| MetadataError::Unavailable(format!("signing: {why}"));
        let credentials = self.credentials.get();
        let credentials =
            credentials.ok_or_else(|| cannot("this server has no certificate".to_owned()))?;
        let signed = credentials.sign(text.as_bytes());
        let signed = signed.map_err(|error| cannot(error.to_string()))?;
        Ok(ListLine::Signature(ListSignature {
            certificate: hex::encode(&signed.certificate),
            signature: hex::encode(&signed.signature),
        }))
    }
}

fn listed(key: &ObjectKey, head: &HeadRow, attributes: Attributes) -> ListedObject {
    let parts = head.manifest.map_or(0, |manifest| manifest.parts);
    let text = |sum: &Checksum| {
        let value = STANDARD.encode(&sum.value);
        match sum.kind {
            ChecksumKind::Composite => format!("{value}-{parts}"),
            _ => value,
        }
    };
    ListedObject {
        key: key.as_str().to_owned(),
        bytes: head.length.get(),
        etag: attributes.etag,
        checksums: attributes
            .checksums
            .iter()
            // S3's names are those of the variants in capitals.
            .map(|sum| (format!("{:?}", sum.algorithm).to_uppercase(), text(sum)))
            .collect(),
    }
}
