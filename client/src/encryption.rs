//! Objects whose bytes need another key besides their data keys: see `seal::binding`.

use crate::context::ClientContext;
use crate::error::{GetError, KeyRefusal};
use crate::read::download::{Download, start_download};
use crate::{Client, KnownBucket};
use futures::future::BoxFuture;
use messages::metadata::{Bucket, LookupRange, ObjectVersion};
use seal::binding::{BindingKey, is_customer_key};
use std::sync::Arc;
use types::ObjectKey;
use types::encryption::{CLUSTER_KEY, ObjectEncryption};
use types::id::BucketId;
use types::secret::OutsideKey;

impl Client {
    /// The key to which an object with this encryption is bound, for [`Upload::bound_to`](crate::Upload::bound_to).
    /// `None`: its data keys are enough.
    ///
    /// # Errors
    /// See [`check_customer_key`]; or the named key cannot be used.
    pub async fn binding_key(
        &self,
        bucket: &Bucket,
        encryption: Option<&ObjectEncryption>,
        customer: Option<&OutsideKey>,
    ) -> Result<Option<BindingKey>, GetError> {
        let context = &self.context;
        context.binding_key(bucket.id, encryption, customer).await
    }

    /// The encryption of an object in a fork, whose source is encrypted as in `source`. `default` is that of new objects
    /// in the fork's bucket.
    ///
    /// An object keeps its named key, so that disabling the key closes the fork as well. A bucket of another label
    /// cannot use that key, and needs a named key of its own as its default.
    ///
    /// # Errors
    /// `Key`: the source needs a customer's key or a disabled key, or the object would lose its named key.
    pub async fn fork_encryption(
        &self,
        fork: &Bucket,
        source: Option<&ObjectEncryption>,
        default: Option<ObjectEncryption>,
    ) -> Result<Option<ObjectEncryption>, GetError> {
        if !source.is_some_and(ObjectEncryption::is_bound) {
            return Ok(default.or_else(|| source.cloned()));
        }
        match self.binding_key(fork, source, None).await {
            Ok(_) => Ok(source.cloned()),
            Err(GetError::Key(KeyRefusal::NoNamedKey))
                if default.as_ref().is_some_and(ObjectEncryption::is_bound) =>
            {
                Ok(default)
            }
            Err(error) => Err(error),
        }
    }

    /// Reads a version of an object with the key that the customer has sent, if any. Otherwise as
    /// [`Self::get_version`].
    ///
    /// # Errors
    /// `Key` if the key is missing, wrong or not needed, and those of [`Self::get_version`].
    pub fn get_with_key<'a>(
        &'a self,
        bucket: impl Into<KnownBucket<'a>>,
        key: &'a ObjectKey,
        version: Option<ObjectVersion>,
        wanted: LookupRange,
        customer: Option<&'a OutsideKey>,
    ) -> BoxFuture<'a, Result<Download, GetError>> {
        let bucket = bucket.into();
        Box::pin(async move {
            let context = Arc::clone(&self.context);
            start_download(context, bucket, key, version, wanted, customer).await
        })
    }
}

/// Checks that a customer has sent the key that an object needs, and none if it needs none.
///
/// # Errors
/// The key is missing, wrong or not needed.
pub fn check_customer_key(
    encryption: Option<&ObjectEncryption>,
    customer: Option<&OutsideKey>,
) -> Result<(), KeyRefusal> {
    match (encryption, customer) {
        (Some(ObjectEncryption::Customer(_)), None) => Err(KeyRefusal::CustomerKeyMissing),
        (Some(ObjectEncryption::Customer(known)), Some(key)) if is_customer_key(key, known) => {
            Ok(())
        }
        (Some(ObjectEncryption::Customer(_)), Some(_)) => Err(KeyRefusal::CustomerKeyWrong),
        (_, Some(_)) => Err(KeyRefusal::CustomerKeyNotNeeded),
        (_, None) => Ok(()),
    }
}

impl ClientContext {
    pub(crate) async fn binding_key(
        &self,
        bucket: BucketId,
        encryption: Option<&ObjectEncryption>,
        customer: Option<&OutsideKey>,
    ) -> Result<Option<BindingKey>, GetError> {
        check_customer_key(encryption, customer)?;
        let used = match encryption {
            Some(ObjectEncryption::Customer(_)) => {
                return Ok(customer.map(BindingKey::of_customer));
            }
            Some(ObjectEncryption::Named(used)) => used,
            None => return Ok(None),
            // A later build has encrypted it.
            Some(_) => return Err(KeyRefusal::NoNamedKey.into()),
        };
        let name = used.name().ok_or(KeyRefusal::NoNamedKey)?;
        if name == CLUSTER_KEY {
            return Ok(None);
        }
        let key = self.named_keys.get(&self.metadata, bucket, name).await?;
        let context = used.context.as_deref().unwrap_or_default();
        Ok(Some(BindingKey::of_named(&key, context)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seal::binding::digest_customer_key;
    use types::encryption::NamedKeyUse;

    /// Exactly the right key is accepted, and only where one is needed.
    /// Method: a table of objects and keys.
    #[test]
    fn the_right_key_is_needed() {
        let (right, wrong) = (OutsideKey::new([1; 32]), OutsideKey::new([2; 32]));
        let customer = Some(ObjectEncryption::Customer(digest_customer_key(&right)));
        let named = Some(ObjectEncryption::Named(NamedKeyUse {
            key: CLUSTER_KEY.to_owned(),
            context: None,
            bucket_key: false,
        }));
        for (object, key, expected) in [
            (&None, None, Ok(())),
            (&named, None, Ok(())),
            (&customer, Some(&right), Ok(())),
            (&customer, Some(&wrong), Err(KeyRefusal::CustomerKeyWrong)),
            (&customer, None, Err(KeyRefusal::CustomerKeyMissing)),
            (&None, Some(&right), Err(KeyRefusal::CustomerKeyNotNeeded)),
            (&named, Some(&right), Err(KeyRefusal::CustomerKeyNotNeeded)),
        ] {
            assert_eq!(check_customer_key(object.as_ref(), key), expected);
        }
    }
}
