//! The way of every S3 request.
//!
//! ```text
//! authenticate --> find the operation --> refuse what is not implemented --> run it --> finish the response
//! ```
//!
//! Requests to IAM and preflights of browsers leave before that.

mod cors;
mod error_document;
mod form;
mod label_header;
mod slow_response;

use super::call::{Call, Payload, Resources};
use super::gate::{Gate, Gatehouse, is_refusal, origin_of};
use super::operations::Operation;
use super::protocol::request::Request;
use super::protocol::request_guard;
use super::protocol::response::{HOST_ID, Response, WithHeaders, XML};
use super::protocol::virtual_host::Domains;
use crate::auth::caller::Requester;
use crate::auth::refusal_log::RefusalLog;
use crate::auth::signature::{Identity, Verifier, named_key, version_2};
use crate::config::GatewayConfig;
use crate::events::object_events::Notifications;
use crate::fair::{ActiveUsers, Meter, job_name};
use crate::http::client_source::ProxyRefusal;
use crate::http::key_revocation::RequestAccessKey;
use crate::http::limits::Limits;
use crate::http::request_body::RequestBody;
use crate::http::response_buffer::ResponseBuffer;
use crate::http::upload_body::{BodyEncoding, UploadBody};
use crate::iam::{Api, Iam};
use crate::xml;
use client::Client;
use cors::Cors;
use error_document::error_response;
use form::FormAnswer;
use http::{HeaderValue, Method, StatusCode, header};
use label_header::{KEY_LABEL, LABEL, LabelHeader};
use messages::near::GATEWAY_HEADER;
use messages::origin::{Origins, RequestOrigin};
use messages::trail::RefusedRequest;
use s3s::{Body, S3Error, S3Result, s3_error};
use std::sync::{Arc, LazyLock};
use std::time::Instant;
use tracing::Instrument;

static HOST_ID_HEADER: LazyLock<HeaderValue> =
    LazyLock::new(|| HeaderValue::try_from(HOST_ID.as_str()).expect("base64 is a header value"));
/// In responses from a data set version.
const DATASET_IDENTITY: &str = "x-strongroom-dataset-identity";
/// The operation in the metrics of a request that did not get as far as one.
const NO_OPERATION: &str = "none";

/// Answers the requests of S3's port.
pub(crate) struct S3Frontend {
    verifier: Verifier,
    gatehouse: Arc<Gatehouse>,
    resources: Arc<Resources>,
    users: Arc<ActiveUsers>,
    refusals: RefusalLog,
    iam: Iam,
    cors: Cors,
    label_header: Arc<LabelHeader>,
    response_buffer: ResponseBuffer,
    domains: Domains,
    /// [`GatewayConfig::behind_tls_proxy`].
    behind_tls_proxy: bool,
    limits: Limits,
}

/// A request whose caller is known.
struct Authenticated {
    identity: Identity,
    payload: Payload,
    /// `None`: it is no form.
    form: Option<FormAnswer>,
}

/// A response, and what is known about its request.
struct Answered {
    response: Response,
    operation: &'static str,
    /// `None`: the request was not authenticated.
    gate: Option<Gate>,
}

impl S3Frontend {
    pub(crate) fn new(
        config: &GatewayConfig,
        domains: Domains,
        client: Arc<Client>,
        iam: Iam,
        notifications: Notifications,
        users: Arc<ActiveUsers>,
    ) -> Self {
        let (authenticator, refusals) = (iam.authenticator(), iam.refusals());
        Self {
            verifier: Verifier {
                authenticator: authenticator.clone(),
                region: config.region.clone(),
                accepts_unsigned: config.sharing.public_buckets,
                accepts_version_2: config.signature_v2,
                accepts_version_2_forms: config.signature_v2 || config.signature_v2_forms,
            },
            cors: Cors::new(Arc::clone(&client)),
            gatehouse: Arc::new(Gatehouse::new(
                client,
                authenticator.clone(),
                refusals.clone(),
                config.sharing,
                config.region.clone(),
            )),
            resources: Arc::new(Resources::new(&config.limits, notifications)),
            users,
            refusals: refusals.clone(),
            label_header: LabelHeader::new(authenticator.accounts()),
            response_buffer: ResponseBuffer::new(config.limits.response_memory),
            iam,
            domains,
            behind_tls_proxy: config.behind_tls_proxy,
            limits: config.limits.clone(),
        }
    }

    /// Answers one request.
    pub(crate) async fn handle(&self, request: http::Request<RequestBody>) -> Response {
        #[cfg(debug_assertions)]
        types::background::planted::panic_in("S3 request");
        let id = request_id();
        if let Some(refusal) = request.extensions().get::<ProxyRefusal>().copied() {
            return self.refuse_proxy(request, refusal, &id);
        }
        if let Some(api) = Api::of(&request) {
            return Origins::new_request()
                .scope(Box::pin(self.iam.handle(api, request, &id)))
                .await;
        }
        let began = Instant::now();
        let (parts, body) = request.into_parts();
        let method = parts.method.clone();
        let trace = rpc::trace::request_span(&method, &parts.headers);
        let request = Request::new(id.clone(), parts, &self.domains, self.behind_tls_proxy);
        let page = self.cors.page_request(&request).await;
        // The future has many kilobytes, which each wrapper would copy.
        let answer = Box::pin(self.answer(request, body));
        let answer = answer.instrument(tracing::info_span!(parent: &trace, "s3", request = %id));
        let Answered {
            mut response,
            operation,
            gate,
        } = answer.await;
        self.finish(&mut response, &method, &id);
        if response.status().is_success()
            && [Method::GET, Method::HEAD].contains(&method)
            && let Some(label) = gate.as_ref().and_then(Gate::label)
            && let Some(label) = self.label_header.value(&label).await
        {
            response.headers_mut().insert(LABEL, label);
        }
        if response.status() == StatusCode::NOT_FOUND
            && operation == "HeadBucket"
            && let Some(Requester::User(caller)) = gate.as_ref().map(Gate::requester)
        {
            let label = self.label_header.value_or_numbers(caller.label()).await;
            response.headers_mut().insert(KEY_LABEL, label);
        }
        if response.status().is_success()
            && let Some(identity) = gate.as_ref().and_then(Gate::dataset_identity)
        {
            response = response.with(DATASET_IDENTITY, Some(identity.to_string()));
        }
        if let Some(page) = page {
            let requester = gate.as_ref().map(Gate::requester);
            Box::pin(
                self.cors
                    .allow_page(page, requester, response.headers_mut()),
            )
            .await;
        }
        let status = response.status().as_u16();
        rpc::trace::name_request_span(&trace, operation, status);
        metrics::counter!("strongroom_gateway_requests_total", "operation" => operation, "status" => status.to_string())
            .increment(1);
        metrics::histogram!("strongroom_gateway_first_byte_seconds", "operation" => operation)
            .record(began.elapsed());
        tracing::debug!(request = %id, operation, status, "answered");
        response
    }

    async fn answer(&self, mut request: Request, body: RequestBody) -> Answered {
        let access_key = RequestAccessKey::begin_request();
        if request.parts.method == Method::OPTIONS {
            let answer = Box::pin(self.cors.answer_preflight(&request)).await;
            return Answered {
                response: answer
                    .unwrap_or_else(|error| self.refuse_unknown(&request, "Preflight", "", &error)),
                operation: "Preflight",
                gate: None,
            };
        }
        let (is_form, mut form_key) = (form::is_form(&request.parts), String::new());
        let authenticated = match is_form {
            true => {
                let body = UploadBody::new(body, &self.limits, BodyEncoding::Plain);
                let accepted = Box::pin(form::accept(
                    &self.verifier,
                    &mut request,
                    body,
                    &mut form_key,
                ))
                .await;
                accepted.map(|(identity, payload, form)| Authenticated {
                    identity,
                    payload,
                    form: Some(form),
                })
            }
            false => self.authenticate(&mut request, body).await,
        };
        let operation = Operation::of(&request, is_form);
        let name = operation
            .as_ref()
            .map_or(NO_OPERATION, |operation| operation.name);
        let Authenticated {
            identity,
            payload,
            form,
        } = match authenticated {
            Ok(authenticated) => authenticated,
            Err(error) => {
                let key = if is_form {
                    &form_key
                } else {
                    named_key(&request.parts, &request.query)
                };
                let response = self.refuse_unknown(&request, name, key, &error);
                return Answered {
                    response,
                    operation: if is_form { name } else { NO_OPERATION },
                    gate: None,
                };
            }
        };
        if let Requester::User(caller) = &identity.requester {
            access_key.set(caller.key());
        }
        let job = job_name(request.headers());
        let meter = Meter::new(
            &self.users,
            &identity.requester,
            name,
            request.headers().contains_key(http::header::RANGE),
            job.as_deref().unwrap_or_default(),
        );
        let operation =
            (meter.check().and(job)).and_then(|_| check(&request, &identity, operation, is_form));
        let payload = payload.metered(&meter);
        let gate = Gate::new(Arc::clone(&self.gatehouse), identity, &request, name, meter);
        let call = Call::new(request, gate.clone(), Arc::clone(&self.resources));
        let response = match call.request.headers().contains_key("x-amz-copy-source") {
            true => self.run_slowly(call, operation, payload).await,
            false => run(&call, operation, payload).await,
        };
        let response = match form {
            Some(form) if response.status().is_success() => form.answer(response),
            _ => response,
        };
        Answered {
            response,
            operation: name,
            gate: Some(gate),
        }
    }

    /// Finds who makes a request that is no form.
    async fn authenticate(
        &self,
        request: &mut Request,
        body: RequestBody,
    ) -> S3Result<Authenticated> {
        let target = &request.target;
        let host_bucket = target.bucket.as_deref().filter(|_| target.is_in_host);
        let (identity, encoding) = self
            .verifier
            .authenticate(&mut request.parts, &request.query, host_bucket)
            .await?;
        request.restore_headers()?;
        // Without either header, HTTP/1.1 says that there is no body.
        let is_empty = !request.headers().contains_key(header::TRANSFER_ENCODING);
        let length = request
            .parsed_header("content-length")?
            .or(is_empty.then_some(0));
        let payload = Payload::sent(UploadBody::new(body, &self.limits, encoding), length);
        Ok(Authenticated {
            identity,
            payload,
            form: None,
        })
    }

    /// Runs a copy, whose response may have to begin before it is made.
    async fn run_slowly(
        &self,
        call: Call,
        operation: S3Result<&'static Operation>,
        payload: Payload,
    ) -> Response {
        let call = Arc::new(call);
        let running = Arc::clone(&call);
        let copy = async move { run(&running, operation, payload).await }.in_current_span();
        let response =
            slow_response::respond_early(Box::pin(copy), self.limits.whitespace_interval).await;
        match call.early_headers.get() {
            Some(headers) if response.status().is_success() => {
                response.with_headers(headers.clone())
            }
            _ => response,
        }
    }

    /// The response to a request whose caller is not known. `key` is the access key that it names.
    fn refuse_unknown(
        &self,
        request: &Request,
        operation: &str,
        key: &str,
        error: &S3Error,
    ) -> Response {
        let is_malformed = error.status_code() == Some(http::StatusCode::BAD_REQUEST);
        // Such as a signature of Version 2 where it is not accepted.
        if is_refusal(error) || is_malformed && request.parts.method != Method::OPTIONS {
            let sender = RequestOrigin {
                key: key.to_owned(),
                ..RequestOrigin::default()
            };
            self.refusals.note(RefusedRequest {
                origin: origin_of(request, operation, sender),
                bucket: request.target.bucket.clone().unwrap_or_default(),
                object: request.target.key.clone().unwrap_or_default(),
                why: error.code().as_str().to_owned(),
                ..RefusedRequest::default()
            });
        }
        error_response(request, error)
    }

    /// The response to a request that a trusted proxy may not make for its client. The connection then closes.
    fn refuse_proxy(
        &self,
        request: http::Request<RequestBody>,
        refusal: ProxyRefusal,
        id: &str,
    ) -> Response {
        let error = match refusal {
            ProxyRefusal::NoClient(why) => s3_error!(
                InvalidRequest,
                "Your address is that of a trusted proxy, but {why}. Ask the operator to correct the proxy's configuration."
            ),
            ProxyRefusal::TooManyConnections => s3_error!(
                SlowDown,
                "Your address has too many connections. Please make fewer requests at once."
            ),
        };
        let (parts, _) = request.into_parts();
        let request = Request::new(id.to_owned(), parts, &self.domains, false);
        let mut response = error_response(&request, &error);
        self.finish(&mut response, &request.parts.method, id);
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
        let status = response.status().as_u16().to_string();
        metrics::counter!("strongroom_gateway_requests_total", "operation" => NO_OPERATION, "status" => status)
            .increment(1);
        response
    }

    /// Adds to a response what every response has.
    fn finish(&self, response: &mut Response, method: &Method, id: &str) {
        let headers = response.headers_mut();
        headers.insert(
            "x-amz-request-id",
            HeaderValue::try_from(id).expect("hex is a header value"),
        );
        headers.insert("x-amz-id-2", HOST_ID_HEADER.clone());
        if let Some(id) = self.gatehouse.near_id() {
            let id = HeaderValue::try_from(id.to_string()).expect("hex is a header value");
            headers.insert(GATEWAY_HEADER, id);
        }
        let is_xml = headers
            .get(header::CONTENT_TYPE)
            .is_some_and(|kind| kind == XML);
        // Only a document is in memory. The bytes of an object are a stream, whatever their type.
        match response.body().bytes().filter(|_| is_xml) {
            _ if method == Method::HEAD => *response.body_mut() = Body::empty(),
            Some(document) => {
                *response.body_mut() = self
                    .response_buffer
                    .body(xml::unmask_control_characters(document))
            }
            None => {}
        }
    }
}

/// Refuses a request that names nothing, or asks for something that is not implemented or that its signature cannot cover.
fn check(
    request: &Request,
    identity: &Identity,
    operation: S3Result<&'static Operation>,
    is_form: bool,
) -> S3Result<&'static Operation> {
    request.target.check(&request.parts)?;
    let operation = operation?;
    match &identity.signature {
        None => request_guard::check_anonymous(operation.name, &request.query)?,
        Some(signature) if signature.scope.is_none() => {
            if let Some(name) = operation.parameters().find(|name| !version_2::covers(name)) {
                return Err(s3_error!(
                    AccessDenied,
                    "Signature Version 2 does not cover ?{name}. Please use AWS4-HMAC-SHA256."
                ));
            }
        }
        Some(_) => {}
    }
    request_guard::check(if is_form { "PutObject" } else { operation.name }, request)?;
    Ok(operation)
}

async fn run(call: &Call, operation: S3Result<&'static Operation>, payload: Payload) -> Response {
    let answer = async {
        let result = match operation {
            Ok(operation) => (operation.run)(call, payload).await,
            Err(error) => Err(error),
        };
        match result {
            Ok(response) => response,
            Err(error) => error_response(
                &call.request,
                &Box::pin(call.gate.conclude(&call.request, error)).await,
            ),
        }
    };
    call.gate.meter().run(answer).await
}

fn request_id() -> String {
    let mut id = [0; 8];
    getrandom::fill(&mut id).expect("the system has randomness");
    hex::encode_upper(id)
}
