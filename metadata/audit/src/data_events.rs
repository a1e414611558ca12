//! Commands that concern whole buckets: new labels, data set versions, destructions. Their records name the data, so
//! that reports on an object or a data set have them. Copies by reference name the bytes that they take.

use crate::state::Audit;
use crate::subject::CallSubject;
use messages::approval_calls::set_cluster_setting;
use messages::destruction::DestructionTarget;
use messages::destruction_calls::{add_to_list, cancel_destruction, destroy, destroy_list};
use messages::label_calls::relabel;
use messages::metadata::{
    CopySource, DatasetIdentity, MetadataError, NameDataset, TransferHeader, WantedExport,
};
use messages::metadata_calls::{
    begin_export, confirm_export, copy_object, copy_part, drop_dataset, name_dataset,
    name_described_dataset, open_import, raise_label, set_object_acl,
};
use messages::service::AuditRule;
use messages::site_calls::{add_site, approve_export};
use messages::takedown::ListEntry;
use messages::usage::QuotaHolder;
use messages::usage_calls::{rotate_key, set_quota};
use metadata_state::queries::versions::find_object;
use metadata_state::tables::DESTRUCTIONS;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use types::acl::{Acl, Grantee};
use types::id::TransferId;
use types::{BucketId, ClusterId, Label, codec};

/// What the arguments of every [`AuditRule::BucketCommand`] have.
#[derive(Deserialize)]
struct OfBucket {
    bucket: BucketId,
}

impl Audit {
    /// Makes the subjects of a call name the data that it concerns. Those of other calls stay as they are.
    pub(crate) async fn name_data(
        &self,
        path: &str,
        rule: AuditRule,
        body: &[u8],
        subjects: &mut Vec<CallSubject>,
    ) -> Result<(), MetadataError> {
        let Some(first) = subjects.first_mut() else {
            return Ok(());
        };
        let mut named = match path {
            relabel::PATH => {
                let relabel::Arguments { change } = decode(body)?;
                let text = self.new_label(&change.from, &change.to).await?;
                vec![whole(change.bucket, with_reason(text, &change.reason))]
            }
            raise_label::PATH => {
                let raise_label::Arguments { bucket, from, to } = decode(body)?;
                vec![whole(bucket, self.new_label(&from, &to).await?)]
            }
            name_dataset::PATH => {
                let name_dataset::Arguments { request: named } = decode(body)?;
                vec![new_dataset(named, None)]
            }
            name_described_dataset::PATH => {
                let arguments: name_described_dataset::Arguments = decode(body)?;
                vec![new_dataset(arguments.request, Some(arguments.identity))]
            }
            drop_dataset::PATH => {
                let drop_dataset::Arguments { request: dropped } = decode(body)?;
                vec![whole(
                    dropped.bucket,
                    "removes the data set version".to_owned(),
                )]
            }
            begin_export::PATH => {
                let begin_export::Arguments {
                    bucket,
                    site,
                    wanted,
                } = decode(body)?;
                let site = site.escape_debug().take(64).collect::<String>();
                vec![whole(
                    bucket,
                    match wanted {
                        WantedExport::Version { number, .. } => {
                            format!("exports the data set version v{number} to the site {site}")
                        }
                        WantedExport::Next { .. } | WantedExport::Open(_) => {
                            format!("replicates the bucket to the site {site}")
                        }
                    },
                )]
            }
            confirm_export::PATH => vec![whole(
                decode::<OfBucket>(body)?.bucket,
                "presents the receipt of a transfer".to_owned(),
            )],
            open_import::PATH => {
                let open_import::Arguments { bucket, header } = decode(body)?;
                let named = TransferHeader::parse(&header).ok();
                let named = named
                    .and_then(|it| TransferId::parse(&it.transfer).zip(ClusterId::parse(&it.from)));
                let text = named.map_or_else(String::new, |(id, from)| {
                    format!(" {id} from cluster {from}")
                });
                vec![whole(bucket, format!("imports the transfer{text}"))]
            }
            approve_export::PATH => {
                let approve_export::Arguments { scope } = decode(body)?;
                let what = scope.version.map_or_else(
                    || "replication".to_owned(),
                    |(_, number)| format!("the export of v{number}"),
                );
                vec![whole(
                    scope.bucket,
                    format!("approves {what} to the site {}", scope.site.escape_debug()),
                )]
            }
            destroy::PATH => {
                let destroy: destroy::Arguments = decode(body)?;
                let text = format!("destruction after {}", duration(destroy.after_ms));
                of_targets(destroy.targets, &with_reason(text, &destroy.reason))
            }
            add_to_list::PATH => {
                let entries = decode::<add_to_list::Arguments>(body)?.entries.into_iter();
                let records = entries.filter_map(|entry| match entry {
                    ListEntry::Record(target) => Some(target),
                    ListEntry::Sum(_) => None,
                });
                of_targets(records.collect(), "is listed for a destruction")
            }
            destroy_list::PATH => {
                let asked: destroy_list::Arguments = decode(body)?;
                let text = format!(
                    "destruction of the {} after {}",
                    asked.list,
                    duration(asked.after_ms)
                );
                of_targets(Vec::new(), &with_reason(text, &asked.reason))
            }
            cancel_destruction::PATH => {
                let cancel_destruction::Arguments { number } = decode(body)?;
                let row = self
                    .core
                    .read(move |store| DESTRUCTIONS.get(store, &number));
                let targets = row.await?.map(|row| row.targets).unwrap_or_default();
                of_targets(targets, &format!("destruction {number} is cancelled"))
            }
            copy_object::PATH => {
                let source = decode::<copy_object::Arguments>(body)?.request.source;
                name_range(subjects, self.whole_range(source).await?);
                return Ok(());
            }
            copy_part::PATH => {
                let part = decode::<copy_part::Arguments>(body)?.request;
                name_range(subjects, Some((part.first.get(), part.length.get())));
                return Ok(());
            }
            set_cluster_setting::PATH => {
                let set_cluster_setting::Arguments { name, value } = decode(body)?;
                let present = name
                    .parse()
                    .ok()
                    .and_then(|it| self.core.settings.in_force(it));
                first.text = match present.map(|it| it.to_string()).filter(|it| *it != value) {
                    Some(present) => {
                        format!("changes the setting {name} from {present} to {value}")
                    }
                    None => format!("sets {name} to {value}"),
                };
                return Ok(());
            }
            add_site::PATH => {
                let add_site::Arguments { site } = decode(body)?;
                let pairs = site
                    .labels
                    .iter()
                    .map(|pair| format!("{} = {}", pair.here, pair.there));
                first.text = format!(
                    "adds the site {}: cluster {}, site key {}, labels {}",
                    site.name.escape_debug(),
                    site.identity.cluster,
                    site.identity.key.id(),
                    pairs.collect::<Vec<_>>().join("; ")
                );
                return Ok(());
            }
            set_object_acl::PATH => {
                let acl = decode::<set_object_acl::Arguments>(body)?.request.acl;
                first.text = grants(acl.unwrap_or_default());
                return Ok(());
            }
            rotate_key::PATH => {
                first.bucket = Some(decode::<rotate_key::Arguments>(body)?.bucket);
                "replaces the key of the bucket".clone_into(&mut first.text);
                return Ok(());
            }
            set_quota::PATH => {
                if let QuotaHolder::Bucket(bucket) = decode::<set_quota::Arguments>(body)?.holder {
                    first.bucket = Some(bucket);
                }
                return Ok(());
            }
            _ => match rule {
                AuditRule::BucketCommand(words) => {
                    vec![whole(decode::<OfBucket>(body)?.bucket, words.to_owned())]
                }
                _ => return Ok(()),
            },
        };
        for subject in &mut named {
            subject.origin.clone_from(&first.origin);
        }
        *subjects = named;
        Ok(())
    }

    /// All bytes of the source of a copy. `None`: it is gone.
    async fn whole_range(&self, source: CopySource) -> Result<Option<(u64, u64)>, MetadataError> {
        let CopySource {
            bucket,
            key,
            version,
        } = source;
        let head = self
            .core
            .read(move |store| find_object(store, &(bucket, key), version));
        Ok(head.await?.map(|head| (0, head.length.get())))
    }

    /// Records that a bucket is about to follow a raise of the label of its copies' source.
    ///
    /// # Errors
    /// When the trail cannot be written.
    pub async fn record_copy_label(
        &self,
        bucket: BucketId,
        from: &Label,
        to: &Label,
    ) -> Result<(), MetadataError> {
        let change = self.new_label(from, to).await?;
        let text = with_reason(change, "it has copies of a bucket whose label was raised");
        self.record_own_command("relabel", vec![whole(bucket, text)])
            .await
    }

    async fn new_label(&self, from: &Label, to: &Label) -> Result<String, MetadataError> {
        let (from, to) = (
            self.core.label_text(from).await?,
            self.core.label_text(to).await?,
        );
        Ok(format!("changes the label from {from} to {to}"))
    }
}

/// A copy by reference looks no bytes up, yet its target has them. Its source is its last subject.
fn name_range(subjects: &mut [CallSubject], range: Option<(u64, u64)>) {
    if let Some(source) = subjects.last_mut() {
        source.range = range;
    }
}

/// A subject for each target. A destruction without targets has one, too.
pub(crate) fn of_targets(targets: Vec<DestructionTarget>, text: &str) -> Vec<CallSubject> {
    let of_target = |target| match target {
        DestructionTarget::Dataset { id, name } | DestructionTarget::Bucket { id, name } => {
            CallSubject {
                bucket_name: name.into(),
                ..whole(id, text.to_owned())
            }
        }
        DestructionTarget::Object { bucket, name, key }
        | DestructionTarget::Record {
            bucket, name, key, ..
        } => CallSubject {
            bucket_name: name.into(),
            object: key.as_str().to_owned(),
            covers_all: false,
            ..whole(bucket, text.to_owned())
        },
    };
    match targets.is_empty() {
        true => vec![CallSubject {
            text: text.to_owned(),
            ..CallSubject::default()
        }],
        false => targets.into_iter().map(of_target).collect(),
    }
}

fn whole(bucket: BucketId, text: String) -> CallSubject {
    CallSubject {
        bucket: Some(bucket),
        covers_all: true,
        text,
        ..CallSubject::default()
    }
}

fn grants(acl: Acl) -> String {
    let grants = acl.0.into_iter().map(|(to, permission)| match to {
        Grantee::User(id) => format!(", {permission:?} to the user {}", id.escape_debug()),
        Grantee::AuthenticatedUsers => format!(", {permission:?} to all who sign requests"),
        _ => format!(", {permission:?} to everybody"),
    });
    format!(
        "grants FullControl to the owner{}",
        String::from_iter(grants)
    )
}

fn with_reason(text: String, reason: &str) -> String {
    match reason.is_empty() {
        true => text,
        false => format!("{text}; reason: {reason}"),
    }
}

/// In the largest unit that divides it.
fn duration(ms: u64) -> String {
    let units = [
        (86_400_000, "d"),
        (3_600_000, "h"),
        (60_000, "min"),
        (1000, "s"),
    ];
    let unit = units.into_iter().find(|(unit, _)| ms.is_multiple_of(*unit));
    let (unit, name) = unit.unwrap_or((1, "ms"));
    format!("{} {name}", ms / unit)
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, MetadataError> {
    codec::decode(body).map_err(|error| MetadataError::Malformed(error.to_string()))
}

fn new_dataset(named: NameDataset, identity: Option<DatasetIdentity>) -> CallSubject {
    let text = format!("names the data set version v{}", named.number);
    CallSubject {
        object: named.prefix.map_or_else(String::new, Into::into),
        new_dataset: Some((named.number, identity)),
        ..whole(named.bucket, text)
    }
}
