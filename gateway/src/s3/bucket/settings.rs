//! Settings of buckets: each is a document that is stored, read and removed as a whole.
//!
//! ```text
//! PUT     the document is checked and stored
//! GET     the stored document, or S3's answer for a bucket without this setting
//! DELETE  removes it; where S3 then answers otherwise than for a new bucket, a mark remains
//! ```
//!
//! Some settings of S3 cannot be made here. Reading them is answered all the same: tools read them before they do
//! anything else, and misunderstand a refusal. `mc` calls a bucket public if it cannot read the policy, and Terraform
//! stops. Requests that change such a setting are refused.

use super::{lifecycle, policy};
use crate::auth::action::Action;
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Permit, Whole};
use crate::s3::protocol::SMALLEST_TRANSITION;
use crate::s3::protocol::document::{DELETED_SETTING, Document, write_document};
use crate::s3::protocol::error::{ToS3, custom_error};
use crate::s3::protocol::ownership::{ObjectOwnership, shares_without_lists};
use crate::s3::protocol::response::{Response, WithHeaders, XML, no_content, ok, typed};
use http::StatusCode;
use messages::metadata::BucketSetting;
use s3s::{S3ErrorCode, S3Result};

/// A setting. [`known_settings`](super::known_settings) has all of them.
pub(crate) struct Setting {
    /// The actions that read, make and remove it.
    actions: [Action; 3],
    unset: UnsetAnswer,
    /// S3's answer after a client has deleted it, if a new bucket has the setting. Terraform waits for this answer.
    deleted: Option<UnsetAnswer>,
    /// `None`: no request makes it.
    put: Option<PutDocument>,
}

/// S3's answer for a setting that does not exist.
#[derive(Clone, Copy)]
pub(super) enum UnsetAnswer {
    /// A document with this root element and this content.
    Document(&'static str, &'static str),
    /// Status 404 with this code and message.
    Missing(&'static str, &'static str),
    /// A bucket can have several of them. A request with `id` gets status 404, others get an empty list with this root
    /// element.
    Several(&'static str),
}

/// What becomes of the document that makes a setting.
#[derive(Clone, Copy)]
enum PutDocument {
    /// It is stored. The function checks it, and returns it in the form that is stored and read. An empty one removes
    /// the setting.
    Stored(BucketSetting, fn(&Document) -> S3Result<String>),
    /// The setting has one state here. The function accepts a document that asks for this state.
    Fixed(fn(&Document) -> S3Result<()>),
}

impl Setting {
    pub(super) const fn new(
        reads: &'static str,
        changes: &'static str,
        unset: UnsetAnswer,
    ) -> Self {
        let actions = [
            Action::read(reads),
            Action::write(changes),
            Action::write(changes),
        ];
        Self {
            actions,
            unset,
            deleted: None,
            put: None,
        }
    }

    pub(super) const fn stored(
        mut self,
        kind: BucketSetting,
        check: fn(&Document) -> S3Result<String>,
    ) -> Self {
        self.put = Some(PutDocument::Stored(kind, check));
        self
    }

    pub(super) const fn fixed(mut self, check: fn(&Document) -> S3Result<()>) -> Self {
        self.put = Some(PutDocument::Fixed(check));
        self
    }

    pub(super) const fn deleted(mut self, code: &'static str, message: &'static str) -> Self {
        self.deleted = Some(UnsetAnswer::Missing(code, message));
        self
    }

    /// Removing it takes an action of its own.
    pub(super) const fn deleted_by(mut self, action: &'static str) -> Self {
        self.actions[2] = Action::write(action);
        self
    }

    pub(crate) async fn get(&self, call: &Call) -> S3Result<Response> {
        let permit = call.permit(Access::new(self.actions[0], Whole)).await?;
        let stored = match self.kind() {
            Some(BucketSetting::Policy) => policy::in_force(call, &permit).await?,
            Some(kind) => permit.stored_setting(kind).await.map_err(ToS3::to_s3)?,
            None => None,
        };
        let is_deleted = match &stored {
            Some(document) => document == DELETED_SETTING,
            // Where buckets may be public, a new one has no block.
            None => {
                self.kind() == Some(BucketSetting::PublicAccessBlock)
                    && call.gate.sharing().public_buckets
            }
        };
        match (self.deleted.filter(|_| is_deleted), self.kind().zip(stored)) {
            (Some(deleted), _) => deleted.answer(false),
            (None, None) => self.unset.answer(call.request.query.has("id")),
            (None, Some((BucketSetting::Policy, text))) => {
                let etag = format!("\"{}\"", policy::etag(&text));
                Ok(typed("application/json", text).with("etag", Some(etag)))
            }
            (None, Some((BucketSetting::Lifecycle, rules))) => {
                Ok(of_lifecycle(typed(XML, lifecycle::document(&rules)?)))
            }
            (None, Some((_, document))) => Ok(typed(XML, document)),
        }
    }

    pub(crate) async fn put(&self, call: &Call, payload: Payload) -> S3Result<Response> {
        let permit = call.permit(Access::new(self.actions[1], Whole)).await?;
        let document = call.document(payload).await?;
        let (kind, checked) = match self.put {
            Some(PutDocument::Stored(kind, check)) => (kind, check(&document)?),
            Some(PutDocument::Fixed(check)) => return check(&document).map(|()| ok()),
            None => return Err(S3ErrorCode::NotImplemented.into()),
        };
        match kind {
            BucketSetting::Notification if checked.is_empty() => {
                return self.remove(&permit).await.map(|()| ok());
            }
            BucketSetting::Notification => call.resources.notifications.check_targets(&checked)?,
            BucketSetting::Lifecycle => {
                let class = lifecycle::target_class(&checked)?;
                permit.require_disks(class.unwrap_or_default()).await?;
            }
            BucketSetting::Policy => policy::check(call, &permit, &checked).await?,
            BucketSetting::Ownership => check_ownership(&permit, &checked).await?,
            _ => {}
        }
        if kind == BucketSetting::Policy && policy::is_conditional(call) {
            return policy::replace(call, &permit, Some(checked)).await;
        }
        permit
            .set_setting(kind, Some(checked))
            .await
            .map_err(ToS3::to_s3)?;
        Ok(match kind {
            BucketSetting::Policy => no_content(),
            BucketSetting::Lifecycle => of_lifecycle(ok()),
            _ => ok(),
        })
    }

    pub(crate) async fn delete(&self, call: &Call) -> S3Result<Response> {
        let permit = call.permit(Access::new(self.actions[2], Whole)).await?;
        if self.kind() == Some(BucketSetting::Policy) && policy::is_conditional(call) {
            return policy::replace(call, &permit, None).await;
        }
        match self.unset {
            UnsetAnswer::Several(_) => self.unset.answer(true),
            _ => self.remove(&permit).await.map(|()| no_content()),
        }
    }

    /// As what it is stored, if it is.
    fn kind(&self) -> Option<BucketSetting> {
        match self.put {
            Some(PutDocument::Stored(kind, _)) => Some(kind),
            _ => None,
        }
    }

    async fn remove(&self, permit: &Permit<Whole>) -> S3Result<()> {
        let Some(kind) = self.kind() else {
            return Ok(());
        };
        let left = self.deleted.map(|_| DELETED_SETTING.to_owned());
        let is_set = permit.bucket().setting(kind).is_some();
        if left.is_none() && !is_set {
            return Ok(());
        }
        permit.set_setting(kind, left).await.map_err(ToS3::to_s3)
    }
}

impl UnsetAnswer {
    /// `has_id`: whether the request names one of several.
    fn answer(self, has_id: bool) -> S3Result<Response> {
        match self {
            Self::Document(root, content) => Ok(typed(XML, write_document(root, content))),
            Self::Several(list) if !has_id => Ok(typed(
                XML,
                write_document(list, "<IsTruncated>false</IsTruncated>"),
            )),
            Self::Several(_) => Err(custom_error(
                StatusCode::NOT_FOUND,
                "NoSuchConfiguration",
                "The specified configuration does not exist.",
            )),
            Self::Missing(code, message) => Err(custom_error(StatusCode::NOT_FOUND, code, message)),
        }
    }
}

/// Terraform waits until it reads the value that it has sent, which is S3's default.
fn of_lifecycle(response: Response) -> Response {
    response.with(SMALLEST_TRANSITION.0, Some(SMALLEST_TRANSITION.1))
}

/// Refuses to disable lists in a bucket whose own list gives something to others.
async fn check_ownership(permit: &Permit<Whole>, setting: &str) -> S3Result<()> {
    let disables =
        ObjectOwnership::of_setting(setting) == Some(ObjectOwnership::BucketOwnerEnforced);
    match disables
        && permit
            .access_settings()
            .await?
            .shares_by_acl(permit.bucket())
    {
        true => Err(shares_without_lists()),
        false => Ok(()),
    }
}
