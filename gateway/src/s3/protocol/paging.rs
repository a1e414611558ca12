//! Pages of listings: their size, and how keys are written in them.

use crate::error_details::invalid_argument;
use crate::query::percent_encode_path;
use crate::xml;
use s3s::S3Result;
use s3s::dto::EncodingType;

/// Entries on a page, unless the client asks for fewer.
pub(crate) const MAX_PAGE_ENTRIES: i32 = 1000;

/// How keys and prefixes are written in a response.
#[derive(Clone, Copy)]
pub(crate) enum KeyEncoding {
    Plain,
    /// With percent-encoding.
    Url,
}

/// The number of entries on a page: what the client asks for, but at most 1000. `argument` is for the error message.
///
/// # Errors
/// The client asks for a negative number.
pub(crate) fn page_limit(asked: Option<i32>, argument: &'static str) -> S3Result<i32> {
    match asked {
        None => Ok(MAX_PAGE_ENTRIES),
        Some(asked) if asked >= 0 => Ok(asked.min(MAX_PAGE_ENTRIES)),
        Some(_) => Err(invalid_argument(
            argument,
            format!("Argument {argument} must be an integer between 0 and 2147483647."),
        )),
    }
}

impl KeyEncoding {
    /// Reads the `encoding-type` of a request.
    pub(crate) fn of(asked: Option<&str>) -> S3Result<Self> {
        match asked {
            None => Ok(Self::Plain),
            Some(EncodingType::URL) => Ok(Self::Url),
            Some(_) => Err(invalid_argument(
                "encoding-type",
                "Invalid Encoding Method specified in Request.",
            )),
        }
    }

    /// What a response says about it.
    pub(crate) fn name(self) -> Option<EncodingType> {
        matches!(self, Self::Url).then(|| EncodingType::from_static(EncodingType::URL))
    }

    /// Writes a key. A space and a `+` are both percent-encoded, because some clients decode `+` as a space and others
    /// do not.
    pub(crate) fn write(self, text: String) -> String {
        if matches!(self, Self::Plain) {
            return xml::mask_control_characters(text);
        }
        percent_encode_path(&text)
    }

    /// Writes the prefix that ListObjects repeats. botocore asks for this encoding and decodes every field except this
    /// one; other SDKs decode it too. So only characters are encoded that a decoder would change or that XML cannot
    /// contain.
    pub(crate) fn write_sparingly(self, text: String) -> String {
        if matches!(self, Self::Plain) {
            return xml::mask_control_characters(text);
        }
        let mut encoded = String::with_capacity(text.len() + 16);
        for c in text.chars() {
            match c {
                '%' | '+' | '\0'..='\x08' | '\x0b'..='\x1f' => {
                    encoded.push_str(&format!("%{:02X}", u32::from(c)));
                }
                _ => encoded.push(c),
            }
        }
        encoded
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::percent_decode;

    /// A client that decodes a key gets the stored one.
    /// Method: a table of difficult keys.
    #[test]
    fn keys_are_percent_encoded() {
        for (raw, encoded) in [
            ("a/b-c_d.e~f", "a/b-c_d.e~f"),
            ("a b+c%2F", "a%20b%2Bc%252F"),
            ("../x//\r\u{0}", "../x//%0D%00"),
            ("ä🗄", "%C3%A4%F0%9F%97%84"),
        ] {
            assert_eq!(KeyEncoding::Url.write(raw.to_owned()), encoded);
        }
    }

    /// A prefix stays the same whether a client decodes it or not, except for characters that XML cannot contain.
    /// Method: a table of prefixes, written and decoded.
    #[test]
    fn prefixes_are_encoded_sparingly() {
        for (raw, encoded) in [
            ("a b/ä\n\t\u{7f}", "a b/ä\n\t\u{7f}"),
            ("a+b%2F", "a%2Bb%252F"),
            ("\r\u{0}\u{b}\u{1f}", "%0D%00%0B%1F"),
        ] {
            let written = KeyEncoding::Url.write_sparingly(raw.to_owned());
            assert_eq!(written, encoded);
            assert_eq!(percent_decode(&written), raw);
        }
    }

    /// A page has 0 to 1000 entries.
    /// Method: a table.
    #[test]
    fn pages_are_bounded() {
        assert_eq!(page_limit(None, "maxKeys").ok(), Some(1000));
        assert_eq!(page_limit(Some(0), "maxKeys").ok(), Some(0));
        assert_eq!(page_limit(Some(7), "maxKeys").ok(), Some(7));
        assert_eq!(page_limit(Some(100_000), "maxKeys").ok(), Some(1000));
        assert!(page_limit(Some(-1), "maxKeys").is_err());
    }
}
