//! Objects that a state of replication goes without, so that they stop nothing else.
//!
//! Each one is noted in the metadata before its pack leaves. So the pack stays the same when it is made again, the state
//! is not called complete, and the next transfer tries the object again.

use super::is_set;
use crate::s3::call::Call;
use crate::s3::gate::{Object, Permit, Whole};
use crate::s3::protocol::error::ToS3;
use client::GetError;
use messages::metadata::{ExportSource, LeftOutObject, LeftOutReason, LookupRange, ObjectState};
use parking_lot::Mutex;
use s3s::{S3Error, S3Result};
use std::sync::Arc;
use types::ObjectKey;
use types::encryption::{NamedKeyUse, ObjectEncryption};

/// A transfer of replication.
pub(super) struct Omissions {
    permit: Permit<Whole>,
    pub(super) number: u64,
    /// If not, it is a named version, which arrives whole or not at all.
    pub(super) may_be_partial: bool,
    /// The carrier can tell the mirror that the state is incomplete.
    is_offered: bool,
    has_no_key_there: bool,
    /// Whether each named key that this request has met opens.
    keys: Mutex<Vec<(NamedKeyUse, bool)>>,
}

impl Omissions {
    pub(super) fn of(
        call: &Call,
        permit: Permit<Whole>,
        export: &ExportSource,
    ) -> S3Result<Option<Arc<Self>>> {
        if !export.record.is_continuous {
            return Ok(None);
        }
        Ok(Some(Arc::new(Self {
            permit,
            number: export.record.number,
            may_be_partial: export.may_be_partial,
            is_offered: is_set(call, "leave-out")?,
            has_no_key_there: is_set(call, "no-named-keys")?,
            keys: Mutex::default(),
        })))
    }

    /// Why an object whose bytes are needed cannot leave. `None`: it can, or the carrier has to fail over it.
    pub(super) async fn obstacle(
        &self,
        permit: &Permit<Object>,
        state: &ObjectState,
    ) -> S3Result<Option<LeftOutReason>> {
        Ok(match &state.attributes.encryption {
            _ if !self.is_offered => None,
            Some(ObjectEncryption::Customer(_)) => Some(LeftOutReason::ClientKey),
            Some(ObjectEncryption::Named(_)) if self.has_no_key_there => {
                Some(LeftOutReason::NoKeyThere)
            }
            Some(ObjectEncryption::Named(used)) => {
                (!self.opens(permit, used).await?).then_some(LeftOutReason::ClosedKey)
            }
            _ => None,
        })
    }

    /// Whether an object that the gate has refused is left out.
    pub(super) fn takes(&self, refusal: &S3Error) -> bool {
        self.is_offered && refusal.status_code().is_some_and(|it| it.as_u16() == 403)
    }

    pub(super) async fn note(&self, objects: Vec<LeftOutObject>) -> S3Result<()> {
        match objects.is_empty() {
            true => Ok(()),
            false => self.permit.leave_out(self.number, objects).await,
        }
    }

    /// The pack breaks off either way. If the object's data is lost, it is made again without the object.
    pub(super) async fn note_failure(&self, key: &ObjectKey, error: &GetError) {
        if self.is_offered
            && matches!(
                error,
                GetError::Unavailable { .. } | GetError::Damaged { .. }
            )
        {
            let (key, reason) = (key.clone(), LeftOutReason::Unreadable);
            if let Err(error) = self.note(vec![LeftOutObject { key, reason }]).await {
                tracing::warn!(
                    code = error.code().as_str(),
                    "an unreadable object was not left out"
                );
            }
        }
    }

    async fn opens(&self, permit: &Permit<Object>, used: &NamedKeyUse) -> S3Result<bool> {
        let keys = || self.keys.lock();
        if let Some((_, opens)) = keys().iter().find(|(known, _)| known == used) {
            return Ok(*opens);
        }
        let opens = match permit.get(LookupRange::All, None).await {
            Err(error @ GetError::Key(_)) => {
                permit.record_closed_key(error.to_s3()).await;
                false
            }
            Err(error) => return Err(error.to_s3()),
            Ok(_) => true,
        };
        keys().push((used.clone(), opens));
        Ok(opens)
    }
}
