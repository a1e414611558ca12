//! The headers of an object at another store, as a PUT sends them to the cluster.
//!
//! Stores return whatever bytes an uploader has put into a header. The cluster accepts only ASCII, as HTTP asks. So other
//! characters are written in the encoding that HTTP has for that header.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{HeaderMap, HeaderValue};
use types::encryption::{CLUSTER_KEY, key_name};

pub(crate) type Headers = Vec<(String, String)>;

pub(crate) const NAMED_KEY: &str = "x-amz-server-side-encryption-aws-kms-key-id";

/// What an object keeps beside `x-amz-meta-*`.
const CONTENT_HEADERS: [&str; 7] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
    "x-amz-website-redirect-location",
];
/// What is encoded in the value of a parameter such as `filename*` (RFC 8187).
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// The content headers and the metadata.
pub(crate) fn kept(headers: &HeaderMap) -> Headers {
    let mut kept = Vec::new();
    for name in headers.keys() {
        let is_metadata = name.as_str().starts_with("x-amz-meta-");
        if !is_metadata && !CONTENT_HEADERS.contains(&name.as_str()) {
            continue;
        }
        let values = headers.get_all(name).iter().map(HeaderValue::as_bytes);
        // Bytes that are not UTF-8 are Latin-1, as HTTP once had it.
        let latin = |bytes: Vec<u8>| bytes.into_iter().map(char::from).collect();
        let value = String::from_utf8(values.collect::<Vec<_>>().join(&b','))
            .unwrap_or_else(|error| latin(error.into_bytes()));
        let value = match name.as_str() {
            _ if value.is_ascii() => value,
            _ if is_metadata => format!("=?UTF-8?B?{}?=", STANDARD.encode(value)),
            "content-disposition" | "content-type" => encode_parameters(&value),
            _ => percent_encode(&value),
        };
        kept.push((name.to_string(), value));
    }
    kept
}

/// The headers that give a new object the same named key. Empty if the object has none that protects it.
pub(crate) fn named_key(headers: &HeaderMap) -> Headers {
    let text = |name: &str| {
        Some((
            name.to_owned(),
            headers.get(name)?.to_str().ok()?.to_owned(),
        ))
    };
    if !text(NAMED_KEY).is_some_and(|(_, key)| can_be_disabled(&key)) {
        return Vec::new();
    }
    let names = headers.keys().map(|name| name.as_str());
    let names = names.filter(|name| name.starts_with("x-amz-server-side-encryption"));
    names.filter_map(text).collect()
}

pub(crate) fn can_be_disabled(key: &str) -> bool {
    key_name(key).is_some_and(|name| name != CLUSTER_KEY)
}

/// Whether the cluster will return one of these headers in another spelling. It decodes metadata again.
pub(super) fn are_respelled(headers: &HeaderMap) -> bool {
    let mut values = CONTENT_HEADERS
        .iter()
        .flat_map(|name| headers.get_all(*name));
    values.any(|value| !value.as_bytes().is_ascii())
}

/// `filename="März"` becomes `filename="M_rz"; filename*=UTF-8''M%C3%A4rz`. Browsers prefer the second one.
fn encode_parameters(value: &str) -> String {
    let parts = split_parameters(value);
    let has = |name: &str| {
        let mut parameters = parts.iter().filter_map(|part| part.split_once('='));
        parameters.any(|(other, _)| other.trim().eq_ignore_ascii_case(name))
    };
    let encode = |part: &&str| match part.split_once('=') {
        _ if part.is_ascii() => (*part).to_owned(),
        Some((name, text)) if name.is_ascii() && !name.trim_end().ends_with('*') => {
            let (name, text) = (name.trim_end(), unquote(text.trim()));
            let plain = text.replace(|c: char| !c.is_ascii() || c == '"' || c == '\\', "_");
            let encoded = utf8_percent_encode(&text, ENCODED);
            match has(&format!("{name}*")) {
                true => format!("{name}=\"{plain}\""),
                false => format!("{name}=\"{plain}\"; {name}*=UTF-8''{encoded}"),
            }
        }
        _ => percent_encode(part),
    };
    parts.iter().map(encode).collect::<Vec<_>>().join("; ")
}

/// Splits at the semicolons outside quotes.
fn split_parameters(value: &str) -> Vec<&str> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let parts = value.split(|c| {
        is_quoted ^= c == '"' && !is_escaped;
        is_escaped = is_quoted && c == '\\' && !is_escaped;
        c == ';' && !is_quoted
    });
    parts.map(str::trim_ascii).collect()
}

fn unquote(text: &str) -> String {
    let Some(inner) = text.strip_prefix('"').and_then(|it| it.strip_suffix('"')) else {
        return text.to_owned();
    };
    let mut chars = inner.chars();
    let next = || match chars.next()? {
        '\\' => chars.next(),
        c => Some(c),
    };
    std::iter::from_fn(next).collect()
}

fn percent_encode(text: &str) -> String {
    utf8_percent_encode(text, CONTROLS).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each header arrives in ASCII, with its meaning.
    /// Method: a table of values in UTF-8 and Latin-1.
    #[test]
    fn headers_become_ascii() {
        let disposition = "content-disposition";
        for (name, sent, expected) in [
            (disposition, &b"inline;filename=a"[..], "inline;filename=a"),
            (
                disposition,
                r#"attachment;filename="ä;\"b\".txt"; size=1"#.as_bytes(),
                r#"attachment; filename="_;_b_.txt"; filename*=UTF-8''%C3%A4%3B%22b%22.txt; size=1"#,
            ),
            (
                disposition,
                b"inline; filename=M\xe4rz",
                r#"inline; filename="M_rz"; filename*=UTF-8''M%C3%A4rz"#,
            ),
            (
                disposition,
                "inline; filename=ä; FILENAME*=UTF-8''ö".as_bytes(),
                r#"inline; filename="_"; FILENAME*=UTF-8''%C3%B6"#,
            ),
            (
                "x-amz-website-redirect-location",
                "/ä?a=%20".as_bytes(),
                "/%C3%A4?a=%20",
            ),
            (
                "x-amz-meta-month",
                "März".as_bytes(),
                "=?UTF-8?B?TcOkcno=?=",
            ),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(name, HeaderValue::from_bytes(sent).unwrap());
            headers.insert("server", HeaderValue::from_static("other"));
            assert_eq!(kept(&headers), [(name.to_owned(), expected.to_owned())]);
        }
    }
}
