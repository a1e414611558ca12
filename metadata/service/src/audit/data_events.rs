//! Commands that concern whole buckets: new labels, data set versions, destructions. Their records name the data, so
//! that reports on an object or a data set have them. Copies by reference name the bytes that they take.

use super::subject::CallSubject;
use crate::server::MetadataServer;
use metadata_state::queries::versions::find_object;
use metadata_state::tables::DESTRUCTIONS;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use types::wire::destruction::DestructionTarget;
use types::wire::labels::Relabel;
use types::wire::metadata::{CopySource, DropDataset, MetadataError, NameDataset};
use types::wire::usage::QuotaHolder;
use types::{BucketId, Label, codec};

/// The arguments of the calls below, as far as their records need them.
#[derive(Deserialize)]
struct Arguments<T> {
    #[serde(alias = "change", alias = "number")]
    request: T,
}

#[derive(Deserialize)]
struct RaiseLabel {
    bucket: BucketId,
    from: Label,
    to: Label,
}

#[derive(Deserialize)]
struct Destroy {
    reason: String,
    after_ms: u64,
    #[serde(default)]
    targets: Vec<DestructionTarget>,
}

#[derive(Deserialize)]
struct OfBucket {
    bucket: BucketId,
}

#[derive(Deserialize)]
struct CopiedRange {
    source: CopySource,
    #[serde(default)]
    first: u64,
    /// `None`: the whole object.
    length: Option<u64>,
}

#[derive(Deserialize)]
struct SetQuota {
    holder: QuotaHolder,
}

impl MetadataServer {
    /// Makes the subjects of a call name the data that it concerns. Those of other calls stay as they are.
    pub(super) async fn name_data(
        &self,
        path: &str,
        body: &[u8],
        subjects: &mut Vec<CallSubject>,
    ) -> Result<(), MetadataError> {
        let Some(first) = subjects.first_mut() else {
            return Ok(());
        };
        let mut named = match path {
            "/members/labels/relabel" => {
                let change: Relabel = argument(body)?;
                let text = self.new_label(&change.from, &change.to).await?;
                vec![whole(change.bucket, with_reason(text, &change.reason))]
            }
            "/metadata/raise_label" => {
                let RaiseLabel { bucket, from, to } = decode(body)?;
                vec![whole(bucket, self.new_label(&from, &to).await?)]
            }
            "/metadata/name_dataset" => {
                let named: NameDataset = argument(body)?;
                let text = format!("names the data set version v{}", named.number);
                vec![CallSubject {
                    object: named
                        .prefix
                        .map_or_else(String::new, |it| it.as_str().to_owned()),
                    new_dataset: Some(named.number),
                    ..whole(named.bucket, text)
                }]
            }
            "/metadata/drop_dataset" => {
                let dropped: DropDataset = argument(body)?;
                vec![whole(
                    dropped.bucket,
                    "removes the data set version".to_owned(),
                )]
            }
            "/members/destructions/destroy" => {
                let destroy: Destroy = decode(body)?;
                let text = format!("destruction after {}", duration(destroy.after_ms));
                of_targets(destroy.targets, &with_reason(text, &destroy.reason))
            }
            "/members/destructions/cancel_destruction" => {
                self.destruction_subjects(argument(body)?, "is cancelled")
                    .await?
            }
            "/members/recovery/release_restored_bucket" => {
                let bucket = decode::<OfBucket>(body)?.bucket;
                vec![whole(bucket, "opens the bucket after a restore".to_owned())]
            }
            "/metadata/copy_object" | "/metadata/copy_part" => {
                let range = self.copied_range(argument(body)?).await?;
                if let Some(source) = subjects.last_mut() {
                    source.range = range;
                }
                return Ok(());
            }
            "/usages/rotate_key" => {
                first.bucket = Some(decode::<OfBucket>(body)?.bucket);
                "replaces the key of the bucket".clone_into(&mut first.text);
                return Ok(());
            }
            "/usages/set_quota" => {
                if let QuotaHolder::Bucket(bucket) = decode::<SetQuota>(body)?.holder {
                    first.bucket = Some(bucket);
                }
                return Ok(());
            }
            _ => return Ok(()),
        };
        for subject in &mut named {
            subject.origin.clone_from(&first.origin);
        }
        *subjects = named;
        Ok(())
    }

    /// What a destruction deletes, with what happens to the destruction.
    pub(super) async fn destruction_subjects(
        &self,
        number: u64,
        what: &str,
    ) -> Result<Vec<CallSubject>, MetadataError> {
        let row = self.read(move |store| DESTRUCTIONS.get(store, &number));
        let targets = row.await?.map(|row| row.targets).unwrap_or_default();
        Ok(of_targets(targets, &format!("destruction {number} {what}")))
    }

    /// A copy by reference looks no bytes up, yet its target has them. `None`: its source is gone.
    async fn copied_range(&self, copy: CopiedRange) -> Result<Option<(u64, u64)>, MetadataError> {
        if let Some(length) = copy.length {
            return Ok(Some((copy.first, length)));
        }
        let CopySource {
            bucket,
            key,
            version,
        } = copy.source;
        let head = self.read(move |store| find_object(store, &(bucket, key), version));
        Ok(head.await?.map(|head| (0, head.length.get())))
    }

    async fn new_label(&self, from: &Label, to: &Label) -> Result<String, MetadataError> {
        let (from, to) = (self.label_text(from).await?, self.label_text(to).await?);
        Ok(format!("changes the label from {from} to {to}"))
    }
}

/// A subject for each target. A destruction without targets has one, too.
fn of_targets(targets: Vec<DestructionTarget>, text: &str) -> Vec<CallSubject> {
    let of_target = |target| match target {
        DestructionTarget::Dataset { id, name } | DestructionTarget::Bucket { id, name } => {
            CallSubject {
                bucket_name: name.into(),
                ..whole(id, text.to_owned())
            }
        }
        DestructionTarget::Object { bucket, name, key } => CallSubject {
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

fn argument<T: DeserializeOwned>(body: &[u8]) -> Result<T, MetadataError> {
    decode(body).map(|arguments: Arguments<T>| arguments.request)
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, MetadataError> {
    codec::decode(body).map_err(|error| MetadataError::Malformed(error.to_string()))
}
