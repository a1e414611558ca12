//! Names for the parts of keys that no file system can show as they are. This module does no I/O.
//!
//! An *odd* part gets a substitute: its beginning, `%%`, and 32 hexadecimal digits of its SHA-256. A part that looks like
//! a substitute is odd too, so two parts never get the same name.

use sha2::{Digest, Sha256};

/// `NAME_MAX` of Linux.
const MAX_NAME_BYTES: usize = 255;
const KEPT_BYTES: usize = 200;
const MARK: &str = "%%";
const DIGITS: usize = 32;

/// Whether a part is odd by itself. A file is also odd if a folder beside it has its name.
pub(super) fn is_odd(part: &str) -> bool {
    matches!(part, "" | "." | "..")
        || part.len() > MAX_NAME_BYTES
        || part.contains('\0')
        || is_substitute(part)
}

pub(super) fn is_substitute(name: &str) -> bool {
    let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let digits = name.rsplit_once(MARK).map_or("", |(_, digits)| digits);
    digits.len() == DIGITS && digits.bytes().all(is_digit)
}

/// The digest of a folder includes its slash.
pub(super) fn substitute(part: &str, is_folder: bool) -> String {
    let kept = part.split('\0').next().unwrap_or_default();
    let kept = &kept[..kept.floor_char_boundary(KEPT_BYTES)];
    let slash = if is_folder { "/" } else { "" };
    let digest = Sha256::new()
        .chain_update(part)
        .chain_update(slash)
        .finalize();
    format!("{kept}{MARK}{}", hex::encode(&digest[..DIGITS / 2]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Substitutes are as the manual says, so paths stay valid from one release to the next.
    /// Method: the digests are those of `printf a | sha256sum` and `printf ../ | sha256sum`.
    #[test]
    fn substitutes_follow_the_stated_rule() {
        assert_eq!(
            substitute("a", false),
            "a%%ca978112ca1bbdcafac231b39a23dc4d"
        );
        assert_eq!(
            substitute("..", true),
            "..%%fa08499e14d0113ba6794623f1badedc"
        );
        let long = substitute(&format!("x{}", "ä".repeat(300)), false);
        assert_eq!(long.len(), 199 + 2 + 32);
        assert!(is_odd(&long));
        for plain in ["100%", "a%%b", "...", " ", "a\nb", &"x".repeat(255)] {
            assert!(!is_odd(plain), "{plain}");
        }
    }
}
