//! Cross-origin resource sharing (CORS): which web pages may send requests from a browser, and read the answers.
//!
//! ```text
//! preflight          OPTIONS, which a browser sends before some requests; it is never signed
//! other requests     headers of the answer allow the page to read it; an error's answer has them, too
//! ```
//!
//! Invariants:
//!
//! - A request without an `Origin` header costs nothing.
//! - An unsigned client learns nothing about a bucket with a label. Such a bucket, a missing one and one without rules
//!   have the same answer to a preflight, after the same calls.

use crate::auth::caller::Requester;
use crate::s3::call::take_turn;
use crate::s3::gate::setting_cache::SettingCache;
use crate::s3::protocol::cors_rules::{CorsRules, CrossOrigin};
use crate::s3::protocol::error::{ToS3, custom_error};
use crate::s3::protocol::request::Request;
use client::Client;
use client::FairTurns;
use http::header::{
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, HeaderMap, HeaderValue, ORIGIN,
    VARY,
};
use http::{Method, StatusCode};
use messages::metadata::{Bucket, BucketSetting};
use s3s::{Body, HttpResponse, S3Error, S3Result};
use std::sync::Arc;
use types::Label;

/// Lookups for requests whose signature is not checked yet. Anybody can send them, so they must not crowd out others.
const MAX_LOOKUPS: usize = 64;
/// The headers of a request that an answer with CORS headers depends on, for caches.
const VARIES: HeaderValue = HeaderValue::from_static(
    "Origin, Access-Control-Request-Headers, Access-Control-Request-Method",
);

/// Answers preflights, and adds CORS headers to other answers.
pub(crate) struct Cors {
    client: Arc<Client>,
    rules: SettingCache<CorsRules>,
    lookups: FairTurns,
}

/// A request from a web page, and the buckets that it may mean.
pub(crate) struct PageRequest {
    request: CrossOrigin,
    named: Vec<Bucket>,
}

impl Cors {
    pub(crate) fn new(client: Arc<Client>) -> Self {
        Self {
            client,
            rules: SettingCache::new(BucketSetting::Cors, |text, _| CorsRules::parse(text)),
            lookups: FairTurns::new(MAX_LOOKUPS),
        }
    }

    /// Answers a preflight.
    ///
    /// # Errors
    /// No rule allows the request that it announces, or it does not announce one.
    pub(crate) async fn answer_preflight(&self, sent: &Request) -> S3Result<HttpResponse> {
        let parts = &sent.parts;
        if !parts.headers.contains_key(ORIGIN) {
            return Err(bad_request(
                "Insufficient information. Origin request header needed.",
            ));
        }
        if !parts.headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD) {
            return Err(bad_request("Invalid Access-Control-Request-Method: null"));
        }
        let request = CrossOrigin::new(&parts.method, &parts.headers)
            .ok_or_else(|| bad_request("The CORS headers of this request are malformed."))?;
        let named = self.buckets_named(sent).await?;
        let rules = match visible_to_all(&named) {
            Some(bucket) => self.rules.get(&self.client, bucket).await?,
            None => None,
        };
        let rules =
            rules.ok_or_else(|| forbidden("CORSResponse: CORS is not enabled for this bucket."))?;
        let headers = rules.allow(&request).ok_or_else(|| {
            forbidden(
                "CORSResponse: This CORS request is not allowed. This is usually because the evaluation of Origin, \
                 request method / Access-Control-Request-Method or Access-Control-Request-Headers are not whitelisted \
                 by the resource's CORS spec.",
            )
        })?;
        let mut response = HttpResponse::new(Body::empty());
        *response.headers_mut() = headers;
        response.headers_mut().insert(VARY, VARIES);
        Ok(response)
    }

    /// Looks at a request before it is answered: afterwards its bucket may be gone. `None`: it does not come from a web
    /// page of another origin, or its bucket has no rules.
    pub(crate) async fn page_request(&self, sent: &Request) -> Option<PageRequest> {
        let (method, headers) = (&sent.parts.method, sent.headers());
        if !headers.contains_key(ORIGIN) || *method == Method::OPTIONS {
            return None;
        }
        let request = CrossOrigin::new(method, headers)?;
        // A page cannot read the answer then. `buckets_named` has logged the cause.
        let named = Box::pin(self.buckets_named(sent)).await.ok()?;
        let has_rules = |bucket: &Bucket| bucket.setting(BucketSetting::Cors).is_some();
        let is_relevant = named.iter().any(has_rules);
        is_relevant.then_some(PageRequest { request, named })
    }

    /// Adds the headers that allow a page to read the answer to its request, if a rule of the bucket does. `requester`
    /// is known if the request was authenticated.
    pub(crate) async fn allow_page(
        &self,
        page: PageRequest,
        requester: Option<&Requester>,
        answer: &mut HeaderMap,
    ) {
        let meant = requester.and_then(|requester| requester.select_bucket(page.named.clone()));
        let Some(bucket) = meant.as_ref().or_else(|| visible_to_all(&page.named)) else {
            return;
        };
        let Ok(Some(rules)) = self.rules.get(&self.client, bucket).await else {
            return;
        };
        // Also without a matching rule: a cache must not show this answer to an origin that has one.
        answer.append(VARY, VARIES);
        if let Some(headers) = rules.allow(&page.request) {
            answer.extend(headers);
        }
    }

    /// The buckets with the name that a request has. None if it has no such name.
    async fn buckets_named(&self, request: &Request) -> S3Result<Vec<Bucket>> {
        let Ok(name) = request.bucket() else {
            return Ok(Vec::new());
        };
        let _turn = take_turn(&self.lookups).await?;
        let named = self.client.buckets_named(&name).await;
        named.map_err(ToS3::to_s3)
    }
}

impl CrossOrigin {
    /// `None`: a header is not text.
    fn new(method: &Method, headers: &HeaderMap) -> Option<Self> {
        let method = match headers.get(ACCESS_CONTROL_REQUEST_METHOD) {
            Some(announced) => announced.to_str().ok()?,
            None => method.as_str(),
        };
        let mut announced = Vec::new();
        for list in headers.get_all(ACCESS_CONTROL_REQUEST_HEADERS) {
            let names = list.to_str().ok()?.split(',').map(str::trim);
            let names = names.filter(|name| !name.is_empty());
            announced.extend(names.map(str::to_ascii_lowercase));
        }
        Some(Self {
            origin: headers.get(ORIGIN)?.clone(),
            method: method.to_owned(),
            headers: announced,
        })
    }
}

/// The bucket of which everybody may know: the one without a label.
fn visible_to_all(named: &[Bucket]) -> Option<&Bucket> {
    let public = Label::default();
    named.iter().find(|bucket| public.dominates(&bucket.label))
}

fn bad_request(message: &'static str) -> S3Error {
    custom_error(StatusCode::BAD_REQUEST, "BadRequest", message)
}

fn forbidden(message: &'static str) -> S3Error {
    custom_error(StatusCode::FORBIDDEN, "AccessForbidden", message)
}
