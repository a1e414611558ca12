//! The answer to an upload by form.
//!
//! | the form has | answer |
//! | --- | --- |
//! | `success_action_redirect`, or the older `redirect`, with a URL | 303 to it, with bucket, key and ETag in its query |
//! | `success_action_status` 200 | 200 |
//! | `success_action_status` 201 | 201, with a document |
//! | neither, or another value | 204 |

use super::fields::Form;
use crate::query::{percent_encode, percent_encode_path};
use crate::s3::protocol::request::Request;
use crate::xml;
use http::{HeaderValue, StatusCode, Uri, header};
use s3s::{Body, HttpResponse};

/// What a form asks for once its file is stored.
pub(crate) struct FormAnswer {
    bucket: String,
    key: String,
    /// The URL of the object.
    location: String,
    action: SuccessAction,
}

#[derive(Debug, PartialEq)]
enum SuccessAction {
    Redirect(String),
    Status(StatusCode),
}

impl FormAnswer {
    pub(super) fn new(request: &Request, form: &Form, bucket: &str, key: &str) -> Self {
        // In virtual-host style, the path of the POST is `/`.
        let path = format!(
            "{}/{}",
            request.parts.uri.path().trim_end_matches('/'),
            percent_encode_path(key)
        );
        Self {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            location: request.url(&path),
            action: SuccessAction::of(form),
        }
    }

    /// The answer to the form. `response` is the one to the PUT, which has succeeded.
    pub(crate) fn answer(self, mut response: HttpResponse) -> HttpResponse {
        let etag = response.headers().get(header::ETAG);
        let etag = etag.and_then(|etag| etag.to_str().ok()).unwrap_or_default();
        let (status, location, body) = match &self.action {
            SuccessAction::Redirect(url) => {
                let query = [
                    ("bucket", self.bucket.as_str()),
                    ("key", self.key.as_str()),
                    ("etag", etag),
                ];
                let query = query.map(|(name, value)| format!("{name}={}", percent_encode(value)));
                let url = with_query(url, &query.join("&"));
                (StatusCode::SEE_OTHER, url, Body::empty())
            }
            SuccessAction::Status(status) => {
                let body = match *status {
                    StatusCode::CREATED => self.document(etag).into(),
                    _ => Body::empty(),
                };
                (*status, self.location.clone(), body)
            }
        };
        let headers = response.headers_mut();
        headers.remove(header::CONTENT_LENGTH);
        headers.remove(header::CONTENT_TYPE);
        if status == StatusCode::CREATED {
            let xml = HeaderValue::from_static("application/xml");
            headers.insert(header::CONTENT_TYPE, xml);
        }
        if let Ok(location) = HeaderValue::try_from(location.into_bytes()) {
            headers.insert(header::LOCATION, location);
        }
        *response.status_mut() = status;
        *response.body_mut() = body;
        response
    }

    fn document(&self, etag: &str) -> String {
        let elements = [
            ("Location", self.location.as_str()),
            ("Bucket", self.bucket.as_str()),
            ("Key", self.key.as_str()),
            ("ETag", etag),
        ];
        let elements = elements.map(|(name, text)| xml::element(name, text));
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<PostResponse>{}</PostResponse>",
            elements.concat()
        )
    }
}

impl SuccessAction {
    fn of(form: &Form) -> Self {
        let redirect = form.get("success_action_redirect");
        let redirect = redirect.or_else(|| form.get("redirect"));
        if let Some(url) = redirect.filter(|url| is_url(url)) {
            return Self::Redirect(url.to_owned());
        }
        Self::Status(match form.get("success_action_status") {
            Some("200") => StatusCode::OK,
            Some("201") => StatusCode::CREATED,
            _ => StatusCode::NO_CONTENT,
        })
    }
}

/// Whether text is a URL that a browser can be sent to.
fn is_url(text: &str) -> bool {
    let Ok(url) = text.parse::<Uri>() else {
        return false;
    };
    matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some()
}

/// Adds parameters to a URL, before its fragment.
fn with_query(url: &str, query: &str) -> String {
    let (url, fragment) = match url.split_once('#') {
        Some((url, fragment)) => (url, format!("#{fragment}")),
        None => (url, String::new()),
    };
    let mark = if url.contains('?') { '&' } else { '?' };
    format!("{url}{mark}{query}{fragment}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A form chooses between a redirect and a status. Text that is no URL is ignored.
    /// Method: a table of fields.
    #[test]
    fn forms_choose_their_answer() {
        let redirect = |url: &str| SuccessAction::Redirect(url.to_owned());
        let status = SuccessAction::Status;
        for (fields, action) in [
            (&[][..], status(StatusCode::NO_CONTENT)),
            (&[("success_action_status", "200")], status(StatusCode::OK)),
            (
                &[("success_action_status", "201")],
                status(StatusCode::CREATED),
            ),
            (
                &[("success_action_status", "404")],
                status(StatusCode::NO_CONTENT),
            ),
            (
                &[
                    ("success_action_redirect", "https://example.org/done"),
                    ("success_action_status", "200"),
                ],
                redirect("https://example.org/done"),
            ),
            (
                &[("redirect", "http://localhost:8000")],
                redirect("http://localhost:8000"),
            ),
            (
                &[
                    ("success_action_redirect", "done.html"),
                    ("success_action_status", "200"),
                ],
                status(StatusCode::OK),
            ),
            (
                &[("success_action_redirect", "javascript:alert(1)")],
                status(StatusCode::NO_CONTENT),
            ),
            (
                &[("success_action_redirect", "http://a/\r\nset-cookie: b")],
                status(StatusCode::NO_CONTENT),
            ),
        ] {
            assert_eq!(SuccessAction::of(&Form::of(fields)), action, "{fields:?}");
        }
    }

    /// Parameters are added to those of the URL.
    /// Method: a table of URLs.
    #[test]
    fn queries_are_extended() {
        for (url, extended) in [
            ("http://a", "http://a?x=1"),
            ("http://a/b?c=d", "http://a/b?c=d&x=1"),
            ("http://a/#/done", "http://a/?x=1#/done"),
        ] {
            assert_eq!(with_query(url, "x=1"), extended);
        }
    }
}
