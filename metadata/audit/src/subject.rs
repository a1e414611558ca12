//! What a call is about, read from its encoded arguments.

use messages::account_calls::note_refused;
use messages::calls::CallOrigins;
use messages::metadata::{
    DatasetIdentity, LookupPurpose, LookupRange, MetadataError, ObjectVersion,
};
use messages::origin::RequestOrigin;
use messages::service::AuditRule;
use messages::trail::{AuditKind, AuditRecord, AuditRow, RefusedRequest};
use messages::{enrolment_calls, find_call, metadata_calls, upkeep_calls};
use serde::Deserialize;
use types::attributes::MarkCheck;
use types::{BucketId, VersionId, codec};

/// How the call with this path is recorded. An attempt at a call that this build does not know is recorded, too, unless
/// it is upkeep.
pub fn audit_rule(path: &str) -> AuditRule {
    match find_call(path) {
        Some(call) => call.audit,
        None if path.starts_with(upkeep_calls::PREFIX) => AuditRule::Routine,
        None => AuditRule::Command,
    }
}

/// The kind of a call's records. `None`: it has none.
pub fn audit_kind(rule: AuditRule) -> Option<AuditKind> {
    match rule {
        AuditRule::Routine => None,
        AuditRule::Read | AuditRule::Secret => Some(AuditKind::Read),
        AuditRule::Command
        | AuditRule::BucketCommand(_)
        | AuditRule::Request
        | AuditRule::Approval => Some(AuditKind::Command),
    }
}

/// One thing that a call is about.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct CallSubject {
    pub(crate) origin: Option<RequestOrigin>,
    pub(crate) bucket: Option<BucketId>,
    /// The name of a bucket that has no id yet, or may have none any more.
    pub(crate) bucket_name: String,
    /// The number of the data set version that the call makes of the bucket.
    pub(crate) new_dataset: Option<(u32, Option<DatasetIdentity>)>,
    pub(crate) object: String,
    /// As in [`AuditRecord`].
    pub(crate) covers_all: bool,
    pub(crate) version: Option<VersionId>,
    /// The first byte and the length of what a copy by reference takes from its source.
    pub(crate) range: Option<(u64, u64)>,
    pub(crate) text: String,
    /// Why a gateway has refused it.
    pub(crate) refused: String,
}

/// The arguments that calls about buckets have in common. Each name has one type in all of them.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ObjectArguments {
    request: Option<Target>,
    requests: Vec<Target>,
    /// The version of each of the `requests`.
    names: Vec<Option<ObjectVersion>>,
    bucket: Option<BucketId>,
    /// Of a data set version, which is read like a bucket.
    dataset: Option<BucketId>,
    key: String,
    version: Option<ObjectVersion>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Target {
    bucket: Option<BucketId>,
    key: String,
    prefix: Option<String>,
    /// The name of a bucket that is created.
    name: Option<String>,
    version: Option<VersionId>,
    /// Where a copy comes from.
    source: Option<Box<Self>>,
    attributes: Option<NewAttributes>,
    wanted: Option<LookupRange>,
    purpose: LookupPurpose,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NewAttributes {
    mark_check: Option<MarkCheck>,
}

impl From<Target> for CallSubject {
    fn from(target: Target) -> Self {
        let prefix = target.prefix.filter(|_| target.key.is_empty());
        let check = target.attributes.and_then(|it| it.mark_check);
        let text = match (target.purpose, target.wanted) {
            (LookupPurpose::Pieces(_), Some(LookupRange::Range(first, length))) => {
                let end = first.get().saturating_add(length.get());
                format!("{}{end}", AuditRow::IN_PIECES)
            }
            _ if check.is_some_and(|it| it.brings_back) => {
                "asks to bring back an erased record".to_owned()
            }
            _ => String::new(),
        };
        Self {
            text,
            bucket: target.bucket,
            bucket_name: target.name.unwrap_or_default(),
            object: prefix.unwrap_or(target.key),
            version: target.version,
            ..Self::default()
        }
    }
}

impl CallSubject {
    /// What a call is about, in the order of its arguments.
    ///
    /// # Errors
    /// `Malformed`: the call itself would be refused as well.
    pub(crate) fn of_call(path: &str, name: &str, body: &[u8]) -> Result<Vec<Self>, MetadataError> {
        let malformed = |error: codec::DecodeError| MetadataError::Malformed(error.to_string());
        if path == note_refused::PATH {
            return codec::decode(body).map(refused_subjects).map_err(malformed);
        }
        let origins: CallOrigins = codec::decode(body).map_err(malformed)?;
        let is_about_objects = path.starts_with(metadata_calls::PREFIX);
        let mut subjects = match is_about_objects {
            true => object_subjects(codec::decode(body).map_err(malformed)?),
            false => vec![Self::default()],
        };
        if !is_about_objects || name.starts_with("set_") || name.ends_with("_bucket") {
            let text = describe(path, body).unwrap_or_default();
            for subject in &mut subjects {
                subject.text.push_str(&text);
            }
        }
        let one = origins.asked_by.len() == 1;
        for (at, subject) in subjects.iter_mut().enumerate() {
            let origin = origins.asked_by.get(if one { 0 } else { at });
            subject.origin = origin.cloned().flatten();
        }
        Ok(subjects)
    }
}

/// Each request that a gateway has refused has a record.
fn refused_subjects(refused: note_refused::Arguments) -> Vec<CallSubject> {
    let of_request = |request: RefusedRequest| CallSubject {
        origin: Some(request.origin),
        bucket: request.bucket_id,
        bucket_name: request.bucket,
        version: request.version,
        object: request.object,
        text: if request.is_source {
            AuditRecord::COPY_SOURCE.to_owned()
        } else {
            String::new()
        },
        refused: request.why,
        ..CallSubject::default()
    };
    let mut subjects: Vec<_> = refused.requests.into_iter().map(of_request).collect();
    if refused.more > 0 {
        subjects.push(CallSubject {
            text: format!("{} more requests", refused.more),
            refused: "refused, and not recorded one by one".to_owned(),
            ..CallSubject::default()
        });
    }
    subjects
}

fn object_subjects(arguments: ObjectArguments) -> Vec<CallSubject> {
    let id_of = |name| match name {
        Some(ObjectVersion::Id(version)) => Some(version),
        _ => None,
    };
    let version = id_of(arguments.version);
    if !arguments.requests.is_empty() {
        let mut subjects = Vec::from_iter(arguments.requests.into_iter().map(CallSubject::from));
        for (subject, name) in subjects.iter_mut().zip(arguments.names) {
            subject.version = id_of(name).or(subject.version);
        }
        return subjects;
    }
    let Some(mut request) = arguments.request else {
        return vec![CallSubject {
            bucket: arguments.bucket.or(arguments.dataset),
            object: arguments.key,
            version,
            ..CallSubject::default()
        }];
    };
    let source = request.source.take();
    let mut subject = CallSubject::from(request);
    subject.version = version.or(subject.version);
    let mut subjects = vec![subject];
    subjects.extend(source.map(|source| CallSubject {
        text: AuditRecord::COPY_SOURCE.to_owned(),
        ..CallSubject::from(*source)
    }));
    subjects
}

/// The arguments without secrets. Reports put them into plain words.
fn describe(path: &str, body: &[u8]) -> Option<String> {
    // Arguments of `/enrolment/` are certificates.
    let call = find_call(path).filter(|_| !path.starts_with(enrolment_calls::PREFIX))?;
    (call.describe)(body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::all_calls;
    use messages::trail::AuditRow;
    use types::LabelCatalogue;

    /// Every call that is recorded can be read, and those about buckets and objects name them. Its arguments
    /// are shown in plain words.
    /// Method: the golden arguments of each call.
    #[test]
    fn records_name_what_a_call_is_about() {
        let golden = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../lib/messages/tests/golden/call"
        );
        let mut recorded = 0;
        for call in all_calls().filter(|call| call.audit != AuditRule::Routine) {
            let path = call.path;
            let body = std::fs::read(format!("{golden}{path}.mp")).unwrap();
            let name = path.rsplit('/').next().unwrap();
            let subjects = CallSubject::of_call(path, name, &body).unwrap();
            let is_named =
                |subject: &CallSubject| subject.bucket.is_some() || !subject.bucket_name.is_empty();
            let all = path.starts_with(metadata_calls::PREFIX)
                && !["buckets", "list_buckets"].contains(&name);
            assert!(
                !all || subjects.iter().all(is_named),
                "{path}: {subjects:?}"
            );
            for subject in subjects {
                let record = AuditRecord {
                    subject: subject.text,
                    ..AuditRecord::default()
                };
                let detail = AuditRow::new(1, &record, "", &LabelCatalogue::default()).detail;
                let is_plain =
                    !detail.contains(['{', '(', '[', '"', '_']) && !detail.contains("None");
                assert!(is_plain && !detail.contains("secret"), "{path}: {detail}");
            }
            recorded += 1;
        }
        assert!(recorded > 50, "{recorded} calls are recorded");
    }
}
