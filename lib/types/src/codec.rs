//! How structured values are stored and sent: one version byte, then MessagePack with field names.
//!
//! Because of the field names, a build that knows further fields (`#[serde(default)]`) can read a value, and so can one
//! that does not know them. The version byte is for changes that names cannot express.

mod compact;
mod decoder;

pub use compact::compact;
use decoder::Decoder;
pub use decoder::Malformed;
use serde::{Serialize, de::DeserializeOwned};

/// Every name is written out.
pub const VERSION: u8 = 1;
/// What [`compact()`] returns.
const COMPACT: u8 = 2;
/// Most rows fit, so their buffer never grows.
const USUAL_BYTES: usize = 128;

/// Why bytes could not be decoded.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// There are no bytes, not even a version.
    #[error("the encoding is empty")]
    Empty,
    /// A later build wrote them.
    #[error("encoding version {0} is not known to this build (it knows {VERSION} and {COMPACT})")]
    Version(u8),
    /// They are not MessagePack of this type.
    #[error("malformed encoding")]
    Malformed(#[from] Malformed),
}

/// Whether a value is its type's default. For `skip_serializing_if` on a field that was added later: values that do not
/// use the field are encoded as before.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Encodes a value.
///
/// # Panics
/// When the type cannot be serialised at all. Its golden test would have failed then.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(USUAL_BYTES);
    append(&mut bytes, value);
    // Callers keep the bytes, so a short value gets no more spare room than a long one.
    bytes.shrink_to(2 * bytes.len());
    bytes
}

/// Appends what [`encode`] returns.
///
/// # Panics
/// As [`encode`] does.
pub fn append<T: Serialize>(bytes: &mut Vec<u8>, value: &T) {
    bytes.push(VERSION);
    rmp_serde::encode::write_named(bytes, value).expect("the type serialises");
}

/// Decodes a value that [`encode`] wrote.
///
/// # Errors
/// When the bytes have another version, or are no such value.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    Ok(T::deserialize(&mut decoder(bytes)?)?)
}

fn decoder(bytes: &[u8]) -> Result<Decoder<'_>, DecodeError> {
    match bytes.split_first() {
        None => Err(DecodeError::Empty),
        Some((&VERSION, body)) => Ok(Decoder::new(body, &[])),
        Some((&COMPACT, body)) => Ok(Decoder::new(body, &compact::NAMES)),
        Some((&version, _)) => Err(DecodeError::Version(version)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_encoding_has_little_spare_room() {
        for length in [0, 20, 100, 1000] {
            let bytes = encode(&"x".repeat(length));
            assert!(bytes.capacity() <= 2 * bytes.len(), "{length}");
        }
    }
}
