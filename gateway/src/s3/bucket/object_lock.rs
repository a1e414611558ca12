//! GetObjectLockConfiguration and PutObjectLockConfiguration: whether versions in a bucket can be locked, and for how
//! long new ones are.

use crate::auth::action::{
    GET_BUCKET_OBJECT_LOCK_CONFIGURATION, PUT_BUCKET_OBJECT_LOCK_CONFIGURATION,
};
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Whole};
use crate::s3::protocol::error::{ToS3, custom_error};
use crate::s3::protocol::lock::{mode_name, parse_mode};
use crate::s3::protocol::response::{Response, ok, xml};
use http::StatusCode;
use messages::metadata::{BucketLock, DefaultRetention, RetentionPeriod};
use s3s::dto::{
    DefaultRetention as DefaultRetentionElement, ObjectLockConfiguration, ObjectLockEnabled,
    ObjectLockRetentionMode, ObjectLockRule,
};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

pub(crate) async fn get(call: &Call) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(GET_BUCKET_OBJECT_LOCK_CONFIGURATION, Whole))
        .await?;
    let lock = permit.bucket().lock.ok_or_else(|| {
        s3_error!(
            ObjectLockConfigurationNotFoundError,
            "Object Lock configuration does not exist for this bucket"
        )
    })?;
    xml(&configuration(lock))
}

/// PutObjectLockConfiguration. It also gives a bucket its object lock, if the bucket keeps versions.
pub(crate) async fn put(call: &Call, payload: Payload) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(PUT_BUCKET_OBJECT_LOCK_CONFIGURATION, Whole))
        .await?;
    let lock = requested_lock(&call.document(payload).await?.parse()?)?;
    permit.set_lock(lock).await.map_err(ToS3::to_s3)?;
    Ok(ok())
}

/// What a document asks for.
///
/// # Errors
/// It does not enable the lock, or its rule has no mode, no period, both days and years, or a wrong value.
fn requested_lock(document: &ObjectLockConfiguration) -> S3Result<BucketLock> {
    let malformed = || S3Error::from(S3ErrorCode::MalformedXML);
    let enabled = document.object_lock_enabled.as_ref();
    if enabled.map(ObjectLockEnabled::as_str) != Some(ObjectLockEnabled::ENABLED) {
        return Err(malformed());
    }
    let Some(rule) = &document.rule else {
        return Ok(BucketLock::default());
    };
    let default = rule.default_retention.as_ref().ok_or_else(malformed)?;
    let mode = default.mode.as_ref();
    let mode = mode.and_then(|mode| parse_mode(mode.as_str()));
    let mode = mode.ok_or_else(malformed)?;
    let period = match (default.days, default.years) {
        (Some(days), None) => u32::try_from(days).map(RetentionPeriod::Days),
        (None, Some(years)) => u32::try_from(years).map(RetentionPeriod::Years),
        _ => return Err(malformed()),
    };
    let period = period.ok().filter(|period| period.is_allowed());
    let period = period.ok_or_else(invalid_period)?;
    Ok(BucketLock {
        default: Some(DefaultRetention { mode, period }),
    })
}

fn invalid_period() -> S3Error {
    custom_error(
        StatusCode::BAD_REQUEST,
        "InvalidRetentionPeriod",
        "The retention period must be a positive number of days or years, and at most 100 years.",
    )
}

fn configuration(lock: BucketLock) -> ObjectLockConfiguration {
    let rule = lock.default.map(|default| {
        let (days, years) = match default.period {
            RetentionPeriod::Days(days) => (i32::try_from(days).ok(), None),
            RetentionPeriod::Years(years) => (None, i32::try_from(years).ok()),
        };
        let mode = ObjectLockRetentionMode::from_static(mode_name(default.mode));
        ObjectLockRule {
            default_retention: Some(DefaultRetentionElement {
                days,
                mode: Some(mode),
                years,
            }),
        }
    });
    let enabled = ObjectLockEnabled::from_static(ObjectLockEnabled::ENABLED);
    ObjectLockConfiguration {
        object_lock_enabled: Some(enabled),
        rule,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(
        enabled: &'static str,
        mode: &'static str,
        days: Option<i32>,
        years: Option<i32>,
    ) -> ObjectLockConfiguration {
        ObjectLockConfiguration {
            object_lock_enabled: Some(ObjectLockEnabled::from_static(enabled)),
            rule: Some(ObjectLockRule {
                default_retention: Some(DefaultRetentionElement {
                    days,
                    mode: Some(ObjectLockRetentionMode::from_static(mode)),
                    years,
                }),
            }),
        }
    }

    /// A configuration is read as it was written. Incomplete and contradictory ones are refused.
    /// Method: a table of documents.
    #[test]
    fn configurations_are_read_back() {
        for (enabled, mode, days, years, expected) in [
            ("Enabled", "GOVERNANCE", Some(1), None, ""),
            ("Enabled", "COMPLIANCE", None, Some(100), ""),
            ("Enabled", "COMPLIANCE", Some(1), Some(1), "MalformedXML"),
            ("Enabled", "COMPLIANCE", None, None, "MalformedXML"),
            ("Enabled", "governance", Some(1), None, "MalformedXML"),
            ("Disabled", "GOVERNANCE", Some(1), None, "MalformedXML"),
            (
                "Enabled",
                "GOVERNANCE",
                Some(0),
                None,
                "InvalidRetentionPeriod",
            ),
            (
                "Enabled",
                "GOVERNANCE",
                None,
                Some(-1),
                "InvalidRetentionPeriod",
            ),
            (
                "Enabled",
                "GOVERNANCE",
                None,
                Some(101),
                "InvalidRetentionPeriod",
            ),
        ] {
            let document = document(enabled, mode, days, years);
            match requested_lock(&document) {
                Ok(lock) => {
                    assert_eq!(expected, "");
                    assert!(configuration(lock) == document);
                }
                Err(error) => assert_eq!(error.code().as_str(), expected, "{mode} {days:?}"),
            }
        }
        let empty = ObjectLockConfiguration::default();
        assert!(requested_lock(&empty).is_err());
    }
}
