//! Checksums in documents. S3 has an element for each algorithm, and the types of s3s know only half of them.

use super::document::XmlWriter;
use crate::checksum;
use s3s::xml::SerResult;
use types::attributes::Checksum;

/// Writes the checksums of a part.
pub(crate) fn write_part_checksums<'a>(
    xml: &mut XmlWriter<'_>,
    checksums: impl IntoIterator<Item = &'a Checksum>,
) -> SerResult {
    checksums.into_iter().try_for_each(|sum| write(xml, sum, 0))
}

/// Writes the checksums of an object with this number of parts (0: it was uploaded in one piece), and their type.
pub(crate) fn write_object_checksums(
    xml: &mut XmlWriter<'_>,
    checksums: &[Checksum],
    parts: u32,
) -> SerResult {
    checksums
        .iter()
        .try_for_each(|sum| write(xml, sum, parts))?;
    let kind = checksums.first().map(|sum| checksum::kind_name(sum.kind));
    xml.flattened_list("ChecksumType", kind)
}

fn write(xml: &mut XmlWriter<'_>, sum: &Checksum, parts: u32) -> SerResult {
    let name = format!("Checksum{}", checksum::name(sum.algorithm));
    xml.content(&name, &checksum::encode(sum, parts))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::s3::protocol::document::serialize_with;
    use types::attributes::{ChecksumAlgorithm, ChecksumKind};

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
        let shown = serialize_with(|xml| write_part_checksums(xml, &sums)).expect("text");
        let names = "CRC32 CRC32C CRC64NVME SHA1 SHA256 SHA512 MD5 XXHASH64 XXHASH3 XXHASH128";
        let expected = [
            "AAAA", "AQEB", "AgIC", "AwMD", "BAQE", "BQUF", "BgYG", "BwcH", "CAgI", "CQkJ",
        ];
        let element = |(name, text)| format!("<Checksum{name}>{text}</Checksum{name}>");
        let expected: String = names.split(' ').zip(expected).map(element).collect();
        assert!(shown.ends_with(expected.as_bytes()), "{shown:?}");
    }
}
