//! The documents of PutBucketLifecycleConfiguration and GetBucketLifecycleConfiguration.
//!
//! A document becomes the rules that the metadata servers carry out ([`types::lifecycle`]), which are stored in their
//! compact form: a thousand rules in XML would be too long. Clients get a document that says the same.

mod draft;
mod transitions;
mod writer;

use crate::s3::protocol::document::{Document, write_document};
use draft::RuleDrafts;
use messages::metadata::MAX_SETTING_BYTES;
use s3s::{S3ErrorCode, S3Result, s3_error};
use types::StorageClass;
use types::lifecycle::LifecycleRules;
use writer::write_rule;

/// Checks a document. Returns the form in which it is stored.
///
/// # Errors
/// The document is malformed, or asks for something that S3 or this store does not do.
pub(crate) fn stored(document: &Document) -> S3Result<String> {
    let stored = document.parse::<RuleDrafts>()?.check()?.encode();
    if stored.len() > MAX_SETTING_BYTES {
        return Err(s3_error!(
            InvalidRequest,
            "The names and filters of the rules are too long together: they take {} bytes, and {MAX_SETTING_BYTES} are allowed.",
            stored.len()
        ));
    }
    Ok(stored)
}

/// The storage class of some transition in the stored form, also of a disabled rule.
///
/// # Errors
/// The rules are damaged.
pub(crate) fn target_class(stored: &str) -> S3Result<Option<StorageClass>> {
    let rules = parse_stored(stored)?;
    let mut transitions = rules.0.iter().flat_map(|rule| &rule.transitions);
    Ok(transitions.next().map(|transition| transition.to))
}

/// Reads the stored form.
///
/// # Errors
/// It is damaged.
fn parse_stored(stored: &str) -> S3Result<LifecycleRules> {
    LifecycleRules::decode(stored).map_err(|_| S3ErrorCode::InternalError.into())
}

/// The document for rules in their stored form. Its control characters are still [masked](crate::xml).
///
/// # Errors
/// They are damaged.
pub(crate) fn document(stored: &str) -> S3Result<String> {
    let mut rules = String::new();
    for rule in &parse_stored(stored)?.0 {
        write_rule(&mut rules, rule);
    }
    Ok(write_document("LifecycleConfiguration", &rules))
}

#[cfg(test)]
mod tests {
    use super::draft::parse_date;
    use super::writer::date_text;
    use super::*;
    use crate::xml;
    use types::lifecycle::{DAY_MS, MAX_RULES};

    fn check(document: &str) -> Result<LifecycleRules, String> {
        let drafts: RuleDrafts =
            xml::parse(document.as_bytes()).map_err(|error| error.code().as_str().to_owned())?;
        drafts
            .check()
            .map_err(|error| error.code().as_str().to_owned())
    }

    fn configuration(rules: &str) -> String {
        format!("<LifecycleConfiguration>{rules}</LifecycleConfiguration>")
    }

    fn rule(content: &str) -> String {
        configuration(&format!(
            "<Rule><ID>r</ID><Status>Enabled</Status>{content}</Rule>"
        ))
    }

    /// Clients get back what they have stored, in the same form.
    /// Method: documents of all forms, written, read and written again.
    #[test]
    fn documents_come_back() {
        let days = "<Expiration><Days>3</Days></Expiration>";
        for content in [
            format!("<Prefix>a&amp;&lt;&#x0d;/</Prefix>{days}"),
            format!("<Filter></Filter>{days}"),
            format!("<Filter><Prefix></Prefix></Filter>{days}"),
            format!("<Filter><Tag><Key>k</Key><Value></Value></Tag></Filter>{days}"),
            format!("<Filter><ObjectSizeGreaterThan>5</ObjectSizeGreaterThan></Filter>{days}"),
            format!(
                "<Filter><And><Prefix>p</Prefix><ObjectSizeLessThan>9</ObjectSizeLessThan>\
                 <Tag><Key>k</Key><Value>v</Value></Tag><Tag><Key>l</Key><Value>v</Value></Tag></And></Filter>{days}"
            ),
            "<Filter></Filter><Expiration><Date>2030-01-31T00:00:00.000Z</Date></Expiration>".into(),
            format!(
                "<Filter></Filter>{days}<Transition><Days>0</Days><StorageClass>STANDARD_IA</StorageClass></Transition>\
                 <Transition><Date>2030-01-31T00:00:00.000Z</Date><StorageClass>GLACIER_IR</StorageClass></Transition>\
                 <NoncurrentVersionTransition><NoncurrentDays>4</NoncurrentDays><NewerNoncurrentVersions>5\
                 </NewerNoncurrentVersions><StorageClass>STANDARD_IA</StorageClass></NoncurrentVersionTransition>"
            ),
            "<Filter></Filter><Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>\
             <NoncurrentVersionExpiration><NoncurrentDays>4</NoncurrentDays>\
             <NewerNoncurrentVersions>5</NewerNoncurrentVersions></NoncurrentVersionExpiration>\
             <AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation>\
             </AbortIncompleteMultipartUpload>"
                .into(),
        ] {
            let rules = check(&rule(&content)).expect("a good document");
            let written = document(&rules.encode()).expect("as stored");
            let written = xml::unmask_control_characters(written.into());
            let written = std::str::from_utf8(&written).expect("text");
            let again = check(written).expect("as written");
            assert!(again == rules, "{content}");
            // The status stands behind the filter.
            let filter = content.find("<Expiration").expect("each has one");
            let (filter, actions) = content.split_at(filter);
            let expected = format!("<Rule><ID>r</ID>{filter}<Status>Enabled</Status>{actions}</Rule>");
            assert!(written.contains(&expected), "{written}");
        }
    }

    /// What S3 refuses is refused with S3's codes, and so are storage classes that do not exist here.
    /// Method: a table of rules.
    #[test]
    fn mistakes_are_refused() {
        let days = "<Expiration><Days>3</Days></Expiration>";
        let tag = "<Filter><Tag><Key>k</Key><Value>v</Value></Tag></Filter>";
        let all = "<Prefix></Prefix>";
        let moves = |when: &str, class: &str| {
            format!("<Transition>{when}<StorageClass>{class}</StorageClass></Transition>")
        };
        let soon = "<Days>1</Days>";
        for (content, code) in [
            (days.to_owned(), "MalformedXML"),
            (format!("<Filter>tmp/</Filter>{days}"), "MalformedXML"),
            (
                format!("<Filter><And>tmp/</And></Filter>{days}"),
                "MalformedXML",
            ),
            (
                format!("<Filter><![CDATA[tmp/]]></Filter>{days}"),
                "MalformedXML",
            ),
            (format!("<Filter/>tmp/{days}"), "MalformedXML"),
            (format!("{all}<Filter></Filter>{days}"), "MalformedXML"),
            (format!("{all}{days}{days}"), "MalformedXML"),
            (format!("{all}{days}<Unknown></Unknown>"), "MalformedXML"),
            (format!("{all}<Expiration></Expiration>"), "MalformedXML"),
            (
                format!(
                    "<Filter><Prefix>a</Prefix><ObjectSizeLessThan>1</ObjectSizeLessThan></Filter>{days}"
                ),
                "MalformedXML",
            ),
            (
                format!("{all}<Expiration><Days>x</Days></Expiration>"),
                "MalformedXML",
            ),
            (
                format!(
                    "{all}<Expiration><Days>1</Days><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
                ),
                "MalformedXML",
            ),
            (
                format!("{all}<Expiration><Days>0</Days></Expiration>"),
                "InvalidArgument",
            ),
            (
                format!("{all}<Expiration><Days>-1</Days></Expiration>"),
                "InvalidArgument",
            ),
            (
                format!(
                    "{all}<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays><NewerNoncurrentVersions>101</NewerNoncurrentVersions></NoncurrentVersionExpiration>"
                ),
                "InvalidArgument",
            ),
            (all.to_owned(), "InvalidRequest"),
            (
                all.to_owned() + &moves(soon, "STANDARD"),
                "InvalidStorageClass",
            ),
            (all.to_owned() + &moves("", "GLACIER_IR"), "MalformedXML"),
            (
                all.to_owned() + &moves("<Days>-1</Days>", "GLACIER_IR"),
                "InvalidArgument",
            ),
            (
                all.to_owned() + &moves(soon, "GLACIER_IR").repeat(2),
                "InvalidRequest",
            ),
            (
                format!(
                    "{tag}<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload>"
                ),
                "InvalidRequest",
            ),
            (
                format!(
                    "{tag}<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
                ),
                "InvalidRequest",
            ),
            (
                format!(
                    "<Filter><And><ObjectSizeGreaterThan>5</ObjectSizeGreaterThan><ObjectSizeLessThan>5</ObjectSizeLessThan></And></Filter>{days}"
                ),
                "InvalidRequest",
            ),
            (
                format!(
                    "{all}{days}<Transition><Days>1</Days><StorageClass>GLACIER</StorageClass></Transition>"
                ),
                "InvalidStorageClass",
            ),
        ] {
            assert_eq!(
                check(&rule(&content)).map(drop),
                Err(code.to_owned()),
                "{content}"
            );
        }
        for (document, code) in [
            (configuration(""), "MalformedXML"),
            (
                rule(&format!("{all}{days}")).replace("Enabled", "enabled"),
                "MalformedXML",
            ),
            (
                rule(&format!("{all}{days}")).replace(">r<", &format!(">{}<", "i".repeat(256))),
                "InvalidArgument",
            ),
        ] {
            assert_eq!(
                check(&document).map(drop),
                Err(code.to_owned()),
                "{document}"
            );
        }
    }

    /// Rules without a name get one that no other rule has. There are a thousand at most.
    /// Method: rules with and without names; a thousand, and one more.
    #[test]
    fn rules_have_unique_names() {
        let rule = |id: &str| {
            format!(
                "<Rule>{id}<Prefix></Prefix><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule>"
            )
        };
        let some = ["", "<ID>rule-1</ID>", "<ID></ID>", "<ID>x</ID>"].map(rule);
        let rules = check(&configuration(&some.concat())).expect("good rules");
        let ids: Vec<&str> = rules.0.iter().map(|rule| rule.id.as_str()).collect();
        assert_eq!(ids, ["rule-2", "rule-1", "rule-3", "x"]);
        let twice = configuration(&rule("<ID>x</ID>").repeat(2));
        assert_eq!(check(&twice).map(drop), Err("InvalidArgument".into()));
        assert!(check(&configuration(&rule("").repeat(MAX_RULES))).is_ok());
        let many = configuration(&rule("").repeat(MAX_RULES + 1));
        assert_eq!(check(&many).map(drop), Err("InvalidRequest".into()));
    }

    /// A date means the same in all forms of ISO 8601. It has to be midnight in UTC.
    /// Method: a table of texts.
    #[test]
    fn dates_are_read_in_many_forms() {
        let day = 21_946 * DAY_MS;
        for (text, expected) in [
            ("2030-02-01", Ok(day)),
            ("2030-02-01T00:00:00Z", Ok(day)),
            ("2030-02-01T00:00:00.000Z", Ok(day)),
            ("2030-02-01T00:00:00", Ok(day)),
            ("2030-02-01T02:00:00+02:00", Ok(day)),
            ("1969-12-31", Ok(0)),
            ("2030-02-01T00:00:01Z", Err("InvalidArgument")),
            ("2030-02-01T00:00:00+02:00", Err("InvalidArgument")),
            ("20300201", Err("MalformedXML")),
            ("soon", Err("MalformedXML")),
        ] {
            let read = parse_date(text).map_err(|error| error.code().as_str().to_owned());
            assert_eq!(read, expected.map_err(str::to_owned), "{text}");
        }
        assert_eq!(date_text(day), "2030-02-01T00:00:00.000Z");
    }
}
