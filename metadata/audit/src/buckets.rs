//! Finds the name and the label of the bucket that a call is about.

use crate::state::Audit;
use crate::subject::CallSubject;
use messages::metadata::MetadataError;
use metadata_core::NamedBucket;
use std::collections::HashMap;
use std::sync::Arc;
use types::{BucketId, BucketName, Label};

/// Finds the buckets of one call. It may have thousands of subjects, so no row is read twice.
pub(crate) struct BucketFinder<'a> {
    audit: &'a Audit,
    missing: Vec<BucketId>,
    by_name: HashMap<BucketName, Vec<Arc<NamedBucket>>>,
}

impl<'a> BucketFinder<'a> {
    pub(crate) fn new(audit: &'a Audit) -> Self {
        Self {
            audit,
            missing: Vec::new(),
            by_name: HashMap::new(),
        }
    }

    /// The bucket of a subject. `None`: it has none, or there is no such bucket.
    pub(crate) async fn find(
        &mut self,
        subject: &CallSubject,
    ) -> Result<Option<Arc<NamedBucket>>, MetadataError> {
        let reader = subject.origin.as_ref().and_then(|it| it.label.as_ref());
        match (subject.bucket, reader) {
            (Some(id), _) => self.with_id(id).await,
            (None, Some(reader)) if !subject.refused.is_empty() => {
                self.with_name(&subject.bucket_name, reader).await
            }
            (None, _) => Ok(None),
        }
    }

    async fn with_id(&mut self, id: BucketId) -> Result<Option<Arc<NamedBucket>>, MetadataError> {
        if self.missing.contains(&id) {
            return Ok(None);
        }
        let named = self.audit.core.named_bucket(id).await?;
        if named.is_none() {
            self.missing.push(id);
        }
        Ok(named)
    }

    /// The bucket that a refused request has meant, if its sender sees only one with that name.
    async fn with_name(
        &mut self,
        name: &str,
        reader: &Label,
    ) -> Result<Option<Arc<NamedBucket>>, MetadataError> {
        let Ok(name) = BucketName::try_from(name.to_owned()) else {
            return Ok(None);
        };
        if !self.by_name.contains_key(&name) {
            let named = self.audit.core.buckets_named(name.clone()).await?;
            let named = named.into_iter().map(|bucket| Arc::new(bucket.into()));
            self.by_name.insert(name.clone(), named.collect());
        }
        let named = self.by_name[&name].iter();
        let mut seen = named.filter(|bucket| reader.dominates(&bucket.label));
        Ok(seen.next().filter(|_| seen.next().is_none()).cloned())
    }
}
