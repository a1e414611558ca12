//! Listings with the digests of each object's bytes, metadata and tags.

use super::Objects;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use messages::metadata::{
    DigestAuthor, DigestPage, ListObjects, ListedObject, MetadataError, ObjectDigests, Tags,
};
use metadata_state::queries::listing::RowEntry;
use metadata_state::queries::object_list::MAX_ENTRIES;
use metadata_state::tables::HeadRow;
use serde::Serialize;
use sha2::{Digest, Sha256};
use types::attributes::{Attributes, Checksum, ChecksumAlgorithm, ChecksumKind};
use types::codec;
use types::name::ObjectKey;

impl Objects {
    pub(crate) async fn list_digests(
        &self,
        request: ListObjects,
    ) -> Result<DigestPage, MetadataError> {
        if request.limit > MAX_ENTRIES || request.delimiter.is_some() {
            let text = format!("a page has at most {MAX_ENTRIES} digests, and no delimiter");
            return Err(MetadataError::Malformed(text));
        }
        let _under_way = self.core.load.begin(1);
        let shown_in = request.bucket;
        let (bucket, page) = self.object_page(request).await?;
        let mut objects = Vec::with_capacity(page.entries.len());
        for entry in page.entries {
            let RowEntry::Row(row) = entry else { continue };
            let (key, head) = *row;
            let attributes = self.attributes(bucket, &key, &head).await?;
            // Only versions of data sets are compared by their tags. In a bucket, the object may be gone by now.
            let mut tags = match head.tag_count > 0 && shown_in != bucket {
                true => self.tags(shown_in, key.clone()).await?,
                false => Tags::default(),
            };
            tags.0.sort();
            objects.push(ObjectDigests {
                source_stamp: attributes.source_stamp.clone(),
                metadata: digest(&(&attributes.content, &attributes.user)),
                tags: digest(&tags),
                object: listed(&key, &head, attributes),
            });
        }
        Ok(DigestPage {
            objects,
            truncated: page.truncated,
        })
    }
}

/// An object as a manifest has it.
pub(super) fn listed(key: &ObjectKey, head: &HeadRow, attributes: Attributes) -> ListedObject {
    let parts = head.manifest.map_or(0, |manifest| manifest.parts);
    let text = |sum: &Checksum| {
        let value = STANDARD.encode(&sum.value);
        match sum.kind {
            ChecksumKind::Composite => format!("{value}-{parts}"),
            _ => value,
        }
    };
    let is_whole_sha256 = |sum: &&Checksum| {
        (sum.algorithm, sum.kind) == (ChecksumAlgorithm::Sha256, ChecksumKind::FullObject)
    };
    let computed = attributes.checksums.iter().find(is_whole_sha256);
    let computed = computed.map(|sum| (hex::encode(&sum.value), DigestAuthor::Cluster));
    let declared = attributes
        .declared_sha256
        .map(|sum| (sum, DigestAuthor::Uploader));
    let (sha256, sha256_by) = computed.or(declared).unzip();
    ListedObject {
        sha256,
        sha256_by,
        erased: attributes.erased.map(|erasure| *erasure),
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

fn digest(value: &impl Serialize) -> [u8; 16] {
    let digest = Sha256::digest(codec::encode(value));
    *digest.first_chunk().expect("SHA-256 has 32 bytes")
}
