//! Reads a form: its fields up to the file, and then the file as a stream.

use super::parts::{FileBody, MAX_HEAD_BYTES, PartNames, PartReader, malformed};
use crate::http::upload_body::UploadBody;
use http::{HeaderMap, header};
use s3s::{Body, S3ErrorCode, S3Result, s3_error};

/// Stands for the name of the file, in any field.
const FILE_NAME: &str = "${filename}";

/// The fields of a form before its file. Later ones have no meaning, as on S3.
#[derive(Debug, Default)]
pub(super) struct Form {
    /// Names in lower case, and values in which the name of the file is filled in.
    fields: Vec<(String, String)>,
}

impl Form {
    /// Reads a form up to its file.
    ///
    /// # Errors
    /// The form is malformed or has no file, its fields are too long, or one of them is repeated.
    pub(super) async fn read(boundary: &str, body: UploadBody) -> S3Result<(Self, FileBody)> {
        let mut parts = PartReader::open(boundary, Body::http_body(body)).await?;
        let mut fields = Vec::new();
        while let Some(PartNames { name, file_name }) = parts.next_part().await? {
            if name == "file" {
                let fields = fill_in(fields, &base_name(&file_name))?;
                return Ok((Self { fields }, parts.into_file()));
            }
            let value = parts.text().await?;
            // The policy and the upload must not look at different ones.
            if fields.iter().any(|(known, _)| *known == name) {
                return Err(s3_error!(
                    InvalidArgument,
                    "POST requires that each field is sent once."
                ));
            }
            fields.push((name, value));
        }
        Err(s3_error!(
            IncorrectNumberOfFilesInPostRequest,
            "POST requires exactly one file upload per request."
        ))
    }

    /// The value of a field. `name` is in lower case.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let mut fields = self.fields();
        fields.find_map(|(known, value)| (known == name).then_some(value))
    }

    /// All fields. Their names are in lower case.
    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        let fields = self.fields.iter();
        fields.map(|(name, value)| (name.as_str(), value.as_str()))
    }

    #[cfg(test)]
    pub(super) fn of(fields: &[(&str, &str)]) -> Self {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let fields = fields.iter().map(owned).collect();
        Self { fields }
    }
}

/// The boundary between the parts of a form.
///
/// # Errors
/// The header `Content-Type` has none, or a malformed one.
pub(super) fn boundary(headers: &HeaderMap) -> S3Result<&str> {
    let kind = headers.get(header::CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let parameters = kind.split(';').skip(1);
    let mut parameters = parameters.filter_map(|parameter| parameter.split_once('='));
    let found = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("boundary"));
    let (_, text) = found.ok_or_else(malformed)?;
    let text = text.trim().trim_matches('"');
    // RFC 2046, section 5.1.1.
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "'()+_,-./:=? ".contains(c);
    let is_valid =
        (1..=70).contains(&text.len()) && text.chars().all(is_allowed) && !text.ends_with(' ');
    is_valid.then_some(text).ok_or_else(malformed)
}

/// Replaces [`FILE_NAME`] in all fields. The signed text and the signature stay as they are.
fn fill_in(mut fields: Vec<(String, String)>, file: &str) -> S3Result<Vec<(String, String)>> {
    let mut added = 0;
    for (name, value) in &mut fields {
        if matches!(name.as_str(), "policy" | "signature" | "x-amz-signature") {
            continue;
        }
        added += value.matches(FILE_NAME).count() * file.len();
        // Otherwise a long name in many places would fill the memory.
        if added > MAX_HEAD_BYTES {
            return Err(S3ErrorCode::MaxPostPreDataLengthExceededError.into());
        }
        if value.contains(FILE_NAME) {
            *value = value.replace(FILE_NAME, file);
        }
    }
    Ok(fields)
}

/// The name of a file without its path: some browsers send both.
fn base_name(file: &str) -> String {
    // Browsers and curl write a quote in a name so.
    let name = file.replace("\\\"", "\"");
    let last = name.rsplit(['/', '\\']).next();
    last.unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of a path in the name of a file, only the last part counts.
    /// Method: names as browsers and programs send them.
    #[test]
    fn files_have_no_path() {
        for (sent, name) in [
            ("a.txt", "a.txt"),
            ("", ""),
            (r"C:\Program Files\directory1\file.txt", "file.txt"),
            ("/etc/passwd", "passwd"),
            ("../../a", "a"),
            ("dir/", ""),
            (r#"a\"b.txt"#, r#"a"b.txt"#),
            ("ä b.txt", "ä b.txt"),
        ] {
            assert_eq!(base_name(sent), name, "{sent}");
        }
    }

    /// The name of the file is filled in wherever a field names it, but not in what was signed.
    /// Method: a table of fields; a name that would become too long.
    #[test]
    fn names_are_filled_in() {
        let fill = |name: &str, value: &str, file: &str| {
            let filled = fill_in(vec![(name.to_owned(), value.to_owned())], file);
            filled.map(|mut fields| fields.remove(0).1)
        };
        for (name, value, filled) in [
            ("key", "u/${filename}", "u/a.txt"),
            ("key", "${filename}${filename}", "a.txta.txt"),
            ("key", "$filename", "$filename"),
            ("x-amz-meta-name", "${filename}", "a.txt"),
            ("policy", "${filename}", "${filename}"),
        ] {
            assert_eq!(fill(name, value, "a.txt").expect("short"), filled);
        }
        let long = "x".repeat(1 << 10);
        assert!(fill("key", &FILE_NAME.repeat(20), &long).is_ok());
        assert!(fill("key", &FILE_NAME.repeat(21), &long).is_err());
    }

    /// The boundary is found among the parameters of the content type.
    /// Method: a table of headers.
    #[test]
    fn boundaries_are_found() {
        for (kind, found) in [
            ("multipart/form-data; boundary=abc", Some("abc")),
            ("multipart/form-data;boundary=\"a b:c\"", Some("a b:c")),
            (
                "multipart/form-data; charset=utf-8; Boundary=----x",
                Some("----x"),
            ),
            ("multipart/form-data", None),
            ("multipart/form-data; boundary=", None),
            ("multipart/form-data; boundary=a\"b", None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::CONTENT_TYPE, kind.parse().expect("a header"));
            assert_eq!(boundary(&headers).ok(), found, "{kind}");
        }
    }
}
