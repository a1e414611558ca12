//! Reads a form: its fields up to the file, and then the file as a stream.

use crate::http::upload_body::UploadBody;
use crate::s3::protocol::error::body_error;
use bytes::Bytes;
use futures::Stream;
use http::{HeaderMap, header};
use http_body::{Body, Frame};
use s3s::{S3Error, S3ErrorCode, S3Result, StdError, s3_error};
use s3s_multipart::{
    Boundary, Error as FormError, Multipart, PartDataStream, parse_content_disposition,
};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

/// What may come before the content of the file, as on S3.
const MAX_HEAD_BYTES: usize = 20 << 10;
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
    pub(super) async fn read(boundary: &Boundary, body: UploadBody) -> S3Result<(Self, FileBody)> {
        let left = Arc::new(AtomicUsize::new(MAX_HEAD_BYTES));
        let body = FormBody {
            body,
            left: Arc::clone(&left),
        };
        let mut parts = Multipart::new(body, boundary, MAX_HEAD_BYTES);
        let mut fields = Vec::new();
        while let Some(mut part) = parts.next_part().await.map_err(form_error)? {
            let mut named = None;
            while let Some(header) = part.next_header().await.map_err(form_error)? {
                if header.name.eq_ignore_ascii_case("content-disposition") {
                    let found = parse_content_disposition(header.value);
                    named = found.and_then(|found| {
                        let file = found.file_name.unwrap_or_default();
                        Some((text(found.name?)?.to_ascii_lowercase(), text(file)?))
                    });
                }
            }
            let (name, file_name) = named.ok_or_else(malformed)?;
            if name == "file" {
                let file = part.take_data_stream().map_err(form_error)?;
                if file.multipart_consumed() > MAX_HEAD_BYTES as u64 {
                    return Err(S3ErrorCode::MaxPostPreDataLengthExceededError.into());
                }
                left.store(usize::MAX, Ordering::Relaxed);
                let fields = fill_in(fields, &base_name(&file_name))?;
                return Ok((Self { fields }, FileBody(file)));
            }
            let mut value = Vec::new();
            while let Some(piece) = part.next_data().await.map_err(form_error)? {
                value.extend_from_slice(&piece);
            }
            let value = text(&value).ok_or_else(malformed)?;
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
pub(super) fn boundary(headers: &HeaderMap) -> S3Result<Boundary> {
    let kind = headers.get(header::CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let parameters = kind.split(';').skip(1);
    let mut parameters = parameters.filter_map(|parameter| parameter.split_once('='));
    let found = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("boundary"));
    let (_, text) = found.ok_or_else(malformed)?;
    Boundary::new(text.trim().trim_matches('"').as_bytes()).map_err(|_| malformed())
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

fn text(bytes: &[u8]) -> Option<String> {
    std::str::from_utf8(bytes).ok().map(str::to_owned)
}

fn malformed() -> S3Error {
    s3_error!(
        MalformedPOSTRequest,
        "The body of your POST request is not well-formed multipart/form-data."
    )
}

fn form_error(error: FormError) -> S3Error {
    match error {
        FormError::StreamReadFailed(error) if error.is::<HeadTooLong>() => s3_error!(
            MaxPostPreDataLengthExceededError,
            "Your POST request fields preceding the upload file were too large."
        ),
        FormError::StreamReadFailed(error) => body_error(error),
        _ => malformed(),
    }
}

/// More than [`MAX_HEAD_BYTES`] came before the file.
#[derive(Debug, thiserror::Error)]
#[error("the fields before the file are too long")]
struct HeadTooLong;

/// The body of the request, as the parser reads it.
struct FormBody {
    body: UploadBody,
    /// How much the parser may still read. It reads on only if it has not found the file yet.
    left: Arc<AtomicUsize>,
}

impl Stream for FormBody {
    type Item = Result<Bytes, FormError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let left = self.left.load(Ordering::Relaxed);
        if left == 0 {
            return Poll::Ready(Some(Err(FormError::stream_read_failed(HeadTooLong))));
        }
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        let data = frame.map(|frame| {
            let data = frame.map(|frame| frame.into_data().unwrap_or_default());
            data.map_err(FormError::StreamReadFailed)
        });
        if let (Some(Ok(data)), true) = (&data, left != usize::MAX) {
            let left = left.saturating_sub(data.len());
            self.left.store(left, Ordering::Relaxed);
        }
        Poll::Ready(data)
    }
}

/// The content of the file. It ends with an error unless the whole file arrived.
pub(super) struct FileBody(PartDataStream<FormBody>);

impl Body for FileBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        let data = ready!(Pin::new(&mut self.0).poll_next(cx));
        Poll::Ready(data.map(|data| data.map(Frame::data).map_err(StdError::from)))
    }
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
            let boundary = boundary(&headers).ok();
            let boundary = boundary.as_ref().map(Boundary::as_bytes);
            assert_eq!(boundary, found.map(str::as_bytes), "{kind}");
        }
    }
}
