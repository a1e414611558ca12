//! Splits `multipart/form-data` (RFC 7578) into its parts.
//!
//! ```text
//! preamble --boundary CRLF headers CRLF CRLF content CRLF --boundary … CRLF --boundary--
//! ```
//!
//! Everything before the content of the file is read into memory, up to [`MAX_HEAD_BYTES`]. The file is a stream that
//! never reads ahead, so a client cannot fill the memory before its signature is checked. The crate `multer` would buffer
//! whatever a client has sent.

use crate::http::body_error::BodyError;
use crate::s3::protocol::error::body_error;
use bytes::{Bytes, BytesMut};
use http_body::{Body, Frame};
use http_body_util::BodyExt;
use memchr::memmem::{self, Finder};
use s3s::{S3Error, S3ErrorCode, S3Result, StdError, s3_error};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// What may come before the content of the file, as on S3.
pub(super) const MAX_HEAD_BYTES: usize = 20 << 10;

/// Reads the headers and the content of parts in turn.
pub(super) struct PartReader {
    body: s3s::Body,
    delimiter: Bytes,
    unread: BytesMut,
    /// What is left of [`MAX_HEAD_BYTES`].
    left: usize,
}

/// The names in the `Content-Disposition` of a part. Backslashes stay, because some browsers send paths of Windows.
pub(super) struct PartNames {
    /// In lower case.
    pub(super) name: String,
    pub(super) file_name: String,
}

impl PartReader {
    /// Reads up to the first part.
    pub(super) async fn open(boundary: &str, body: s3s::Body) -> S3Result<Self> {
        let mut reader = Self {
            body,
            delimiter: format!("\r\n--{boundary}").into(),
            unread: BytesMut::new(),
            left: MAX_HEAD_BYTES,
        };
        reader.until(&reader.delimiter.slice(2..)).await?;
        Ok(reader)
    }

    /// Reads the headers of the next part. `None`: the form ends.
    pub(super) async fn next_part(&mut self) -> S3Result<Option<PartNames>> {
        while self.unread.len() < 2 {
            self.read_more().await?;
        }
        if self.unread.starts_with(b"--") {
            return Ok(None);
        }
        let head = self.until(b"\r\n\r\n").await?;
        disposition(&head)
            .and_then(PartNames::parse)
            .map(Some)
            .ok_or_else(malformed)
    }

    /// Reads the content of the part as text.
    pub(super) async fn text(&mut self) -> S3Result<String> {
        let content = self.until(&self.delimiter.clone()).await?;
        String::from_utf8(content).map_err(|_| malformed())
    }

    /// The content of the part as a stream. Later parts are not read.
    pub(super) fn into_file(self) -> FileBody {
        FileBody {
            body: self.body,
            delimiter: Finder::new(&self.delimiter).into_owned(),
            unread: self.unread.freeze(),
        }
    }

    /// Returns the bytes before `end`, and skips `end`.
    async fn until(&mut self, end: &[u8]) -> S3Result<Vec<u8>> {
        let mut searched = 0;
        let length = loop {
            if let Some(at) = memmem::find(&self.unread[searched..], end) {
                break searched + at;
            }
            searched = self.unread.len().saturating_sub(end.len());
            self.read_more().await?;
        };
        let read = self.unread.split_to(length + end.len());
        self.left = self.left.checked_sub(read.len()).ok_or_else(too_long)?;
        Ok(read[..length].to_vec())
    }

    async fn read_more(&mut self) -> S3Result<()> {
        if self.unread.len() >= self.left {
            return Err(too_long());
        }
        let frame = self.body.frame().await.ok_or_else(malformed)?;
        let data = frame.map_err(body_error)?.into_data().unwrap_or_default();
        self.unread.extend_from_slice(&data);
        Ok(())
    }
}

/// Finds `Content-Disposition`. `head` begins with the rest of the boundary's line, which must be blank.
fn disposition(head: &[u8]) -> Option<&str> {
    let mut lines = head
        .split(|byte| *byte == b'\n')
        .map(<[u8]>::trim_ascii_end);
    lines.next().filter(|rest| rest.is_empty())?;
    let mut found = None;
    for line in lines {
        let colon = line.iter().position(|byte| *byte == b':')?;
        let (name, value) = (&line[..colon], &line[colon + 1..]);
        http::HeaderValue::try_from(value).ok()?;
        if http::HeaderName::try_from(name).ok()? == http::header::CONTENT_DISPOSITION {
            found = Some(value);
        }
    }
    std::str::from_utf8(found?).ok()
}

impl PartNames {
    /// Reads `form-data; name="…"; filename="…"`. The quotes are optional.
    fn parse(disposition: &str) -> Option<Self> {
        let (mut is_quoted, mut is_escaped) = (false, false);
        let ends_item = |next: char| {
            is_quoted ^= next == '"' && !is_escaped;
            is_escaped = next == '\\' && is_quoted && !is_escaped;
            next == ';' && !is_quoted
        };
        let mut items = disposition.split(ends_item);
        let is = |text: &str, word| text.trim_ascii().eq_ignore_ascii_case(word);
        items.next().filter(|kind| is(kind, "form-data"))?;
        let parameters: Vec<_> = items.filter_map(|item| item.split_once('=')).collect();
        let parameter = |wanted| {
            let (_, value) = parameters.iter().find(|(name, _)| is(name, wanted))?;
            let value = value.trim_ascii();
            value
                .strip_prefix('"')
                .map_or(Some(value), |rest| Some(rest.rsplit_once('"')?.0))
        };
        Some(Self {
            name: parameter("name")?.to_ascii_lowercase(),
            file_name: parameter("filename").unwrap_or_default().to_owned(),
        })
    }
}

/// The content of the file. It ends with an error unless the whole file arrived.
pub(super) struct FileBody {
    body: s3s::Body,
    delimiter: Finder<'static>,
    unread: Bytes,
}

impl FileBody {
    /// How many unread bytes come before the delimiter, or before what may be its beginning.
    fn content_length(&self) -> usize {
        let (delimiter, length) = (self.delimiter.needle(), self.unread.len());
        let mut tail = length.saturating_sub(delimiter.len())..length;
        let begun = || tail.find(|at| delimiter.starts_with(&self.unread[*at..]));
        self.delimiter
            .find(&self.unread)
            .or_else(begun)
            .unwrap_or(length)
    }
}

impl Body for FileBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        while !self.unread.starts_with(self.delimiter.needle()) {
            if let length @ 1.. = self.content_length() {
                return Poll::Ready(Some(Ok(Frame::data(self.unread.split_to(length)))));
            }
            let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
            let data = frame
                .ok_or(BodyError::Incomplete)??
                .into_data()
                .unwrap_or_default();
            self.unread = match self.unread.is_empty() {
                true => data,
                false => [&self.unread[..], &data].concat().into(),
            };
        }
        Poll::Ready(None)
    }
}

pub(super) fn malformed() -> S3Error {
    s3_error!(
        MalformedPOSTRequest,
        "The body of your POST request is not well-formed multipart/form-data."
    )
}

fn too_long() -> S3Error {
    S3ErrorCode::MaxPostPreDataLengthExceededError.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::StreamBody;

    /// A form up to the content of its file.
    fn head(value: &str) -> String {
        format!(
            "preamble\r\n--end \t\r\ncontent-disposition: form-data; name=key\r\n\r\n{value}\r\n--end\r\n\
             Content-Type: a/b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n"
        )
    }

    /// The field and the file of a form that arrives in pieces of this length.
    async fn read(form: &str, piece: usize) -> S3Result<(String, Bytes)> {
        let frame = |piece| Ok::<_, StdError>(Frame::data(Bytes::copy_from_slice(piece)));
        let frames: Vec<_> = form.as_bytes().chunks(piece).map(frame).collect();
        let body = s3s::Body::http_body(StreamBody::new(futures::stream::iter(frames)));
        let mut parts = PartReader::open("end", body).await?;
        parts.next_part().await?;
        let value = parts.text().await?;
        parts.next_part().await?;
        let file = parts.into_file().collect().await.map_err(body_error)?;
        Ok((value, file.to_bytes()))
    }

    /// A form is read alike however it arrives, and is refused unless its file ends with the delimiter.
    /// Method: content that resembles the delimiter, in pieces of each length, and cut at each byte.
    #[tokio::test]
    async fn pieces_do_not_matter() {
        for content in ["", "\r", "a--end\r\n--en\r\r\n\r\n--en"] {
            let form = format!("{}{content}\r\n--end", head(content));
            for length in 1..form.len() {
                let whole = read(&format!("{form}--\r\n"), length).await;
                assert_eq!(whole.expect("a form"), (content.into(), content.into()));
                assert!(read(&form[..length], 7).await.is_err(), "{length}");
            }
        }
    }

    /// The limit counts every byte before the content of the file.
    #[tokio::test]
    async fn the_head_is_limited() {
        let room = MAX_HEAD_BYTES - head("").len();
        let form = |length| head(&"x".repeat(length)) + "file\r\n--end--";
        for piece in [1, 4096, usize::MAX] {
            assert!(read(&form(room), piece).await.is_ok());
            for form in [form(room + 1), "x".repeat(2 * MAX_HEAD_BYTES)] {
                let error = read(&form, piece).await.expect_err("too long");
                assert_eq!(error.code(), too_long().code());
            }
        }
    }

    #[test]
    fn other_headers_need_not_be_utf_8() {
        let head = b"\r\nContent-Type: a/b; name=\xe4\r\nContent-Disposition:form-data";
        assert_eq!(disposition(head), Some("form-data"));
    }

    /// Names are found in any order and case, and never inside quotes.
    #[test]
    fn names_are_found() {
        for (header, expected) in [
            (" Form-Data;NAME = Key", Some(("key", ""))),
            (
                r#"form-data; filename="a\"; name=b"; name="c""#,
                Some(("c", r#"a\"; name=b"#)),
            ),
            (
                r#"form-data; name=a; filename="C:\ä"; filename*=b"#,
                Some(("a", r"C:\ä")),
            ),
            (r#"form-data; name="a" x; filename="b" y"#, Some(("a", "b"))),
            ("form-data; filename=a", None),
            ("form-data; name=\"a", None),
            ("attachment; name=a", None),
        ] {
            let names = PartNames::parse(header);
            let names = names
                .as_ref()
                .map(|names| (&*names.name, &*names.file_name));
            assert_eq!(names, expected, "{header}");
        }
    }
}
