//! Object lock of versions: retention and legal hold.
//!
//! A request that makes a version can lock it by three headers. Later the lock is read and changed by operations of its
//! own. The metadata servers enforce it; this module only translates it, and checks who may do what.

use crate::auth::action::{
    Action, BYPASS_GOVERNANCE_RETENTION, GET_OBJECT_LEGAL_HOLD, GET_OBJECT_RETENTION,
    PUT_OBJECT_LEGAL_HOLD, PUT_OBJECT_RETENTION,
};
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Change, Object, Permit};
use crate::s3::protocol::document::Document;
use crate::s3::protocol::error::{ToS3, not_lockable};
use crate::s3::protocol::headers::{document_date, exact_timestamp};
use crate::s3::protocol::lock::{
    BYPASS, LEGAL_HOLD, MODE, UNTIL, hold_name, mode_name, parse_hold, parse_retention,
};
use crate::s3::protocol::response::{Response, WithHeaders, ok, xml};
use messages::metadata::{Bucket, LockChange, LookupRange, ObjectLock};
use s3s::dto::{
    ObjectLockLegalHold, ObjectLockLegalHoldStatus, ObjectLockRetention, ObjectLockRetentionMode,
};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

pub(crate) async fn get_retention(call: &Call) -> S3Result<Response> {
    let retention = read(call, GET_OBJECT_RETENTION)
        .await?
        .retention
        .ok_or_else(no_lock)?;
    xml(&ObjectLockRetention {
        mode: Some(ObjectLockRetentionMode::from_static(mode_name(
            retention.mode,
        ))),
        retain_until_date: Some(exact_timestamp(retention.until)),
    })
}

pub(crate) async fn get_legal_hold(call: &Call) -> S3Result<Response> {
    let hold = read(call, GET_OBJECT_LEGAL_HOLD)
        .await?
        .legal_hold
        .ok_or_else(no_lock)?;
    xml(&ObjectLockLegalHold {
        status: Some(ObjectLockLegalHoldStatus::from_static(hold_name(hold))),
    })
}

/// PutObjectRetention. An empty document removes the retention.
pub(crate) async fn put_retention(call: &Call, payload: Payload) -> S3Result<Response> {
    let parse =
        |document: &Document| Ok(LockChange::Retention(parse_retention(&document.parse()?)?));
    change(call, payload, PUT_OBJECT_RETENTION, parse).await
}

pub(crate) async fn put_legal_hold(call: &Call, payload: Payload) -> S3Result<Response> {
    let parse = |document: &Document| {
        let hold: ObjectLockLegalHold = document.parse()?;
        let hold = hold.status.and_then(|status| parse_hold(status.as_str()));
        Ok(LockChange::LegalHold(
            hold.ok_or(S3ErrorCode::MalformedXML)?,
        ))
    };
    change(call, payload, PUT_OBJECT_LEGAL_HOLD, parse).await
}

/// Adds the lock of an object to a response, as far as the caller may read it.
pub(super) async fn show(
    permit: &Permit<Object>,
    lock: ObjectLock,
    mut response: Response,
) -> S3Result<Response> {
    if let Some(retention) = lock.retention
        && permit.may(GET_OBJECT_RETENTION).await?
    {
        let until = document_date(&exact_timestamp(retention.until));
        response = response
            .with(MODE, Some(mode_name(retention.mode)))
            .with(UNTIL, Some(until));
    }
    if let Some(hold) = lock.legal_hold
        && permit.may(GET_OBJECT_LEGAL_HOLD).await?
    {
        response = response.with(LEGAL_HOLD, Some(hold_name(hold)));
    }
    Ok(response)
}

/// Whether a request bypasses retention in governance mode: it asks for that, and the caller may do it. Without the
/// permission the request is like one that does not ask.
pub(super) async fn bypasses_governance(call: &Call, permit: &Permit<Object>) -> S3Result<bool> {
    let is_asked = call.request.flag(BYPASS)? && permit.bucket().lock.is_some();
    Ok(is_asked && permit.may(BYPASS_GOVERNANCE_RETENTION).await?)
}

pub(super) fn check_lockable(bucket: &Bucket) -> S3Result<()> {
    bucket.lock.map(drop).ok_or_else(not_lockable)
}

/// Changes the lock as the document of a request says.
async fn change(
    call: &Call,
    payload: Payload,
    action: Action,
    parse: fn(&Document) -> S3Result<LockChange>,
) -> S3Result<Response> {
    let (object, bucket) = (call.object()?, call.bucket().await?);
    call.gate
        .check_possible(&bucket, action, Some(&object.key))
        .await?;
    let asked = parse(&*call.document(payload).await?);
    let mut change = Change::default();
    match &asked {
        Ok(LockChange::Retention(retention)) => change.lock.retention = *retention,
        Ok(LockChange::LegalHold(hold)) => change.lock.legal_hold = Some(*hold),
        // As on S3, a bucket without locks is reported before a mistake in the document.
        _ => {}
    }
    let permit = call
        .gate
        .permit(&bucket, Access::new(action, object).writing(&change))
        .await?;
    check_lockable(permit.bucket())?;
    let changed = permit
        .set_lock(asked?, bypasses_governance(call, &permit).await?)
        .await;
    changed.map_err(|error| error.to_s3_for(permit.version()))?;
    Ok(ok())
}

/// The lock of the version that a request names, or of the current one.
async fn read(call: &Call, action: Action) -> S3Result<ObjectLock> {
    let permit = call.permit(Access::new(action, call.object()?)).await?;
    check_lockable(permit.bucket())?;
    let head = permit.head(LookupRange::Nothing).await;
    Ok(head
        .map_err(|error| error.to_s3_for(permit.version()))?
        .lock)
}

/// The answer if a version has no such lock.
fn no_lock() -> S3Error {
    s3_error!(
        NoSuchObjectLockConfiguration,
        "The specified object does not have a ObjectLock configuration"
    )
}
