//! The metadata service for one caller, limited to the label of its certificate.
//!
//! ```text
//! a bucket or key that the label covers            answered
//! any other bucket or key                          answered as if it did not exist
//! a list                                           without anything that the label does not cover
//! data across all labels, like a tenant's usage    refused
//! a session of another gateway                     answered as if it had expired
//! ```
//!
//! Every call over the network about buckets, objects, users and keys goes through here. Its declaration names, as its
//! `scope`, the methods below that limit it ([`messages::scoped_call`]).

use crate::server::MetadataServer;
use messages::accounts::{AccessKeyInfo, Credential, NewAccessKey};
use messages::metadata::{Bucket, BucketFence, CallRepetition, Lookup, MetadataError};
use messages::named_keys::NamedKeyInfo;
use messages::near::NearGateway;
use messages::policies::PolicyHolder;
use messages::recoding::{RecodeOrders, RecodeRequest, RecodedBlob};
use messages::roles::{FoundSession, IssuedSession, SessionCredential};
use messages::sign_in::{SignIn, SignedIn};
use messages::trouble::Advice;
use messages::usage::{BucketUsage, QuotaHolder};
use std::sync::Arc;
use types::label_catalogue::LabelEntry;
use types::{BucketId, BucketName, Label, NodeId, RequestId, SessionId};

/// No bucket has this id, since ids begin at 1.
const NO_BUCKET: BucketId = BucketId::new(0);

/// The service, limited to a label.
pub(crate) struct LabelScoped {
    pub(crate) server: Arc<MetadataServer>,
    /// The calling gateway, which may only use its own sessions. `None`: another metadata server, which calls for any
    /// gateway.
    pub(crate) gateway: Option<NodeId>,
    /// `None`: every label.
    pub(crate) label: Option<Arc<Label>>,
    /// Whether the audit has checked the fence of a commit, and recorded the commit.
    pub(crate) is_fence_checked: bool,
}

messages::metadata_calls!(scoped by LabelScoped);
messages::account_calls!(scoped by LabelScoped);
messages::usage_calls!(scoped by LabelScoped);

impl CallRepetition for LabelScoped {
    fn repeats_calls(&self) -> bool {
        false
    }
}

/// Steps before a call.
impl LabelScoped {
    /// For data across all labels: refuses a caller that has a label.
    async fn all_labels(&self) -> Result<(), MetadataError> {
        let Some(label) = &self.label else {
            return Ok(());
        };
        let label = self.server.core.label_text(label).await?;
        let text =
            format!("this gateway serves up to {label} only: ask one that serves every label");
        Err(MetadataError::Malformed(text))
    }

    async fn covered_label(&self, label: &Label) -> Result<(), MetadataError> {
        match self.covers(label) {
            true => Ok(()),
            false => self.all_labels().await,
        }
    }

    /// For a call that reads. A bucket that is created at this very moment may have any label, so it counts as missing.
    async fn read(&self, bucket: &mut BucketId) -> Result<(), MetadataError> {
        if self.covers_bucket(*bucket).await? != Some(true) {
            *bucket = NO_BUCKET;
        }
        Ok(())
    }

    async fn read_each(&self, requests: &mut [Lookup]) -> Result<(), MetadataError> {
        for request in requests {
            self.read_one(request).await?;
        }
        Ok(())
    }

    async fn read_one(&self, request: &mut Lookup) -> Result<(), MetadataError> {
        self.limit(&mut request.fence);
        self.read(&mut request.bucket).await
    }

    /// A commit that is recorded is not refused for its fence any more: the gateway would send it again, and it would
    /// have two records.
    async fn commit_fence(&self, fence: &mut Option<BucketFence>) -> Result<(), MetadataError> {
        fence.take_if(|_| self.is_fence_checked);
        self.limit(fence);
        Ok(())
    }

    /// For a call that changes something and returns nothing of the bucket. A deleted bucket keeps its id, so that a
    /// repeated request gets its lost answer.
    async fn write(&self, bucket: &mut BucketId) -> Result<(), MetadataError> {
        if self.covers_bucket(*bucket).await? == Some(false) {
            *bucket = NO_BUCKET;
        }
        Ok(())
    }

    /// A session belongs to the caller, whatever id it sends. A gateway that opens too many sessions only ends its own.
    async fn own_id(&self, gateway: &mut NodeId) -> Result<(), MetadataError> {
        *gateway = self.gateway.unwrap_or(*gateway);
        Ok(())
    }

    async fn own_clearance(&self, near: &mut Option<NearGateway>) -> Result<(), MetadataError> {
        if let Some(near) = near {
            near.clearance = self.label.as_deref().cloned();
        }
        Ok(())
    }

    /// A session that does not exist is refused by the call itself.
    async fn own_session(&self, session: &SessionId) -> Result<(), MetadataError> {
        let Some(gateway) = self.gateway else {
            return Ok(());
        };
        match self.server.objects.session_holder(*session).await? {
            Some(holder) if holder != gateway => {
                tracing::warn!(caller = %gateway, %holder, %session, "a call was refused: the session is another gateway's");
                Err(MetadataError::SessionExpired)
            }
            _ => Ok(()),
        }
    }

    async fn own_request(&self, request: &RequestId) -> Result<(), MetadataError> {
        self.own_session(&request.session).await
    }

    /// An id that the caller chooses may belong to a key at any label.
    async fn new_key(&self, new: &NewAccessKey) -> Result<(), MetadataError> {
        match new.given {
            Some(_) => self.all_labels().await,
            None => self.covered_label(&new.label).await,
        }
    }

    /// Checks that an access key exists, as far as the caller may know.
    async fn known_key(&self, id: &str) -> Result<(), MetadataError> {
        if self.label.is_none() {
            return Ok(());
        }
        match self.server.accounts.credential(id.to_owned()).await? {
            Some(found) if self.covers(&found.key.label) => Ok(()),
            _ => Err(MetadataError::NoSuchKey),
        }
    }

    /// Checks that a named key exists, as far as the caller may know.
    async fn known_named_key(&self, name: &str) -> Result<(), MetadataError> {
        let keys = self.covered(self.server.keys.named_keys().await?).await?;
        match keys.iter().any(|key| key.name == name) {
            true => Ok(()),
            false => Err(MetadataError::NoSuchNamedKey),
        }
    }

    /// Policies apply at every label. A gateway needs those of providers for the tokens that it verifies.
    async fn only_providers(&self, holder: &PolicyHolder) -> Result<(), MetadataError> {
        match holder {
            PolicyHolder::Providers(_) => Ok(()),
            _ => self.all_labels().await,
        }
    }

    /// A gateway needs the trust policy of a role that somebody assumes.
    async fn only_one_role(&self, name: &Option<String>) -> Result<(), MetadataError> {
        match name {
            Some(_) => Ok(()),
            None => self.all_labels().await,
        }
    }

    /// A tenant's quota covers all labels.
    async fn quota_holder(&self, holder: &mut QuotaHolder) -> Result<(), MetadataError> {
        match holder {
            QuotaHolder::Bucket(bucket) => self.read(bucket).await,
            QuotaHolder::Tenant(_) => self.all_labels().await,
        }
    }
}

/// Steps after a call, or instead of it.
impl LabelScoped {
    async fn covered<T: Labelled>(&self, mut list: Vec<T>) -> Result<Vec<T>, MetadataError> {
        list.retain(|item| self.covers(item.label()));
        Ok(list)
    }

    /// Only the names that labels below the caller's can have.
    async fn covered_names(
        &self,
        mut entries: Vec<LabelEntry>,
    ) -> Result<Vec<LabelEntry>, MetadataError> {
        if let Some(label) = &self.label {
            entries.retain(|entry| entry.is_covered_by(label));
        }
        Ok(entries)
    }

    async fn covered_advice(&self, mut advice: Advice) -> Result<Advice, MetadataError> {
        if let Some(label) = &self.label {
            let all = advice.near_gateways.into_iter();
            advice.near_gateways = all.filter_map(|it| it.as_seen_by(label)).collect();
        }
        Ok(advice)
    }

    async fn first_covered_bucket(&self, name: BucketName) -> Result<Bucket, MetadataError> {
        let named = self
            .covered(self.server.core.buckets_named(name).await?)
            .await?;
        named.into_iter().next().ok_or(MetadataError::NoSuchBucket)
    }

    async fn covered_recode_tasks(
        &self,
        request: RecodeRequest,
    ) -> Result<RecodeOrders, MetadataError> {
        self.server
            .recoder
            .recode_tasks_up_to(self.label.clone(), request)
            .await
    }

    async fn commit_covered_recoded(&self, recoded: RecodedBlob) -> Result<(), MetadataError> {
        self.server
            .recoder
            .commit_recoded_up_to(self.label.clone(), recoded)
            .await
    }

    async fn covered_sign_in(&self, request: SignIn) -> Result<SignedIn, MetadataError> {
        let accounts = &self.server.accounts;
        accounts.sign_in_up_to(self.label.as_deref(), request).await
    }

    /// Returns the secret of an access key. The disclosure to the gateway is recorded first.
    async fn disclose(&self, credential: Credential) -> Result<Credential, MetadataError> {
        self.record_disclosure(&credential.key.id).await?;
        Ok(credential)
    }

    async fn disclose_covered(
        &self,
        found: Option<Credential>,
    ) -> Result<Option<Credential>, MetadataError> {
        match found.filter(|found| self.covers(&found.key.label)) {
            Some(found) => self.disclose(found).await.map(Some),
            None => Ok(None),
        }
    }

    async fn disclose_issued(&self, made: IssuedSession) -> Result<IssuedSession, MetadataError> {
        match self.discloses_session(&made.session).await? {
            true => Ok(made),
            false => Err(MetadataError::NoSuchKey),
        }
    }

    async fn disclose_found(&self, found: FoundSession) -> Result<FoundSession, MetadataError> {
        if let FoundSession::Active(session) = &found
            && !self.discloses_session(session).await?
        {
            return Ok(FoundSession::Invalid);
        }
        Ok(found)
    }
}

impl LabelScoped {
    fn covers(&self, label: &Label) -> bool {
        self.label.as_ref().is_none_or(|own| own.dominates(label))
    }

    /// Whether a fence holds must not depend on buckets that the caller cannot see.
    fn limit(&self, fence: &mut Option<BucketFence>) {
        if let Some(fence) = fence {
            fence.up_to = self.label.as_deref().cloned().map(Box::new);
        }
    }

    /// Whether the label covers a bucket, or a data set version. `None` if there is no such bucket.
    async fn covers_bucket(&self, bucket: BucketId) -> Result<Option<bool>, MetadataError> {
        if self.label.is_none() {
            return Ok(Some(true));
        }
        let named = self.server.core.named_bucket(bucket).await?;
        Ok(named.map(|named| self.covers(&named.label)))
    }

    /// Whether the caller gets a session with its secret. Replacing the access key that asked for it ends the session,
    /// so the disclosure is recorded as one of that key.
    async fn discloses_session(&self, session: &SessionCredential) -> Result<bool, MetadataError> {
        if !self.covers(&session.credential.key.label) {
            return Ok(false);
        }
        if let Some(key) = &session.source_key {
            self.record_disclosure(key).await?;
        }
        Ok(true)
    }

    async fn record_disclosure(&self, key: &str) -> Result<(), MetadataError> {
        match self.gateway {
            Some(gateway) => {
                self.server
                    .accounts
                    .record_key_disclosure(gateway, key)
                    .await
            }
            None => Ok(()),
        }
    }
}

/// An item of a list that is cut down to a label.
trait Labelled {
    fn label(&self) -> &Label;
}

impl Labelled for Bucket {
    fn label(&self) -> &Label {
        &self.label
    }
}

impl Labelled for BucketUsage {
    fn label(&self) -> &Label {
        &self.bucket.label
    }
}

impl Labelled for AccessKeyInfo {
    fn label(&self) -> &Label {
        &self.label
    }
}

impl Labelled for NamedKeyInfo {
    fn label(&self) -> &Label {
        &self.label
    }
}
