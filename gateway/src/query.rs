//! Queries of URLs, and percent-encoding.

use percent_encoding::{percent_decode_str, utf8_percent_encode};
use sigv4::{ENCODED, ENCODED_IN_PATHS};

/// The parameters of a query, decoded like a form: a plus is a space. Sorted by name, as signatures need them.
#[derive(Debug, Default)]
pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    /// Reads the part of a URL after the question mark.
    pub(crate) fn parse(query: Option<&str>) -> Self {
        let decode = |text: &str| percent_decode(&text.replace('+', " "));
        let pairs = query.unwrap_or_default().split('&');
        let mut pairs: Vec<_> = pairs
            .filter(|pair| !pair.is_empty())
            .map(|pair| {
                let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
                (decode(name), decode(value))
            })
            .collect();
        pairs.sort_by(|(name, _), (other, _)| name.cmp(other));
        Self(pairs)
    }

    /// All names and values.
    pub(crate) fn pairs(&self) -> &[(String, String)] {
        &self.0
    }

    /// The values of all parameters with this name.
    pub(crate) fn all<'q>(&'q self, name: &str) -> impl Iterator<Item = &'q str> {
        let named = self.0.iter().filter(move |(known, _)| known == name);
        named.map(|(_, value)| value.as_str())
    }

    /// The value of the first parameter with this name.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    /// The value of a parameter that is sent once.
    pub(crate) fn single(&self, name: &str) -> Option<&str> {
        let mut values = self.all(name);
        values.next().filter(|_| values.next().is_none())
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }
}

/// Undoes percent-encoding. Malformed sequences stay as they are.
pub(crate) fn percent_decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Like [`percent_decode`], for bytes that need not be UTF-8.
pub(crate) fn percent_decode_bytes(text: &str) -> Vec<u8> {
    percent_decode_str(text).collect()
}

/// Encodes a text for a query, or for one segment of a path.
pub(crate) fn percent_encode(text: &str) -> String {
    utf8_percent_encode(text, ENCODED).to_string()
}

/// Like [`percent_encode`], but slashes stay.
pub(crate) fn percent_encode_path(text: &str) -> String {
    utf8_percent_encode(text, ENCODED_IN_PATHS).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Text survives its encoding, and malformed sequences survive decoding.
    /// Method: a table of encoded and decoded text.
    #[test]
    fn text_is_encoded_and_decoded() {
        for (text, encoded) in [
            ("a-b_c.d~e", "a-b_c.d~e"),
            ("a/b c", "a%2Fb%20c"),
            ("ä%2F+", "%C3%A4%252F%2B"),
        ] {
            assert_eq!(percent_encode(text), encoded);
            assert_eq!(percent_decode(encoded), text);
        }
        assert_eq!(percent_encode_path("a/b c"), "a/b%20c");
        for malformed in ["%", "%4", "%zz", "100%"] {
            assert_eq!(percent_decode(malformed), malformed);
        }
        assert_eq!(percent_decode_bytes("%ff"), [0xff]);
    }
}
