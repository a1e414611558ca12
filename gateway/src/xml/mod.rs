//! Checks the XML that s3s reads ([`parse`]), and corrects the XML that it writes.
//!
//! XML cannot contain most control characters, and a parser reads a carriage return as a line feed, which would change
//! a key. S3 sends them as character references, such as `&#13;`. s3s can write neither: it passes a control
//! character on, and escapes the ampersand of a reference. So each control character is *masked* by a random token before
//! s3s writes the document, and *unmasked* as a reference in the finished document.

pub(crate) mod documents;
mod read;
mod schema;

pub(crate) use read::parse;

use bytes::Bytes;
use std::sync::LazyLock;

/// Masks a control character, together with its code in two hexadecimal digits.
static TOKEN: LazyLock<String> = LazyLock::new(|| {
    let mut token = [0; 16];
    getrandom::fill(&mut token).expect("the system has randomness");
    hex::encode(token)
});

/// Prepares text for a document that s3s writes. [`unmask_control_characters`] must follow.
pub(crate) fn mask_control_characters(text: String) -> String {
    let is_control = |c: char| c < ' ' && c != '\t' && c != '\n';
    if !text.contains(is_control) {
        return text;
    }
    let mut masked = String::with_capacity(text.len() + 64);
    for c in text.chars() {
        if is_control(c) {
            masked.push_str(&TOKEN);
            masked.push_str(&format!("{:02x}", u32::from(c)));
        } else {
            masked.push(c);
        }
    }
    masked
}

/// Writes the masked characters of a finished document as character references.
pub(crate) fn unmask_control_characters(document: Bytes) -> Bytes {
    let Ok(text) = std::str::from_utf8(&document) else {
        return document;
    };
    let mut pieces = text.split(TOKEN.as_str());
    let first = pieces.next().unwrap_or_default();
    if first.len() == text.len() {
        return document;
    }
    let mut unmasked = String::from(first);
    for piece in pieces {
        let (code, rest) = piece.split_at(2);
        unmasked.push_str("&#x");
        unmasked.push_str(code);
        unmasked.push(';');
        unmasked.push_str(rest);
    }
    unmasked.into()
}

/// An element with text. [`unmask_control_characters`] must follow.
pub(crate) fn element(name: &str, text: &str) -> String {
    let text = mask_control_characters(escape(text));
    format!("<{name}>{text}</{name}>")
}

/// Text as it stands in an element.
pub(crate) fn escape(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Control characters of a key reach the client unchanged.
    /// Method: mask each text, check that s3s would accept it, and unmask it.
    #[test]
    fn controls_become_references() {
        for (raw, escaped) in [
            ("", ""),
            ("a b\n\tä", "a b\n\tä"),
            ("\r", "&#x0d;"),
            ("a\r\nb", "a&#x0d;\nb"),
            ("\u{1}ä\u{1f}\u{0}", "&#x01;ä&#x1f;&#x00;"),
        ] {
            let masked = mask_control_characters(raw.to_owned());
            assert!(!masked.contains(|c: char| c < ' ' && c != '\t' && c != '\n'));
            assert_eq!(
                unmask_control_characters(masked.into()),
                Bytes::from(escaped)
            );
        }
    }
}
