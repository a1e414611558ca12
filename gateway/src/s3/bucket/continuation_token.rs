//! Continuation tokens: where the next page of a listing begins.
//!
//! ```text
//! base64url( version | the first 8 bytes of SHA-256 over bucket, prefix, delimiter and the last entry | last entry )
//! ```
//!
//! Gateways store nothing for a token, so any of them can continue a listing. A token is valid for one bucket, prefix
//! and delimiter. With others, or if it was changed, it is refused instead of returning a wrong page. It protects no
//! secret: a client that may list a bucket may begin anywhere.

use crate::error_details::invalid_argument;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use s3s::S3Result;
use s3s::crypto::{Checksum as _, Sha256};

/// The first byte of a token.
const VERSION: u8 = 2;
/// Bytes of the hash in a token.
const HASH_BYTES: usize = 8;

/// Writes and reads the tokens of one listing.
pub(crate) struct ContinuationTokens {
    /// Bucket, prefix and delimiter.
    listing: Vec<u8>,
}

impl ContinuationTokens {
    /// `bucket` is a name. An id would tell a client how many buckets were made at other labels.
    pub(crate) fn new(bucket: &str, prefix: Option<&str>, delimiter: Option<&str>) -> Self {
        let with_length =
            |text: &str| [&(text.len() as u64).to_be_bytes(), text.as_bytes()].concat();
        let parts = [Some(bucket), prefix, delimiter];
        let listing = parts.map(|text| with_length(text.unwrap_or_default()));
        Self {
            listing: listing.concat(),
        }
    }

    /// The token for the page after the entry `last`.
    pub(crate) fn write(&self, last: &str) -> String {
        let hash = self.hash(last);
        URL_SAFE_NO_PAD.encode([&[VERSION], &hash[..], last.as_bytes()].concat())
    }

    /// The entry after which the next page begins.
    ///
    /// # Errors
    /// The token does not belong to this listing.
    pub(crate) fn read(&self, token: &str) -> S3Result<String> {
        let bytes = URL_SAFE_NO_PAD.decode(token).unwrap_or_default();
        self.last_entry(&bytes).ok_or_else(|| {
            invalid_argument(
                "continuation-token",
                "The continuation token provided is incorrect.",
            )
        })
    }

    fn last_entry(&self, token: &[u8]) -> Option<String> {
        let (version, rest) = token.split_first()?;
        let (hash, last) = rest.split_at_checked(HASH_BYTES)?;
        let last = std::str::from_utf8(last)
            .ok()
            .filter(|last| !last.is_empty())?;
        (*version == VERSION && self.hash(last) == hash).then(|| last.to_owned())
    }

    fn hash(&self, last: &str) -> [u8; HASH_BYTES] {
        let mut hasher = Sha256::new();
        hasher.update(&self.listing);
        hasher.update(last.as_bytes());
        let mut hash = [0; HASH_BYTES];
        hash.copy_from_slice(&hasher.finalize()[..HASH_BYTES]);
        hash
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(bucket: u64, prefix: &str, delimiter: &str) -> ContinuationTokens {
        ContinuationTokens::new(&format!("bucket-{bucket}"), Some(prefix), Some(delimiter))
    }

    /// A token returns the entry for which it was written, also at another gateway.
    /// Method: entries with many kinds of characters.
    #[test]
    fn tokens_return_their_entry() {
        for last in ["a\u{1}/ä+%2F", "🗄", "x", "\r\n"] {
            let token = listing(1, "a", "/").write(last);
            let found = listing(1, "a", "/").read(&token);
            assert_eq!(found.expect("it is valid"), last);
        }
    }

    /// During an upgrade, gateways of two releases continue each other's listings.
    #[test]
    fn tokens_are_golden() {
        assert_eq!(listing(1, "a", "/").write("ab"), "Au0ErdO58xnEYWI");
    }

    /// Only tokens of the same listing are accepted.
    /// Method: tokens of other listings, tokens with a changed character or a missing end, and other text.
    #[test]
    fn other_tokens_are_refused() {
        let token = listing(1, "ab", "c").write("abx");
        for other in [
            listing(2, "ab", "c"),
            listing(1, "a", "bc"),
            listing(1, "abc", ""),
        ] {
            assert!(other.read(&token).is_err());
        }
        let ours = listing(1, "ab", "c");
        for at in 0..token.len() {
            assert!(ours.read(&token[..at]).is_err(), "cut at {at}");
            let mut altered = token.clone().into_bytes();
            altered[at] = if altered[at] == b'A' { b'B' } else { b'A' };
            let altered = String::from_utf8(altered).expect("ASCII");
            assert!(ours.read(&altered).is_err(), "{altered}");
        }
        for other in ["", "?", "a b", "_w", "AQ"] {
            assert!(ours.read(other).is_err(), "{other}");
        }
    }
}
