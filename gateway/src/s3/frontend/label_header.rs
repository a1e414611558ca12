//! Tells S3 clients the label of what they read, by name: `x-strongroom-label: SECRET//CRYPTO REL DEU`.
//!
//! A successful GET or HEAD of a bucket or an object has the header once the cluster's labels have names. The caller's
//! own label covers the bucket's, so nobody learns a name above their own label.
//!
//! A HeadBucket that finds no bucket has [`KEY_LABEL`], the label that a new bucket would get. It is the caller's own,
//! so a hidden bucket gets the same answer as a missing one.
//!
//! Names hardly ever change, so they are read at most once in [`MAX_AGE`]. A request waits for them only if there are
//! none yet.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderName, HeaderValue};
use messages::AccountService;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::{Label, LabelCatalogue};

pub(crate) const LABEL: HeaderName = HeaderName::from_static("x-strongroom-label");
pub(crate) const KEY_LABEL: HeaderName = HeaderName::from_static("x-strongroom-key-label");
/// How long names are used before they are read again.
const MAX_AGE: Duration = Duration::from_secs(5);
/// How long a request waits for the first names.
const FIRST_TIMEOUT: Duration = Duration::from_secs(1);

/// The names of labels, as this gateway knows them.
pub(crate) struct LabelHeader {
    accounts: Arc<dyn AccountService>,
    cached: Mutex<Option<CachedNames>>,
    /// Held by the request that reads the first names.
    first: tokio::sync::Mutex<()>,
}

struct CachedNames {
    names: Arc<LabelCatalogue>,
    /// When the last reading began.
    read: Instant,
}

impl LabelHeader {
    /// Reads names from `accounts`.
    pub(crate) fn new(accounts: Arc<dyn AccountService>) -> Arc<Self> {
        Arc::new(Self {
            accounts,
            cached: Mutex::default(),
            first: tokio::sync::Mutex::default(),
        })
    }

    /// The header for a label. `None`: labels have no names.
    pub(crate) async fn value(self: &Arc<Self>, label: &Label) -> Option<HeaderValue> {
        let names = match self.known() {
            Some(names) => names,
            None => self.first_names().await,
        };
        (!names.is_empty()).then(|| encode(&names.text(label)))
    }

    /// The same, in numbers if labels have no names.
    pub(crate) async fn value_or_numbers(self: &Arc<Self>, label: &Label) -> HeaderValue {
        let named = self.value(label).await;
        named.unwrap_or_else(|| encode(&label.to_string()))
    }

    /// The names that were read last. If they are old, they are read again for later requests.
    fn known(self: &Arc<Self>) -> Option<Arc<LabelCatalogue>> {
        let mut cached = self.lock();
        let cached = cached.as_mut()?;
        if cached.read.elapsed() >= MAX_AGE {
            cached.read = Instant::now();
            let reader = Arc::clone(self);
            tokio::spawn(async move {
                if let Some(names) = reader.read().await {
                    reader.keep(names);
                }
            });
        }
        Some(Arc::clone(&cached.names))
    }

    /// Without an answer there are no names for a while, so that a silent metadata service delays one request only.
    async fn first_names(self: &Arc<Self>) -> Arc<LabelCatalogue> {
        let _reading = self.first.lock().await;
        if let Some(names) = self.known() {
            return names;
        }
        let read = tokio::time::timeout(FIRST_TIMEOUT, self.read()).await;
        self.keep(read.ok().flatten().unwrap_or_default())
    }

    async fn read(&self) -> Option<LabelCatalogue> {
        match self.accounts.label_names().await {
            Ok(entries) => Some(LabelCatalogue::of_checked(entries)),
            Err(error) => {
                tracing::debug!(%error, "the names of labels cannot be read now");
                None
            }
        }
    }

    fn keep(&self, names: LabelCatalogue) -> Arc<LabelCatalogue> {
        let (names, read) = (Arc::new(names), Instant::now());
        *self.lock() = Some(CachedNames {
            names: Arc::clone(&names),
            read,
        });
        names
    }

    fn lock(&self) -> MutexGuard<'_, Option<CachedNames>> {
        self.cached.lock()
    }
}

/// Text that is not ASCII is encoded as in the headers of user metadata (RFC 2047).
fn encode(text: &str) -> HeaderValue {
    let encoded = match text.is_ascii() {
        true => HeaderValue::from_str(text),
        false => HeaderValue::try_from(format!("=?UTF-8?B?{}?=", STANDARD.encode(text))),
    };
    encoded.expect("names have no control characters")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Names of every script fit into a header.
    #[test]
    fn names_are_encoded_for_headers() {
        assert_eq!(encode("SECRET//CRYPTO REL DEU"), "SECRET//CRYPTO REL DEU");
        assert_eq!(encode("FÜR"), "=?UTF-8?B?RsOcUg==?=");
    }
}
