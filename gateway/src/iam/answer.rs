//! XML answers and errors, as IAM and STS document them.

use super::Api;
use crate::error_details::{bounded, reason_value};
use crate::iso_date::iso_date;
use crate::xml::escape;
use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use messages::metadata::{MetadataError, WallTime};
use messages::policies::PolicyRefusal;
use messages::roles::MAX_SESSION_POLICY_BYTES;
use messages::sign_in::SignInRefusal;
use s3s::{Body, HttpResponse, S3Error, S3ErrorCode};
use std::time::{Duration, UNIX_EPOCH};
use types::reason::Reason;

/// An element of an answer.
pub(super) struct Element {
    name: &'static str,
    content: Content,
}

enum Content {
    Text(String),
    Elements(Vec<Element>),
}

/// An element with text.
pub(super) fn text(name: &'static str, text: impl Into<String>) -> Element {
    let content = Content::Text(text.into());
    Element { name, content }
}

/// An element with others.
pub(super) fn elements(name: &'static str, elements: Vec<Element>) -> Element {
    let content = Content::Elements(elements);
    Element { name, content }
}

/// A time, as `2026-01-31T12:00:00Z`.
pub(super) fn time(name: &'static str, at: WallTime) -> Element {
    text(
        name,
        iso_date(UNIX_EPOCH + Duration::from_secs(at.0 / 1000)),
    )
}

/// A page of a list.
pub(super) struct Listing<T> {
    pub(super) items: Vec<T>,
    /// Where the next page begins. `None`: this is the last.
    pub(super) marker: Option<String>,
}

impl<T> Listing<T> {
    /// The list, and whether it goes on.
    pub(super) fn answer(
        self,
        name: &'static str,
        item: impl Fn(T) -> Vec<Element>,
    ) -> Vec<Element> {
        self.members(name, |one| elements("member", item(one)))
    }

    /// The same for a list of names.
    pub(super) fn names(self, name: &'static str, item: impl Fn(T) -> String) -> Vec<Element> {
        self.members(name, |one| text("member", item(one)))
    }

    fn members(self, name: &'static str, member: impl Fn(T) -> Element) -> Vec<Element> {
        let members = self.items.into_iter().map(member).collect();
        let is_truncated = self.marker.is_some().to_string();
        let mut answer = vec![elements(name, members), text("IsTruncated", is_truncated)];
        answer.extend(self.marker.map(|marker| text("Marker", marker)));
        answer
    }
}

impl Element {
    fn write(&self, out: &mut String) {
        out.push_str(&format!("<{}>", self.name));
        match &self.content {
            Content::Text(text) => out.push_str(&escape(text)),
            Content::Elements(elements) => elements.iter().for_each(|one| one.write(out)),
        }
        out.push_str(&format!("</{}>", self.name));
    }
}

/// The answer to an operation that was carried out.
pub(super) fn response(api: Api, operation: &str, result: &[Element], id: &str) -> HttpResponse {
    let namespace = api.namespace();
    let mut document = format!("<{operation}Response xmlns=\"{namespace}\">");
    if !result.is_empty() {
        document.push_str(&format!("<{operation}Result>"));
        result
            .iter()
            .for_each(|element| element.write(&mut document));
        document.push_str(&format!("</{operation}Result>"));
    }
    document.push_str(&format!(
        "<ResponseMetadata><RequestId>{id}</RequestId></ResponseMetadata></{operation}Response>"
    ));
    document_response(StatusCode::OK, document, id)
}

fn document_response(status: StatusCode, document: String, id: &str) -> HttpResponse {
    let mut response = Response::new(Body::from(Bytes::from(document)));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/xml"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    let id = HeaderValue::try_from(id).expect("hex is a header value");
    headers.insert("x-amzn-requestid", id);
    response
}

/// A refusal.
#[derive(Debug)]
pub(super) struct IamError {
    status: StatusCode,
    code: &'static str,
    message: String,
    reason: Option<Reason>,
}

impl IamError {
    fn new(status: StatusCode, code: &'static str, message: &str) -> Self {
        let message = message.to_owned();
        Self {
            status,
            code,
            message,
            reason: None,
        }
    }

    pub(super) fn code(&self) -> &'static str {
        self.code
    }

    /// Whether the caller has not shown who it is, or has no right to what it asks for.
    pub(super) fn is_refusal(&self) -> bool {
        let of_token = ["InvalidIdentityToken", "ExpiredTokenException"];
        self.status == StatusCode::FORBIDDEN || of_token.contains(&self.code)
    }

    pub(super) fn with_advice(self, advice: &str) -> Self {
        Self {
            message: format!("{}. {advice}", self.message),
            ..self
        }
    }

    pub(super) fn invalid(message: &str) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "ValidationError", message)
    }

    pub(super) fn missing(parameter: &str) -> Self {
        Self::invalid(&format!("The parameter {parameter} is missing."))
    }

    pub(super) fn invalid_action(api: Api, action: &str) -> Self {
        let version = api.version();
        let text = format!("Could not find operation {action} for version {version}");
        Self::new(StatusCode::BAD_REQUEST, "InvalidAction", &text)
    }

    pub(super) fn malformed_policy(message: &str) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "MalformedPolicyDocument", message)
    }

    pub(super) fn too_large_policy() -> Self {
        let text = format!("The policy of a session has at most {MAX_SESSION_POLICY_BYTES} bytes.");
        Self::new(StatusCode::BAD_REQUEST, "PackedPolicyTooLarge", &text)
    }

    /// A token of an identity provider is refused.
    pub(super) fn identity(message: &str) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "InvalidIdentityToken", message)
    }

    pub(super) fn unreachable_provider(message: &str) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "IDPCommunicationError", message)
    }

    pub(super) fn throttled() -> Self {
        let text = "Too many sign-ins from your address have failed. Please try again.";
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "Throttling", text)
    }

    pub(super) fn no_such(what: &str) -> Self {
        let text = format!("The {what} cannot be found.");
        Self::new(StatusCode::NOT_FOUND, "NoSuchEntity", &text)
    }

    pub(super) fn exists(what: &str) -> Self {
        let text = format!("There is a {what} with this name.");
        Self::new(StatusCode::CONFLICT, "EntityAlreadyExists", &text)
    }

    pub(super) fn in_use(message: &str) -> Self {
        Self::new(StatusCode::CONFLICT, "DeleteConflict", message)
    }

    pub(super) fn limit(message: &str) -> Self {
        Self::new(StatusCode::CONFLICT, "LimitExceeded", message)
    }

    pub(super) fn denied(message: &str) -> Self {
        Self::new(StatusCode::FORBIDDEN, "AccessDenied", message)
    }

    pub(super) fn signature(code: &'static str, message: &str) -> Self {
        Self::new(StatusCode::FORBIDDEN, code, message)
    }

    pub(super) fn response(&self, api: Api, id: &str) -> HttpResponse {
        let kind = match self.status.is_server_error() {
            true => "Receiver",
            false => "Sender",
        };
        let (code, message) = (self.code, escape(&bounded(&self.message)));
        let namespace = api.namespace();
        let document = format!(
            "<ErrorResponse xmlns=\"{namespace}\"><Error><Type>{kind}</Type><Code>{code}</Code>\
             <Message>{message}</Message></Error><RequestId>{id}</RequestId></ErrorResponse>"
        );
        let mut response = document_response(self.status, document, id);
        if let Some(code) = self.reason.map(reason_value) {
            response.headers_mut().insert(Reason::HEADER, code);
        }
        response
    }
}

impl From<MetadataError> for IamError {
    fn from(error: MetadataError) -> Self {
        match error {
            MetadataError::UserExists => Self::exists("user"),
            MetadataError::NoSuchUser => Self::no_such("user"),
            MetadataError::UserInUse => Self::in_use(
                "Cannot delete entity, must delete access keys first, and buckets that the user owns.",
            ),
            MetadataError::KeyExists => Self::exists("access key"),
            MetadataError::NoSuchKey => Self::no_such("access key"),
            MetadataError::NotApproved(text) => Self::denied(&text),
            MetadataError::Malformed(text) => Self::invalid(&text),
            MetadataError::PolicyRefused(refusal) => refusal.into(),
            MetadataError::SignInRefused(refusal) => refusal.into(),
            error @ MetadataError::LevelTooLow(_) => Self::new(
                StatusCode::NOT_IMPLEMENTED,
                "NotImplemented",
                &error.to_string(),
            ),
            error => {
                tracing::warn!(%error, "a request to IAM failed");
                let text =
                    "The request could not be carried out. Check what was changed, then try again.";
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", text)
            }
        }
    }
}

impl From<SignInRefusal> for IamError {
    fn from(refusal: SignInRefusal) -> Self {
        let code = match refusal {
            SignInRefusal::NoSuchDirectory => "ValidationError",
            SignInRefusal::InvalidToken | SignInRefusal::WrongAudience => "InvalidIdentityToken",
            SignInRefusal::ExpiredToken | SignInRefusal::LoginEnded => "ExpiredTokenException",
            SignInRefusal::Pending => "AuthorizationPending",
            SignInRefusal::TooFast => "SlowDown",
            SignInRefusal::Unreachable => "IDPCommunicationError",
            _ => {
                return Self {
                    reason: (refusal == SignInRefusal::NoRule).then_some(Reason::NoRuleFits),
                    ..Self::denied(&refusal.to_string())
                };
            }
        };
        Self::new(StatusCode::BAD_REQUEST, code, &refusal.to_string())
    }
}

impl From<PolicyRefusal> for IamError {
    fn from(refusal: PolicyRefusal) -> Self {
        match refusal {
            PolicyRefusal::GroupExists => Self::exists("group"),
            PolicyRefusal::PolicyExists => Self::exists("policy"),
            PolicyRefusal::NoSuchGroup => Self::no_such("group"),
            PolicyRefusal::NoSuchPolicy => Self::no_such("policy"),
            PolicyRefusal::RoleExists => Self::exists("role"),
            PolicyRefusal::NoSuchRole => Self::no_such("role"),
            PolicyRefusal::SessionTooLong => Self::invalid(
                "The requested DurationSeconds exceeds the MaxSessionDuration set for this role, or the hour that a \
                 session has which another role's session asks for.",
            ),
            PolicyRefusal::GroupInUse
            | PolicyRefusal::PolicyAttached
            | PolicyRefusal::RoleHasPolicies
            | PolicyRefusal::RoleOwnsBuckets => {
                Self::in_use(&format!("Cannot delete entity: {refusal}."))
            }
            _ => Self::limit(&refusal.to_string()),
        }
    }
}

/// Errors of the lookup of an access key.
impl From<S3Error> for IamError {
    fn from(error: S3Error) -> Self {
        match error.code() {
            S3ErrorCode::ExpiredToken => Self::signature(
                "ExpiredToken",
                "The security token included in the request is expired",
            ),
            S3ErrorCode::InvalidAccessKeyId | S3ErrorCode::InvalidToken => Self::signature(
                "InvalidClientTokenId",
                "The security token included in the request is invalid.",
            ),
            S3ErrorCode::SlowDown => {
                let text = "The access key could not be looked up. Please try again.";
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", text)
            }
            S3ErrorCode::AccessDenied => Self::denied("Access Denied"),
            _ => Self::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "ServiceFailure",
                "An internal error occurred.",
            ),
        }
    }
}
