//! Turns the fields of a form into the headers of a PUT.
//!
//! Each field that describes the object becomes the header that says the same in a PUT. Fields without a meaning on S3
//! are left out, and other `x-amz-*` fields are refused: a field such as `x-amz-copy-source` would make another
//! operation out of the upload.

use super::fields::Form;
use super::signature::missing_field;
use crate::s3::protocol::tags;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use s3s::{S3Result, s3_error};

/// Headers of the request that also hold for the PUT. The others, such as `Cache-Control`, describe the form.
const KEPT_HEADERS: [HeaderName; 6] = [
    header::HOST,
    header::IF_MATCH,
    header::IF_NONE_MATCH,
    header::ORIGIN,
    header::REFERER,
    header::USER_AGENT,
];
/// Fields that are headers of the same name, beside those in [`OBJECT_PREFIXES`].
const OBJECT_FIELDS: [&str; 13] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-md5",
    "content-type",
    "expires",
    "x-amz-acl",
    "x-amz-sdk-checksum-algorithm",
    "x-amz-security-token",
    "x-amz-storage-class",
    "x-amz-tagging",
    "x-amz-website-redirect-location",
];
/// Names of such fields begin so.
const OBJECT_PREFIXES: [&str; 5] = [
    "x-amz-checksum-",
    "x-amz-grant-",
    "x-amz-meta-",
    "x-amz-object-lock-",
    "x-amz-server-side-encryption",
];
const SIGNATURE_FIELDS: [&str; 4] = [
    "x-amz-algorithm",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-signature",
];

/// The key of the object.
pub(super) fn key(form: &Form) -> S3Result<&str> {
    let key = form.get("key").ok_or_else(|| missing_field("key"))?;
    if key.is_empty() {
        return Err(s3_error!(
            InvalidArgument,
            "User key must have a length greater than 0."
        ));
    }
    Ok(key)
}

/// The headers of the PUT that stores the file of a form. `sent` are those of the POST.
///
/// # Errors
/// The form has a field that is not implemented or cannot be a header.
pub(super) fn put_headers(sent: &HeaderMap, form: &Form) -> S3Result<HeaderMap> {
    let mut headers = headers(form)?;
    for name in KEPT_HEADERS {
        for value in sent.get_all(&name) {
            headers.append(&name, value.clone());
        }
    }
    if let Some(name) = unknown_header(sent) {
        return Err(s3_error!(
            InvalidRequest,
            "The header {name} has no effect on a form: send it as a field."
        ));
    }
    Ok(headers)
}

/// The headers that describe the object.
fn headers(form: &Form) -> S3Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    for (field, value) in form.fields() {
        let is_metadata = field.starts_with("x-amz-meta-");
        // A browser also sends the inputs that nobody filled in.
        if value.is_empty() && !is_metadata {
            continue;
        }
        let tags;
        let (name, value) = match field {
            "acl" => ("x-amz-acl", value),
            "tagging" => {
                tags = tags::document_to_header(value)?;
                ("x-amz-tagging", tags.as_str())
            }
            _ if OBJECT_FIELDS.contains(&field)
                || OBJECT_PREFIXES.iter().any(|begin| field.starts_with(begin)) =>
            {
                (field, value)
            }
            _ if field.starts_with("x-amz-") && !SIGNATURE_FIELDS.contains(&field) => {
                return Err(s3_error!(
                    NotImplemented,
                    "The field {field} asks for something that is not implemented."
                ));
            }
            _ => continue,
        };
        let value = HeaderValue::from_bytes(value.trim_ascii().as_bytes()).ok();
        let header = HeaderName::from_bytes(name.as_bytes()).ok().zip(value);
        let Some((name, value)) = header else {
            return Err(s3_error!(
                InvalidArgument,
                "The field {field} has characters that a header cannot have."
            ));
        };
        if headers.insert(name, value).is_some() {
            return Err(s3_error!(
                InvalidArgument,
                "The form has two fields for one header."
            ));
        }
    }
    Ok(headers)
}

/// A header of the POST that would have an effect on a PUT.
fn unknown_header(headers: &HeaderMap) -> Option<&HeaderName> {
    let mut names = headers.keys();
    names.find(|name| name.as_str().starts_with("x-amz-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each field becomes the header that says the same in a PUT, or is refused if it would do something else.
    /// Method: a table of fields.
    #[test]
    fn fields_become_headers() {
        for (field, value, expected) in [
            ("acl", "private", Ok(Some(("x-amz-acl", "private")))),
            ("content-type", "a/b", Ok(Some(("content-type", "a/b")))),
            ("x-amz-meta-a", "ä ", Ok(Some(("x-amz-meta-a", "ä")))),
            ("x-amz-meta-a", "", Ok(Some(("x-amz-meta-a", "")))),
            ("content-type", "", Ok(None)),
            ("x-amz-date", "x", Ok(None)),
            ("x-ignore-a", "x", Ok(None)),
            ("submit", "x", Ok(None)),
            ("host", "x", Ok(None)),
            ("content-length", "5", Ok(None)),
            ("x-amz-copy-source", "/b/k", Err("NotImplemented")),
            ("x-amz-content-sha256", "x", Err("NotImplemented")),
            ("x-amz-meta-a", "x\r\nb: c", Err("InvalidArgument")),
            ("x-amz-meta-a b", "x", Err("InvalidArgument")),
            (
                "tagging",
                "<Tagging><TagSet><Tag><Key>a b</Key><Value>=</Value></Tag></TagSet></Tagging>",
                Ok(Some(("x-amz-tagging", "a%20b=%3D"))),
            ),
            ("tagging", "a=b", Err("MalformedXML")),
        ] {
            let headers = headers(&Form::of(&[(field, value)]));
            let made = headers.as_ref().map(|headers| {
                let mut all = headers.iter();
                let first = all.next().map(|(name, value)| {
                    let value = std::str::from_utf8(value.as_bytes()).expect("text");
                    (name.as_str(), value)
                });
                assert!(all.next().is_none());
                first
            });
            let made = made.map_err(|error| error.code().as_str());
            assert_eq!(made, expected, "{field}: {value}");
        }
    }
}
