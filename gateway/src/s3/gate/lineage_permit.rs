//! The data path for lineage. It leads to versions that the caller has not asked for, so each is decided by itself.

use super::access::{Listing, Object, Target, Whole};
use super::permit::Permit;
use crate::auth::action::LIST_BUCKET;
use crate::auth::caller::Requester;
use crate::s3::protocol::error::ToS3;
use messages::metadata::{DatasetIdentity, Input, Relation, Relatives};
use s3s::S3Result;
use tokio::sync::OnceCell;
use types::{Label, ObjectKey};

impl<T: Target> Permit<T> {
    async fn noting(&self, prefix: Option<ObjectKey>, input: Input) -> S3Result<()> {
        let noted = self.write(|client, bucket| client.note_input(bucket.id, prefix, input));
        noted.await.map_err(ToS3::to_s3)
    }

    /// Only versions that the caller may list.
    async fn visible(&self, relation: Relation) -> S3Result<Relatives> {
        let label = match self.requester() {
            Requester::User(caller) => caller.label().clone(),
            Requester::Anonymous => Label::default(),
        };
        let found = self.read(|client, bucket| client.relatives(bucket.id, label, relation));
        let mut found = found.await.map_err(ToS3::to_s3)?;
        for relative in std::mem::take(&mut found.versions) {
            if self
                .asker
                .may_list(relative.version.clone(), &[LIST_BUCKET])
                .await?
            {
                found.versions.push(relative);
            }
        }
        Ok(found)
    }
}

impl Permit<Listing> {
    /// The ancestors or the descendants of a data set version.
    pub(crate) async fn relatives(&self, relation: Relation) -> S3Result<Relatives> {
        assert!(self.target.prefix.is_none(), "lineage is about all names");
        self.visible(relation).await
    }
}

impl Permit<Whole> {
    /// Notes that a version is imported into the keys with a prefix.
    pub(crate) async fn note_input(&self, prefix: Option<ObjectKey>, input: Input) -> S3Result<()> {
        self.noting(prefix, input).await
    }

    /// Those of all versions that the bucket has or had.
    pub(crate) async fn descendants(&self) -> S3Result<Relatives> {
        self.visible(Relation::Descendants).await
    }

    pub(crate) async fn identified(&self, identities: Vec<DatasetIdentity>) -> S3Result<Relatives> {
        self.visible(Relation::Named(identities)).await
    }

    /// The caller need not be allowed to list the bucket, so these keys must not show in the response.
    pub(crate) async fn run_records(&self, prefix: Option<&ObjectKey>) -> S3Result<Vec<ObjectKey>> {
        let prefix = prefix.map_or("", ObjectKey::as_str).to_owned();
        let keys = self.read(|client, bucket| client.run_records(bucket.id, prefix));
        keys.await.map_err(ToS3::to_s3)
    }
}

/// A version whose objects a fork copies into the keys with a prefix.
pub(crate) struct ForkedInput {
    pub(crate) prefix: Option<ObjectKey>,
    pub(crate) input: Input,
    pub(crate) noted: OnceCell<()>,
}

impl Permit<Object> {
    /// Notes it before the first copy, so that an interruption leaves no copy without it.
    pub(crate) async fn note_fork(&self, fork: &ForkedInput) -> S3Result<()> {
        let note = || self.noting(fork.prefix.clone(), fork.input);
        fork.noted.get_or_try_init(note).await.copied()
    }
}
