//! Delivers events about changes of objects to targets outside the cluster, at least once.
//!
//! ```text
//! a request --> record --> queue on disk, synced --> its answer
//!                  |            `--> label checked again --> delivery, in order, until the target accepts --> removed
//!                  |                       |
//!                  `-----------------------`--> above the target's label: the queue of withheld events
//! ```
//!
//! Each target has its own queue and tasks, so one that is away delays no other. The operator configures the targets:
//! the owner of a bucket chooses among their names and cannot make a gateway call an address.
//!
//! Invariants:
//!
//! - An event is durable before the request that caused it is answered.
//! - An event is removed only after its target has accepted it. After a crash it may be delivered again.
//! - A full queue refuses requests before they change anything. No event that its target may get is dropped.
//! - A target gets no event about a bucket that its label does not dominate. Withheld events delay no other event, and
//!   refuse no request.

mod delivery;
mod nats;
pub(crate) mod object_events;
mod queue;
pub(crate) mod rules;
mod source;
mod target;
mod webhook;
mod withheld;

pub use nats::{Nats, NatsError};
pub use webhook::{Webhook, WebhookError};
pub use withheld::{EventStatus, WithheldEvents};

use client::Client;
use delivery::Delivery;
use queue::{EventQueue, QueueKey};
use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use target::TargetQueue;
use tokio::sync::Notify;
use types::Label;
use withheld::WithheldQueue;

/// The default of [`EventConfig::max_waiting`]. An event takes about a kilobyte.
pub const DEFAULT_MAX_WAITING: usize = 100_000;
/// Ends the name of the folder with the withheld events of a target. The name of a target has no dot.
const WITHHELD: &str = "withheld";

/// The targets of a gateway, and where events wait for them.
pub struct EventConfig {
    /// A folder that only this process uses.
    pub folder: PathBuf,
    /// By name.
    pub targets: BTreeMap<String, EventTarget>,
    /// The labels of targets, by name. A target without one has the default label.
    pub labels: BTreeMap<String, Label>,
    /// When so many events wait for a target, requests that would add to them are answered `SlowDown`. As many can be
    /// withheld from it.
    pub max_waiting: usize,
    /// Reports the withheld events once the gateway runs.
    pub status: EventStatus,
}

/// Where events are delivered.
pub enum EventTarget {
    /// An address that takes them by POST.
    Webhook(Webhook),
    /// A stream of NATS.
    Nats(Box<Nats>),
}

impl EventTarget {
    /// The last part of its ARN.
    fn kind(&self) -> &'static str {
        match self {
            Self::Webhook(_) => "webhook",
            Self::Nats(_) => "nats",
        }
    }

    /// Returns when the target has accepted a document with events.
    async fn send(&self, events: Vec<u8>) -> Result<(), Box<dyn Error + Send + Sync>> {
        match self {
            Self::Webhook(webhook) => Ok(webhook.send(events).await?),
            Self::Nats(nats) => Ok(nats.send(events).await?),
        }
    }
}

/// The running targets, by name and kind, such as `indexer:webhook`. Dropping it ends the deliveries; what was not delivered waits for the next start.
struct EventTargets(BTreeMap<String, TargetQueue>);

impl EventTargets {
    /// Continues with the events that the folder holds.
    ///
    /// # Errors
    /// The folder cannot be read or written.
    fn start(config: EventConfig, client: &Arc<Client>) -> io::Result<Self> {
        queue::make_private_folder(&config.folder)?;
        let key = QueueKey::load(&config.folder)?;
        let mut running = BTreeMap::new();
        for (name, target) in config.targets {
            let folder = config.folder.join(&name);
            let queue = EventQueue::open(&folder, key.clone())?;
            let id = format!("{name}:{}", target.kind());
            let withheld = EventQueue::open(&folder.with_extension(WITHHELD), key.clone())?;
            let withheld = Arc::new(WithheldQueue::new(&name, withheld, config.max_waiting));
            config.status.watch(Arc::clone(&withheld));
            let delivery = Delivery {
                label: config.labels.get(&name).cloned().unwrap_or_default(),
                name,
                target,
                queue: Arc::new(queue),
                withheld,
                added: Notify::new(),
                client: Arc::clone(client),
            };
            running.insert(id, TargetQueue::start(delivery, config.max_waiting));
        }
        warn_about_others(&config.folder, &running)?;
        Ok(Self(running))
    }

    /// The target with this name and kind.
    fn get(&self, name: &str) -> Option<&TargetQueue> {
        self.0.get(name)
    }
}

/// Events of a target that is no longer configured stay where they are.
fn warn_about_others(folder: &Path, running: &BTreeMap<String, TargetQueue>) -> io::Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let has_events =
            || std::fs::read_dir(entry.path()).is_ok_and(|mut held| held.next().is_some());
        let target = name.split('.').next();
        let is_known = running.keys().any(|id| id.split(':').next() == target);
        if entry.file_type()?.is_dir() && !is_known && has_events() {
            tracing::warn!(
                target_name = name,
                "events wait for a target that is not configured; configure it again, or remove its folder"
            );
        }
    }
    Ok(())
}
