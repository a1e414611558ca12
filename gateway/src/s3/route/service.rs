//! What happens to every S3 request before and after s3s.
//!
//! Before: the request gets an id, a span for the log, and a body with a time limit. Unsigned requests are refused,
//! unless the operator allows public buckets. Preflights of browsers are answered here.
//! After: the response gets the id, in a header and in error documents, and the request is counted.

use super::error_document::{ErrorContext, HOST_ID};
use super::slow_response;
use crate::auth::authenticator::Authenticator;
use crate::auth::conditions::RequestFacts;
use crate::auth::presigned_url::check_presigned_lifetime;
use crate::auth::refusal_log::RefusalLog;
use crate::auth::region::{SignedRegion, signing_key};
use crate::auth::region_signature::{replace_signature, single_value};
use crate::auth::signed_headers::{SECURITY_TOKEN, check_signed_headers};
use crate::auth::signing_date;
use crate::auth::unsigned_payload::UnsignedPayload;
use crate::http::chunk_framing::{ChunkFormat, ChunkFraming};
use crate::http::limits::Limits;
use crate::http::request_body::RequestBody;
use crate::http::response_buffer::ResponseBuffer;
use crate::http::upload_body::UploadBody;
use crate::iam::{Api, Iam};
use crate::query::{percent_decode, query_parameters};
use crate::s3::cors::Cors;
use crate::s3::error::ARGUMENT;
use crate::s3::label_header::{LABEL, LabelHeader};
use crate::s3::post::{FormUploads, is_form};
use crate::s3::request::document::ReplacementDocument;
use crate::s3::request::header_rewrite;
use crate::s3::request::request_context::RequestContext;
use crate::xml;
use bytes::Bytes;
use futures::FutureExt;
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use rpc::MinThroughput;
use s3s::service::S3Service;
use s3s::{Body, HttpResponse, S3Error, S3ErrorCode, S3Result, s3_error};
use std::convert::Infallible;
use std::sync::{Arc, LazyLock};
use std::time::Instant;
use tracing::Instrument;
use types::wire::origin::Origins;

static HOST_ID_HEADER: LazyLock<HeaderValue> =
    LazyLock::new(|| HeaderValue::try_from(HOST_ID.as_str()).expect("base64 is a header value"));

/// Where the bytes of a request come from.
enum Payload {
    /// Its body.
    Body(RequestBody),
    /// The file of its form, which was checked with the form.
    File(Body),
}

/// The S3 service with everything around it.
pub(crate) struct S3Frontend {
    s3: S3Service,
    forms: FormUploads,
    authenticator: Authenticator,
    cors: Cors,
    iam: Iam,
    /// [`GatewayConfig::region`](crate::GatewayConfig::region).
    region: Option<String>,
    /// [`SharingConfig::public_buckets`](crate::SharingConfig::public_buckets).
    public_buckets: bool,
    response_buffer: ResponseBuffer,
    label_header: Arc<LabelHeader>,
    refusals: RefusalLog,
    limits: Limits,
}

impl S3Frontend {
    pub(crate) fn new(
        s3: S3Service,
        forms: FormUploads,
        iam: Iam,
        cors: Cors,
        region: Option<String>,
        public_buckets: bool,
        limits: Limits,
    ) -> Self {
        Self {
            s3,
            forms,
            authenticator: iam.authenticator().clone(),
            label_header: LabelHeader::new(iam.authenticator().accounts()),
            cors,
            region,
            public_buckets,
            response_buffer: ResponseBuffer::new(limits.response_memory),
            refusals: iam.refusals().clone(),
            iam,
            limits,
        }
    }

    /// Answers one request.
    pub(crate) async fn handle(
        self: Arc<Self>,
        request: Request<RequestBody>,
    ) -> Result<HttpResponse, Infallible> {
        let id = request_id();
        if let Some(api) = Api::of(&request) {
            let answer = Box::pin(self.iam.handle(api, request, &id));
            return Ok(Origins::new_request().scope(answer).await);
        }
        let context = RequestContext::new_request(&id);
        let method = request.method().clone();
        let asked = ErrorContext::new(&request, context.clone());
        let began = Instant::now();
        let may_be_slow = slow_response::may_be_slow(request.headers());
        let page = self
            .cors
            .page_request(&method, request.headers(), request.uri());
        let page = page.await;
        let trace = rpc::trace::request_span(&method, request.headers());
        // The future has many kilobytes, which each wrapper would copy.
        let answer = Box::pin(Arc::clone(&self).answer(request, context.clone()));
        let origins = Origins::new_request();
        let answer = origins.clone().scope(answer);
        let answer = answer.instrument(tracing::info_span!(parent: &trace, "s3", request = %id));
        let mut response = match may_be_slow {
            true => {
                let (frontend, asked) = (Arc::clone(&self), asked.clone());
                let finish = move |response: &HttpResponse| frontend.document(response, &asked);
                let interval = self.limits.whitespace_interval;
                slow_response::respond_early(answer.boxed(), interval, finish).await
            }
            false => answer.await,
        };
        if is_unknown(&response) {
            response = error_response(&method, asked.unknown_operation(self.cors.domains()));
        }
        if context.hides_bucket() || is_refusal(&response) {
            let refused = asked.refused(&response, origins.origin(), self.cors.domains());
            self.refusals.note(refused);
        }
        self.finish_response(&mut response, &method, &asked);
        if let Some(headers) = context.success_headers()
            && response.status().is_success()
        {
            let known = headers.clone();
            response.headers_mut().extend(known);
        }
        if let Some(label) = context.label()
            && response.status().is_success()
            && [Method::GET, Method::HEAD].contains(&method)
            && let Some(label) = self.label_header.value(label).await
        {
            response.headers_mut().insert(LABEL, label);
        }
        if let Some(page) = page {
            let headers = response.headers_mut();
            Box::pin(self.cors.allow_page(page, context.signer(), headers)).await;
        }
        let name = context.operation_name();
        let status = response.status().as_u16();
        rpc::trace::name_request_span(&trace, &name, status);
        metrics::counter!("strongroom_gateway_requests_total", "operation" => name.clone(), "status" => status.to_string())
            .increment(1);
        metrics::histogram!("strongroom_gateway_first_byte_seconds", "operation" => name.clone())
            .record(began.elapsed());
        tracing::debug!(request = %id, operation = name, status, "answered");
        Ok(response)
    }

    async fn answer(
        self: Arc<Self>,
        request: Request<RequestBody>,
        context: RequestContext,
    ) -> HttpResponse {
        let (parts, incoming) = request.into_parts();
        if parts.method == Method::OPTIONS {
            context.set_operation("Preflight".into());
            let answer = Box::pin(self.cors.answer_preflight(&parts)).await;
            return answer.unwrap_or_else(|error| error_response(&parts.method, error));
        }
        if is_form(&parts) {
            return Box::pin(self.answer_form(parts, incoming, context)).await;
        }
        self.answer_request(parts, context, Payload::Body(incoming))
            .await
    }

    /// Answers a request.
    async fn answer_request(
        &self,
        mut parts: Parts,
        context: RequestContext,
        payload: Payload,
    ) -> HttpResponse {
        context.set_facts(RequestFacts::of(&parts));
        if is_version_2(&parts) {
            let error = s3_error!(
                InvalidRequest,
                "This request is signed with Signature Version 2, which is not supported. Please use AWS4-HMAC-SHA256: \
                 signature_version=\"s3v4\" in the Config of boto3, or `aws configure set default.s3.signature_version s3v4`."
            );
            return error_response(&parts.method, error);
        }
        let is_anonymous = self.public_buckets && is_unsigned(&parts);
        if is_anonymous {
            context.allow_anonymous();
        } else if !is_signed(&parts) {
            return error_response(&parts.method, S3ErrorCode::AccessDenied.into());
        }
        if let Err(error) = check_presigned_lifetime(parts.uri.query().unwrap_or_default()) {
            return error_response(&parts.method, error);
        }
        parts.extensions.insert(context.clone());
        header_rewrite::join_repeated_metadata(&mut parts.headers);
        let query = parts.uri.query().unwrap_or_default();
        if let Err(error) = check_signed_headers(&parts.headers, query) {
            return error_response(&parts.method, error);
        }
        if let Err(error) = self.check_token(&parts, &context).await {
            return error_response(&parts.method, error);
        }
        signing_date::fill_amz_date(&mut parts.headers);
        let framing = ChunkFormat::from_headers(&parts.headers).map(ChunkFraming::new);
        let mut signatures = None;
        if let Some(signed) = SignedRegion::find(&parts) {
            if let Some(here) = self.region.as_ref().filter(|here| **here != signed.0) {
                return without_body_for_head(
                    &parts.method,
                    signed.wrong_region_response(here, &parts),
                );
            }
            signatures = match replace_signature(&mut parts, &signed, &self.authenticator).await {
                Ok(signatures) => signatures,
                Err(error) => return error_response(&parts.method, error),
            };
            parts.extensions.insert(signed);
        }
        let pace = MinThroughput::new(self.limits.idle_timeout, self.limits.progress_bytes);
        let body = match payload {
            Payload::File(file) => Ok(file),
            Payload::Body(sent) if is_anonymous => {
                UnsignedPayload::of(&parts.headers).and_then(|payload| {
                    let body = UploadBody::new(sent, pace, payload.framing(), None);
                    payload.decode(&mut parts, body)
                })
            }
            Payload::Body(sent) => Ok(Body::http_body(UploadBody::new(
                sent, pace, framing, signatures,
            ))),
        };
        let body = match body {
            Ok(body) => body,
            Err(error) => return error_response(&parts.method, error),
        };
        let method = parts.method.clone();
        match self.s3.call(Request::from_parts(parts, body)).await {
            Ok(response) if context.hides_missing_objects() && is_missing(&method, &response) => {
                error_response(&method, S3ErrorCode::AccessDenied.into())
            }
            Ok(response) => response,
            Err(error) => {
                tracing::error!(%error, "s3s could not answer");
                empty_response(StatusCode::INTERNAL_SERVER_ERROR)
            }
        }
    }

    /// Checks the session token of a request: in its query if it is presigned, else in a header.
    async fn check_token(&self, parts: &Parts, context: &RequestContext) -> S3Result<()> {
        let query = parts.uri.query().unwrap_or_default();
        let mut in_query =
            query_parameters(query).filter(|(name, _)| name.eq_ignore_ascii_case(SECURITY_TOKEN));
        let in_query = in_query.next().map(|(_, value)| percent_decode(value));
        let token = in_query.or_else(|| single_value(parts, SECURITY_TOKEN));
        match (signing_key(parts), token) {
            (Some(key), token) => {
                let key = context.set_named_key(key);
                let checked = self.authenticator.check_token(key, token.as_deref());
                checked.await?;
                context.set_token_checked();
                Ok(())
            }
            (None, None) => Ok(()),
            (None, Some(_)) => Err(S3ErrorCode::InvalidToken.into()),
        }
    }

    /// Answers an upload by form. s3s would read the whole form before it checks the signature, which is in the form.
    async fn answer_form(
        &self,
        parts: Parts,
        incoming: RequestBody,
        context: RequestContext,
    ) -> HttpResponse {
        context.set_operation("PostObject".to_owned());
        let pace = MinThroughput::new(self.limits.idle_timeout, self.limits.progress_bytes);
        let body = UploadBody::new(incoming, pace, None, None);
        match self.forms.accept(&parts, body).await {
            Ok((put, answer)) => {
                let (put, file) = put.into_parts();
                let response = self.answer_request(put, context, Payload::File(file)).await;
                answer.answer(response)
            }
            Err(error) => error_response(&parts.method, error),
        }
    }

    /// Adds to a response what every response has.
    fn finish_response(&self, response: &mut HttpResponse, method: &Method, asked: &ErrorContext) {
        let headers = response.headers_mut();
        headers.insert("x-amz-request-id", asked.request_id());
        headers.insert("x-amz-id-2", HOST_ID_HEADER.clone());
        if method == Method::HEAD {
            headers.remove(ARGUMENT);
            // s3s answers HEAD with 200 even for a range.
            if response.status() == StatusCode::OK
                && response.headers().contains_key(header::CONTENT_RANGE)
            {
                *response.status_mut() = StatusCode::PARTIAL_CONTENT;
            }
            return;
        }
        let kind = response.headers().get(header::CONTENT_TYPE);
        if kind.is_none_or(|kind| kind != "application/xml") {
            return;
        }
        if let Some(ReplacementDocument(document)) = response.extensions_mut().remove() {
            *response.body_mut() = document.into();
        }
        // Only a document is in memory. The bytes of an object are a stream, whatever their type, and `bytes` returns
        // `None`.
        if response.body().bytes().is_some() {
            let document = self.document(response, asked);
            response.headers_mut().remove(header::CONTENT_LENGTH);
            response.headers_mut().remove(ARGUMENT);
            *response.body_mut() = self.response_buffer.body(document);
        }
    }

    /// The document of a response as the client gets it.
    fn document(&self, response: &HttpResponse, asked: &ErrorContext) -> Bytes {
        let document = response.body().bytes().unwrap_or_default();
        let document = match response.status().is_success() {
            true => document,
            false => asked.complete(document, response.headers(), self.cors.domains()),
        };
        xml::unmask_control_characters(document)
    }
}

/// Whether it has a signature of version 2, in a header or in its URL. The AWS command line and boto3 presign URLs so
/// if only an endpoint is configured.
fn is_version_2(parts: &Parts) -> bool {
    let authorization = parts.headers.get(header::AUTHORIZATION);
    let in_header = authorization.is_some_and(|value| value.as_bytes().starts_with(b"AWS "));
    let query = parts.uri.query().unwrap_or_default();
    let has = |wanted| query_parameters(query).any(|(name, _)| name == wanted);
    in_header || has("AWSAccessKeyId") && has("Signature")
}

/// Whether s3s will check a signature. A client without one learns nothing here, not even which operations exist, as it
/// would from s3s.
fn is_signed(parts: &Parts) -> bool {
    let mut headers = parts.headers.get_all(header::AUTHORIZATION).iter();
    let in_header = match (headers.next(), headers.next()) {
        (Some(only), None) => only.to_str().is_ok(),
        _ => false,
    };
    let query = parts.uri.query().unwrap_or_default();
    in_header || query_parameters(query).any(|(name, _)| name == "X-Amz-Signature")
}

/// Whether nothing in a request looks like a signature.
fn is_unsigned(parts: &Parts) -> bool {
    let query = parts.uri.query().unwrap_or_default();
    let signs =
        |name: &str| ["X-Amz-Signature", "X-Amz-Credential", "X-Amz-Algorithm"].contains(&name);
    !parts.headers.contains_key(header::AUTHORIZATION)
        && !query_parameters(query).any(|(name, _)| signs(&name))
}

/// Whether s3s knows no operation for a request.
fn is_unknown(response: &HttpResponse) -> bool {
    response.status() == StatusCode::NOT_IMPLEMENTED
        && response.body().bytes().is_some_and(|document| {
            let message = b"<Message>Unknown operation</Message>";
            document.windows(message.len()).any(|part| part == message)
        })
}

/// Whether the response refuses a request for lack of rights.
fn is_refusal(response: &HttpResponse) -> bool {
    [StatusCode::FORBIDDEN, StatusCode::UNAUTHORIZED].contains(&response.status())
}

/// Whether the response says that an object or a version does not exist.
fn is_missing(method: &Method, response: &HttpResponse) -> bool {
    if response.status() != StatusCode::NOT_FOUND {
        return false;
    }
    let codes = [&b"<Code>NoSuchKey<"[..], b"<Code>NoSuchVersion<"];
    let says = |code: &[u8]| {
        let document = response.body().bytes().unwrap_or_default();
        document.windows(code.len()).any(|part| part == code)
    };
    *method == Method::HEAD || codes.into_iter().any(says)
}

fn error_response(method: &Method, error: S3Error) -> HttpResponse {
    let status = error.status_code();
    let response = error.to_http_response();
    without_body_for_head(
        method,
        response.unwrap_or_else(|_| empty_response(status.unwrap_or(StatusCode::FORBIDDEN))),
    )
}

/// Removes the body of a response to HEAD.
fn without_body_for_head(method: &Method, mut response: HttpResponse) -> HttpResponse {
    if method == Method::HEAD {
        *response.body_mut() = Body::empty();
    }
    response
}

fn empty_response(status: StatusCode) -> HttpResponse {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

fn request_id() -> String {
    let mut id = [0; 8];
    getrandom::fill(&mut id).expect("the system has randomness");
    hex::encode_upper(id)
}
