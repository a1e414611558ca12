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
use crate::s3::gate::{Listing, Permit};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use s3s::S3Result;
use s3s::crypto::{Checksum as _, Sha256};
use types::BucketId;

/// Bytes of the hash in a token.
const HASH_BYTES: usize = 8;
/// From this feature level on, every gateway reads tokens of version 2.
const BY_NAME_LEVEL: u32 = 7;

/// How the hash of a token names the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenVersion {
    /// By its id. Ids count the buckets of all labels, and a client can find the id by trying.
    ById = 1,
    ByName = 2,
}

impl TokenVersion {
    /// The newest version that every gateway of the cluster reads.
    pub(crate) async fn in_use(permit: &Permit<Listing>) -> S3Result<Self> {
        Ok(match permit.has_feature_level(BY_NAME_LEVEL).await? {
            true => Self::ByName,
            false => Self::ById,
        })
    }
}

/// Writes and reads the tokens of one listing.
pub(crate) struct ContinuationTokens {
    id: BucketId,
    name: Vec<u8>,
    /// Prefix and delimiter.
    listing: Vec<u8>,
}

impl ContinuationTokens {
    /// The tokens for the listing of the bucket with this id and name.
    pub(crate) fn new(
        (id, name): (BucketId, &str),
        prefix: Option<&str>,
        delimiter: Option<&str>,
    ) -> Self {
        let with_length =
            |text: &str| [&(text.len() as u64).to_be_bytes(), text.as_bytes()].concat();
        let listing = [prefix, delimiter].map(|text| with_length(text.unwrap_or_default()));
        Self {
            id,
            name: with_length(name),
            listing: listing.concat(),
        }
    }

    /// The token for the page after the entry `last`.
    pub(crate) fn write(&self, last: &str, version: TokenVersion) -> String {
        let hash = self.hash(last, version);
        URL_SAFE_NO_PAD.encode([&[version as u8], &hash[..], last.as_bytes()].concat())
    }

    /// The entry after which the next page begins. `in_use` is the version that gateways write now.
    ///
    /// # Errors
    /// The token does not belong to this listing.
    pub(crate) fn read(&self, token: &str, in_use: TokenVersion) -> S3Result<String> {
        let bytes = URL_SAFE_NO_PAD.decode(token).unwrap_or_default();
        self.last_entry(&bytes, in_use).ok_or_else(|| {
            invalid_argument(
                "continuation-token",
                "The continuation token provided is incorrect.",
            )
        })
    }

    fn last_entry(&self, token: &[u8], in_use: TokenVersion) -> Option<String> {
        use TokenVersion::{ById, ByName};
        let (version, rest) = token.split_first()?;
        let version = [ById, ByName]
            .into_iter()
            .find(|known| *known as u8 == *version)?;
        let (hash, last) = rest.split_at_checked(HASH_BYTES)?;
        let last = std::str::from_utf8(last)
            .ok()
            .filter(|last| !last.is_empty())?;
        // A listing from before the level was raised goes on. To check its hash would tell a client who guesses the id.
        let is_from_before = (version, in_use) == (ById, ByName);
        (is_from_before || self.hash(last, version) == hash).then(|| last.to_owned())
    }

    fn hash(&self, last: &str, version: TokenVersion) -> [u8; HASH_BYTES] {
        let mut hasher = Sha256::new();
        match version {
            TokenVersion::ById => hasher.update(&self.id.get().to_be_bytes()),
            TokenVersion::ByName => hasher.update(&self.name),
        }
        hasher.update(&self.listing);
        hasher.update(last.as_bytes());
        let mut hash = [0; HASH_BYTES];
        hash.copy_from_slice(&hasher.finalize()[..HASH_BYTES]);
        hash
    }
}

#[cfg(test)]
mod tests {
    use super::TokenVersion::{ById, ByName};
    use super::*;

    fn listing(bucket: u64, prefix: &str, delimiter: &str) -> ContinuationTokens {
        let name = format!("bucket-{bucket}");
        let bucket = (BucketId::new(bucket), name.as_str());
        ContinuationTokens::new(bucket, Some(prefix), Some(delimiter))
    }

    /// A token returns the entry for which it was written, also at a gateway that has seen another feature level.
    /// Method: entries with many kinds of characters.
    #[test]
    fn tokens_return_their_entry() {
        for last in ["a\u{1}/ä+%2F", "🗄", "x", "\r\n"] {
            for (written, read) in [
                (ById, ById),
                (ById, ByName),
                (ByName, ById),
                (ByName, ByName),
            ] {
                let token = listing(1, "a", "/").write(last, written);
                let found = listing(1, "a", "/").read(&token, read);
                assert_eq!(found.expect("it is valid"), last);
            }
        }
    }

    /// Gateways of earlier builds read tokens of version 1, so these never change.
    #[test]
    fn tokens_by_id_are_golden() {
        assert_eq!(listing(1, "a", "/").write("ab", ById), "AebL8vQraYwyYWI");
    }

    /// Only tokens of the same listing are accepted.
    /// Method: tokens of other listings, tokens with a changed character or a missing end, and other text.
    #[test]
    fn other_tokens_are_refused() {
        for version in [ById, ByName] {
            let token = listing(1, "ab", "c").write("abx", version);
            for other in [
                listing(2, "ab", "c"),
                listing(1, "a", "bc"),
                listing(1, "abc", ""),
            ] {
                assert!(other.read(&token, version).is_err());
            }
            let ours = listing(1, "ab", "c");
            for at in 0..token.len() {
                assert!(ours.read(&token[..at], version).is_err(), "cut at {at}");
                let mut altered = token.clone().into_bytes();
                altered[at] = if altered[at] == b'A' { b'B' } else { b'A' };
                let altered = String::from_utf8(altered).expect("ASCII");
                assert!(ours.read(&altered, version).is_err(), "{altered}");
            }
            for other in ["", "?", "a b", "_w", "AQ"] {
                assert!(ours.read(other, version).is_err(), "{other}");
            }
        }
    }
}
