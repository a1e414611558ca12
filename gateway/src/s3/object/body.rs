//! Receives the body of an object or a part.
//!
//! The body is read once: its bytes go to the disks, and at the same time into the checksums. A body that is cut short,
//! too long or changed leaves nothing behind.

use crate::checksum::background::BackgroundHasher;
use crate::checksum::digest::{BodyDigests, BodyHasher, Md5Use};
use crate::checksum::{DeclaredChecksum, content_md5};
use crate::error_details::ErrorDetail;
use crate::s3::call::{LengthRange, MAX_BODY_LENGTH, Payload};
use crate::s3::protocol::error::ToS3;
use client::Upload;
use http::HeaderMap;
use s3s::{S3Error, S3ErrorCode, S3Result};
use types::attributes::ChecksumAlgorithm;
use types::size::ByteCount;

/// What a request says about its body.
pub(crate) struct DeclaredBody {
    checksum: DeclaredChecksum,
    md5: Option<[u8; 16]>,
    /// From `Content-Length` or `x-amz-decoded-content-length`.
    pub(crate) length: Option<ByteCount>,
    /// Only the declared length, if there is one.
    allowed: LengthRange,
}

/// A body that matches its declaration, with the upload that has its bytes.
pub(crate) struct ReceivedBody {
    pub(crate) upload: Upload,
    pub(crate) digests: BodyDigests,
    pub(crate) length: ByteCount,
}

impl DeclaredBody {
    /// Reads the headers of a request.
    ///
    /// # Errors
    /// The length is missing or too large, or a checksum is malformed.
    pub(crate) fn of(headers: &HeaderMap, payload: &Payload) -> S3Result<Self> {
        let (length, allowed) = match payload.form_lengths() {
            Some(allowed) => (None, allowed),
            None => {
                let length = check_length(payload.length)?;
                (
                    Some(length),
                    LengthRange {
                        min: length,
                        max: length,
                    },
                )
            }
        };
        Ok(Self {
            checksum: DeclaredChecksum::from_headers(headers)?,
            md5: content_md5::from_header(headers)?,
            length,
            allowed,
        })
    }

    /// Whether the client sends an MD5 or another checksum.
    pub(crate) fn has_checksum(&self) -> bool {
        self.md5.is_some() || self.checksum.declared_algorithm().is_some()
    }

    /// The algorithm of the checksum that the client sends.
    pub(crate) fn declared_algorithm(&self) -> Option<ChecksumAlgorithm> {
        self.checksum.declared_algorithm()
    }

    /// Reads the body into `upload`, and compares it with its declaration. Computes the MD5 if it is needed, the declared
    /// checksum (CRC-64/NVME if there is none), and `also`, in this order. On an error the upload is dropped, which abandons it.
    ///
    /// # Errors
    /// The length or a checksum differs, or the body or a disk fails.
    pub(crate) async fn receive(
        self,
        mut upload: Upload,
        payload: &mut Payload,
        also: &[ChecksumAlgorithm],
        md5: Md5Use,
    ) -> S3Result<ReceivedBody> {
        let algorithm = self.checksum.algorithm();
        let mut algorithms = vec![algorithm];
        algorithms.extend_from_slice(also);
        let mut hasher = BodyHasher::new(&algorithms);
        let needs_md5 = md5 == Md5Use::Computed || self.md5.is_some();
        if !needs_md5 || payload.md5.is_some() {
            hasher = hasher.without_md5();
        }
        let mut hasher = BackgroundHasher::new(hasher);
        let mut received = ByteCount::ZERO;
        while let Some(bytes) = payload.next().await? {
            received = received + ByteCount::of(&bytes);
            if received > self.allowed.max {
                return Err(self.wrong_length(
                    S3ErrorCode::EntityTooLarge,
                    "MaxSizeAllowed",
                    self.allowed.max,
                ));
            }
            hasher.update(bytes.clone()).await;
            upload.write(bytes).await.map_err(ToS3::to_s3)?;
            if payload.is_paused() {
                upload.hold_back();
            }
        }
        if received < self.allowed.min {
            return Err(self.wrong_length(
                S3ErrorCode::EntityTooSmall,
                "MinSizeAllowed",
                self.allowed.min,
            ));
        }
        let mut digests = hasher.finish().await;
        digests.md5 = digests.md5.or(payload.md5).filter(|_| needs_md5);
        content_md5::verify(self.md5, digests.md5)?;
        self.checksum
            .verify(digests.of(algorithm), &payload.trailers)?;
        Ok(ReceivedBody {
            upload,
            digests,
            length: received,
        })
    }

    /// The error for a body that leaves its range, or `IncompleteBody` if it had declared its length.
    fn wrong_length(
        &self,
        outside: S3ErrorCode,
        element: &'static str,
        bound: ByteCount,
    ) -> S3Error {
        match self.length {
            Some(_) => S3ErrorCode::IncompleteBody.into(),
            None => ErrorDetail::Element(element, bound.get().to_string()).on(outside.into()),
        }
    }
}

fn check_length(declared: Option<u64>) -> S3Result<ByteCount> {
    match declared.ok_or(S3ErrorCode::MissingContentLength)? {
        length if length > MAX_BODY_LENGTH => Err(S3ErrorCode::EntityTooLarge.into()),
        length => Ok(ByteCount::new(length)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A body without a length, or longer than one PUT may have, is refused before it is read.
    /// Method: a table around the limit.
    #[test]
    fn lengths_are_bounded() {
        let bound = MAX_BODY_LENGTH;
        for (declared, expected) in [
            (Some(0), Ok(0)),
            (Some(bound), Ok(MAX_BODY_LENGTH)),
            (Some(bound + 1), Err("EntityTooLarge")),
            (Some(u64::MAX), Err("EntityTooLarge")),
            (None, Err("MissingContentLength")),
        ] {
            let told = check_length(declared).map(ByteCount::get);
            let told = told.map_err(|error| error.code().as_str().to_owned());
            assert_eq!(told, expected.map_err(str::to_owned), "{declared:?}");
        }
    }
}
