//! Entries of listings, as responses show them.

use crate::checksum;
use crate::s3::access_lists::Owners;
use crate::s3::protocol::headers::timestamp;
use crate::s3::protocol::paging::KeyEncoding;
use messages::metadata::WallTime;
use s3s::dto::{ChecksumAlgorithm, ChecksumType, CommonPrefix, ETag, Object, ObjectStorageClass};
use types::attributes::{self, ChecksumKind};
use types::size::ByteCount;
use types::{ObjectKey, StorageClass};

/// How a response shows its entries.
pub(super) struct EntryFormat<'a> {
    pub(super) encoding: KeyEncoding,
    /// The owners that objects name. `None`: they name none.
    pub(super) owners: Option<&'a Owners>,
}

impl EntryFormat<'_> {
    pub(super) fn common_prefix(&self, prefix: String) -> CommonPrefix {
        CommonPrefix {
            prefix: Some(self.encoding.write(prefix)),
        }
    }

    /// What objects and delete markers have in common. `owner`: if it is not the owner of the bucket.
    pub(super) fn name(&self, key: ObjectKey, modified: WallTime, owner: Option<&str>) -> Object {
        Object {
            key: Some(self.encoding.write(key.into())),
            last_modified: Some(timestamp(modified)),
            owner: self.owners.map(|owners| owners.of(owner).clone()),
            ..Default::default()
        }
    }

    /// An object with data.
    pub(super) fn object(
        &self,
        named: Object,
        length: ByteCount,
        etag: String,
        checksums: &[(attributes::ChecksumAlgorithm, ChecksumKind)],
        class: StorageClass,
    ) -> Object {
        let algorithms = checksums
            .iter()
            .map(|(algorithm, _)| ChecksumAlgorithm::from_static(checksum::name(*algorithm)));
        let kind = checksums.first().map(|(_, kind)| *kind);
        Object {
            size: i64::try_from(length.get()).ok(),
            e_tag: Some(ETag::Strong(etag)),
            storage_class: Some(ObjectStorageClass::from_static(class.name())),
            checksum_type: kind.map(|kind| ChecksumType::from_static(checksum::kind_name(kind))),
            checksum_algorithm: kind.map(|_| algorithms.collect()),
            ..named
        }
    }
}
