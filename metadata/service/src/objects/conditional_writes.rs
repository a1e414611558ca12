//! Conditional writes: this module judges the condition, and `apply` makes sure that it still holds.
//!
//! ```text
//! read the head -> judge -> propose "if the head is still that version" -> done, or refused because it has moved
//!     ^-------------------------------------------------------------------------------'
//! ```
//!
//! Such a refusal is not stored as the request's answer, so the same request can be proposed again. A repeated request
//! that was already carried out gets its stored answer before the condition is judged. Otherwise its own write would
//! make the condition fail.

use super::Objects;
use super::write_condition::{CurrentVersion, evaluate};
use messages::metadata::{MetadataError, ObjectVersion, WriteCondition};
use metadata_core::errors::unexpected_reply;
use metadata_state::apply::known_reply;
use metadata_state::command::request_digest::RequestDigest;
use metadata_state::command::{Command, ExpectedVersion, NamespaceCommand};
use metadata_state::queries::versions::resolve;
use metadata_state::reply::{Refusal, Reply, TransferRefusal};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKETS, HEADS, HeadRow, MIRRORS};
use types::id::{BucketId, RequestId};
use types::name::ObjectKey;

/// How often a head may move while the condition still holds. Each time another writer has succeeded.
const MAX_ATTEMPTS: usize = 16;

/// A conditional write: the request, and the object that it writes.
pub(crate) struct WriteTarget {
    pub(crate) request: RequestId,
    pub(crate) asked: RequestDigest,
    pub(crate) bucket: BucketId,
    pub(crate) key: ObjectKey,
}

/// What a request finds.
enum WriteState<T> {
    /// It was carried out before, with this answer.
    Answered(Box<Reply>),
    /// What it has to know about the object.
    Found(T),
}

/// What was found, or why the request fails.
type FoundRows<T> = Result<Result<T, MetadataError>, StoreError>;

impl Objects {
    /// Proposes a command once the condition holds, and again if the head moves meanwhile.
    pub(super) async fn propose_if(
        &self,
        target: WriteTarget,
        condition: &WriteCondition,
        command: impl Fn(Option<ExpectedVersion>) -> NamespaceCommand,
    ) -> Result<Reply, MetadataError> {
        if condition.is_none() {
            let reply = self.propose_after_retention(|| command(None)).await?;
            return reply.into_result();
        }
        for _ in 0..MAX_ATTEMPTS {
            let head = match self.find_for(&target, find_head).await? {
                WriteState::Answered(reply) => return reply.into_result(),
                WriteState::Found(head) => head,
            };
            let expected = self.judge(&target, condition, head.as_ref()).await?;
            let command = || command(Some(expected));
            match self.propose_after_retention(command).await? {
                Reply::Refused(Refusal::HeadMoved) => {}
                reply => return reply.into_result(),
            }
        }
        Err(moves_too_often())
    }

    /// Looks something up for a request, unless it was answered before.
    async fn find_for<T: Send + 'static>(
        &self,
        target: &WriteTarget,
        find: impl FnOnce(&Store, &(BucketId, ObjectKey)) -> FoundRows<T> + Send + 'static,
    ) -> Result<WriteState<T>, MetadataError> {
        let (request, asked) = (target.request, target.asked);
        let key = (target.bucket, target.key.clone());
        let see = move |store: &Store| match known_reply(store, &request, asked)? {
            Some(reply) => Ok(Ok(WriteState::Answered(Box::new(reply)))),
            None => Ok(find(store, &key)?.map(WriteState::Found)),
        };
        self.core.read_few(see).await?
    }

    async fn judge(
        &self,
        target: &WriteTarget,
        condition: &WriteCondition,
        head: Option<&HeadRow>,
    ) -> Result<ExpectedVersion, MetadataError> {
        let Some(head) = head else {
            return Ok(evaluate(condition, None)?);
        };
        let attributes = self.attributes(target.bucket, &target.key, head).await?;
        let current = CurrentVersion {
            version: head.version,
            etag: &attributes.etag,
            modified: head.modified,
            length: head.length,
        };
        Ok(evaluate(condition, Some(current))?)
    }

    /// Proposes a command that was made for an object of the target's key. `None`: the current one. If another object
    /// has this name by then, makes the command again.
    pub(super) async fn propose_for_version<F>(
        &self,
        target: WriteTarget,
        version: Option<ObjectVersion>,
        command: impl Fn(HeadRow) -> F,
    ) -> Result<Reply, MetadataError>
    where
        F: Future<Output = Result<NamespaceCommand, MetadataError>> + Send,
    {
        for _ in 0..MAX_ATTEMPTS {
            let resolved = self.find_for(&target, move |store, key| {
                Ok(match resolve(store, key, version)? {
                    Err(MetadataError::NoSuchBucket) if MIRRORS.contains(store, &key.0)? => {
                        Err(TransferRefusal::IsMirror.into())
                    }
                    found => found.map(|(_, head)| head),
                })
            });
            let found = match resolved.await? {
                WriteState::Answered(reply) => return reply.into_result(),
                WriteState::Found(found) => found,
            };
            let command = command(found).await?;
            match self.core.propose_raw(Command::Namespace(command)).await? {
                Reply::Refused(Refusal::HeadMoved) => {}
                reply => return reply.into_result(),
            }
        }
        Err(moves_too_often())
    }
}

/// The version that a command has changed. `None`: the bucket is unversioned.
pub(super) fn changed_version(reply: &Reply) -> Result<Option<ObjectVersion>, MetadataError> {
    match reply {
        Reply::Version(version) => Ok(Some(*version)),
        Reply::Done => Ok(None),
        _ => Err(unexpected_reply()),
    }
}

/// The object that the key shows.
fn find_head(store: &Store, key: &(BucketId, ObjectKey)) -> FoundRows<Option<HeadRow>> {
    if !BUCKETS.contains(store, &key.0)? {
        return Ok(Err(MetadataError::NoSuchBucket));
    }
    HEADS.get(store, key).map(Ok)
}

fn moves_too_often() -> MetadataError {
    MetadataError::Unavailable(format!(
        "the object was replaced {MAX_ATTEMPTS} times meanwhile"
    ))
}
