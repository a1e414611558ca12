//! The leader's clock. Every second it proposes how much time has passed, and starts the other periodic work.
//!
//! It measures with the monotonic clock, from the cluster time that this server saw last. A new leader begins to
//! measure when it first reads cluster time. So no tick adds the time without a leader; only two operators can
//! (`apply/downtime.rs` in the state machine).

use super::destruction_targets::TargetSearch;
use super::key_rotation::KeyRotationState;
use crate::named_keys::DueRemovals;
use crate::remembered::ClockReading;
use crate::server::{MetadataServer, Pace, lock};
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
/// Leftover keys are destroyed every this many ticks.
const TICKS_PER_ROUND: u32 = 10;

pub(crate) async fn run(server: Arc<MetadataServer>, mut stopped: watch::Receiver<bool>) {
    let mut interval = tokio::time::interval(INTERVAL);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut last = None;
    let mut intervals = 0;
    let mut rekeying = KeyRotationState::default();
    // Whether a destruction is deleting what operators have named.
    let mut deletes = false;
    let mut search = TargetSearch::default();
    let mut next_copies = Bytes::new();
    let mut removals = DueRemovals::default();
    // Whether the removal of a named key is searching for locked objects.
    let mut removes = false;
    loop {
        tokio::select! {
            _ = interval.tick() => {}
            _ = stopped.wait_for(|stop| *stop) => return,
        }
        // A proposal may wait for a quorum, and a shutdown must not wait for that.
        tokio::select! {
            next = propose_tick(&server, last) => last = next,
            _ = stopped.wait_for(|stop| *stop) => return,
        }
        *lock(&server.clock) = last;
        if last.is_none() {
            if !server.log.leads() {
                // Another leader may destroy keys and delete buckets without telling this server.
                server.keys.forget_all();
                server.forget_buckets();
                rekeying = KeyRotationState::default();
                removals = DueRemovals::default();
                search = TargetSearch::default();
            }
            continue;
        }
        tokio::select! {
            round = server.sweep_round() => if let Err(error) = round {
                tracing::debug!(%error, "sweeping dead data failed, and will be tried again");
            },
            _ = stopped.wait_for(|stop| *stop) => return,
        }
        intervals = match server.config.pace {
            Pace::Normal => (intervals + 1) % TICKS_PER_ROUND,
            Pace::Trial => 1,
        };
        tokio::select! {
            round = server.rekey_round(&mut rekeying, intervals == 1) => if let Err(error) = round {
                tracing::debug!(%error, "replacing old keys failed, and will be tried again");
            },
            _ = stopped.wait_for(|stop| *stop) => return,
        }
        if intervals == 1 {
            tokio::select! {
                round = server.destroy_leftover_keys() => if let Err(error) = round {
                    tracing::debug!(%error, "keys that were left are destroyed later");
                },
                _ = stopped.wait_for(|stop| *stop) => return,
            }
            tokio::select! {
                round = server.token_key_round() => if let Err(error) = round {
                    tracing::debug!(%error, "a key for session tokens is made later");
                },
                _ = stopped.wait_for(|stop| *stop) => return,
            }
            tokio::select! {
                round = server.forget_copies_round(&mut next_copies) => if let Err(error) = round {
                    tracing::debug!(%error, "records of copies that are gone are removed later");
                },
                _ = stopped.wait_for(|stop| *stop) => return,
            }
        }
        if intervals == 1 || removes {
            tokio::select! {
                round = server.named_key_round(&mut removals) => {
                    removes = round.unwrap_or_else(|error| {
                        tracing::debug!(%error, "named keys are looked after later");
                        false
                    });
                }
                _ = stopped.wait_for(|stop| *stop) => return,
            }
        }
        if intervals == 1 || deletes {
            tokio::select! {
                round = server.destruction_round(&mut search) => match round {
                    Ok(more) => deletes = more,
                    Err(error) => {
                        deletes = false;
                        tracing::warn!(%error, "what was deleted is destroyed later");
                    }
                },
                _ = stopped.wait_for(|stop| *stop) => return,
            }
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
