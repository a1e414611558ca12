//! What a call is about, read from its encoded arguments.

use serde::Deserialize;
use types::wire::calls::{
    ACCOUNTS_PREFIX, APPROVALS, CallOrigins, DESTRUCTIONS_PREFIX, DOWNTIMES_PREFIX, DescribeCall,
    LABELS_PREFIX, MEMBERS_PREFIX, METADATA_PREFIX, RECOVERY_PREFIX, TRAILS_PREFIX, UPKEEP_PREFIX,
    USAGES_PREFIX, is_read_only,
};
use types::wire::metadata::{MetadataError, MetadataService, ObjectVersion};
use types::wire::origin::RequestOrigin;
use types::wire::trail::{AuditKind, AuditRecord, RefusedRequest};
use types::wire::{
    AccountService, AdminService, Approvals, AuditTrails, Destructions, DowntimeService,
    LabelNames, Recovery, UsageService,
};
use types::{BucketId, VersionId, codec};

/// Calls that hand out nothing of a user's, and change nothing that a user or an operator decides. Servers make them all
/// the time.
const ROUTINE: [&str; 35] = [
    "/metadata/open_session",
    "/metadata/renew_session",
    "/metadata/open_lease",
    "/metadata/close_lease",
    "/metadata/group_table",
    "/metadata/feature_level",
    "/metadata/bucket",
    "/metadata/buckets_named",
    "/metadata/bucket_setting",
    "/metadata/fits",
    "/metadata/object_guards",
    "/accounts/label_names",
    "/accounts/policies",
    "/usages/bucket_usages",
    "/usages/tenant_usages",
    "/enrolment/note",
    "/members/members",
    "/members/servers",
    "/members/tokens",
    "/members/audit",
    "/members/levels",
    "/members/backed_up",
    "/members/held",
    "/members/slots",
    "/members/operators",
    "/members/unreadable",
    "/members/downtimes/cluster_time",
    "/members/approvals/key_rule",
    "/members/labels/labels",
    "/members/labels/review_labels",
    "/members/destructions/destructions",
    "/members/recovery/recovery_status",
    "/members/trails/trail_anchors",
    "/accounts/named_keys",
    "/accounts/roles",
];

/// Requests that a gateway has refused. Each has a record.
const NOTE_REFUSED: &str = "/accounts/note_refused";

/// How a call is recorded. `None`: not at all. A call that is new is recorded.
pub(crate) fn call_class(path: &str) -> Option<AuditKind> {
    match path {
        "/metadata/lookup"
        | "/metadata/lookups"
        | "/metadata/list"
        | "/members/trails/trail"
        | "/members/destructions/find_copies"
        | "/members/destructions/plan_deletion" => Some(AuditKind::Read),
        _ if path.starts_with(UPKEEP_PREFIX) || ROUTINE.contains(&path) => None,
        _ if is_read_only(path) => Some(AuditKind::Read),
        _ => Some(AuditKind::Command),
    }
}

/// One thing that a call is about.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct CallSubject {
    pub(super) origin: Option<RequestOrigin>,
    pub(super) bucket: Option<BucketId>,
    /// The name of a bucket that has no id yet, or may have none any more.
    pub(super) bucket_name: String,
    /// The number of the data set version that the call makes of the bucket.
    pub(super) new_dataset: Option<u32>,
    pub(super) object: String,
    /// As in [`AuditRecord`].
    pub(super) covers_all: bool,
    pub(super) version: Option<VersionId>,
    /// The first byte and the length of what a copy by reference takes from its source.
    pub(super) range: Option<(u64, u64)>,
    pub(super) text: String,
    /// Why a gateway has refused it.
    pub(super) refused: String,
}

/// The arguments of [`NOTE_REFUSED`].
#[derive(Deserialize)]
struct RefusedRequests {
    requests: Vec<RefusedRequest>,
    more: u64,
}

/// The arguments that calls about buckets have in common. Each name has one type in all of them.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ObjectArguments {
    request: Option<Target>,
    requests: Vec<Target>,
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
}

impl From<Target> for CallSubject {
    fn from(target: Target) -> Self {
        let prefix = target.prefix.filter(|_| target.key.is_empty());
        Self {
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
    pub(super) fn of_call(path: &str, name: &str, body: &[u8]) -> Result<Vec<Self>, MetadataError> {
        let malformed = |error: codec::DecodeError| MetadataError::Malformed(error.to_string());
        if path == NOTE_REFUSED {
            return codec::decode(body).map(refused_subjects).map_err(malformed);
        }
        let origins: CallOrigins = codec::decode(body).map_err(malformed)?;
        let mut subjects = match path.starts_with(METADATA_PREFIX) {
            true => object_subjects(codec::decode(body).map_err(malformed)?),
            false => vec![Self::default()],
        };
        let (service, _) = path.split_at(path.len() - name.len());
        if service != METADATA_PREFIX || name.starts_with("set_") || name.ends_with("_bucket") {
            let text = describe(service, name, body).unwrap_or_default();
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

fn refused_subjects(refused: RefusedRequests) -> Vec<CallSubject> {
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
    let version = match arguments.version {
        Some(ObjectVersion::Id(version)) => Some(version),
        _ => None,
    };
    if !arguments.requests.is_empty() {
        return arguments.requests.into_iter().map(Into::into).collect();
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
fn describe(service: &str, name: &str, body: &[u8]) -> Option<String> {
    match service {
        METADATA_PREFIX => <dyn MetadataService>::describe(name, body),
        ACCOUNTS_PREFIX => <dyn AccountService>::describe(name, body),
        USAGES_PREFIX => <dyn UsageService>::describe(name, body),
        DOWNTIMES_PREFIX => <dyn DowntimeService>::describe(name, body),
        APPROVALS => <dyn Approvals>::describe(name, body),
        LABELS_PREFIX => <dyn LabelNames>::describe(name, body),
        DESTRUCTIONS_PREFIX => <dyn Destructions>::describe(name, body),
        RECOVERY_PREFIX => <dyn Recovery>::describe(name, body),
        TRAILS_PREFIX => <dyn AuditTrails>::describe(name, body),
        MEMBERS_PREFIX => <dyn AdminService>::describe(name, body),
        // Arguments of `/enrolment/` are certificates.
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::LabelCatalogue;
    use types::wire::calls::calls;
    use types::wire::trail::AuditRow;

    /// Every call that is recorded can be read, and those about buckets and objects name them. Its arguments
    /// are shown in plain words.
    /// Method: the golden arguments of each call.
    #[test]
    fn records_name_what_a_call_is_about() {
        let golden = concat!(env!("CARGO_MANIFEST_DIR"), "/../../types/tests/golden/call");
        let mut recorded = 0;
        for (path, _) in calls().filter(|(path, _)| call_class(path).is_some()) {
            let body = std::fs::read(format!("{golden}{path}.mp")).unwrap();
            let name = path.rsplit('/').next().unwrap();
            let subjects = CallSubject::of_call(path, name, &body).unwrap();
            let is_named =
                |subject: &CallSubject| subject.bucket.is_some() || !subject.bucket_name.is_empty();
            let all = path.starts_with(METADATA_PREFIX) && name != "buckets";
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
        assert_eq!(call_class("/metadata/renew_session"), None);
        assert_eq!(call_class("/metadata/new"), Some(AuditKind::Command));
    }
}
