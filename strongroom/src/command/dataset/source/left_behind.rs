//! What a source bucket has, and an import does not bring along.

use crate::command::client::s3_client::{S3Client, refusal};
use reqwest::Method;
use reqwest::header::HeaderMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Settings of a bucket: the parameter, a text that shows that it is set, and what it is.
const SETTINGS: [(&str, &str, &str); 9] = [
    (
        "versioning",
        "<Status>",
        "old versions of objects, and the setting for versioning",
    ),
    ("object-lock", "Enabled", "the setting for object lock"),
    ("policy", "Statement", "the bucket's policy"),
    ("lifecycle", "<Rule>", "lifecycle rules"),
    ("cors", "<CORSRule>", "CORS rules"),
    ("tagging", "<Tag>", "the bucket's tags"),
    ("encryption", "<Rule>", "the bucket's default encryption"),
    ("notification", "<Event>", "event notifications"),
    ("replication", "<Rule>", "replication rules"),
];
/// Headers of objects, a value that says nothing special, and what they are.
const HEADERS: [(&str, &str, &str); 5] = [
    ("x-amz-object-lock-mode", "", "retention of objects"),
    (
        "x-amz-object-lock-legal-hold",
        "OFF",
        "legal holds of objects",
    ),
    (
        "x-amz-storage-class",
        "STANDARD",
        "storage classes of objects",
    ),
    (
        "x-amz-server-side-encryption",
        "AES256",
        "the KMS keys of objects",
    ),
    (
        "x-amz-missing-meta",
        "0",
        "metadata that the source cannot send as headers",
    ),
];
const ALWAYS: &str = "cards, owners and ACLs, users and their policies";
const UNLESS_CARRIED_OVER: &str = "dates, and ETags of objects in parts; see --carry-over";
/// So many of the first [`SETTINGS`] and [`HEADERS`] can be carried over.
const CARRIED_SETTINGS: usize = 6;
const CARRIED_HEADERS: usize = 2;

/// Which of [`HEADERS`] an object has had.
#[derive(Default)]
pub(super) struct LeftBehind([AtomicBool; HEADERS.len()]);

impl LeftBehind {
    pub(super) fn note(&self, headers: &HeaderMap) {
        for (seen, (name, usual, _)) in self.0.iter().zip(HEADERS) {
            seen.fetch_or(
                headers.get(name).is_some_and(|value| value != usual),
                Relaxed,
            );
        }
    }

    pub(super) fn report(
        &self,
        client: &S3Client,
        bucket: &str,
        carries_over: bool,
    ) -> Vec<String> {
        let mut report = vec![ALWAYS.to_owned()];
        report.extend((!carries_over).then(|| UNLESS_CARRIED_OVER.to_owned()));
        let carried = |count| if carries_over { count } else { 0 };
        let seen = self
            .0
            .iter()
            .zip(HEADERS)
            .skip(carried(CARRIED_HEADERS))
            .filter(|(seen, _)| seen.load(Relaxed));
        report.extend(seen.map(|(_, (.., what))| what.to_owned()));
        for (parameter, sign, what) in SETTINGS.into_iter().skip(carried(CARRIED_SETTINGS)) {
            match client.request(&Method::GET, bucket, &[(parameter, "")]) {
                Ok(answer) if String::from_utf8_lossy(&answer).contains(sign) => {
                    report.push(what.to_owned())
                }
                Ok(_) => {}
                Err(error)
                    if refusal(&error)
                        .is_some_and(|it| matches!(it.status.as_u16(), 404 | 501)) => {}
                Err(error) => {
                    report.push(format!("{what}, if any; the source does not say: {error}"))
                }
            }
        }
        report
    }
}
