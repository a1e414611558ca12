//! What a request says about the object that it creates, and the permissions that this takes.
//!
//! | the request has | it needs, beside `s3:PutObject` |
//! | --- | --- |
//! | tags | `s3:PutObjectTagging` |
//! | a retention, a legal hold | `s3:PutObjectRetention`, `s3:PutObjectLegalHold` |
//! | a list that shares the object | `s3:PutObjectAcl` |
//! | `If-Match` | `s3:GetObject`, because the answer tells the ETag |

use super::lock::check_lockable;
use super::new_encryption::NewEncryption;
use crate::auth::action::{
    GET_OBJECT, PUT_OBJECT, PUT_OBJECT_LEGAL_HOLD, PUT_OBJECT_RETENTION, PUT_OBJECT_TAGGING,
};
use crate::s3::access_lists::{self, ACL_HEADERS};
use crate::s3::call::Call;
use crate::s3::gate::{Access, Change, Need, Object, Permit, Target};
use crate::s3::protocol::acl::RequestedAcl;
use crate::s3::protocol::condition::check_write;
use crate::s3::protocol::customer_key::{CustomerKey, OBJECT_KEY};
use crate::s3::protocol::encryption::{KEY_ID, METHOD, Method, parse_method};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::lock::requested_lock;
use crate::s3::protocol::request::Request;
use crate::s3::protocol::{headers, storage_class, tags};
use client::GetError;
use messages::metadata::{LookupRange, WriteCondition};
use s3s::S3Result;
use types::Attributes;

/// The headers of a new object that policies can ask for, beside those of its list.
const HEADERS: [&str; 5] = [
    METHOD,
    KEY_ID,
    OBJECT_KEY.algorithm,
    storage_class::HEADER,
    "x-amz-website-redirect-location",
];
/// The headers of a conditional write.
pub(crate) const CONDITION_HEADERS: [&str; 2] = ["if-match", "if-none-match"];

/// An object as a request asks for it.
pub(crate) struct RequestedObject {
    pub(crate) attributes: Attributes,
    /// Has its tags and its lock.
    pub(crate) change: Change,
    pub(crate) acl: RequestedAcl,
    /// A mistake in it is reported only to a caller who may write, as on S3.
    pub(crate) encryption: S3Result<(Method, Option<CustomerKey>)>,
}

/// An object that may be written.
pub(crate) struct NewObject {
    pub(crate) permit: Permit<Object>,
    /// With owner, list and encryption. The ETag and the checksums are still empty.
    pub(crate) attributes: Attributes,
    pub(crate) change: Change,
    pub(crate) encryption: NewEncryption,
}

impl RequestedObject {
    /// Reads the headers of a request.
    pub(crate) fn of(request: &Request) -> S3Result<Self> {
        let mut change = Change::default()
            .with_headers(request, &HEADERS)
            .with_headers(request, &ACL_HEADERS);
        change.tags = tags::parse_header(request.header("x-amz-tagging")?)?;
        change.lock = requested_lock(request)?;
        Ok(Self {
            attributes: headers::attributes(request)?,
            change,
            acl: RequestedAcl::of(request.headers())?,
            encryption: parse_method(request.headers())
                .and_then(|method| Ok((method, CustomerKey::of(&OBJECT_KEY, request)?))),
        })
    }

    /// The same for a request that makes the object visible, perhaps under a condition.
    pub(crate) fn created_by(request: &Request) -> S3Result<Self> {
        let mut object = Self::of(request)?;
        object.change = object
            .change
            .with_headers(request, &CONDITION_HEADERS)
            .creating(true);
        Ok(object)
    }

    /// Decides everything that writing it to the key in the URL takes.
    pub(crate) async fn permit(self, call: &Call) -> S3Result<NewObject> {
        let access = Access::new(PUT_OBJECT, Object::current(call.request.key()?));
        let permit = call.permit(access.writing(&self.change)).await?;
        self.with_permit(call, permit).await
    }

    /// Decides what it takes beside the permit to put it.
    pub(crate) async fn with_permit(
        self,
        call: &Call,
        permit: Permit<Object>,
    ) -> S3Result<NewObject> {
        let Self {
            mut attributes,
            change,
            ..
        } = self;
        if !change.tags.0.is_empty() {
            permit
                .require(PUT_OBJECT_TAGGING, &change, Need::GrantOrWriter)
                .await?;
        }
        let retention = change.lock.retention.map(|_| PUT_OBJECT_RETENTION);
        let legal_hold = change.lock.legal_hold.map(|_| PUT_OBJECT_LEGAL_HOLD);
        for action in retention.into_iter().chain(legal_hold) {
            check_lockable(permit.bucket())?;
            permit.require(action, &change, Need::Grant).await?;
        }
        (attributes.owner, attributes.acl) =
            access_lists::of_new_object(&permit, self.acl, &change).await?;
        permit.require_disks(attributes.storage_class).await?;
        let (method, customer) = self.encryption?;
        let encryption = NewEncryption::of_object(call, &permit, method, customer).await?;
        attributes.encryption.clone_from(&encryption.stored);
        Ok(NewObject {
            permit,
            attributes,
            change,
            encryption,
        })
    }
}

/// Decides what a condition on the current object takes.
pub(crate) async fn permit_condition(
    permit: &Permit<impl Target>,
    condition: &WriteCondition,
) -> S3Result<()> {
    match condition.matches {
        Some(_) => {
            permit
                .require(GET_OBJECT, &Change::default(), Need::Grant)
                .await
        }
        None => Ok(()),
    }
}

/// Refuses a write whose condition does not hold now, before its body is read.
///
/// # Errors
/// `NoSuchKey`: the condition requires an object, and there is none. `PreconditionFailed`: it requires another version.
pub(crate) async fn precheck(permit: &Permit<Object>, condition: &WriteCondition) -> S3Result<()> {
    if condition.is_none() {
        return Ok(());
    }
    permit_condition(permit, condition).await?;
    let etag = match permit.head(LookupRange::Nothing).await {
        Ok(head) => Some(head.attributes.etag),
        Err(GetError::NoSuchObject | GetError::DeleteMarker { .. }) => None,
        Err(error) => return Err(error.to_s3()),
    };
    match check_write(condition, etag.as_deref()) {
        Err(error) => Err(permit.record_failure(error).await),
        holds => holds,
    }
}
