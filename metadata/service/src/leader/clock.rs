//! The leader's clock. Every second it proposes how much time has passed, and starts the other periodic work.
//! Sweeps and the rotation of keys run beside it and beside each other, so none of them waits for another.
//!
//! It measures with the monotonic clock, from the cluster time that this server saw last. A new leader begins to
//! measure when it first reads cluster time. So no tick adds the time without a leader; only two operators can
//! (`apply/downtime.rs` in the state machine).

use super::destruction_targets::TargetSearch;
use super::key_rotation::KeyRotationState;
use crate::named_keys::DueRemovals;
use crate::remembered::ClockReading;
use crate::server::{MetadataServer, Pace};
use bytes::Bytes;
use metadata_state::command::{Command, Proposal, Tick};
use metadata_state::feature_level;
use metadata_state::reply::{Refusal, Reply};
use metadata_state::tables::CLOCK;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};

const INTERVAL: Duration = Duration::from_secs(1);
/// Work that is seldom due is looked for every this many ticks.
const TICKS_PER_LOOK: u64 = 10;
/// For how long sweeps and the rotation of keys work after a tick.
pub(super) const ROUND: Duration = Duration::from_millis(750);

/// What the last tick has found.
#[derive(Clone, Copy, Default)]
struct Beat {
    /// Rises whenever this server is found not to lead. What it has remembered as the leader is then void.
    reign: u64,
    /// Ticks so far.
    ticks: u64,
}

pub(crate) async fn run(server: Arc<MetadataServer>, mut stopped: watch::Receiver<bool>) {
    let (beats, beat) = watch::channel(Beat::default());
    let rounds = || Rounds::new(beat.clone(), server.config.pace);
    let work = async {
        tokio::join!(
            tick(&server, &beats),
            sweep(&server, rounds()),
            tend_transfers(&server, rounds()),
            rotate_keys(&server, rounds()),
            look_after_keys(&server, rounds()),
        )
    };
    // A proposal may wait for a quorum, and a shutdown must not wait for that.
    tokio::select! {
        biased;
        _ = stopped.wait_for(|stop| *stop) => {}
        _ = work => {}
    }
}

async fn tick(server: &MetadataServer, beats: &watch::Sender<Beat>) {
    let mut interval = tokio::time::interval(INTERVAL);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut last, mut beat) = (None, Beat::default());
    loop {
        interval.tick().await;
        last = propose_tick(server, last).await;
        *server.clock.lock() = last;
        if last.is_some() {
            beat.ticks += 1;
            beats.send_replace(beat);
        } else if !server.log.leads() {
            beat.reign += 1;
        }
    }
}

/// The ticks as one kind of work sees them. It misses those that pass while it works.
struct Rounds {
    beats: watch::Receiver<Beat>,
    ticks_per_look: u64,
    reign: u64,
    next_look: u64,
}

impl Rounds {
    fn new(beats: watch::Receiver<Beat>, pace: Pace) -> Self {
        Self {
            beats,
            ticks_per_look: match pace {
                Pace::Normal => TICKS_PER_LOOK,
                Pace::Trial => 1,
            },
            reign: 0,
            next_look: 0,
        }
    }

    /// Waits for a tick, and resets `memory` if another server may have led meanwhile. Returns whether it is time to look
    /// for new work.
    async fn next(&mut self, memory: &mut impl Default) -> bool {
        let changed = self.beats.changed().await;
        changed.expect("the sender outlives the rounds");
        let Beat { reign, ticks } = *self.beats.borrow_and_update();
        if std::mem::replace(&mut self.reign, reign) != reign {
            *memory = Default::default();
        }
        let looks = ticks >= self.next_look;
        if looks {
            self.next_look = ticks + self.ticks_per_look;
        }
        looks
    }
}

async fn sweep(server: &MetadataServer, mut rounds: Rounds) {
    loop {
        rounds.next(&mut ()).await;
        if let Err(error) = server.sweep_round().await {
            tracing::debug!(%error, "sweeping dead data failed, and will be tried again");
        }
    }
}

async fn tend_transfers(server: &MetadataServer, mut rounds: Rounds) {
    loop {
        if rounds.next(&mut ()).await
            && let Err(error) = server.transfers_round().await
        {
            tracing::debug!(%error, "removing what transfers have left failed, and will be tried again");
        }
    }
}

async fn rotate_keys(server: &MetadataServer, mut rounds: Rounds) {
    let mut rekeying = KeyRotationState::default();
    loop {
        let looks = rounds.next(&mut rekeying).await;
        if let Err(error) = server.rekey_round(&mut rekeying, looks).await {
            tracing::debug!(%error, "replacing old keys failed, and will be tried again");
        }
    }
}

/// Leftover keys, keys of tokens, records of copies, named keys and destructions.
async fn look_after_keys(server: &MetadataServer, mut rounds: Rounds) {
    let mut memory = <(DueRemovals, TargetSearch)>::default();
    let mut next_copies = Bytes::new();
    // Whether the removal of a named key is searching for locked objects.
    let mut removes = false;
    // Whether a destruction is deleting what operators have named.
    let mut deletes = false;
    loop {
        let looks = rounds.next(&mut memory).await;
        let (removals, search) = &mut memory;
        if looks {
            if let Err(error) = server.destroy_leftover_keys().await {
                tracing::debug!(%error, "keys that were left are destroyed later");
            }
            if let Err(error) = server.token_key_round().await {
                tracing::debug!(%error, "a key for session tokens is made later");
            }
            if let Err(error) = server.forget_copies_round(&mut next_copies).await {
                tracing::debug!(%error, "records of copies that are gone are removed later");
            }
        }
        if looks || removes {
            let round = server.named_key_round(removals).await;
            removes = round.unwrap_or_else(|error| {
                tracing::debug!(%error, "named keys are looked after later");
                false
            });
        }
        if looks || deletes {
            let round = server.destruction_round(search).await;
            deletes = round.unwrap_or_else(|error| {
                tracing::warn!(%error, "what was deleted is destroyed later");
                false
            });
        }
    }
}

/// Proposes the time since the last reading. Returns the next reading, if this server leads.
async fn propose_tick(server: &MetadataServer, last: Option<ClockReading>) -> Option<ClockReading> {
    if !server.log.leads() {
        return None;
    }
    let Some(last) = last else {
        let clock = server.read(|store| CLOCK.get(store, &())).await.ok()?;
        // Cluster time that has never moved means a new cluster, which gets the level of this build.
        if clock.is_none() {
            server.raise_level_to(feature_level::KNOWN).await.ok()?;
        }
        return Some(ClockReading {
            cluster_ms: clock.unwrap_or_default().now_ms,
            at: Instant::now(),
        });
    };
    let at = Instant::now();
    let elapsed = at.duration_since(last.at).as_millis();
    let tick = Tick {
        from_ms: last.cluster_ms,
        elapsed_ms: u64::try_from(elapsed).unwrap_or(u64::MAX),
    };
    let proposal = Proposal {
        wall: server.log.wall_now(),
        command: Command::Tick(tick),
    };
    match server.log.propose(proposal).await {
        Ok(Reply::Time { now_ms }) => Some(ClockReading {
            cluster_ms: now_ms,
            at,
        }),
        Ok(Reply::Refused(Refusal::TimeMoved { now_ms })) => Some(ClockReading {
            cluster_ms: now_ms,
            at: Instant::now(),
        }),
        Ok(_) | Err(_) => None,
    }
}
