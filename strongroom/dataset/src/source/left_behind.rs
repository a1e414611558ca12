//! What a source bucket has, and an import does not bring along.

use super::content_headers;
use cli::client::s3_client::{S3Client, refusal};
use reqwest::Method;
use reqwest::header::HeaderMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// A setting of a bucket.
#[derive(Clone, Copy)]
pub(crate) struct Setting {
    pub(crate) parameter: &'static str,
    /// A text of its document that shows that it is set.
    pub(crate) sign: &'static str,
    pub(crate) what: &'static str,
}

/// What an import has brought along.
#[derive(Clone, Copy)]
pub(crate) struct Carried {
    /// All that `--carry-over` brings.
    pub(crate) history: bool,
    pub(crate) tags: bool,
    pub(crate) locks: bool,
    pub(crate) named_keys: bool,
}

/// `--carry-over` sets these before the objects.
const EARLY: [Setting; 2] = [
    setting(
        "versioning",
        "<Status>",
        "old versions of objects, with their locks",
    ),
    setting("object-lock", "Enabled", "the setting for object lock"),
];
/// It sets these after the objects, since they might refuse, lock or expire them.
pub(crate) const LATE: [Setting; 5] = [
    setting("object-lock", "<DefaultRetention>", "the default retention"),
    setting("lifecycle", "<Rule>", "lifecycle rules"),
    setting("cors", "<CORSRule>", "CORS rules"),
    setting("tagging", "<Tag>", "the bucket's tags"),
    setting("policy", "Statement", "the bucket's policy"),
];
const NEVER: [Setting; 3] = [
    setting("encryption", "<Rule>", "the bucket's default encryption"),
    setting("notification", "<Event>", "event notifications"),
    setting("replication", "<Rule>", "replication rules"),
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
const ALWAYS: &str =
    "cards, owners and ACLs; for users and their policies, see `strongroom user import`";
const UNLESS_CARRIED_OVER: &str = "dates, and ETags of objects in parts; see --carry-over";
const RESPELLED: &str =
    "the spelling of content headers with characters outside ASCII, which are percent-encoded here";

const fn setting(parameter: &'static str, sign: &'static str, what: &'static str) -> Setting {
    Setting {
        parameter,
        sign,
        what,
    }
}

/// What the objects that were read have had.
#[derive(Default)]
pub(super) struct LeftBehind {
    /// For each of [`HEADERS`].
    headers: [AtomicBool; HEADERS.len()],
    has_respelled: AtomicBool,
    /// Why the source did not send the tags of an object, the first time.
    unknown_tags: OnceLock<String>,
}

impl LeftBehind {
    pub(super) fn note(&self, headers: &HeaderMap) {
        self.has_respelled
            .fetch_or(content_headers::are_respelled(headers), Relaxed);
        for (seen, (name, usual, _)) in self.headers.iter().zip(HEADERS) {
            seen.fetch_or(
                headers.get(name).is_some_and(|value| value != usual),
                Relaxed,
            );
        }
    }

    pub(super) fn note_unknown_tags(&self, why: String) {
        self.unknown_tags.get_or_init(|| why);
    }

    pub(super) fn report(&self, client: &S3Client, bucket: &str, carried: Carried) -> Vec<String> {
        let mut report = vec![ALWAYS.to_owned()];
        if !carried.history {
            report.push(UNLESS_CARRIED_OVER.to_owned());
        }
        if !carried.tags {
            report.push("tags of objects, if any".to_owned());
        }
        let is_carried = |header: &str| {
            carried.locks && header.starts_with("x-amz-object-lock-")
                || carried.named_keys && header == "x-amz-server-side-encryption"
        };
        let seen = self
            .headers
            .iter()
            .zip(HEADERS)
            .filter(|(seen, (name, ..))| seen.load(Relaxed) && !is_carried(name));
        report.extend(seen.map(|(_, (.., what))| what.to_owned()));
        if self.has_respelled.load(Relaxed) {
            report.push(RESPELLED.to_owned());
        }
        if let Some(why) = self.unknown_tags.get() {
            report.push(format!(
                "tags of objects, if any; the source does not say: {why}"
            ));
        }
        let early = EARLY.into_iter();
        let early = early.filter(|it| !(carried.locks && it.parameter == "object-lock"));
        let settings = early.chain(LATE).filter(|_| !carried.history);
        for Setting {
            parameter,
            sign,
            what,
        } in settings.chain(NEVER)
        {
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
