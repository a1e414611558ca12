//! The buckets that the reader of a resolution may know of, and those whose keys the reader may see.

use messages::metadata::{Bucket, MetadataError};
use messages::resolution::NamedBucket;
use metadata_core::Core;
use metadata_state::queries::lineage::Reader;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::{BucketId, BucketName, Label};

/// A reader who is no operator.
#[derive(Clone)]
pub(in crate::destruction) struct Steward {
    /// The bucket that the steward has asked about.
    pub(super) bucket: BucketId,
    pub(super) label: Label,
    /// A gateway has decided that.
    pub(super) may_list: BTreeSet<BucketId>,
}

pub(super) struct KnownBuckets {
    pub(super) steward: Option<Steward>,
    /// The steward's tenant and label.
    pub(super) reader: Option<Reader>,
    by_id: BTreeMap<BucketId, Arc<Bucket>>,
    /// Only those that may be listed.
    by_name: BTreeMap<BucketName, Vec<BucketId>>,
}

impl KnownBuckets {
    pub(super) async fn read(core: &Core, steward: Option<Steward>) -> Result<Self, MetadataError> {
        let all = core.all_buckets().await?.into_iter();
        let mut by_id = BTreeMap::from_iter(all.map(|it| (it.id, it)));
        let mut reader = None;
        if let Some(steward) = &steward {
            let own = by_id.get(&steward.bucket);
            let tenant = own.ok_or(MetadataError::NoSuchBucket)?.tenant;
            by_id.retain(|_, it| it.tenant == tenant && steward.label.dominates(&it.label));
            let label = steward.label.clone();
            reader = Some(Reader { tenant, label });
        }
        let mut known = Self {
            steward,
            reader,
            by_id,
            by_name: BTreeMap::new(),
        };
        for (id, bucket) in &known.by_id {
            if known.may_list(*id) {
                let namesakes = known.by_name.entry(bucket.name.clone());
                namesakes.or_default().push(*id);
            }
        }
        Ok(known)
    }

    pub(super) fn get(&self, bucket: BucketId) -> Option<&Bucket> {
        self.by_id.get(&bucket).map(Arc::as_ref)
    }

    /// Of a bucket that is known.
    pub(super) fn name(&self, bucket: BucketId) -> &BucketName {
        &self.by_id[&bucket].name
    }

    pub(super) fn may_list(&self, bucket: BucketId) -> bool {
        let steward = self.steward.as_ref();
        self.by_id.contains_key(&bucket) && steward.is_none_or(|it| it.may_list.contains(&bucket))
    }

    pub(super) fn listable(&self) -> BTreeSet<BucketId> {
        self.by_name.values().flatten().copied().collect()
    }

    /// As operators find it, whatever other buckets have its name.
    pub(super) fn with_label(&self, bucket: BucketId) -> NamedBucket {
        NamedBucket {
            name: self.name(bucket).clone(),
            id: None,
            label: Some(self.by_id[&bucket].label.clone()),
        }
    }

    /// A data set version stands for its bucket. The error is for people.
    pub(super) fn find(&self, wanted: &NamedBucket) -> Result<BucketId, String> {
        let name = &wanted.name;
        let source = types::name::split_version(name.as_str())
            .and_then(|(source, _)| self.by_name.get(&source.to_owned().try_into().ok()?));
        let mut found = self
            .by_name
            .get(name)
            .or(source)
            .cloned()
            .unwrap_or_default();
        let id = wanted.id.filter(|_| self.steward.is_none());
        found.retain(|it| {
            let label = &self.by_id[it].label;
            id.is_none_or(|id| id == *it) && wanted.label.as_ref().is_none_or(|it| it == label)
        });
        match (&found[..], &self.steward) {
            ([one], _) => Ok(*one),
            (_, Some(steward)) if found.contains(&steward.bucket) => Ok(steward.bucket),
            ([], Some(_)) => Err(format!("you own no bucket {name}")),
            ([], None) => Err(match &wanted.label {
                Some(label) => format!("there is no bucket {name} with the label {label}"),
                None => format!(
                    "there is no bucket {name}. Without --in BUCKET, a key is read as BUCKET/KEY, and a table needs headings such as bucket, key, member or sha256"
                ),
            }),
            (_, Some(_)) => Err(format!("several of your buckets are called {name}")),
            (several, None) => {
                let several = several.iter().map(|it| format!("{name}#{}", it.number()));
                Err(format!(
                    "several buckets have this name: {}; `strongroom bucket ls` shows their labels",
                    Vec::from_iter(several).join(", ")
                ))
            }
        }
    }
}
