//! The names of the servers, as this process last heard them. They outlast an outage of the metadata servers.

use messages::AdminService;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use types::NodeId;
use types::server_names::ServerNames;

/// How long a status or metrics wait for names.
const NAMES_TIMEOUT: Duration = Duration::from_secs(1);
/// How old the names in metrics may be.
const KEPT: Duration = Duration::from_secs(60);

pub(crate) struct NameCache {
    servers: Arc<dyn AdminService>,
    heard: Mutex<Option<(Instant, ServerNames)>>,
}

impl NameCache {
    pub(crate) fn new(servers: Arc<dyn AdminService>) -> Self {
        let heard = Mutex::default();
        Self { servers, heard }
    }

    /// The present names, or the last ones if the metadata servers do not say them.
    pub(crate) async fn current(&self) -> ServerNames {
        let asked = timeout(NAMES_TIMEOUT, self.servers.server_names()).await;
        let mut heard = self.heard.lock();
        if let Ok(Ok(names)) = asked {
            *heard = Some((Instant::now(), names));
        }
        heard.clone().map(|(_, names)| names).unwrap_or_default()
    }

    /// The same, but without a call if the last names are recent and have that of `own`.
    pub(crate) async fn recent(&self, own: NodeId) -> ServerNames {
        let heard = self.heard.lock().clone();
        match heard {
            Some((at, names)) if at.elapsed() < KEPT && names.name(own).is_some() => names,
            _ => self.current().await,
        }
    }
}
