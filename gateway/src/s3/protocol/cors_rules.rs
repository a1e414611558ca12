//! The rules of a bucket: which web pages may send which requests.

use crate::s3::protocol::document::{Document, parse_document, serialize_text};
use crate::xml;
use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
};
use http::{HeaderMap, HeaderName, HeaderValue};
use s3s::dto::{CORSConfiguration, CORSRule};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

const MAX_RULES: usize = 100;
const MAX_CONFIGURATION_BYTES: usize = 64 << 10;
const MAX_ID_CHARS: usize = 255;
const METHODS: [&str; 5] = ["GET", "PUT", "HEAD", "POST", "DELETE"];

/// What a browser tells about a request from a web page of another origin.
pub(crate) struct CrossOrigin {
    /// The origin of the page.
    pub(crate) origin: HeaderValue,
    /// The method that the page uses.
    pub(crate) method: String,
    /// The headers that it wants to send, in lower case.
    pub(crate) headers: Vec<String>,
}

/// The rules of a bucket, in their order. The first that matches decides.
pub(crate) struct CorsRules(Vec<Rule>);

struct Rule {
    origins: Vec<Pattern>,
    methods: Vec<String>,
    /// In lower case.
    headers: Vec<Pattern>,
    /// The headers of an answer that do not depend on the request.
    answer: HeaderMap,
}

/// A text with at most one `*`, which stands for any characters.
struct Pattern {
    begin: String,
    /// What follows the `*`.
    end: Option<String>,
}

/// Checks a document, and returns it as it is stored.
///
/// # Errors
/// It is not a CORS configuration, or S3 would not accept it.
pub(crate) fn check(document: &Document) -> S3Result<String> {
    let mut configuration: CORSConfiguration = document.parse()?;
    let rules = &mut configuration.cors_rules;
    if rules.is_empty() {
        return Err(S3ErrorCode::MalformedXML.into());
    }
    if rules.len() > MAX_RULES {
        return Err(s3_error!(
            InvalidRequest,
            "The number of CORS rules should not exceed allowed limit of {MAX_RULES} rules."
        ));
    }
    for rule in rules {
        check_rule(rule)?;
    }
    let stored = serialize_text(&configuration)?;
    if stored.len() > MAX_CONFIGURATION_BYTES {
        return Err(s3_error!(
            InvalidRequest,
            "The CORS configuration must not be longer than 64 KB."
        ));
    }
    Ok(stored)
}

fn check_rule(rule: &mut CORSRule) -> S3Result<()> {
    let lists = [
        Some(&mut rule.allowed_origins),
        Some(&mut rule.allowed_methods),
        rule.allowed_headers.as_mut(),
        rule.expose_headers.as_mut(),
    ];
    for text in lists.into_iter().flatten().flatten() {
        *text = text.trim().to_owned();
    }
    if rule.allowed_origins.is_empty() || rule.allowed_methods.is_empty() {
        return Err(S3ErrorCode::MalformedXML.into());
    }
    let has_long_id = |id: &String| id.chars().count() > MAX_ID_CHARS;
    if rule.id.as_ref().is_some_and(has_long_id) {
        return Err(s3_error!(
            InvalidRequest,
            "The ID of a CORS rule must not be longer than {MAX_ID_CHARS} characters."
        ));
    }
    if rule.max_age_seconds.is_some_and(|seconds| seconds < 0) {
        return Err(s3_error!(
            InvalidRequest,
            "MaxAgeSeconds must not be negative."
        ));
    }
    let is_method = |method: &&String| METHODS.contains(&method.as_str());
    if let Some(method) = rule
        .allowed_methods
        .iter()
        .find(|method| !is_method(method))
    {
        return Err(refused(method, |method| {
            format!("Found unsupported HTTP method in CORS config. Unsupported method is {method}")
        }));
    }
    let has_wildcards = |text: &&String| text.matches('*').count() > 1;
    if let Some(origin) = rule.allowed_origins.iter().find(has_wildcards) {
        return Err(refused(origin, |origin| {
            format!("AllowedOrigin \"{origin}\" can not have more than one wildcard.")
        }));
    }
    let mut headers = rule.allowed_headers.iter().flatten();
    if let Some(header) = headers.find(has_wildcards) {
        return Err(refused(header, |header| {
            format!("AllowedHeader \"{header}\" can not have more than one wildcard.")
        }));
    }
    // They become a header of each answer.
    let is_name = |name: &String| !name.contains('*') && name.parse::<HeaderName>().is_ok();
    let mut exposed = rule.expose_headers.iter().flatten();
    if let Some(header) = exposed.find(|header| !is_name(header)) {
        return Err(refused(header, |header| match header.contains('*') {
            true => format!(
                "ExposeHeader \"{header}\" contains wildcard. We currently do not support wildcard for ExposeHeader."
            ),
            false => format!("ExposeHeader \"{header}\" is not the name of a header."),
        }));
    }
    Ok(())
}

/// A refusal that shows what the user wrote.
fn refused(text: &str, message: impl Fn(String) -> String) -> S3Error {
    let shown = xml::mask_control_characters(text.to_owned());
    S3Error::with_message(S3ErrorCode::InvalidRequest, message(shown))
}

impl CorsRules {
    /// Parses a stored document.
    ///
    /// # Errors
    /// No document that [`check`] has returned.
    pub(crate) fn parse(stored: &str) -> S3Result<Self> {
        let configuration: CORSConfiguration = parse_document(stored.as_bytes())?;
        let rules = configuration.cors_rules.into_iter().map(Rule::new);
        rules.collect::<S3Result<_>>().map(Self)
    }

    /// The headers that allow a page to send a request and to read its answer. `None`: no rule allows it.
    pub(crate) fn allow(&self, request: &CrossOrigin) -> Option<HeaderMap> {
        self.0.iter().find_map(|rule| rule.allow(request))
    }
}

impl Rule {
    fn new(rule: CORSRule) -> S3Result<Self> {
        let methods = rule.allowed_methods;
        let exposed = rule.expose_headers.unwrap_or_default();
        let age = rule.max_age_seconds.map(|seconds| seconds.to_string());
        let mut answer = HeaderMap::new();
        for (name, value) in [
            (ACCESS_CONTROL_ALLOW_METHODS, methods.join(", ")),
            (ACCESS_CONTROL_EXPOSE_HEADERS, exposed.join(", ")),
            (ACCESS_CONTROL_MAX_AGE, age.unwrap_or_default()),
        ] {
            if !value.is_empty() {
                let value =
                    HeaderValue::try_from(value.into_bytes()).map_err(S3Error::internal_error)?;
                answer.insert(name, value);
            }
        }
        let headers = rule.allowed_headers.unwrap_or_default();
        let header = |header: String| Pattern::new(&header.to_ascii_lowercase());
        Ok(Self {
            origins: rule
                .allowed_origins
                .iter()
                .map(|origin| Pattern::new(origin))
                .collect(),
            methods,
            headers: headers.into_iter().map(header).collect(),
            answer,
        })
    }

    fn allow(&self, request: &CrossOrigin) -> Option<HeaderMap> {
        let origin = request.origin.to_str().ok()?;
        let matched = self.origins.iter().find(|known| known.matches(origin))?;
        let is_allowed = |header: &String| self.headers.iter().any(|known| known.matches(header));
        if !self.methods.contains(&request.method) || !request.headers.iter().all(is_allowed) {
            return None;
        }
        let mut answer = self.answer.clone();
        if matched.is_any() {
            let any = HeaderValue::from_static("*");
            answer.insert(ACCESS_CONTROL_ALLOW_ORIGIN, any);
        } else {
            answer.insert(ACCESS_CONTROL_ALLOW_ORIGIN, request.origin.clone());
            let allowed = HeaderValue::from_static("true");
            answer.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, allowed);
        }
        if !request.headers.is_empty() {
            let headers = HeaderValue::try_from(request.headers.join(", ").into_bytes()).ok()?;
            answer.insert(ACCESS_CONTROL_ALLOW_HEADERS, headers);
        }
        Some(answer)
    }
}

impl Pattern {
    fn new(text: &str) -> Self {
        let (begin, end) = match text.split_once('*') {
            Some((begin, end)) => (begin, Some(end.to_owned())),
            None => (text, None),
        };
        Self {
            begin: begin.to_owned(),
            end,
        }
    }

    /// Whether it matches every text.
    fn is_any(&self) -> bool {
        self.begin.is_empty() && self.end.as_deref() == Some("")
    }

    fn matches(&self, text: &str) -> bool {
        match &self.end {
            None => text == self.begin,
            Some(end) => text
                .strip_prefix(self.begin.as_str())
                .is_some_and(|rest| rest.ends_with(end.as_str())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: &str = "<CORSConfiguration>\
        <CORSRule><AllowedOrigin>https://*.a.org</AllowedOrigin><AllowedOrigin>start*end</AllowedOrigin>\
        <AllowedMethod>GET</AllowedMethod><AllowedMethod>PUT</AllowedMethod><AllowedHeader>X-Amz-*</AllowedHeader>\
        <ExposeHeader>ETag</ExposeHeader><ExposeHeader>x-amz-version-id</ExposeHeader>\
        <MaxAgeSeconds>3000</MaxAgeSeconds></CORSRule>\
        <CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule>\
        </CORSConfiguration>";

    /// The first rule that allows the origin, the method and all headers decides what a page may do.
    /// Method: a table of requests for two rules, with the headers of their answers.
    #[test]
    fn the_first_matching_rule_decides() {
        let rules = CorsRules::parse(RULES).expect("rules");
        let full = |origin: &str, headers: &str| {
            let mut answer = format!(
                "access-control-allow-credentials: true\n{headers}access-control-allow-methods: GET, PUT\n\
                 access-control-allow-origin: {origin}\n"
            );
            answer.push_str("access-control-expose-headers: ETag, x-amz-version-id\n");
            answer.push_str("access-control-max-age: 3000\n");
            answer
        };
        let any = "access-control-allow-methods: GET\naccess-control-allow-origin: *\n";
        let date = "access-control-allow-headers: x-amz-date, x-amz-acl\n";
        for (origin, method, headers, expected) in [
            (
                "https://b.a.org",
                "PUT",
                vec![],
                full("https://b.a.org", ""),
            ),
            (
                "https://b.a.org",
                "GET",
                vec!["x-amz-date", "x-amz-acl"],
                full("https://b.a.org", date),
            ),
            ("startend", "GET", vec![], full("startend", "")),
            ("start1end", "PUT", vec![], full("start1end", "")),
            ("0start1end", "GET", vec![], any.to_owned()),
            ("https://a.org", "GET", vec![], any.to_owned()),
            ("https://a.org", "PUT", vec![], String::new()),
            ("https://b.a.org", "DELETE", vec![], String::new()),
            (
                "https://b.a.org",
                "PUT",
                vec!["content-type"],
                String::new(),
            ),
            ("https://b.a.org", "put", vec![], String::new()),
        ] {
            let request = CrossOrigin {
                origin: HeaderValue::from_static(origin),
                method: method.to_owned(),
                headers: headers.into_iter().map(str::to_owned).collect(),
            };
            let answer = rules.allow(&request).unwrap_or_default();
            let line = |(name, value): (&HeaderName, &HeaderValue)| {
                format!("{name}: {}\n", value.to_str().expect("text"))
            };
            let mut lines: Vec<String> = answer.iter().map(line).collect();
            lines.sort();
            assert_eq!(lines.concat(), expected, "{origin} {method}");
        }
    }

    /// An overlap of begin and end does not count twice.
    #[test]
    fn a_wildcard_stands_between_begin_and_end() {
        let pattern = Pattern::new("aba*ba");
        assert!(pattern.matches("ababa"));
        assert!(!pattern.matches("aba"));
    }
}
