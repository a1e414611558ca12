//! A link of limited speed before each disk. Transfers share it packet by packet, as TCP connections do.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use types::DiskId;

pub(crate) const PACKET_BYTES: usize = 65_600;

#[derive(Default)]
pub(crate) struct Links {
    /// Each is held for the time of one packet. A disk without a link is not limited.
    links: Mutex<HashMap<DiskId, Arc<tokio::sync::Mutex<Duration>>>>,
    carried: AtomicUsize,
}

impl Links {
    pub(crate) fn limit(&self, disk: u64, per_packet: Duration) {
        let link = Arc::new(tokio::sync::Mutex::new(per_packet));
        self.links.lock().unwrap().insert(DiskId::new(disk), link);
    }

    /// The bytes on all limited links so far.
    pub(crate) fn carried(&self) -> usize {
        self.carried.load(Ordering::Relaxed)
    }

    pub(super) async fn carry(&self, disk: DiskId, bytes: usize) {
        let Some(link) = self.links.lock().unwrap().get(&disk).cloned() else {
            return;
        };
        for sent in (0..bytes).step_by(PACKET_BYTES) {
            let turn = link.lock().await;
            tokio::time::sleep(*turn).await;
            self.carried
                .fetch_add(PACKET_BYTES.min(bytes - sent), Ordering::Relaxed);
        }
    }
}
