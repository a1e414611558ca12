//! Documents with elements that the types of s3s do not have.

use crate::checksum;
use s3s::dto::{
    BucketInfo, ETag, LocationInfo, ServerSideEncryptionByDefault, Tag, Timestamp, TimestampFormat,
};
use s3s::xml::{
    DeError, DeResult, Deserialize, DeserializeContent, Deserializer, SerResult, Serialize,
    Serializer,
};
use types::attributes::ChecksumAlgorithm;

/// Stores the value of an element that may appear once.
pub(crate) fn set<T>(field: &mut Option<T>, value: T) -> DeResult {
    match field.replace(value) {
        None => Ok(()),
        Some(_) => Err(DeError::DuplicateField),
    }
}

pub(crate) struct AbacStatus(pub(crate) String);

impl<'xml> Deserialize<'xml> for AbacStatus {
    fn deserialize(xml: &mut Deserializer<'xml>) -> DeResult<Self> {
        xml.named_element("AbacStatus", |xml| {
            xml.named_element("Status", Deserializer::content).map(Self)
        })
    }
}

pub(crate) struct DefaultStorageClass(pub(crate) String);

impl<'xml> Deserialize<'xml> for DefaultStorageClass {
    fn deserialize(xml: &mut Deserializer<'xml>) -> DeResult<Self> {
        xml.named_element("DefaultStorageClassConfiguration", |xml| {
            xml.named_element("DefaultStorageClass", Deserializer::content)
                .map(Self)
        })
    }
}

/// The document of PutObjectRetention.
#[derive(Default)]
pub(crate) struct RequestedRetention {
    pub(crate) mode: Option<String>,
    pub(crate) until: Option<Timestamp>,
    pub(crate) event_hold: Option<String>,
}

impl<'xml> Deserialize<'xml> for RequestedRetention {
    fn deserialize(xml: &mut Deserializer<'xml>) -> DeResult<Self> {
        let mut read = Self::default();
        xml.named_element("Retention", |xml| {
            xml.for_each_element(|xml, name| match name {
                b"Mode" => set(&mut read.mode, xml.content()?),
                b"RetainUntilDate" => {
                    set(&mut read.until, xml.timestamp(TimestampFormat::DateTime)?)
                }
                b"EventHold" => set(&mut read.event_hold, xml.content()?),
                _ => Err(DeError::UnexpectedTagName),
            })
        })?;
        Ok(read)
    }
}

#[derive(Default)]
pub(crate) struct CreateBucketConfiguration {
    pub(crate) bucket: Option<BucketInfo>,
    pub(crate) location: Option<LocationInfo>,
    pub(crate) location_constraint: Option<String>,
    pub(crate) tags: Option<Vec<Tag>>,
}

impl<'xml> Deserialize<'xml> for CreateBucketConfiguration {
    fn deserialize(xml: &mut Deserializer<'xml>) -> DeResult<Self> {
        let mut read = Self::default();
        xml.named_element("CreateBucketConfiguration", |xml| {
            xml.for_each_element(|xml, name| match name {
                b"Bucket" => set(&mut read.bucket, xml.content()?),
                b"Location" => set(&mut read.location, xml.content()?),
                b"LocationConstraint" => set(&mut read.location_constraint, xml.content()?),
                b"Tags" => set(&mut read.tags, xml.list_content("Tag")?),
                _ => Err(DeError::UnexpectedTagName),
            })
        })?;
        Ok(read)
    }
}

/// The document of CompleteMultipartUpload.
pub(crate) struct CompletedParts(pub(crate) Vec<CompletedPart>);

#[derive(Clone, Default)]
pub(crate) struct CompletedPart {
    pub(crate) part_number: Option<i32>,
    pub(crate) e_tag: Option<ETag>,
    /// In base64, and at most one of each algorithm.
    pub(crate) checksums: Vec<(ChecksumAlgorithm, String)>,
}

impl<'xml> Deserialize<'xml> for CompletedParts {
    fn deserialize(xml: &mut Deserializer<'xml>) -> DeResult<Self> {
        xml.named_element("CompleteMultipartUpload", |xml| {
            xml.list_content("Part").map(Self)
        })
    }
}

impl<'xml> DeserializeContent<'xml> for CompletedPart {
    fn deserialize_content(xml: &mut Deserializer<'xml>) -> DeResult<Self> {
        let mut part = Self::default();
        xml.for_each_element(|xml, name| match name {
            b"PartNumber" => set(&mut part.part_number, xml.content()?),
            b"ETag" => set(&mut part.e_tag, xml.content()?),
            _ => {
                let name =
                    String::from_utf8_lossy(name.strip_prefix(b"Checksum").unwrap_or_default());
                let algorithm = checksum::by_name(&name).map_err(|_| DeError::UnexpectedTagName)?;
                if part.checksums.iter().any(|(known, _)| *known == algorithm) {
                    return Err(DeError::DuplicateField);
                }
                part.checksums.push((algorithm, xml.content()?));
                Ok(())
            }
        })?;
        Ok(part)
    }
}

/// The document of PutBucketEncryption, which has exactly one rule. It is also stored.
#[derive(Default)]
pub(crate) struct EncryptionRule {
    pub(crate) by_default: Option<ServerSideEncryptionByDefault>,
    pub(crate) blocked: Option<Vec<String>>,
    pub(crate) bucket_key_enabled: Option<bool>,
}

impl<'xml> Deserialize<'xml> for EncryptionRule {
    fn deserialize(xml: &mut Deserializer<'xml>) -> DeResult<Self> {
        let mut rule = Self::default();
        let field = |xml: &mut Deserializer<'xml>, name: &[u8]| match name {
            b"ApplyServerSideEncryptionByDefault" => set(&mut rule.by_default, xml.content()?),
            b"BlockedEncryptionTypes" => {
                set(&mut rule.blocked, xml.list_content("EncryptionType")?)
            }
            b"BucketKeyEnabled" => set(&mut rule.bucket_key_enabled, xml.content()?),
            _ => Err(DeError::UnexpectedTagName),
        };
        xml.named_element("ServerSideEncryptionConfiguration", |xml| {
            xml.named_element("Rule", |xml| xml.for_each_element(field))
        })?;
        Ok(rule)
    }
}

impl Serialize for EncryptionRule {
    fn serialize<W: std::io::Write>(&self, xml: &mut Serializer<W>) -> SerResult {
        xml.element("ServerSideEncryptionConfiguration", |xml| {
            xml.element("Rule", |xml| {
                xml.flattened_list("ApplyServerSideEncryptionByDefault", &self.by_default)?;
                if let Some(blocked) = &self.blocked {
                    xml.list("BlockedEncryptionTypes", "EncryptionType", blocked)?;
                }
                xml.flattened_list("BucketKeyEnabled", &self.bucket_key_enabled)
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A part names each checksum at most once, with any algorithm of S3.
    #[test]
    fn parts_have_checksums_of_every_algorithm() {
        let read = |inside: &str| {
            let text =
                format!("<CompleteMultipartUpload><Part>{inside}</Part></CompleteMultipartUpload>");
            let parts = CompletedParts::deserialize(&mut Deserializer::new(text.as_bytes()));
            Some(parts.ok()?.0.pop()?.checksums)
        };
        for name in
            "CRC32 CRC32C CRC64NVME SHA1 SHA256 SHA512 MD5 XXHASH64 XXHASH3 XXHASH128".split(' ')
        {
            let element = format!("<Checksum{name}>AAAA</Checksum{name}>");
            let algorithm = checksum::by_name(name).expect("an algorithm");
            assert_eq!(read(&element), Some(vec![(algorithm, "AAAA".into())]));
            assert_eq!(read(&element.repeat(2)), None);
        }
    }
}
