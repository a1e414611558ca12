//! Selects the parts of a completed upload, and checks what the client claims about the object: length, checksum, and
//! the kind of the checksum.
//!
//! This file does no I/O: it is used again with other parts if one was uploaded again in the meantime.

use crate::checksum::multipart::{self, ChecksumChoice};
use crate::checksum::{self, kind_name};
use crate::s3::protocol::request::single_header;
use crate::xml::documents::CompletedPart;
use http::{HeaderMap, HeaderValue};
use messages::metadata::{SelectedPart, UploadedPart};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use seal::md5::Md5;
use types::attributes::{Checksum, ChecksumAlgorithm, ChecksumKind};
use types::size::{ByteCount, GIB, MIB};

/// Every part except the last has at least this length, as on S3.
const MIN_PART_LENGTH: ByteCount = ByteCount::new(5 * MIB);
/// The largest object: ten thousand parts of 5 GiB, or 48.8 TiB, as on S3.
const MAX_OBJECT_LENGTH: ByteCount = ByteCount::new(10_000 * 5 * GIB);

/// The parts of the object, with its length, ETag and checksum.
pub(super) struct SelectedParts {
    /// The parts in the order of their numbers.
    pub(super) parts: Vec<SelectedPart>,
    pub(super) length: ByteCount,
    /// Without quotes.
    pub(super) etag: String,
    /// `None`: some part has no checksum of that algorithm.
    pub(super) checksum: Option<Checksum>,
}

/// Compares the parts that a client names with the stored ones, and combines them.
///
/// # Errors
/// As on S3, the first of `InvalidPartOrder`, `InvalidPart`, `EntityTooSmall`, `EntityTooLarge`, and the errors of
/// [`CompletionClaims::verify`].
pub(super) fn select_parts(
    named: &[CompletedPart],
    stored: &[UploadedPart],
    choice: ChecksumChoice,
    claims: &CompletionClaims,
) -> S3Result<SelectedParts> {
    if !named.is_sorted_by_key(number) {
        return Err(S3ErrorCode::InvalidPartOrder.into());
    }
    let parts: S3Result<Vec<&UploadedPart>> =
        last_named(named).map(|part| find(part, stored)).collect();
    let parts = parts?;
    let (_, but_last) = parts.split_last().ok_or(S3ErrorCode::MalformedXML)?;
    if but_last.iter().any(|part| part.length < MIN_PART_LENGTH) {
        return Err(S3ErrorCode::EntityTooSmall.into());
    }
    let length: ByteCount = parts.iter().map(|part| part.length).sum();
    if length > MAX_OBJECT_LENGTH {
        return Err(S3ErrorCode::EntityTooLarge.into());
    }
    let checksum = multipart::combine_parts(choice, &parts);
    claims.verify(length, parts.len(), choice, checksum.as_ref())?;
    Ok(SelectedParts {
        length,
        etag: etag(&parts)?,
        checksum,
        parts: parts
            .iter()
            .map(|part| SelectedPart {
                number: part.number,
                born: part.born,
            })
            .collect(),
    })
}

/// Whether the client names exactly the stored parts.
pub(super) fn are_all_parts(named: &[CompletedPart], stored: &[UploadedPart]) -> bool {
    let named: Option<Vec<&UploadedPart>> = last_named(named)
        .map(|part| find(part, stored).ok())
        .collect();
    named.is_some_and(|named| named.into_iter().eq(stored))
}

/// The named parts without repetitions. If a part is named several times in a row, because the client has uploaded it
/// again, the last one counts.
fn last_named(named: &[CompletedPart]) -> impl Iterator<Item = &CompletedPart> {
    let same = |part: &CompletedPart, next: &CompletedPart| number(part) == number(next);
    named.chunk_by(same).filter_map(<[CompletedPart]>::last)
}

fn number(part: &CompletedPart) -> i32 {
    part.part_number.unwrap_or_default()
}

/// The stored part with the number, ETag and checksums of a named one.
fn find<'a>(named: &CompletedPart, stored: &'a [UploadedPart]) -> S3Result<&'a UploadedPart> {
    let number = u32::try_from(number(named)).unwrap_or_default();
    let at = stored.binary_search_by_key(&number, |part| part.number);
    let part = at.ok().map(|at| &stored[at]);
    let same_etag = |part: &&UploadedPart| {
        named
            .e_tag
            .as_ref()
            .is_some_and(|tag| tag.value() == part.etag)
    };
    part.filter(same_etag)
        .filter(|part| checksums_match(named, part))
        .ok_or_else(|| S3ErrorCode::InvalidPart.into())
}

/// Whether the part has every checksum that the client names.
fn checksums_match(named: &CompletedPart, part: &UploadedPart) -> bool {
    let has_checksum = |&(algorithm, ref text): &(_, String)| {
        let value = checksum::parse(algorithm, text);
        let mut sums = part.checksums.iter();
        let sum = sums.find(|sum| sum.algorithm == algorithm);
        sum.is_some_and(|sum| value.as_ref() == Some(&sum.value))
    };
    named.checksums.iter().all(has_checksum)
}

/// The ETag of the object: the MD5 of the parts' MD5s, and their number.
fn etag(parts: &[&UploadedPart]) -> S3Result<String> {
    let mut md5 = Md5::new();
    for part in parts {
        let bytes = hex::decode(&part.etag).map_err(|error| {
            tracing::error!(number = part.number, "a part's ETag is not an MD5");
            S3Error::internal_error(error)
        })?;
        md5.update(&bytes);
    }
    Ok(format!("{}-{}", hex::encode(md5.finalize()), parts.len()))
}

/// What a client claims about the completed object.
#[derive(Default)]
pub(super) struct CompletionClaims {
    length: Option<ByteCount>,
    checksum: Option<ChecksumClaim>,
    kind: Option<ChecksumKind>,
}

/// A checksum as the client sends it.
struct ChecksumClaim {
    algorithm: ChecksumAlgorithm,
    value: Vec<u8>,
    /// The number of parts after a composite checksum.
    parts: Option<u32>,
}

impl CompletionClaims {
    /// Reads the headers of a request.
    ///
    /// # Errors
    /// A header is malformed, or there are several checksums.
    pub(super) fn from_headers(headers: &HeaderMap) -> S3Result<Self> {
        let text = |name| -> S3Result<Option<&str>> {
            let value = single_header(headers, name)?
                .map(HeaderValue::to_str)
                .transpose();
            value.map_err(|_| S3ErrorCode::InvalidArgument.into())
        };
        let length = text("x-amz-mp-object-size")?.map(str::parse).transpose();
        let length = length.map_err(|_| {
            s3_error!(
                InvalidArgument,
                "The x-amz-mp-object-size header is not a length."
            )
        })?;
        Ok(Self {
            length: length.map(ByteCount::new),
            checksum: ChecksumClaim::from_headers(headers)?,
            kind: text("x-amz-checksum-type")?
                .map(multipart::parse_kind)
                .transpose()?,
        })
    }

    /// Compares the claims with the completed object: its length, the number of its parts, and its `computed` checksum.
    ///
    /// # Errors
    /// `BadDigest`: the checksum differs. `InvalidRequest`: something else does.
    fn verify(
        &self,
        length: ByteCount,
        parts: usize,
        (algorithm, kind): ChecksumChoice,
        computed: Option<&Checksum>,
    ) -> S3Result<()> {
        if self.length.is_some_and(|claimed| claimed != length) {
            return Err(s3_error!(
                InvalidRequest,
                "The provided 'x-amz-mp-object-size' header value does not match what was computed."
            ));
        }
        if self.kind.is_some_and(|claimed| claimed != kind) {
            return Err(s3_error!(
                InvalidRequest,
                "The upload was created using the {} checksum mode. The complete request must use the same checksum mode.",
                kind_name(kind)
            ));
        }
        let Some(claim) = &self.checksum else {
            return Ok(());
        };
        let computed = computed.filter(|sum| sum.algorithm == claim.algorithm);
        let Some(computed) = computed else {
            return Err(s3_error!(
                InvalidRequest,
                "Checksum Type mismatch occurred, expected checksum Type: {}, actual checksum Type: {}",
                checksum::name(algorithm).to_ascii_lowercase(),
                checksum::name(claim.algorithm).to_ascii_lowercase()
            ));
        };
        let is_composite = kind == ChecksumKind::Composite;
        let count_matches = claim
            .parts
            .is_none_or(|claimed| is_composite && claimed as usize == parts);
        if count_matches && claim.value == computed.value {
            return Ok(());
        }
        Err(checksum::mismatch(claim.algorithm))
    }
}

impl ChecksumClaim {
    /// Reads the checksum in the headers: base64, followed by `-N` if it is composite, for N parts.
    fn from_headers(headers: &HeaderMap) -> S3Result<Option<Self>> {
        let Some((algorithm, value)) = checksum::single_checksum(headers)? else {
            return Ok(None);
        };
        let text = value.to_str().unwrap_or_default();
        let (text, parts) = match text.split_once('-') {
            None => (text, None),
            Some((text, parts)) => (text, Some(parts.parse().unwrap_or_default())),
        };
        let value = checksum::parse(algorithm, text);
        Ok(Some(Self {
            algorithm,
            value: value.ok_or_else(|| checksum::mismatch(algorithm))?,
            parts,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checksum::multipart::DEFAULT_CHOICE;
    use ChecksumAlgorithm::{Crc32, Crc64Nvme, Sha512};
    use messages::metadata::WallTime;
    use s3s::dto::ETag;

    /// Parts 1, 2 and 4. The first two have the smallest allowed length, and the last one is smaller.
    fn stored() -> Vec<UploadedPart> {
        let part = |(number, length): (u32, u64)| UploadedPart {
            number,
            length: ByteCount::new(length),
            modified: WallTime(0),
            etag: format!("{number:032x}"),
            checksums: vec![Checksum {
                algorithm: ChecksumAlgorithm::Crc64Nvme,
                kind: ChecksumKind::FullObject,
                value: vec![0; 8],
            }],
            born: u64::from(number) + 100,
        };
        let parts = [(1, 5 * MIB), (2, 5 * MIB), (4, 1)];
        parts.into_iter().map(part).collect()
    }

    fn named(number: i32) -> CompletedPart {
        CompletedPart {
            part_number: Some(number),
            e_tag: Some(ETag::Strong(format!("{number:032x}"))),
            ..Default::default()
        }
    }

    fn select(named: &[CompletedPart], stored: &[UploadedPart]) -> Result<Vec<u32>, String> {
        let selected = select_parts(named, stored, DEFAULT_CHOICE, &CompletionClaims::default());
        let numbers =
            |selected: SelectedParts| selected.parts.iter().map(|part| part.number).collect();
        let code = |error: S3Error| error.code().as_str().to_owned();
        selected.map(numbers).map_err(code)
    }

    /// Parts are selected by number and ETag, in order. All except the last have at least 5 MiB.
    /// Method: a table of part numbers.
    #[test]
    fn parts_are_selected_as_on_s3() {
        for (numbers, expected) in [
            (&[1, 2, 4][..], Ok(vec![1, 2, 4])),
            (&[1, 4], Ok(vec![1, 4])),
            (&[2], Ok(vec![2])),
            (&[4], Ok(vec![4])),
            (&[], Err("MalformedXML")),
            (&[2, 1], Err("InvalidPartOrder")),
            (&[1, 1, 4, 4], Ok(vec![1, 4])),
            (&[1, 2, 1], Err("InvalidPartOrder")),
            (&[3], Err("InvalidPart")),
            (&[1, 9999], Err("InvalidPart")),
            (&[0], Err("InvalidPart")),
            (&[-1], Err("InvalidPart")),
        ] {
            let parts: Vec<_> = numbers.iter().map(|number| named(*number)).collect();
            let expected = expected.map_err(str::to_owned);
            assert_eq!(select(&parts, &stored()), expected, "{numbers:?}");
        }
        let mut small = stored();
        small[1].length = ByteCount::new(5 * MIB - 1);
        let all = [named(1), named(2), named(4)];
        assert_eq!(select(&all, &small), Err("EntityTooSmall".to_owned()));
        assert_eq!(select(&[named(1), named(2)], &small), Ok(vec![1, 2]));
        let huge = ByteCount::new(5 * GIB);
        let many = |count: u32| -> (Vec<CompletedPart>, Vec<UploadedPart>) {
            let part = |number| UploadedPart {
                number,
                length: huge,
                etag: format!("{number:032x}"),
                ..stored().remove(0)
            };
            let names = 1..=i32::try_from(count).expect("few");
            (names.map(named).collect(), (1..=count).map(part).collect())
        };
        let (names, parts) = many(10_000);
        assert!(select(&names, &parts).is_ok());
        let (names, parts) = many(10_001);
        assert_eq!(select(&names, &parts), Err("EntityTooLarge".to_owned()));
    }

    /// A part must have the ETag and every checksum that the client names.
    /// Method: a part with each of these wrong, malformed, and of another algorithm.
    #[test]
    fn parts_are_what_the_client_says() {
        let with = |change: fn(&mut CompletedPart)| {
            let mut part = named(4);
            change(&mut part);
            select(&[part], &stored())
        };
        let invalid = Err("InvalidPart".to_owned());
        let mut stale = named(4);
        stale.e_tag = Some(ETag::Strong("f".repeat(32)));
        let twice = select(&[stale.clone(), named(4)], &stored());
        assert_eq!(twice, Ok(vec![4]), "uploaded twice, and both named");
        assert_eq!(select(&[named(4), stale], &stored()), invalid);
        let good = Ok(vec![4]);
        assert_eq!(
            with(|part| part.e_tag = Some(ETag::Strong("f".repeat(32)))),
            invalid
        );
        assert_eq!(
            with(|part| part.checksums.push((Crc64Nvme, "AAAAAAAAAAA=".into()))),
            good
        );
        assert_eq!(
            with(|part| part.checksums.push((Crc64Nvme, "AAAAAAAAAAE=".into()))),
            invalid
        );
        assert_eq!(
            with(|part| part.checksums.push((Crc64Nvme, "bad".into()))),
            invalid
        );
        assert_eq!(
            with(|part| part.checksums.push((Crc32, "AAAAAA==".into()))),
            invalid
        );
        assert_eq!(
            with(|part| part.checksums.push((Sha512, "AAAA".into()))),
            invalid
        );
    }

    /// The ETag of an object is that of S3.
    /// Method: the ETag of three parts of 5 MiB of A, B and C, as published by ceph/s3-tests.
    #[test]
    fn etags_are_the_published_ones() {
        let mut parts = stored();
        let md5s = [
            "b8fc857a25e7958868c2f003d5e0952d",
            "ba8c3fac0e224c9b79a8e74bebd54654",
            "99167c91c1541375b4f9df4b5e051387",
        ];
        for (part, md5) in parts.iter_mut().zip(md5s) {
            md5.clone_into(&mut part.etag);
        }
        let parts: Vec<&UploadedPart> = parts.iter().collect();
        let expected = "b2add96cc9702bbf4efb0ccdfc6b7747-3";
        assert_eq!(etag(&parts).ok().as_deref(), Some(expected));
    }

    /// A repeated completion names the same parts.
    /// Method: the same parts, fewer parts, and a part with another ETag.
    #[test]
    fn repeated_completions_are_recognised() {
        let all = [named(1), named(2), named(4)];
        assert!(are_all_parts(&all, &stored()));
        assert!(!are_all_parts(&all[..2], &stored()));
        let mut other = all.clone();
        other[1].e_tag = Some(ETag::Strong("f".repeat(32)));
        assert!(!are_all_parts(&other, &stored()));
    }

    fn verify(pairs: &[(&'static str, &'static str)], kind: ChecksumKind) -> String {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, HeaderValue::from_static(value));
        }
        let computed = Checksum {
            algorithm: ChecksumAlgorithm::Crc32,
            kind,
            value: vec![0, 0, 0, 1],
        };
        let choice = (ChecksumAlgorithm::Crc32, kind);
        let length = ByteCount::new(10);
        let outcome = CompletionClaims::from_headers(&headers)
            .and_then(|claims| claims.verify(length, 3, choice, Some(&computed)));
        outcome
            .err()
            .map_or(String::new(), |error| error.code().as_str().to_owned())
    }

    /// An upload is completed only if every claim of the client is right.
    /// Method: each claim right, wrong and malformed, for three parts of ten bytes together.
    #[test]
    fn claims_are_verified() {
        let crc32 = "x-amz-checksum-crc32";
        for (pairs, full, composite) in [
            (vec![], "", ""),
            (vec![("x-amz-mp-object-size", "10")], "", ""),
            (
                vec![("x-amz-mp-object-size", "11")],
                "InvalidRequest",
                "InvalidRequest",
            ),
            (
                vec![("x-amz-mp-object-size", "-1")],
                "InvalidArgument",
                "InvalidArgument",
            ),
            (
                vec![
                    ("x-amz-mp-object-size", "10"),
                    ("x-amz-mp-object-size", "10"),
                ],
                "InvalidRequest",
                "InvalidRequest",
            ),
            (
                vec![("x-amz-checksum-type", "FULL_OBJECT")],
                "",
                "InvalidRequest",
            ),
            (
                vec![("x-amz-checksum-type", "COMPOSITE")],
                "InvalidRequest",
                "",
            ),
            (
                vec![("x-amz-checksum-type", "x")],
                "InvalidRequest",
                "InvalidRequest",
            ),
            (vec![(crc32, "AAAAAQ==")], "", ""),
            (vec![(crc32, "AAAAAg==")], "BadDigest", "BadDigest"),
            (vec![(crc32, "bad")], "BadDigest", "BadDigest"),
            (vec![(crc32, "AAAAAQ==-3")], "BadDigest", ""),
            (vec![(crc32, "AAAAAQ==-4")], "BadDigest", "BadDigest"),
            (vec![(crc32, "AAAAAQ==-x")], "BadDigest", "BadDigest"),
            (
                vec![("x-amz-checksum-sha1", "AAAAAAAAAAAAAAAAAAAAAAAAAAA=")],
                "InvalidRequest",
                "InvalidRequest",
            ),
            (
                vec![(crc32, "AAAAAQ=="), ("x-amz-checksum-crc32c", "AAAAAQ==")],
                "InvalidRequest",
                "InvalidRequest",
            ),
        ] {
            assert_eq!(verify(&pairs, ChecksumKind::FullObject), full, "{pairs:?}");
            assert_eq!(
                verify(&pairs, ChecksumKind::Composite),
                composite,
                "{pairs:?}"
            );
        }
    }
}
