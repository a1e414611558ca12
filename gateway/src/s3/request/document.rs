//! XML documents in requests and responses.

use crate::query::percent_decode;
use crate::xml;
use bytes::Bytes;
use http::{Extensions, HeaderMap, HeaderValue, Uri, header};
use s3s::xml::{Deserialize, Serialize, Serializer};
use s3s::{Body, S3Error, S3ErrorCode, S3Response, S3Result};
use types::wire::metadata::Bucket;

/// The XML namespace of S3's documents.
pub(in crate::s3) const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";

/// An extension of a response: the document to send instead of the one that s3s has written.
#[derive(Clone)]
pub(in crate::s3) struct ReplacementDocument(pub(in crate::s3) Bytes);

/// A document that matches its checksums, and the request that it came with.
pub(in crate::s3) struct Document {
    /// The bucket. The caller may write to it.
    pub(in crate::s3) bucket: Bucket,
    /// The object, if the request names one.
    pub(in crate::s3) key: Option<String>,
    /// The document itself.
    pub(in crate::s3) bytes: Vec<u8>,
    /// The headers of the request.
    pub(in crate::s3) headers: HeaderMap,
    /// The URI of the request.
    pub(in crate::s3) uri: Uri,
    /// The extensions of the request, which name its caller.
    pub(in crate::s3) extensions: Extensions,
}

impl Document {
    /// Parses the document.
    ///
    /// # Errors
    /// It is empty, or it is not a document of this type.
    pub(in crate::s3) fn parse<T: for<'xml> Deserialize<'xml>>(&self) -> S3Result<T> {
        match self.bytes.is_empty() {
            true => Err(S3ErrorCode::MissingRequestBodyError.into()),
            false => parse_document(&self.bytes),
        }
    }

    /// Parses the document, and writes it again, without what this type does not know.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub(in crate::s3) fn reserialized<T>(&self) -> S3Result<String>
    where
        T: for<'xml> Deserialize<'xml> + Serialize,
    {
        serialize_text(&self.parse::<T>()?)
    }

    /// A parameter in the query of the request.
    pub(in crate::s3) fn query(&self, name: &str) -> Option<String> {
        let query = self.uri.query().unwrap_or_default();
        let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let found = pairs.find(|(known, _)| percent_decode(known) == name);
        found.map(|(_, value)| percent_decode(value))
    }
}

/// Parses a document.
///
/// # Errors
/// It is not a document of this type.
pub(in crate::s3) fn parse_document<T>(bytes: &[u8]) -> S3Result<T>
where
    T: for<'xml> Deserialize<'xml>,
{
    xml::parse(bytes)
}

/// A document with this root element. `content` is XML.
pub(in crate::s3) fn write_document(root: &str, content: &str) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<{root} xmlns=\"{NAMESPACE}\">{content}</{root}>"
    )
}

/// A response with this document.
pub(in crate::s3) fn xml_response(document: impl Into<Body>) -> S3Response<Body> {
    let kind = HeaderValue::from_static("application/xml");
    let headers = HeaderMap::from_iter([(header::CONTENT_TYPE, kind)]);
    S3Response::with_headers(document.into(), headers)
}

/// A response with `output` as its document.
///
/// # Errors
/// XML cannot contain some text in it.
pub(in crate::s3) fn serialized_response(output: &impl Serialize) -> S3Result<S3Response<Body>> {
    serialize(output).map(xml_response)
}

/// A document with `output`.
///
/// # Errors
/// XML cannot contain some text in it.
pub(in crate::s3) fn serialize(output: &impl Serialize) -> S3Result<Bytes> {
    let mut document = Vec::new();
    let mut xml = Serializer::new(&mut document);
    xml.decl()
        .and_then(|()| output.serialize(&mut xml))
        .map_err(S3Error::internal_error)?;
    Ok(document.into())
}

/// A document with `output`, as text: settings are stored so.
///
/// # Errors
/// As [`serialize`].
pub(in crate::s3) fn serialize_text(output: &impl Serialize) -> S3Result<String> {
    String::from_utf8(serialize(output)?.into()).map_err(S3Error::internal_error)
}
