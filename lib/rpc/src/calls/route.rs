//! Which way a channel's connection takes: straight to its server, or through another one.

use crate::calls::channel::Channel;
use crate::connection::dial::{Dialer, Stream};
use crate::connection::socket::{ResendMeter, Segments, SocketOptions};
use futures::future::select_ok;
use messages::trouble::Symptom;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// So many servers are asked at once. The first connection counts.
const RELAYS_TRIED: usize = 3;
const DETOUR_TIMEOUT: Duration = Duration::from_millis(1500);
/// After all relays have failed. The server is probably down then, and each attempt costs them a handshake.
const DETOUR_PAUSE: Duration = Duration::from_secs(1);

/// Returns the channels to the servers that may relay at the moment.
pub type Relays = Box<dyn Fn() -> Vec<Arc<Channel>> + Send + Sync>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    Direct(Segments),
    Detour,
}

pub(super) struct Route {
    pub(super) dialer: Arc<Dialer>,
    relays: Relays,
    detour_failed: Mutex<Option<Instant>>,
}

impl Route {
    pub(super) fn new(dialer: Arc<Dialer>, relays: Relays) -> Self {
        let detour_failed = Mutex::default();
        Self {
            dialer,
            relays,
            detour_failed,
        }
    }

    pub(super) fn best_way(&self) -> Way {
        let symptom = self.dialer.symptom();
        let is_paused = || {
            self.detour_failed
                .lock()
                .is_some_and(|at| at.elapsed() < DETOUR_PAUSE)
        };
        match carries_calls(symptom) || is_paused() || self.sound_relays().is_empty() {
            true => Way::Direct(Segments::for_link(symptom)),
            false => Way::Detour,
        }
    }

    /// Whether something that is stuck on this way should be given up for a better one. A server that is merely slow to
    /// answer would be no faster on another way.
    pub(super) fn should_leave(&self, way: Way) -> bool {
        let is_link = self
            .dialer
            .symptom()
            .is_some_and(|it| it != Symptom::Unresponsive);
        let best = self.best_way();
        is_link && best != way && best != Way::Direct(Segments::Full) && way != Way::Detour
    }

    /// The meter stays empty on a detour: that link is the relay's, which has a channel of its own.
    pub(super) async fn connect(&self, way: Way, meter: &Arc<ResendMeter>) -> io::Result<Stream> {
        let Way::Direct(segments) = way else {
            let detour = self.detour().await;
            *self.detour_failed.lock() = detour.is_err().then(Instant::now);
            return detour;
        };
        let meter = Some(Arc::clone(meter));
        self.dialer.connect(SocketOptions { segments, meter }).await
    }

    async fn detour(&self) -> io::Result<Stream> {
        let relays = self.sound_relays();
        if relays.is_empty() {
            return Err(io::Error::other("no other server is reached"));
        }
        let through = |relay| Box::pin(self.dialer.connect_through(relay));
        let attempts = select_ok(relays.iter().map(|relay| through(relay.dialer())));
        Ok(timeout(DETOUR_TIMEOUT, attempts).await??.0)
    }

    fn sound_relays(&self) -> Vec<Arc<Channel>> {
        let mut relays = (self.relays)();
        relays.retain(|relay| relay.is_connected() && carries_calls(relay.dialer().symptom()));
        relays.truncate(RELAYS_TRIED);
        relays
    }
}

/// Whether a link with this symptom is as good as a sound one, if segments are small enough.
pub(super) fn carries_calls(symptom: Option<Symptom>) -> bool {
    matches!(symptom, None | Some(Symptom::LargeFramesLost))
}
