//! Reads the documents that clients send.
//!
//! The parser of s3s skips what it does not expect: text among elements, unknown elements, and CDATA sections. A rule
//! with `<Filter>tmp/</Filter>` would then have an empty filter, which is every object. So each document is first
//! compared with its [schema](super::schema), and its CDATA sections are rewritten as text.

use super::escape;
use super::schema::{NOT_IMPLEMENTED, Schema};
use quick_xml::Reader;
use quick_xml::events::Event;
use s3s::xml::{Deserialize, Deserializer};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use std::borrow::Cow;

/// Enough for ten thousand parts with two checksums each. An empty element takes forty times as much memory when it is
/// parsed as in the document.
const MAX_TAGS: usize = 1 << 17;

/// Parses a document.
///
/// # Errors
/// `MalformedXML`: it is not a document of this type, or has text or an element in the wrong place.
/// `NotImplemented`: it has an element that asks for something that does not exist here.
pub(crate) fn parse<T: for<'xml> Deserialize<'xml>>(bytes: &[u8]) -> S3Result<T> {
    let text = str::from_utf8(bytes).map_err(malformed)?;
    // Other control characters are accepted although XML does not allow them, because SDKs send them in the keys that
    // they delete.
    if text.contains('\0') || text.matches('<').count() > MAX_TAGS {
        return Err(S3ErrorCode::MalformedXML.into());
    }
    let text = checked(text.trim_start_matches('\u{feff}'))?;
    let mut xml = Deserializer::new(text.as_bytes());
    let parsed = T::deserialize(&mut xml).map_err(malformed)?;
    xml.expect_eof().map_err(malformed)?;
    Ok(parsed)
}

/// Checks the place of every element and text. Returns the document without CDATA sections.
fn checked(document: &str) -> S3Result<Cow<'_, str>> {
    let mut reader = Reader::from_str(document);
    let position =
        |reader: &Reader<_>| usize::try_from(reader.buffer_position()).map_err(malformed);
    let mut place = Place::default();
    let (mut rewritten, mut copied) = (String::new(), 0);
    loop {
        let start = position(&reader)?;
        match reader.read_event().map_err(malformed)? {
            Event::Start(element) => place.enter(element.name().as_ref())?,
            Event::Empty(element) => {
                place.enter(element.name().as_ref())?;
                place.open.pop();
            }
            Event::End(_) => drop(place.open.pop()),
            Event::Text(text) => place.check_text(&text)?,
            Event::GeneralRef(name) => {
                // A named entity is never white space.
                let character = name.resolve_char_ref().ok().flatten().unwrap_or('&');
                place.check_text(character.encode_utf8(&mut [0; 4]))?;
            }
            Event::CData(text) => {
                place.check_text(&text)?;
                rewritten.push_str(&document[copied..start]);
                rewritten.push_str(&escape(&text));
                copied = position(&reader)?;
            }
            Event::Comment(_) | Event::Decl(_) | Event::PI(_) | Event::DocType(_) => {}
            Event::Eof if copied == 0 => return Ok(document.into()),
            Event::Eof => return Ok((rewritten + &document[copied..]).into()),
        }
    }
}

/// Where the reader is. Messages repeat only names that the schema has.
#[derive(Default)]
struct Place {
    schema: Option<Schema>,
    /// The open elements, each with the children that it may have. The schema limits their number.
    open: Vec<(String, Option<&'static str>)>,
}

impl Place {
    fn enter(&mut self, name: &str) -> S3Result<()> {
        match self.open.last() {
            None => self.schema = Schema::of_root(name),
            Some((_, Some(children))) if children.split(' ').any(|child| child == name) => {}
            Some(_) if NOT_IMPLEMENTED.contains(&name) => {
                return Err(s3_error!(
                    NotImplemented,
                    "The element {name} asks for something that is not implemented."
                ));
            }
            Some((parent, children)) => {
                let allowed = match children {
                    None => "only text".to_owned(),
                    Some("") => "nothing".to_owned(),
                    Some(children) => format!("only {}", children.replace(' ', ", ")),
                };
                return Err(s3_error!(
                    MalformedXML,
                    "An element is in the wrong place: {parent} may contain {allowed}."
                ));
            }
        }
        let schema = self.schema.ok_or(S3ErrorCode::MalformedXML)?;
        self.open.push((name.to_owned(), schema.children(name)));
        Ok(())
    }

    fn check_text(&self, text: &str) -> S3Result<()> {
        let is_blank = || text.bytes().all(|byte| b" \t\r\n".contains(&byte));
        let fits_header = || text.bytes().all(|byte| matches!(byte, b'\t' | b' '..=b'~'));
        match self.open.last() {
            // s3s checks only ETags that are in quotes.
            Some((name, None)) if name == "ETag" && !fits_header() => {
                Err(S3ErrorCode::MalformedXML.into())
            }
            Some((_, None)) => Ok(()),
            _ if is_blank() => Ok(()),
            Some((parent, Some(_))) => Err(s3_error!(
                MalformedXML,
                "Text is in the wrong place: {parent} may contain only elements."
            )),
            None => Err(S3ErrorCode::MalformedXML.into()),
        }
    }
}

fn malformed<E>(_: E) -> S3Error {
    S3ErrorCode::MalformedXML.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::documents::CreateBucketConfiguration;
    use s3s::dto::{AccessControlPolicy, Delete};

    fn keys(document: &str) -> Option<Vec<String>> {
        let parsed = parse::<Delete>(document.as_bytes());
        if let Err(error) = &parsed {
            assert_eq!(*error.code(), S3ErrorCode::MalformedXML);
            assert!(!error.message().unwrap_or_default().contains("secret"));
        }
        let objects = parsed.ok()?.objects.into_iter();
        Some(objects.map(|object| object.key).collect())
    }

    /// Every way to write a text is read as that text, and layout is ignored.
    #[test]
    fn texts_are_read_in_every_form() {
        for (written, key) in [
            (" a\tb\u{1b} ", " a\tb\u{1b} "),
            ("&lt;&#13;", "<\r"),
            ("a<!-- b -->c", "ac"),
            ("<![CDATA[tmp/]]>", "tmp/"),
            (
                "ä<![CDATA[<a>&amp;]]>b<![CDATA[]]><![CDATA[]]]]>",
                "ä<a>&amp;b]]",
            ),
        ] {
            let document = format!(
                "\u{feff}<?xml version=\"1.0\"?>\r\n<Delete xmlns=\"x\">&#xA;\t<!-- c --><Object>\
                 <Key>{written}</Key></Object> <Object><Key/></Object></Delete>\r\n"
            );
            assert_eq!(
                keys(&document),
                Some(vec![key.to_owned(), String::new()]),
                "{written}"
            );
        }
    }

    /// Text and elements in the wrong place are refused.
    /// Method: put each mistake at each place of a document.
    #[test]
    fn misplaced_content_is_refused() {
        let parts = [
            "<Delete>",
            "<Object>",
            "<Key>a</Key>",
            "</Object>",
            "</Delete>",
        ];
        assert!(keys(&parts.concat()).is_some());
        for at in 0..=parts.len() {
            for mistake in [
                "secret",
                "\0",
                "\u{a0}",
                "&amp;",
                "&#65;",
                "<![CDATA[secret]]>",
                "<secret/>",
                "<Key>b</Key>",
                "<Delete/>",
                "<VersionId><Key/></VersionId>",
            ] {
                let document = [&parts[..at], &[mistake], &parts[at..]].concat().concat();
                assert_eq!(keys(&document), None, "{document}");
            }
        }
    }

    /// Access control lists and new buckets are read as SDKs write them, and checked like other documents.
    #[test]
    fn lists_and_new_buckets_are_checked() {
        let list = "<AccessControlPolicy><Owner><ID>a</ID><DisplayName>b</DisplayName></Owner><AccessControlList><Grant>\
            <Grantee xmlns:xsi=\"x\" xsi:type=\"Group\"><URI>c</URI></Grantee><Permission>READ</Permission></Grant>\
            </AccessControlList></AccessControlPolicy>";
        let grants = |text: &str| parse::<AccessControlPolicy>(text.as_bytes()).ok()?.grants;
        assert_eq!(grants(list).map(|grants| grants.len()), Some(1));
        assert!(grants(&list.replace("Grant>", "grant>")).is_none());
        let bucket = "<CreateBucketConfiguration><LocationConstraint>north</LocationConstraint><Tags><Tag><Key>k</Key>\
            <Value/></Tag></Tags></CreateBucketConfiguration>";
        let tags = |text: &str| {
            parse::<CreateBucketConfiguration>(text.as_bytes())
                .ok()?
                .tags
        };
        assert_eq!(tags(bucket).map(|tags| tags.len()), Some(1));
        assert!(tags(&bucket.replace("<Tags>", "north<Tags>")).is_none());
    }

    /// The number of tags has a limit.
    #[test]
    fn tags_are_limited() {
        let document = |tags: usize| {
            let comments = "<!---->".repeat(tags - 5);
            format!("<Delete><Object><Key/></Object>{comments}</Delete>")
        };
        assert!(keys(&document(MAX_TAGS)).is_some());
        assert!(keys(&document(MAX_TAGS + 1)).is_none());
    }

    /// An ETag has only characters that a header can have, with or without quotes.
    #[test]
    fn etags_are_printable() {
        for (etag, is_read) in [("a-1", true), ("*", true), ("ä", false), ("a&#10;", false)] {
            for quote in ["", "&quot;"] {
                let object = format!("<Object><Key/><ETag>{quote}{etag}{quote}</ETag></Object>");
                let keys = keys(&format!("<Delete>{object}</Delete>"));
                assert_eq!(keys.is_some(), is_read, "{object}");
            }
        }
    }
}
