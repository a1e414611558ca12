//! Closes connections whose access key was disabled or removed.
//!
//! A transfer can outlive its access key: with a slow client, a request takes hours. So each connection records the
//! access key of its current request, and that key is looked up again at an interval. If the key is disabled or
//! removed, the connection is closed. If the lookup fails, the transfer continues.
//!
//! A transfer also outlives the time of its session. It ends when the session loses its access key, user or role, before
//! or after that time.
//!
//! The whole connection is closed, not only the body. Otherwise the part of the response that hyper and the kernel
//! already hold would still be sent, which takes hours with a slow client.

use crate::http::lingering::SocketHandle;
use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

tokio::task_local! {
    /// The access key of the current connection.
    static REQUEST_ACCESS_KEY: RequestAccessKey;
}

/// Knows which access keys are disabled or removed.
pub(crate) trait RevokedKeys: Send + Sync {
    /// `false` if the lookup fails.
    fn is_revoked<'a>(&'a self, key: &'a str) -> BoxFuture<'a, bool>;
}

/// The access key of the current or last request of a connection.
#[derive(Clone, Default)]
pub(crate) struct RequestAccessKey(Arc<Mutex<Option<String>>>);

impl RequestAccessKey {
    /// Begins a request. Its access key is not known yet.
    pub(crate) fn begin_request() -> Self {
        let access_key = REQUEST_ACCESS_KEY.try_with(Self::clone).unwrap_or_default();
        *access_key.key() = None;
        access_key
    }

    /// Sets the access key after the signature of the request was checked.
    pub(crate) fn set(&self, key: &str) {
        *self.key() = Some(key.to_owned());
    }

    fn key(&self) -> MutexGuard<'_, Option<String>> {
        self.0.lock()
    }

    /// Waits until the key is disabled or removed, and returns its id.
    async fn wait_until_revoked(&self, keys: &dyn RevokedKeys, interval: Duration) -> String {
        loop {
            tokio::time::sleep(interval).await;
            let Some(key) = self.key().clone() else {
                continue;
            };
            let is_revoked = keys.is_revoked(&key).await;
            // The connection may serve another request by now.
            if is_revoked && self.key().as_deref() == Some(&key) {
                return key;
            }
        }
    }
}

/// Serves a connection until it ends, or until the access key of its request is disabled or removed. The key is looked
/// up at each `interval`. `socket` is that of the connection.
pub(crate) async fn serve_until_revoked(
    connection: impl Future<Output = ()>,
    socket: &SocketHandle,
    keys: &dyn RevokedKeys,
    interval: Duration,
) {
    let access_key = RequestAccessKey::default();
    tokio::select! {
        () = REQUEST_ACCESS_KEY.scope(access_key.clone(), connection) => {}
        key = access_key.wait_until_revoked(keys, interval) => {
            socket.reset_on_close();
            tracing::info!(key, "a connection was closed: its access key was disabled or removed");
        }
    }
}
