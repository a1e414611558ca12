//! Checksums of bodies and objects.
//!
//! A client sends at most one `x-amz-checksum-*`, as a header or as a trailer that `x-amz-trailer` announces. A body
//! that does not match is not stored.

pub(crate) mod background;
pub(crate) mod content_md5;
#[cfg(test)]
mod crc_combine;
pub(crate) mod digest;
pub(crate) mod multipart;
pub(crate) mod sha256;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderName, HeaderValue};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use types::attributes::{Checksum, ChecksumAlgorithm, ChecksumKind};

/// For each algorithm: its header, its name in `x-amz-sdk-checksum-algorithm`, and the length of its checksums in
/// bytes.
const ALGORITHMS: [(ChecksumAlgorithm, &str, &str, usize); 10] = [
    (ChecksumAlgorithm::Crc32, "x-amz-checksum-crc32", "CRC32", 4),
    (
        ChecksumAlgorithm::Crc32c,
        "x-amz-checksum-crc32c",
        "CRC32C",
        4,
    ),
    (
        ChecksumAlgorithm::Crc64Nvme,
        "x-amz-checksum-crc64nvme",
        "CRC64NVME",
        8,
    ),
    (ChecksumAlgorithm::Sha1, "x-amz-checksum-sha1", "SHA1", 20),
    (
        ChecksumAlgorithm::Sha256,
        "x-amz-checksum-sha256",
        "SHA256",
        32,
    ),
    (
        ChecksumAlgorithm::Sha512,
        "x-amz-checksum-sha512",
        "SHA512",
        64,
    ),
    (ChecksumAlgorithm::Md5, "x-amz-checksum-md5", "MD5", 16),
    (
        ChecksumAlgorithm::XxHash64,
        "x-amz-checksum-xxhash64",
        "XXHASH64",
        8,
    ),
    (
        ChecksumAlgorithm::XxHash3,
        "x-amz-checksum-xxhash3",
        "XXHASH3",
        8,
    ),
    (
        ChecksumAlgorithm::XxHash128,
        "x-amz-checksum-xxhash128",
        "XXHASH128",
        16,
    ),
];

/// Headers that begin like a checksum, but are none.
const OTHER_CHECKSUM_HEADERS: [&str; 3] = [
    "x-amz-checksum-mode",
    "x-amz-checksum-type",
    "x-amz-checksum-algorithm",
];

/// The checksum that a request declares for its body.
#[derive(PartialEq)]
pub(crate) enum DeclaredChecksum {
    /// None. CRC-64/NVME is computed and stored.
    Nothing,
    /// Its value is in a header.
    Header(Checksum),
    /// Its value follows the body.
    Trailer(ChecksumAlgorithm),
}

impl DeclaredChecksum {
    /// Reads the headers of a request.
    ///
    /// # Errors
    /// There are several checksums, or one is malformed or of an unknown algorithm.
    pub(crate) fn from_headers(headers: &HeaderMap) -> S3Result<Self> {
        let mut declared = match single_checksum(headers)? {
            Some((algorithm, value)) => Self::Header(decode(algorithm, value)?),
            None => Self::Nothing,
        };
        for name in announced_trailers(headers)? {
            declared.set_once(Self::Trailer(algorithm_of_header(&name)?))?;
        }
        declared.check_sdk_algorithm(headers)?;
        Ok(declared)
    }

    /// Reads only the announced trailer, for requests whose checksum headers do not describe the body.
    ///
    /// # Errors
    /// As [`Self::from_headers`].
    pub(crate) fn from_trailer(headers: &HeaderMap) -> S3Result<Self> {
        let mut declared = Self::Nothing;
        for name in announced_trailers(headers)? {
            declared.set_once(Self::Trailer(algorithm_of_header(&name)?))?;
        }
        Ok(declared)
    }

    pub(crate) fn declared_algorithm(&self) -> Option<ChecksumAlgorithm> {
        match self {
            Self::Nothing => None,
            Self::Header(checksum) => Some(checksum.algorithm),
            Self::Trailer(algorithm) => Some(*algorithm),
        }
    }

    /// The algorithm to compute.
    pub(crate) fn algorithm(&self) -> ChecksumAlgorithm {
        self.declared_algorithm()
            .unwrap_or(ChecksumAlgorithm::Crc64Nvme)
    }

    /// Compares the declared checksum with the computed one. Call it after the whole body was read.
    ///
    /// # Errors
    /// They differ, or the trailer is missing.
    pub(crate) fn verify(self, computed: &Checksum, trailers: &HeaderMap) -> S3Result<()> {
        let declared = match self {
            Self::Nothing => return Ok(()),
            Self::Header(checksum) => checksum,
            Self::Trailer(algorithm) => trailer(algorithm, trailers)?,
        };
        if declared == *computed {
            return Ok(());
        }
        Err(mismatch(declared.algorithm))
    }

    fn set_once(&mut self, found: Self) -> S3Result<()> {
        if *self != Self::Nothing {
            return Err(several_checksums());
        }
        *self = found;
        Ok(())
    }

    /// `x-amz-sdk-checksum-algorithm` must name the declared algorithm.
    fn check_sdk_algorithm(&self, headers: &HeaderMap) -> S3Result<()> {
        let Some(claimed) = headers.get("x-amz-sdk-checksum-algorithm") else {
            return Ok(());
        };
        let (_, _, name, _) = algorithm_row(self.algorithm());
        let sent = *self != Self::Nothing;
        if sent && claimed.as_bytes().eq_ignore_ascii_case(name.as_bytes()) {
            return Ok(());
        }
        Err(s3_error!(
            InvalidRequest,
            "x-amz-sdk-checksum-algorithm names a checksum that is in no x-amz-checksum-* header or trailer."
        ))
    }
}

/// Adds the headers for the checksums of an object with this number of parts (0: uploaded in one piece).
pub(crate) fn insert_headers(checksums: &[Checksum], parts: u32, headers: &mut HeaderMap) {
    for checksum in checksums {
        insert(checksum, encode(checksum, parts), checksum.kind, headers);
    }
}

/// Adds the headers for the checksums of one part: their values, and the kind of the object's checksums, as on S3.
pub(crate) fn insert_part_headers(
    checksums: &[Checksum],
    kind: ChecksumKind,
    headers: &mut HeaderMap,
) {
    for checksum in checksums {
        insert(checksum, encode(checksum, 0), kind, headers);
    }
}

fn insert(checksum: &Checksum, text: String, kind: ChecksumKind, headers: &mut HeaderMap) {
    let (_, name, _, _) = algorithm_row(checksum.algorithm);
    let value = HeaderValue::try_from(text);
    headers.insert(
        HeaderName::from_static(name),
        value.expect("base64 is a header value"),
    );
    let kind = HeaderValue::from_static(kind_name(kind));
    headers.insert("x-amz-checksum-type", kind);
}

/// A checksum as S3 writes it: base64, followed by the number of parts if it is composite.
pub(crate) fn encode(checksum: &Checksum, parts: u32) -> String {
    let value = STANDARD.encode(&checksum.value);
    match checksum.kind {
        ChecksumKind::Composite => format!("{value}-{parts}"),
        _ => value,
    }
}

/// `CRC32`, `SHA256` …
pub(crate) fn name(algorithm: ChecksumAlgorithm) -> &'static str {
    let (_, _, name, _) = algorithm_row(algorithm);
    name
}

/// `FULL_OBJECT` or `COMPOSITE`.
pub(crate) fn kind_name(kind: ChecksumKind) -> &'static str {
    match kind {
        ChecksumKind::Composite => "COMPOSITE",
        _ => "FULL_OBJECT",
    }
}

/// The algorithm with this name on S3.
///
/// # Errors
/// The name is unknown.
pub(crate) fn by_name(name: &str) -> S3Result<ChecksumAlgorithm> {
    let same = |known: &str| known.eq_ignore_ascii_case(name);
    if let Some((algorithm, ..)) = ALGORITHMS.iter().find(|(_, _, known, _)| same(known)) {
        return Ok(*algorithm);
    }
    let names = ALGORITHMS.map(|(_, _, known, _)| known).join(", ");
    Err(s3_error!(
        InvalidRequest,
        "Checksum algorithm provided is unsupported. Please try again with any of the valid types: [{names}]"
    ))
}

/// Decodes a checksum. `None`: the text is not a checksum of this algorithm.
pub(crate) fn parse(algorithm: ChecksumAlgorithm, text: &str) -> Option<Vec<u8>> {
    let (_, _, _, length) = algorithm_row(algorithm);
    let value = STANDARD.decode(text).ok();
    value.filter(|value| value.len() == length)
}

/// The error for a wrong checksum.
pub(crate) fn mismatch(algorithm: ChecksumAlgorithm) -> S3Error {
    let name = name(algorithm);
    s3_error!(
        BadDigest,
        "The {name} you specified did not match the calculated checksum."
    )
}

/// The checksum in the headers of a request, not decoded.
///
/// # Errors
/// There are several, or the algorithm is unknown.
pub(crate) fn single_checksum(
    headers: &HeaderMap,
) -> S3Result<Option<(ChecksumAlgorithm, &HeaderValue)>> {
    let mut found = None;
    for (name, value) in headers {
        let name = name.as_str();
        if !name.starts_with("x-amz-checksum-") || OTHER_CHECKSUM_HEADERS.contains(&name) {
            continue;
        }
        if found.replace((algorithm_of_header(name)?, value)).is_some() {
            return Err(several_checksums());
        }
    }
    Ok(found)
}

/// Refuses a checksum in a request without a body, instead of ignoring it.
///
/// # Errors
/// There is one.
pub(crate) fn refuse_checksum(headers: &HeaderMap) -> S3Result<()> {
    match single_checksum(headers)? {
        None => Ok(()),
        Some(_) => Err(s3_error!(
            InvalidRequest,
            "There are no bytes that an x-amz-checksum- header could be of."
        )),
    }
}

fn several_checksums() -> S3Error {
    s3_error!(
        InvalidRequest,
        "Expecting a single x-amz-checksum- header. Multiple checksum types are not allowed."
    )
}

/// The checksum names in `x-amz-trailer`.
fn announced_trailers(headers: &HeaderMap) -> S3Result<Vec<String>> {
    let mut names = Vec::new();
    for value in headers.get_all("x-amz-trailer") {
        let value = value.to_str().map_err(|_| S3ErrorCode::InvalidRequest)?;
        names.extend(
            value
                .split(',')
                .map(|name| name.trim().to_ascii_lowercase())
                .filter(|name| !name.is_empty()),
        );
    }
    Ok(names)
}

/// The checksum in the trailers. It must be the announced one, and the only one.
fn trailer(algorithm: ChecksumAlgorithm, trailers: &HeaderMap) -> S3Result<Checksum> {
    let (_, name, _, _) = algorithm_row(algorithm);
    let malformed = || {
        let mut error = s3_error!(
            InvalidRequest,
            "The trailer {name} that x-amz-trailer announced is missing, or is not alone."
        );
        error.set_code(S3ErrorCode::Custom("MalformedTrailerError".into()));
        error.set_status_code(http::StatusCode::BAD_REQUEST);
        error
    };
    let mut sums = trailers
        .iter()
        .filter(|(name, _)| name.as_str().starts_with("x-amz-checksum-"));
    match (sums.next(), sums.next()) {
        (Some((found, value)), None) if found == name => decode(algorithm, value),
        _ => Err(malformed()),
    }
}

fn algorithm_of_header(name: &str) -> S3Result<ChecksumAlgorithm> {
    let found = ALGORITHMS.iter().find(|(_, header, _, _)| *header == name);
    found
        .map(|(algorithm, ..)| *algorithm)
        .ok_or_else(|| s3_error!(NotImplemented, "{name} is not implemented."))
}

fn algorithm_row(
    algorithm: ChecksumAlgorithm,
) -> (ChecksumAlgorithm, &'static str, &'static str, usize) {
    *ALGORITHMS
        .iter()
        .find(|(known, ..)| *known == algorithm)
        .expect("every checksum has its row")
}

/// Decodes a checksum. Malformed text gets the same code as a wrong checksum.
fn decode(algorithm: ChecksumAlgorithm, value: &HeaderValue) -> S3Result<Checksum> {
    let (_, name, _, _) = algorithm_row(algorithm);
    let value = value.to_str().ok().and_then(|text| parse(algorithm, text));
    let value = value.ok_or_else(|| s3_error!(BadDigest, "Value for {name} header is invalid."))?;
    Ok(Checksum {
        algorithm,
        kind: ChecksumKind::FullObject,
        value,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let mut map = HeaderMap::new();
        for (name, value) in pairs {
            map.append(*name, HeaderValue::from_static(value));
        }
        map
    }

    fn code(pairs: &[(&'static str, &'static str)]) -> String {
        let error = DeclaredChecksum::from_headers(&headers(pairs))
            .err()
            .expect("refused");
        error.code().as_str().to_owned()
    }

    /// A request declares no checksum, one in a header, or one in a trailer. Everything else is refused.
    /// Method: headers that SDKs send, and wrong ones.
    #[test]
    fn declarations_are_read_from_headers() {
        assert!(
            DeclaredChecksum::from_headers(&headers(&[]))
                .is_ok_and(|p| p == DeclaredChecksum::Nothing)
        );
        let mode = headers(&[("x-amz-checksum-mode", "ENABLED")]);
        assert!(
            DeclaredChecksum::from_headers(&mode).is_ok_and(|p| p == DeclaredChecksum::Nothing)
        );
        let sent = headers(&[
            ("x-amz-checksum-crc32", "AAAAAQ=="),
            ("x-amz-sdk-checksum-algorithm", "CRC32"),
        ]);
        let checksum = Checksum {
            algorithm: ChecksumAlgorithm::Crc32,
            kind: ChecksumKind::FullObject,
            value: vec![0, 0, 0, 1],
        };
        assert!(
            DeclaredChecksum::from_headers(&sent)
                .is_ok_and(|p| p == DeclaredChecksum::Header(checksum))
        );
        let follows = headers(&[
            ("x-amz-trailer", "x-amz-checksum-crc64nvme"),
            ("x-amz-sdk-checksum-algorithm", "CRC64NVME"),
        ]);
        let trailer = DeclaredChecksum::Trailer(ChecksumAlgorithm::Crc64Nvme);
        assert!(DeclaredChecksum::from_headers(&follows).is_ok_and(|p| p == trailer));
        let crc32 = ("x-amz-checksum-crc32", "AAAAAQ==");
        for (pairs, expected) in [
            (vec![crc32, crc32], "InvalidRequest"),
            (
                vec![crc32, ("x-amz-checksum-crc32c", "AAAAAQ==")],
                "InvalidRequest",
            ),
            (
                vec![crc32, ("x-amz-trailer", "x-amz-checksum-crc32")],
                "InvalidRequest",
            ),
            (
                vec![crc32, ("x-amz-sdk-checksum-algorithm", "SHA1")],
                "InvalidRequest",
            ),
            (
                vec![("x-amz-sdk-checksum-algorithm", "SHA1")],
                "InvalidRequest",
            ),
            (vec![("x-amz-checksum-crc32", "AAAA")], "BadDigest"),
            (vec![("x-amz-checksum-crc32", "?")], "BadDigest"),
            (vec![("x-amz-checksum-xxhash64", "AAAAAQ==")], "BadDigest"),
            (vec![("x-amz-checksum-rot13", "AAAAAQ==")], "NotImplemented"),
            (vec![("x-amz-trailer", "x-amz-meta-a")], "NotImplemented"),
        ] {
            assert_eq!(code(&pairs), expected, "{pairs:?}");
        }
    }

    /// The announced trailer must arrive, and no other checksum with it.
    /// Method: a table of trailers.
    #[test]
    fn the_announced_trailer_must_arrive() {
        let of = |pairs: &[(&'static str, &'static str)]| {
            trailer(ChecksumAlgorithm::Crc32, &headers(pairs))
                .map(|checksum| checksum.value)
                .map_err(|error| error.code().as_str().to_owned())
        };
        let crc32 = ("x-amz-checksum-crc32", "AAAAAQ==");
        let malformed = Err("MalformedTrailerError".to_owned());
        assert_eq!(of(&[crc32]), Ok(vec![0, 0, 0, 1]));
        assert_eq!(
            of(&[crc32, ("x-amz-trailer-signature", "ab")]),
            Ok(vec![0, 0, 0, 1])
        );
        assert_eq!(of(&[]), malformed);
        assert_eq!(of(&[crc32, crc32]), malformed);
        assert_eq!(of(&[("x-amz-checksum-sha1", "AAAAAQ==")]), malformed);
    }

    /// Checksums are written as on S3, and algorithms are found by their names.
    /// Method: both kinds, for an object and for its part; names in upper and lower case.
    #[test]
    fn checksums_are_shown() {
        let sum = |kind| Checksum {
            algorithm: ChecksumAlgorithm::Crc32,
            kind,
            value: vec![0, 0, 0, 1],
        };
        for (kind, expected, named) in [
            (ChecksumKind::FullObject, "AAAAAQ==", "FULL_OBJECT"),
            (ChecksumKind::Composite, "AAAAAQ==-3", "COMPOSITE"),
        ] {
            let mut headers = HeaderMap::new();
            insert_headers(&[sum(kind)], 3, &mut headers);
            assert_eq!(headers["x-amz-checksum-crc32"], expected);
            assert_eq!(headers["x-amz-checksum-type"], named);
            insert_part_headers(&[sum(ChecksumKind::FullObject)], kind, &mut headers);
            assert_eq!(headers["x-amz-checksum-crc32"], "AAAAAQ==");
            assert_eq!(headers["x-amz-checksum-type"], named);
        }
        for (name, expected) in [
            ("CRC32", Ok(ChecksumAlgorithm::Crc32)),
            ("crc64nvme", Ok(ChecksumAlgorithm::Crc64Nvme)),
            ("SHA512", Ok(ChecksumAlgorithm::Sha512)),
            ("ROT13", Err("InvalidRequest")),
        ] {
            let found = by_name(name).map_err(|error| error.code().as_str().to_owned());
            assert_eq!(found, expected.map_err(str::to_owned), "{name}");
        }
    }

    /// A body is refused if it differs from its declared checksum.
    /// Method: each kind of declaration, with an equal and a different value.
    #[test]
    fn declarations_are_verified() {
        let sum = |byte| Checksum {
            algorithm: ChecksumAlgorithm::Crc32,
            kind: ChecksumKind::FullObject,
            value: vec![byte; 4],
        };
        assert!(
            DeclaredChecksum::Nothing
                .verify(&sum(1), &HeaderMap::new())
                .is_ok()
        );
        assert!(
            DeclaredChecksum::Header(sum(1))
                .verify(&sum(1), &HeaderMap::new())
                .is_ok()
        );
        let error = DeclaredChecksum::Header(sum(2))
            .verify(&sum(1), &HeaderMap::new())
            .expect_err("differs");
        assert_eq!(*error.code(), S3ErrorCode::BadDigest);
        let declared = DeclaredChecksum::Trailer(ChecksumAlgorithm::Crc32);
        assert!(declared.verify(&sum(1), &HeaderMap::new()).is_err());
    }
}
