//! XML documents in requests and responses.

use crate::xml;
use bytes::Bytes;
use s3s::xml::{Deserialize, SerResult, Serialize, Serializer};
use s3s::{S3Error, S3ErrorCode, S3Result};

/// The XML namespace of S3's documents.
pub(crate) const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";
/// What is stored of a setting that a client has deleted, if S3 distinguishes that from a new bucket.
pub(crate) const DELETED_SETTING: &str = "deleted";

pub(crate) type XmlWriter<'a> = Serializer<&'a mut Vec<u8>>;

/// The body of a request, which matches its checksums.
pub(crate) struct Document {
    pub(crate) bytes: Vec<u8>,
}

impl Document {
    /// Parses the document.
    ///
    /// # Errors
    /// It is empty, or it is not a document of this type.
    pub(crate) fn parse<T: for<'xml> Deserialize<'xml>>(&self) -> S3Result<T> {
        match self.bytes.is_empty() {
            true => Err(S3ErrorCode::MissingRequestBodyError.into()),
            false => parse_document(&self.bytes),
        }
    }

    /// Parses the document, and writes it again, without what this type does not know.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub(crate) fn reserialized<T>(&self) -> S3Result<String>
    where
        T: for<'xml> Deserialize<'xml> + Serialize,
    {
        serialize_text(&self.parse::<T>()?)
    }
}

/// Parses a document.
///
/// # Errors
/// It is not a document of this type.
pub(crate) fn parse_document<T>(bytes: &[u8]) -> S3Result<T>
where
    T: for<'xml> Deserialize<'xml>,
{
    xml::parse(bytes)
}

/// A document with this root element. `content` is XML.
pub(crate) fn write_document(root: &str, content: &str) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<{root} xmlns=\"{NAMESPACE}\">{content}</{root}>"
    )
}

/// A document with `output`.
///
/// # Errors
/// XML cannot contain some text in it.
pub(crate) fn serialize(output: &impl Serialize) -> S3Result<Bytes> {
    serialize_with(|xml| output.serialize(xml))
}

/// Like [`serialize`], for a document that has no type. `write` writes its root.
pub(crate) fn serialize_with(
    write: impl FnOnce(&mut XmlWriter<'_>) -> SerResult,
) -> S3Result<Bytes> {
    let mut document = Vec::new();
    let mut xml = Serializer::new(&mut document);
    xml.decl()
        .and_then(|()| write(&mut xml))
        .map_err(S3Error::internal_error)?;
    // A parser would read a carriage return as a line feed.
    if memchr::memchr(b'\r', &document).is_some() {
        let lines: Vec<_> = document.split(|byte| *byte == b'\r').collect();
        document = lines.join(&b"&#13;"[..]);
    }
    Ok(document.into())
}

/// A document with `output`, as text: settings are stored so.
///
/// # Errors
/// As [`serialize`].
pub(crate) fn serialize_text(output: &impl Serialize) -> S3Result<String> {
    String::from_utf8(serialize(output)?.into()).map_err(S3Error::internal_error)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A carriage return is written as a reference, also in a text that is not masked.
    #[test]
    fn carriage_returns_survive() {
        let document = serialize_with(|xml| xml.content("ID", "a\r\nb")).expect("text");
        assert!(document.ends_with(b"<ID>a&#13;\nb</ID>"), "{document:?}");
    }
}
