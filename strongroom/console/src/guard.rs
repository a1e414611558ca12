//! Who may use the console: the browser that has opened the link, from the console's own pages.
//!
//! ```text
//! GET /open/SECRET   once: sets a cookie, and goes on to the first page
//! everything else    with the cookie, under the console's own address, and for pages of its own
//! ```
//!
//! Without these checks, a web page that the operator visits could use the cluster through the browser: by a name that
//! it resolves to this machine (`Host`), or by requests from its own address (`Origin`, `Sec-Fetch-Site`).

use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Response};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const COOKIE: &str = "strongroom-console";
const OPEN: &str = "/open/";

/// Sent with every response. Scripts, styles and data come from the console alone, and text never becomes markup:
/// `require-trusted-types-for` makes browsers refuse it.
const HEADERS: [(HeaderName, &str); 7] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:; media-src blob:; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
         require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::X_FRAME_OPTIONS, "DENY"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::CACHE_CONTROL, "no-store"),
    (
        HeaderName::from_static("cross-origin-opener-policy"),
        "same-origin",
    ),
    (
        HeaderName::from_static("cross-origin-resource-policy"),
        "same-origin",
    ),
];

/// What a request must have.
pub(super) struct Guard {
    /// As in `Host`: on this machine, and at the other end of a tunnel. There the name is its own, because a cookie of
    /// `localhost` would go to every port.
    addresses: [String; 2],
    secret: String,
    cookie: String,
    opened: AtomicBool,
}

impl Guard {
    pub(super) fn new(address: SocketAddr, far_name: &str, secret: String, cookie: String) -> Self {
        Self {
            addresses: [
                address.to_string(),
                format!("{far_name}.localhost:{}", address.port()),
            ],
            secret,
            cookie,
            opened: AtomicBool::new(false),
        }
    }

    /// One of these lets a browser in, once.
    pub(super) fn links(&self) -> [String; 2] {
        self.addresses
            .each_ref()
            .map(|it| format!("http://{it}{OPEN}{}", self.secret))
    }

    fn refusal(&self, method: &Method, path: &str, headers: &HeaderMap) -> Option<&'static str> {
        let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
        let Some(address) = self
            .addresses
            .iter()
            .find(|it| text(header::HOST) == Some(it))
        else {
            return Some("The console has another address.");
        };
        let opens = path.starts_with(OPEN);
        let origin = headers.get(header::ORIGIN);
        let own = format!("http://{address}");
        let foreign = match origin {
            Some(origin) => origin.as_bytes() != own.as_bytes(),
            // Browsers send it with every request that changes something.
            None => method != Method::GET,
        };
        // The link is opened from a file or typed in, so it comes from elsewhere.
        let site = text(HeaderName::from_static("sec-fetch-site"));
        let foreign = foreign || !opens && !matches!(site, None | Some("same-origin" | "none"));
        if foreign {
            return Some("The console answers only its own pages.");
        }
        if opens || self.has_cookie(headers) {
            return None;
        }
        Some("Open the link that `strongroom console` has printed.")
    }

    fn has_cookie(&self, headers: &HeaderMap) -> bool {
        let cookies = headers.get_all(header::COOKIE).iter();
        let mut cookies = cookies
            .filter_map(|line| line.to_str().ok())
            .flat_map(|line| line.split(';'))
            .filter_map(|cookie| cookie.trim().split_once('='));
        cookies.any(|(name, value)| name == COOKIE && is_equal(value, &self.cookie))
    }

    /// Lets a browser in. The answer is a page and not a redirect: browsers send a strict cookie only from the site
    /// itself.
    fn open(&self, secret: &str, headers: &HeaderMap) -> Response {
        let valid = is_equal(secret, &self.secret);
        if !valid || self.opened.swap(true, Ordering::Relaxed) && !self.has_cookie(headers) {
            let text = "This link has been used, or is from another console. Start `strongroom console` again.";
            return (StatusCode::FORBIDDEN, text).into_response();
        }
        let cookie = format!(
            "{COOKIE}={}; Path=/; HttpOnly; SameSite=Strict",
            self.cookie
        );
        let page = "<!doctype html><title>Strongroom</title><meta http-equiv=refresh content=\"0;url=/\">\
                    <a href=\"/\">Open the console</a>\n";
        ([(header::SET_COOKIE, cookie)], Html(page)).into_response()
    }
}

/// Compares in a time that does not depend on where the texts differ.
fn is_equal(given: &str, expected: &str) -> bool {
    let differ = given.bytes().zip(expected.bytes());
    given.len() == expected.len() && differ.fold(0, |all, (a, b)| all | (a ^ b)) == 0
}

/// Answers requests that may not pass, and protects all responses.
pub(super) async fn check(
    State(guard): State<Arc<Guard>>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    let mut response = match guard.refusal(request.method(), path, request.headers()) {
        Some(why) => (StatusCode::FORBIDDEN, why).into_response(),
        None => match path.strip_prefix(OPEN) {
            Some(secret) => guard.open(secret, request.headers()),
            None => next.run(request).await,
        },
    };
    for (name, value) in HEADERS {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: &str = "127.1.2.3:4000";

    fn headers(given: &[(&'static str, &str)]) -> HeaderMap {
        let pairs = given.iter().map(|(name, value)| {
            let value = HeaderValue::from_str(value).unwrap();
            (HeaderName::from_static(name), value)
        });
        pairs.collect()
    }

    fn guard() -> Guard {
        Guard::new(OWN.parse().unwrap(), "far", "s".repeat(64), "c".repeat(64))
    }

    /// Only the console's own pages, in the browser that has opened the link, are answered.
    /// Method: take away or change one header at a time.
    #[test]
    fn only_its_own_pages_are_answered() {
        let guard = guard();
        let cookie = format!("other=1; {COOKIE}={}", "c".repeat(64));
        let good = [
            ("host", OWN),
            ("cookie", cookie.as_str()),
            ("origin", "http://127.1.2.3:4000"),
            ("sec-fetch-site", "same-origin"),
        ];
        let refused = |method: &Method, changed: &str, to: Option<&str>| {
            let mut headers = headers(&good);
            headers.remove(changed);
            if let Some(to) = to {
                headers.insert(HeaderName::try_from(changed).unwrap(), to.parse().unwrap());
            }
            guard.refusal(method, "/command", &headers).is_some()
        };
        assert!(!refused(&Method::POST, "x-none", None));
        assert!(!refused(&Method::GET, "origin", None));
        assert!(!refused(&Method::GET, "sec-fetch-site", Some("none")));
        for (header, to) in [
            ("host", None),
            ("host", Some("rebound.example:4000")),
            ("host", Some("127.0.0.1:4000")),
            ("host", Some("127.1.2.3")),
            ("host", Some("localhost:4000")),
            ("origin", Some("http://far.localhost:4000")),
            ("origin", Some("http://example.org")),
            ("origin", Some("null")),
            ("origin", Some("http://127.1.2.3:4001")),
            ("sec-fetch-site", Some("cross-site")),
            ("sec-fetch-site", Some("same-site")),
            ("cookie", None),
            ("cookie", Some("strongroom-console=")),
        ] {
            assert!(refused(&Method::GET, header, to), "{header}: {to:?}");
        }
        assert!(refused(&Method::POST, "origin", None));
    }

    /// The link lets one browser in. That one may open it again.
    #[test]
    fn the_link_works_once() {
        let (guard, secret) = (guard(), "s".repeat(64));
        let status = |secret: &str, headers: &HeaderMap| guard.open(secret, headers).status();
        let nobody = HeaderMap::new();
        assert_eq!(status("guess", &nobody), StatusCode::FORBIDDEN);
        assert_eq!(status(&secret, &nobody), StatusCode::OK);
        assert_eq!(status(&secret, &nobody), StatusCode::FORBIDDEN);
        let known = headers(&[("cookie", &format!("{COOKIE}={}", "c".repeat(64)))]);
        assert_eq!(status(&secret, &known), StatusCode::OK);
    }
}
