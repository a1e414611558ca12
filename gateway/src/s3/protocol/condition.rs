//! Conditions of a request on the current version of an object.
//!
//! The conditions of a read are checked here, in the order of RFC 9110 §13.2.2. Those of a write are checked by the
//! metadata service, in the same step that makes the object visible, so that one of several concurrent writers wins.
//! They are also checked here before the body is read, to refuse a useless upload early.

use super::error::ToS3;
use super::headers::http_date;
use super::request::Request;
use crate::auth::signature::single_value;
use client::PutError;
use http::{HeaderMap, HeaderValue, header};
use messages::metadata::{EtagMatch, WriteCondition};
use s3s::dto::{ETag, ETagCondition, Timestamp, TimestampFormat};
use s3s::{S3Error, S3ErrorCode, S3Result};
use types::Attributes;

/// The conditions of a GET or HEAD.
#[derive(Default)]
pub(crate) struct ReadConditions {
    pub(crate) matches: Option<ETagCondition>,
    /// If-None-Match.
    pub(crate) differs: Option<ETagCondition>,
    /// If-Modified-Since.
    pub(crate) modified: Option<Timestamp>,
    /// If-Unmodified-Since.
    pub(crate) unmodified: Option<Timestamp>,
}

impl ReadConditions {
    /// Those of a GET or HEAD. A date is read in each form of RFC 9110 §5.6.7, and other text is ignored (§13.1.3).
    pub(crate) fn of(request: &Request) -> S3Result<Self> {
        let date = |name| {
            let text = single_value(request.headers(), name)?;
            let older_form = || httpdate::parse_http_date(text).ok().map(Timestamp::from);
            Timestamp::parse(TimestampFormat::HttpDate, text)
                .ok()
                .or_else(older_form)
        };
        Ok(Self {
            matches: request.etags("if-match")?,
            differs: request.etags("if-none-match")?,
            modified: date("if-modified-since"),
            unmodified: date("if-unmodified-since"),
        })
    }

    /// Those of a copy on its source.
    pub(crate) fn of_source(request: &Request) -> S3Result<Self> {
        let date = |name| request.date(name, TimestampFormat::HttpDate);
        Ok(Self {
            matches: request.etags("x-amz-copy-source-if-match")?,
            differs: request.etags("x-amz-copy-source-if-none-match")?,
            modified: date("x-amz-copy-source-if-modified-since")?,
            unmodified: date("x-amz-copy-source-if-unmodified-since")?,
        })
    }

    /// Whether there are any.
    pub(crate) fn any(&self) -> bool {
        self.matches.is_some()
            || self.differs.is_some()
            || self.modified.is_some()
            || self.unmodified.is_some()
    }

    /// The ETag from before an erasure that `If-Match` names, if it does not name a later one.
    pub(crate) fn former_etag<'a>(&self, of: &'a Attributes) -> Option<&'a String> {
        let pinned = strong(self.matches.as_ref()?);
        let former = match of.former_etags() {
            _ if matches!(pinned, EtagMatch::Any) => return None,
            // An erasure below feature level 9 has left the ETag as it was.
            [] if of.erased.is_some() => std::slice::from_ref(&of.etag),
            _ if pinned.includes(&of.etag) => return None,
            former => former,
        };
        former.iter().find(|etag| pinned.includes(etag))
    }

    /// Whether an object with this ETag (without quotes) and this modification time (in whole seconds) is sent.
    ///
    /// # Errors
    /// Status 412, or status 304 with the ETag and the time.
    pub(crate) fn check(&self, etag: &str, modified: &Timestamp) -> S3Result<()> {
        let holds = match (&self.matches, &self.unmodified) {
            (Some(condition), _) => strong(condition).includes(etag),
            (None, Some(since)) => modified <= since,
            (None, None) => true,
        };
        if !holds {
            return Err(S3ErrorCode::PreconditionFailed.into());
        }
        let fresh = match (&self.differs, &self.modified) {
            (Some(condition), _) => weak(condition).includes(etag),
            (None, Some(since)) => modified <= since,
            (None, None) => false,
        };
        if fresh {
            return Err(not_modified(etag, modified));
        }
        Ok(())
    }
}

/// The `If-Range` header: the version of which the client already has a part. If the current version is another one,
/// the client gets the whole object instead of the range (RFC 9110 §13.1.5).
///
/// A date never matches, because two versions can have the same second. Clients send a date only if they got no ETag.
pub(crate) struct IfRange(Option<String>);

impl IfRange {
    /// Reads the header of a request.
    pub(crate) fn of(headers: &HeaderMap) -> Option<Self> {
        let mut values = headers.get_all(header::IF_RANGE).iter();
        let (first, more) = (values.next()?, values.next());
        let text = first.to_str().ok().filter(|_| more.is_none());
        // A weak ETag never matches here.
        let strong = text.filter(|text| !text.starts_with("W/"));
        Some(Self(strong.map(|tag| tag.trim_matches('"').to_owned())))
    }

    /// Whether it names the version with this ETag.
    pub(crate) fn matches(&self, etag: &str) -> bool {
        self.0.as_deref() == Some(etag)
    }
}

/// The condition of a request that creates an object.
pub(crate) fn creation_condition(request: &Request) -> S3Result<WriteCondition> {
    let (matches, differs) = (request.etags("if-match")?, request.etags("if-none-match")?);
    Ok(write_condition(matches.as_ref(), differs.as_ref()))
}

/// The condition of a write with these headers: If-Match and If-None-Match.
pub(crate) fn write_condition(
    matches: Option<&ETagCondition>,
    differs: Option<&ETagCondition>,
) -> WriteCondition {
    WriteCondition {
        matches: matches.map(strong),
        differs: differs.map(weak),
        ..WriteCondition::default()
    }
}

/// Checks the condition of a write. `etag` is that of the current version.
pub(crate) fn check_write(condition: &WriteCondition, etag: Option<&str>) -> S3Result<()> {
    if let Some(matches) = &condition.matches {
        match etag {
            None => return Err(S3ErrorCode::NoSuchKey.into()),
            Some(etag) if !matches.includes(etag) => {
                return Err(S3ErrorCode::PreconditionFailed.into());
            }
            Some(_) => {}
        }
    }
    match (&condition.differs, etag) {
        (Some(differs), Some(etag)) if differs.includes(etag) => {
            Err(S3ErrorCode::PreconditionFailed.into())
        }
        _ => Ok(()),
    }
}

/// The answer for a write that failed after its condition was checked. If the object is missing, it was deleted since then; S3 calls
/// that a conflict.
pub(crate) fn commit_error(error: PutError) -> S3Error {
    match error {
        PutError::NoSuchObject => S3ErrorCode::ConditionalRequestConflict.into(),
        error => error.to_s3(),
    }
}

/// The ETags in If-Match. Weak ones never match (RFC 9110 §8.8.3.2).
fn strong(condition: &ETagCondition) -> EtagMatch {
    match condition.as_etag() {
        None => EtagMatch::Any,
        Some(ETag::Weak(_)) => EtagMatch::OneOf(Vec::new()),
        Some(ETag::Strong(list)) => EtagMatch::OneOf(tags(list, false)),
    }
}

/// The ETags in If-None-Match, including weak ones.
fn weak(condition: &ETagCondition) -> EtagMatch {
    match condition.as_etag() {
        None => EtagMatch::Any,
        Some(tag) => EtagMatch::OneOf(tags(tag.value(), true)),
    }
}

/// Splits a list of ETags. s3s has removed the first and the last quote, so a list looks like `a", W/"b`. The ETags of
/// this gateway contain no comma.
fn tags(list: &str, weak: bool) -> Vec<String> {
    let bare = |tag: &str| {
        let tag = tag.trim();
        let strong = tag.strip_prefix("W/");
        let tag = match strong {
            Some(_) if !weak => return None,
            Some(tag) => tag,
            None => tag,
        };
        Some(tag.trim_matches('"').to_owned())
    };
    list.split(',').filter_map(bare).collect()
}

fn not_modified(etag: &str, modified: &Timestamp) -> S3Error {
    let mut headers = HeaderMap::new();
    if let Ok(tag) = HeaderValue::try_from(format!("\"{etag}\"")) {
        headers.insert(header::ETAG, tag);
    }
    if let Ok(date) = HeaderValue::try_from(http_date(modified)) {
        headers.insert(header::LAST_MODIFIED, date);
    }
    let mut error = S3Error::new(S3ErrorCode::NotModified);
    error.set_headers(headers);
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{Duration, SystemTime};

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
    }

    /// A date is read in each form of HTTP. Other text, and a repeated header, are ignored.
    /// Method: the examples of RFC 9110 §5.6.7, and text that is not a date.
    #[test]
    fn each_form_of_a_date_is_read() {
        let read = |texts: &[&str]| {
            let headers: Vec<_> = texts
                .iter()
                .map(|text| ("if-modified-since", *text))
                .collect();
            ReadConditions::of(&Request::example("/", &headers))
                .expect("no ETags")
                .modified
        };
        let date = "Sun, 06 Nov 1994 08:49:37 GMT";
        for text in [
            date,
            "Sunday, 06-Nov-94 08:49:37 GMT",
            "Sun Nov  6 08:49:37 1994",
        ] {
            assert_eq!(read(&[text]), Some(at(784_111_777)), "{text}");
        }
        for texts in [
            &["1994-11-06T08:49:37Z"][..],
            &["yesterday"],
            &["0"],
            &[""],
            &[date, date],
        ] {
            assert_eq!(read(texts), None, "{texts:?}");
        }
    }

    fn tag(text: &str) -> Option<ETagCondition> {
        let parsed = ETagCondition::parse_http_header(text.as_bytes());
        Some(parsed.expect("well-formed"))
    }

    /// Conditions are checked in the order of RFC 9110: ETags before dates, 412 before 304.
    /// Method: a table, for an object with the ETag "a" from second 10.
    #[test]
    fn conditions_decide_in_order() {
        let none = ReadConditions::default;
        let cases = [
            (none(), 200),
            (
                ReadConditions {
                    matches: tag("\"a\""),
                    ..none()
                },
                200,
            ),
            (
                ReadConditions {
                    matches: tag("*"),
                    ..none()
                },
                200,
            ),
            (
                ReadConditions {
                    matches: tag("\"b\""),
                    ..none()
                },
                412,
            ),
            (
                ReadConditions {
                    differs: tag("\"a\""),
                    ..none()
                },
                304,
            ),
            (
                ReadConditions {
                    differs: tag("*"),
                    ..none()
                },
                304,
            ),
            (
                ReadConditions {
                    differs: tag("\"b\""),
                    ..none()
                },
                200,
            ),
            (
                ReadConditions {
                    modified: Some(at(9)),
                    ..none()
                },
                200,
            ),
            (
                ReadConditions {
                    modified: Some(at(10)),
                    ..none()
                },
                304,
            ),
            (
                ReadConditions {
                    unmodified: Some(at(9)),
                    ..none()
                },
                412,
            ),
            (
                ReadConditions {
                    unmodified: Some(at(10)),
                    ..none()
                },
                200,
            ),
            (
                ReadConditions {
                    matches: tag("\"a\""),
                    unmodified: Some(at(9)),
                    ..none()
                },
                200,
            ),
            (
                ReadConditions {
                    differs: tag("\"b\""),
                    modified: Some(at(10)),
                    ..none()
                },
                200,
            ),
            (
                ReadConditions {
                    matches: tag("\"b\""),
                    differs: tag("\"a\""),
                    ..none()
                },
                412,
            ),
        ];
        for (index, (conditions, expected)) in cases.into_iter().enumerate() {
            let status = match conditions.check("a", &at(10)) {
                Ok(()) => 200,
                Err(error) => error.status_code().expect("known").as_u16(),
            };
            assert_eq!(status, expected, "case {index}");
        }
    }

    /// A list matches if one of its ETags does. Weak ETags match only in If-None-Match.
    /// Method: a table of headers, for an object with the ETag "a".
    #[test]
    fn lists_of_etags_are_read() {
        for (header, matched, differs) in [
            ("\"a\"", true, true),
            ("a", true, true),
            ("*", true, true),
            ("\"b\"", false, false),
            ("\"b\", \"a\"", true, true),
            ("\"b\",\"c\"", false, false),
            ("W/\"a\"", false, true),
            ("\"b\", W/\"a\"", false, true),
        ] {
            let condition = tag(header).expect("parsed");
            assert_eq!(strong(&condition).includes("a"), matched, "{header}");
            assert_eq!(weak(&condition).includes("a"), differs, "{header}");
        }
    }

    /// A range is served only from the version that the client knows.
    /// Method: a table of headers, for an object with the ETag "a".
    #[test]
    fn ranges_come_from_one_version() {
        let mut headers = HeaderMap::new();
        assert!(IfRange::of(&headers).is_none());
        for (value, same) in [
            ("\"a\"", true),
            ("a", true),
            ("\"b\"", false),
            ("W/\"a\"", false),
            ("\"a\", \"b\"", false),
            ("Sun, 06 Nov 1994 08:49:37 GMT", false),
            ("", false),
        ] {
            headers.insert(header::IF_RANGE, HeaderValue::from_static(value));
            let matches = IfRange::of(&headers).map(|version| version.matches("a"));
            assert_eq!(matches, Some(same), "{value}");
        }
        headers.insert(header::IF_RANGE, HeaderValue::from_static("\"a\""));
        headers.append(header::IF_RANGE, HeaderValue::from_static("\"a\""));
        assert!(IfRange::of(&headers).is_some_and(|version| !version.matches("a")));
    }

    /// A write is refused with the same code as on S3.
    /// Method: a table of conditions, for an object with the ETag "a" and for a missing one.
    #[test]
    fn conditions_of_writes_are_checked() {
        for (matches, differs, etag, expected) in [
            (None, None, None, ""),
            (None, Some("*"), None, ""),
            (None, Some("*"), Some("a"), "PreconditionFailed"),
            (None, Some("\"a\""), Some("a"), "PreconditionFailed"),
            (None, Some("\"b\""), Some("a"), ""),
            (Some("*"), None, Some("a"), ""),
            (Some("*"), None, None, "NoSuchKey"),
            (Some("\"a\""), None, Some("a"), ""),
            (Some("\"b\""), None, Some("a"), "PreconditionFailed"),
            (Some("\"b\""), None, None, "NoSuchKey"),
            (Some("\"a\""), Some("*"), Some("a"), "PreconditionFailed"),
        ] {
            let (matches, differs) = (matches.and_then(tag), differs.and_then(tag));
            let condition = write_condition(matches.as_ref(), differs.as_ref());
            let checked = check_write(&condition, etag).map_err(|e| e.code().as_str().to_owned());
            let code = checked.err().unwrap_or_default();
            assert_eq!(code, expected, "{condition:?} over {etag:?}");
        }
    }

    proptest::proptest! {
        /// A read is answered as in RFC 9110 §13.2.2.
        /// Method: random conditions with few ETags and seconds, against the five steps of that section.
        #[test]
        fn reads_follow_the_rfc(
            matches in etags(),
            differs in etags(),
            modified in proptest::option::of(9u64..12),
            unmodified in proptest::option::of(9u64..12),
        ) {
            let header = |chosen: &Option<Vec<&'static str>>| {
                chosen.as_ref().and_then(|chosen| tag(&chosen.join(", ")))
            };
            let conditions = ReadConditions {
                matches: header(&matches),
                differs: header(&differs),
                modified: modified.map(at),
                unmodified: unmodified.map(at),
            };
            let meets = |chosen: &[&str], weakly: bool| {
                chosen.iter().any(|t| *t == "*" || *t == "\"a\"" || (weakly && *t == "W/\"a\""))
            };
            let mut status = 200;
            if let Some(chosen) = &matches {
                if !meets(chosen, false) { status = 412; }
            } else if unmodified.is_some_and(|since| 10 > since) {
                status = 412;
            }
            if status == 200 {
                if let Some(chosen) = &differs {
                    if meets(chosen, true) { status = 304; }
                } else if modified.is_some_and(|since| 10 <= since) {
                    status = 304;
                }
            }
            let answered = match conditions.check("a", &at(10)) {
                Ok(()) => 200,
                Err(error) => error.status_code().expect("known").as_u16(),
            };
            proptest::prop_assert_eq!(answered, status);
        }
    }

    /// The ETags of a header: `*` alone, or one or two others.
    fn etags() -> impl proptest::strategy::Strategy<Value = Option<Vec<&'static str>>> {
        use proptest::prelude::*;
        let one = || prop::sample::select(vec!["\"a\"", "\"b\"", "W/\"a\""]);
        let list = prop_oneof![
            Just(vec!["*"]),
            one().prop_map(|tag| vec![tag]),
            prop::sample::select(vec!["\"a\"", "\"b\""])
                .prop_flat_map(move |first| one().prop_map(move |second| vec![first, second])),
        ];
        prop::option::of(list)
    }
}
