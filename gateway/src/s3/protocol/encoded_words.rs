//! The encoded words of RFC 2047, such as `=?UTF-8?B?w6Q=?=`. They carry user metadata that is not ASCII in headers.

use base64::prelude::{BASE64_STANDARD, Engine};
use std::borrow::Cow;

/// A word has at most 75 characters. That leaves 60 for base64.
const BYTES_IN_WORD: usize = 45;

/// Encodes a text, unless it is printable ASCII.
pub(super) fn encode(mut text: &str) -> Cow<'_, str> {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return text.into();
    }
    let mut words = Vec::new();
    while !text.is_empty() {
        let (word, rest) = text.split_at(text.floor_char_boundary(BYTES_IN_WORD));
        words.push(format!("=?UTF-8?B?{}?=", BASE64_STANDARD.encode(word)));
        text = rest;
    }
    words.join(" ").into()
}

/// Decodes a value that begins and ends with an encoded word. Other values stay as they are.
///
/// `None`: a word is malformed, or its bytes are not UTF-8. The character set that it names is ignored.
pub(super) fn decode(value: &str) -> Option<String> {
    let value = value.trim();
    if !is_word(value) {
        return Some(value.to_owned());
    }
    let tokens = || value.split_whitespace();
    // Some clients leave spaces in a single word.
    if tokens().filter(|token| is_word(token)).count() < 2 {
        return decode_word(value);
    }
    let (mut text, mut follows_word) = (String::new(), true);
    for token in tokens() {
        // Only the space between two encoded words is dropped.
        if !(text.is_empty() || follows_word && is_word(token)) {
            text.push(' ');
        }
        follows_word = is_word(token);
        match follows_word {
            true => text += &decode_word(token)?,
            false => text += token,
        }
    }
    Some(text)
}

fn is_word(text: &str) -> bool {
    text.starts_with("=?") && text.ends_with("?=")
}

fn decode_word(word: &str) -> Option<String> {
    let (_, rest) = word.get(2..word.len() - 2)?.split_once('?')?;
    let bytes = match rest.split_once('?')? {
        ("B" | "b", text) => BASE64_STANDARD.decode(text).ok()?,
        ("Q" | "q", text) if text.is_ascii() => {
            let text = text.replace('_', " ");
            let mut runs = text.split('=');
            let mut bytes = Vec::from(runs.next()?);
            for run in runs {
                let (code, plain) = run.split_at_checked(2)?;
                bytes.extend(hex::decode(code).ok()?);
                bytes.extend(plain.bytes());
            }
            bytes
        }
        _ => return None,
    };
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both encodings are read, and malformed words are refused.
    #[test]
    fn words_are_decoded() {
        for (value, expected) in [
            ("a =?UTF-8?B?w6Q=?=", Some("a =?UTF-8?B?w6Q=?=")),
            ("=?utf-8?q?=C3=a4_b c=5F?=", Some("ä b c_")),
            ("=?UTF-8?B?w6Q=?= \t=?US-ASCII?Q?b?=", Some("äb")),
            ("=?UTF-8?Q?a?= and =?UTF-8?Q?b?=", Some("a and b")),
            ("=?=", None),
            ("=?UTF-8?X?a?=", None),
            ("=?UTF-8?B?w6Q?=", None),
            ("=?UTF-8?Q?=4?=", None),
            ("=?UTF-8?Q?=E4?=", None),
        ] {
            assert_eq!(decode(value).as_deref(), expected, "{value}");
        }
    }

    /// A text of any length survives, in words that are short enough and split no character.
    #[test]
    fn long_texts_become_several_words() {
        for length in 0..100 {
            let text = "a".repeat(length) + "𝄞\r\nä";
            let words = encode(&text);
            assert!(words.split(' ').all(|word| word.len() <= 75), "{words}");
            assert_eq!(decode(&words).as_ref(), Some(&text));
        }
    }
}
