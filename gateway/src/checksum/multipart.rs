//! The checksum of an object that is uploaded in parts.
//!
//! ```text
//!                        CRC32, CRC32C   CRC64NVME   all others
//! composite              by default      no          by default
//! full object            on request      by default  no
//! ```
//!
//! A composite checksum covers the checksums of the parts. A full-object checksum covers all bytes; it can be computed
//! from the CRCs of the parts ([`CrcCombiner`]). If a client chooses no algorithm, the object gets a CRC64NVME, as on
//! S3.

use crate::checksum::digest::BodyHasher;
use crate::checksum::{self, kind_name};
use messages::metadata::UploadedPart;
use s3s::{S3Result, s3_error};
use types::attributes::{Checksum, ChecksumAlgorithm, ChecksumKind, CrcCombiner};

/// The checksum that an upload has chosen.
pub(crate) type ChecksumChoice = (ChecksumAlgorithm, ChecksumKind);

/// The checksum of an upload that has chosen none.
pub(crate) const DEFAULT_CHOICE: ChecksumChoice =
    (ChecksumAlgorithm::Crc64Nvme, ChecksumKind::FullObject);

/// Reads the choice in `x-amz-checksum-algorithm` and `x-amz-checksum-type`.
///
/// # Errors
/// The algorithm or the type is unknown, or they cannot be combined.
pub(crate) fn parse_choice(
    algorithm: Option<&str>,
    kind: Option<&str>,
) -> S3Result<Option<ChecksumChoice>> {
    let kind = kind.map(parse_kind).transpose()?;
    let Some(algorithm) = algorithm else {
        return match kind {
            None => Ok(None),
            Some(_) => Err(s3_error!(
                InvalidRequest,
                "The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header."
            )),
        };
    };
    let algorithm = checksum::by_name(algorithm)?;
    let (usual, other) = supported_kinds(algorithm);
    match kind {
        None => Ok(Some((algorithm, usual))),
        Some(kind) if kind == usual || Some(kind) == other => Ok(Some((algorithm, kind))),
        Some(kind) => Err(s3_error!(
            InvalidRequest,
            "The {} checksum type cannot be used with the {} checksum algorithm.",
            kind_name(kind),
            checksum::name(algorithm).to_ascii_lowercase()
        )),
    }
}

/// Reads a value of `x-amz-checksum-type`.
///
/// # Errors
/// It is unknown.
pub(crate) fn parse_kind(name: &str) -> S3Result<ChecksumKind> {
    let all = [ChecksumKind::FullObject, ChecksumKind::Composite];
    let found = all.into_iter().find(|kind| kind_name(*kind) == name);
    found.ok_or_else(|| {
        s3_error!(
            InvalidRequest,
            "Value for x-amz-checksum-type header is invalid."
        )
    })
}

/// The default kind of an algorithm, and the other kind if the algorithm supports it.
fn supported_kinds(algorithm: ChecksumAlgorithm) -> (ChecksumKind, Option<ChecksumKind>) {
    match algorithm {
        ChecksumAlgorithm::Crc64Nvme => (ChecksumKind::FullObject, None),
        ChecksumAlgorithm::Crc32 | ChecksumAlgorithm::Crc32c => {
            (ChecksumKind::Composite, Some(ChecksumKind::FullObject))
        }
        _ => (ChecksumKind::Composite, None),
    }
}

/// The checksum of an object with these parts. `None`: a part has no checksum of that algorithm.
pub(crate) fn combine_parts(choice: ChecksumChoice, parts: &[&UploadedPart]) -> Option<Checksum> {
    let (algorithm, kind) = choice;
    let has = |checksum: &&Checksum| checksum.algorithm == algorithm;
    let value = |part: &UploadedPart| part.checksums.iter().find(has).map(|sum| sum.value.clone());
    let value = match kind {
        ChecksumKind::Composite => {
            let mut digests = BodyHasher::new(&[algorithm]);
            for part in parts {
                digests.update(&value(part)?);
            }
            digests.finish().of(algorithm).value.clone()
        }
        _ => {
            let mut combined = CrcCombiner::new(algorithm)?;
            for part in parts {
                combined.append(&value(part)?, part.length.get());
            }
            combined.finish()
        }
    };
    Some(Checksum {
        algorithm,
        kind,
        value,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use messages::metadata::WallTime;
    use types::size::ByteCount;

    const MIB_5: u64 = 5 << 20;

    /// Exactly the choices of S3 are accepted.
    /// Method: every algorithm with every type.
    #[test]
    fn choices_are_those_of_s3() {
        let (full, composite) = (ChecksumKind::FullObject, ChecksumKind::Composite);
        for (algorithm, usual, full_works, composite_works) in [
            ("CRC32", composite, true, true),
            ("CRC32C", composite, true, true),
            ("CRC64NVME", full, true, false),
            ("SHA1", composite, false, true),
            ("SHA256", composite, false, true),
            ("SHA512", composite, false, true),
            ("MD5", composite, false, true),
            ("XXHASH64", composite, false, true),
            ("XXHASH3", composite, false, true),
            ("XXHASH128", composite, false, true),
        ] {
            let of = |kind| parse_choice(Some(algorithm), kind).map(|choice| choice.map(|c| c.1));
            assert_eq!(of(None).ok(), Some(Some(usual)), "{algorithm}");
            for (name, kind, works) in [
                ("FULL_OBJECT", full, full_works),
                ("COMPOSITE", composite, composite_works),
            ] {
                let expected = works.then_some(Some(kind));
                assert_eq!(of(Some(name)).ok(), expected, "{algorithm} {name}");
            }
            assert!(of(Some("BOTH")).is_err());
        }
        assert!(parse_choice(None, None).is_ok_and(|choice| choice.is_none()));
        assert!(parse_choice(None, Some("COMPOSITE")).is_err());
        assert!(parse_choice(Some("ROT13"), None).is_err());
    }

    /// Objects have the same checksums as on S3.
    /// Method: the checksums of three parts of 5 MiB of A, B and C, and of their object, from ceph/s3-tests.
    #[test]
    fn objects_have_the_published_checksums() {
        let (full, composite) = (ChecksumKind::FullObject, ChecksumKind::Composite);
        for (algorithm, kind, sums, expected) in [
            (
                "SHA256",
                composite,
                [
                    "275VF5loJr1YYawit0XSHREhkFXYkkPKGuoK0x9VKxI=",
                    "mrHwOfjTL5Zwfj74F05HOQGLdUb7E5szdCbxgUSq6NM=",
                    "Vw7oB/nKQ5xWb3hNgbyfkvDiivl+U+/Dft48nfJfDow=",
                ],
                "uWBwpe1dxI4Vw8Gf0X9ynOdw/SS6VBzfWm9giiv1sf4=-3",
            ),
            (
                "SHA1",
                composite,
                [
                    "iIaTCGbm+vdVjNqIMF2S0T7ibMk=",
                    "LS/TJ32bAVKEwRu+sE3X7awh/lk=",
                    "6DDwovUaHwrKNXDMzOGbuvj9kxI=",
                ],
                "sizjvY4eud3MrcHdZM3cQ/ol39o=-3",
            ),
            (
                "CRC64NVME",
                full,
                ["L/E4WYn8v98=", "xW1l19VobYM=", "cK5MnNaWrW4="],
                "i+6LR0y3eFo=",
            ),
            (
                "CRC32",
                full,
                ["JRTCyQ==", "QoZTGg==", "YAgjqw=="],
                "WgDhBQ==",
            ),
            (
                "CRC32C",
                full,
                ["MDaLrw==", "TH4EZg==", "Z7mBIQ=="],
                "xU+Krw==",
            ),
        ] {
            let algorithm = checksum::by_name(algorithm).expect("known");
            let part = |(number, sum): (u32, &&str)| UploadedPart {
                number,
                length: ByteCount::new(MIB_5),
                modified: WallTime(0),
                etag: String::new(),
                checksums: vec![Checksum {
                    algorithm,
                    kind: full,
                    value: STANDARD.decode(sum).expect("base64"),
                }],
                born: 0,
            };
            let mut parts: Vec<UploadedPart> = (1..).zip(&sums).map(part).collect();
            let object = combine_parts((algorithm, kind), &parts.iter().collect::<Vec<_>>());
            let object = object.expect("all parts have one");
            assert_eq!(checksum::encode(&object, 3), expected);
            parts[1].checksums.clear();
            assert!(combine_parts((algorithm, kind), &parts.iter().collect::<Vec<_>>()).is_none());
        }
    }
}
