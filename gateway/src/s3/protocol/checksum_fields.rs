//! Checksums in documents. S3 has a field for each algorithm, in every structure with checksums.

use crate::checksum;
use s3s::dto::{
    Checksum as ObjectChecksum, CompleteMultipartUploadOutput, CompletedPart, CopyObjectResult,
    CopyPartResult, ObjectPart, Part,
};
use types::attributes::{Checksum, ChecksumAlgorithm};

/// A structure with a field for each algorithm.
pub(crate) trait ChecksumFields {
    /// The field for an algorithm.
    fn field(&mut self, algorithm: ChecksumAlgorithm) -> &mut Option<String>;
}

macro_rules! has_fields {
    ($($name:ty)*) => {$(
        impl ChecksumFields for $name {
            fn field(&mut self, algorithm: ChecksumAlgorithm) -> &mut Option<String> {
                match algorithm {
                    ChecksumAlgorithm::Crc32 => &mut self.checksum_crc32,
                    ChecksumAlgorithm::Crc32c => &mut self.checksum_crc32c,
                    ChecksumAlgorithm::Sha1 => &mut self.checksum_sha1,
                    ChecksumAlgorithm::Sha256 => &mut self.checksum_sha256,
                    ChecksumAlgorithm::Sha512 => &mut self.checksum_sha512,
                    ChecksumAlgorithm::Md5 => &mut self.checksum_md5,
                    ChecksumAlgorithm::XxHash64 => &mut self.checksum_xxhash64,
                    ChecksumAlgorithm::XxHash3 => &mut self.checksum_xxhash3,
                    ChecksumAlgorithm::XxHash128 => &mut self.checksum_xxhash128,
                    _ => &mut self.checksum_crc64nvme,
                }
            }
        }
    )*};
}

has_fields!(CompleteMultipartUploadOutput CopyObjectResult CopyPartResult ObjectChecksum ObjectPart Part);

/// The checksums that a client names for a part.
pub(crate) fn declared_checksums(
    part: &CompletedPart,
) -> impl Iterator<Item = (ChecksumAlgorithm, &str)> {
    let fields = [
        (ChecksumAlgorithm::Crc32, &part.checksum_crc32),
        (ChecksumAlgorithm::Crc32c, &part.checksum_crc32c),
        (ChecksumAlgorithm::Crc64Nvme, &part.checksum_crc64nvme),
        (ChecksumAlgorithm::Sha1, &part.checksum_sha1),
        (ChecksumAlgorithm::Sha256, &part.checksum_sha256),
        (ChecksumAlgorithm::Sha512, &part.checksum_sha512),
        (ChecksumAlgorithm::Md5, &part.checksum_md5),
        (ChecksumAlgorithm::XxHash64, &part.checksum_xxhash64),
        (ChecksumAlgorithm::XxHash3, &part.checksum_xxhash3),
        (ChecksumAlgorithm::XxHash128, &part.checksum_xxhash128),
    ];
    let fields = fields.into_iter();
    fields.filter_map(|(algorithm, text)| Some((algorithm, text.as_deref()?)))
}

/// Fills in the checksums of an object with this number of parts (0: a part, or an object that was uploaded in one
/// piece).
pub(crate) fn fill_checksums<'a>(
    fields: &mut impl ChecksumFields,
    checksums: impl IntoIterator<Item = &'a Checksum>,
    parts: u32,
) {
    for checksum in checksums {
        *fields.field(checksum.algorithm) = Some(checksum::encode(checksum, parts));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::attributes::ChecksumKind;

    /// Each algorithm has its own field.
    /// Method: fill in a different value for each algorithm, and compare the fields.
    #[test]
    fn fields_do_not_mix() {
        let sum = |(value, algorithm): (u8, &ChecksumAlgorithm)| Checksum {
            algorithm: *algorithm,
            kind: ChecksumKind::FullObject,
            value: vec![value; 3],
        };
        let algorithms = [
            ChecksumAlgorithm::Crc32,
            ChecksumAlgorithm::Crc32c,
            ChecksumAlgorithm::Crc64Nvme,
            ChecksumAlgorithm::Sha1,
            ChecksumAlgorithm::Sha256,
            ChecksumAlgorithm::Sha512,
            ChecksumAlgorithm::Md5,
            ChecksumAlgorithm::XxHash64,
            ChecksumAlgorithm::XxHash3,
            ChecksumAlgorithm::XxHash128,
        ];
        let sums: Vec<Checksum> = (0..).zip(&algorithms).map(sum).collect();
        let mut part = Part::default();
        fill_checksums(&mut part, &sums, 0);
        let shown = [
            part.checksum_crc32,
            part.checksum_crc32c,
            part.checksum_crc64nvme,
            part.checksum_sha1,
            part.checksum_sha256,
            part.checksum_sha512,
            part.checksum_md5,
            part.checksum_xxhash64,
            part.checksum_xxhash3,
            part.checksum_xxhash128,
        ];
        let expected = [
            "AAAA", "AQEB", "AgIC", "AwMD", "BAQE", "BQUF", "BgYG", "BwcH", "CAgI", "CQkJ",
        ];
        assert_eq!(shown.map(Option::unwrap), expected);
    }
}
