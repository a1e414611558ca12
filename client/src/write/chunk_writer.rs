//! Writes one chunk to disks: codes it, sends all shards at once, and tries another group if too few are stored.
//!
//! `quorum.rs` decides when a chunk is written. This module sends, waits and keeps time. A chunk that fails in a group
//! keeps its sealed bytes, but gets a new id, another group and new checksums: an id is never sent twice with different
//! meaning. A chunk that only reached the minimum quorum somewhere is kept there if no other group does better: neither
//! one that was tried, nor one whose disks are known to be unhealthy.
//!
//! A chunk is never kept without the shard of a disk that its shards have filled. That disk would refuse the next chunks
//! as well, and could not repair them all.
//!
//! If a server is away that every group of the blob's profile needs, the chunk is coded by a fallback profile, whose
//! groups do not need it.
//!
//! A disk that does not answer in time counts as unhealthy. The next chunks still send their shards to it, but hardly
//! wait. A disk that is only busy with other shards is waited for: a shard that is left out has to be repaired, which
//! costs k reads, and so would add work to a cluster that has too much.

use crate::context::ClientContext;
use crate::error::{PutError, SlowDownCause};
use crate::nodes::disk_health::DiskUse;
use crate::nodes::disk_queue::DiskRequest;
use crate::nodes::latency::SILENT_AFTER;
use crate::nodes::placement::{FailedPlacements, GroupLoadToken};
use crate::session::lease::Lease;
use crate::write::chunk_builder::ChunkBuilder;
use crate::write::encoded_chunk::{EncodedChunk, memory_footprint};
use crate::write::quorum;
use crate::write::quorum::{ShardState, WriteDecision, decide};
use crate::write::runs::WrittenChunk;
use crate::write::upload_context::{Redundancy, UploadContext};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use messages::shard_store::{self, PutShard};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use types::id::{ChunkId, DiskId};
use types::placement::Group;
use types::shard::ShardKey;

/// How many groups are tried for one chunk.
const MAX_GROUPS_TRIED: usize = 4;
/// For how many timeouts of a shard a chunk may wait for busy disks.
const MAX_BUSY_TIMEOUTS: u32 = 5;

/// Where a chunk is sent to.
pub(crate) struct ChunkTarget {
    pub(crate) group: Group,
    pub(crate) lease: Arc<Lease>,
    pub(crate) chunk: ChunkId,
    pub(crate) _load: GroupLoadToken,
}

/// The result of sending a chunk to one group.
struct WriteAttempt {
    shards: Vec<ShardState>,
    /// A storage server knows a newer epoch of the group.
    stale: bool,
    /// Full disks rule out the group: one is in `filled`, or the others could not reach the minimum quorum.
    is_full: bool,
    /// The disks that their shards have filled.
    filled: Vec<DiskId>,
}

/// Writes a chunk. `first_segment` counts from the blob's first segment.
pub(crate) async fn write_chunk(
    shared: Arc<UploadContext>,
    mut filling: ChunkBuilder,
    first_segment: u64,
    mut target: ChunkTarget,
) -> Result<WrittenChunk, PutError> {
    let context = &shared.context;
    let coder = context.coder(target.group.profile);
    if coder.profile() != shared.coder.profile() {
        filling
            .set_fallback_profile(&context.budget, coder.profile())
            .await?;
    }
    let place = (target.group.id, target.chunk);
    let coding = filling
        .finish()
        .encode(&coder, shared.blob, first_segment, place);
    let mut coded = Arc::new(coding.await);
    let mut tried = FailedPlacements::default();
    let mut best: Option<(usize, WrittenChunk)> = None;
    let mut most = SlowDownCause::Disks {
        durable: 0,
        min_quorum: shared.coder.profile().min_write_quorum(),
    };
    let mut all_full = true;
    loop {
        let profile = target.group.profile;
        let (wanted, least) = shared.quorums(profile);
        let attempt = send_shards(&shared, &coded, &target).await;
        all_full &= attempt.is_full;
        let durable = quorum::count_durable(&attempt.shards);
        let place = (target.group.id, target.group.epoch);
        let written = |missing: Vec<_>| {
            let present = profile.total_shards() - missing.len();
            assert!(
                present >= profile.min_write_quorum(),
                "enough shards are durable"
            );
            WrittenChunk {
                lease: Arc::clone(&target.lease),
                group: target.group.id,
                epoch: target.group.epoch,
                chunk: target.chunk,
                missing,
                failed_groups: tried.groups.clone(),
            }
        };
        let may_stay = attempt.filled.is_empty();
        if may_stay && let WriteDecision::Written(missing) = decide(&attempt.shards, wanted) {
            return Ok(written(missing));
        }
        tracing::debug!(group = %target.group.id, chunk = %target.chunk, durable, "a chunk did not reach its write quorum");
        if may_stay
            && let WriteDecision::Written(missing) = decide(&attempt.shards, least)
            && best.as_ref().is_none_or(|(most, _)| *most < durable)
        {
            best = Some((durable, written(missing)));
        }
        tried.groups.push(place);
        tried.filled.extend(attempt.filled);
        tried
            .disks
            .extend(refusing_disks(&attempt.shards, &target.group));
        most = most.or_better(durable, profile.min_write_quorum());
        if attempt.stale {
            // If this fails, the next group is chosen from the known table.
            let seen = context.groups.table().version;
            let _ = context.groups.refresh(seen).await;
        }
        if tried.groups.len() == MAX_GROUPS_TRIED {
            break;
        }
        // A group with as many unhealthy disks would do no better. Disks count as unhealthy for a few seconds only;
        // then a chunk tries such a group again.
        let better = best
            .as_ref()
            .map(|(durable, _)| profile.total_shards() - durable - 1);
        match choose_next_target(&shared, coded, &tried, better).await {
            Ok(Some(next)) => (target, coded) = next,
            Ok(None) => break,
            Err(error) if best.is_none() => return Err(error),
            Err(error) => {
                tracing::debug!(%error, "a chunk is kept with the minimum of durable shards");
                break;
            }
        }
    }
    let refusal = if all_full {
        PutError::Full
    } else {
        most.into()
    };
    let (durable, written) = best.ok_or(refusal)?;
    tracing::info!(group = %written.group, durable, "no group stores the chunk in full; it is kept with the minimum of durable shards");
    Ok(written)
}

/// The disks that did not store their shard.
fn refusing_disks<'a>(
    shards: &'a [ShardState],
    group: &'a Group,
) -> impl Iterator<Item = DiskId> + 'a {
    let members = shards.iter().zip(&group.members);
    let refused = members.filter(|(shard, _)| **shard == ShardState::Refused);
    refused.map(|(_, member)| member.disk)
}

/// A group that was not tried yet, with a new id, and the chunk for it. `None` if there is none. If the chunk reached
/// the minimum quorum somewhere, `better` is how many unhealthy disks another group of its profile may have to do
/// better.
async fn choose_next_target(
    shared: &UploadContext,
    coded: Arc<EncodedChunk>,
    tried: &FailedPlacements,
    better: Option<usize>,
) -> Result<Option<(ChunkTarget, Arc<EncodedChunk>)>, PutError> {
    let context = &shared.context;
    let layout = coded.layout;
    let random = || context.random();
    let group = match better {
        Some(tolerable) => {
            let uses = |slot| layout.blocks(slot) > 0;
            context
                .groups
                .choose_group_of_profile(layout.profile(), uses, tried, tolerable, random)
        }
        None => {
            let wanted = layout.with_profile(shared.coder.profile());
            shared.choose_group(&wanted, tried)
        }
    };
    let Some(group) = group else {
        return Ok(None);
    };
    let mut ids = context.take_chunk_ids(&shared.session, 1).await?;
    let chunk = ids.next().expect("at least one id was taken");
    let place = (group.id, chunk);
    let coded = if group.profile == layout.profile() {
        EncodedChunk::with_new_key(coded, &context.budget, group.id, chunk).await?
    } else {
        let coder = context.coder(group.profile);
        let bytes = memory_footprint(&layout.with_profile(group.profile));
        let memory = context.budget.reserve_for_rescue(bytes).await?;
        coded.reencode(&coder, memory, place).await
    };
    let target = ChunkTarget {
        _load: context.groups.track_load(group.id),
        group,
        lease: ids.lease,
        chunk,
    };
    Ok(Some((target, Arc::new(coded))))
}

/// Sends all shards. Waits until the chunk is written, or cannot even reach the minimum quorum.
async fn send_shards(
    shared: &UploadContext,
    coded: &Arc<EncodedChunk>,
    target: &ChunkTarget,
) -> WriteAttempt {
    let context = &shared.context;
    let groups = &context.groups;
    let profile = coded.layout.profile();
    assert_eq!(profile, target.group.profile, "coded for this group");
    assert_eq!(
        coded.place,
        (target.group.id, target.chunk),
        "checksummed for this place"
    );
    let enough_elsewhere = match groups.fallback_profiles(profile).is_empty() {
        true => profile.min_write_quorum(),
        false => profile.data_shards(),
    };
    let disk_of = |slot: usize| target.group.members[slot].disk;
    let (mut stale, mut full) = (false, 0);
    let mut filled = Vec::new();
    let is_full = |full| full > profile.total_shards() - profile.min_write_quorum();
    let mut suspects = 0;
    let mut shards = vec![ShardState::Empty; profile.total_shards()];
    let wanted = |slot| {
        let bytes = coded.layout.framed_length(slot).as_usize();
        (bytes > 0).then(|| context.queues.request(disk_of(slot), DiskUse::Write, bytes))
    };
    let requests: Vec<_> = (0..shards.len()).map(wanted).collect();
    let mut answers = FuturesUnordered::new();
    for (index, shard) in shards.iter_mut().enumerate() {
        let (Some(payload), Some(request)) = (coded.payload(index), &requests[index]) else {
            continue;
        };
        *shard = ShardState::Sent;
        let disk = disk_of(index);
        suspects += usize::from(groups.disks.is_suspect(disk, DiskUse::Write));
        let put = PutShard {
            disk,
            key: ShardKey::new(target.group.id, target.chunk, index),
            epoch: target.group.epoch,
            chunk: coded.description.clone(),
            payload,
        };
        let answer = request.send(context.config.shard_timeout, || context.shards.put(put));
        answers.push(async move { (index, request, answer.await) });
    }

    let sent = Instant::now();
    let mut limit = sent + context.config.shard_timeout;
    let mut needed = match shared.redundancy {
        Redundancy::Quorum => quorum::awaited_shards(profile, suspects),
        Redundancy::Full => profile.total_shards(),
    };
    loop {
        let may_be_filled = |slot: usize| {
            shards[slot] == ShardState::Sent && groups.disks.was_filled(disk_of(slot))
        };
        match decide(&shards, needed) {
            // Its answer decides whether the chunk may stay in this group.
            WriteDecision::QuorumReached if (0..shards.len()).any(may_be_filled) => {
                limit = limit.min(Instant::now() + SILENT_AFTER);
            }
            // The minimum quorum is reached, or a fallback profile does not need the disks that this group waits for. A
            // disk that says nothing for this long is silent, and another group may do better.
            WriteDecision::Wait if quorum::count_durable(&shards) >= enough_elsewhere => {
                limit = limit.min(Instant::now() + SILENT_AFTER);
            }
            WriteDecision::Wait => {}
            WriteDecision::QuorumReached => {
                let not_expected = |(slot, shard): (usize, &ShardState)| {
                    let disk = disk_of(slot);
                    *shard != ShardState::Sent || groups.disks.is_unhealthy(disk, DiskUse::Write)
                };
                let mut grace = context.config.late_shard_grace;
                if shards.iter().enumerate().all(not_expected) {
                    // Only unhealthy disks are late. This is long enough for one that has recovered.
                    grace = grace.min(sent.elapsed() / 2);
                }
                limit = limit.min(Instant::now() + grace);
            }
            WriteDecision::Failed if needed > profile.min_write_quorum() => {
                needed = profile.min_write_quorum();
                continue;
            }
            // The other answers tell a full group from one that has a full disk and an absent one.
            WriteDecision::Failed
                if full > 0 && !is_full(full) && shards.contains(&ShardState::Sent) =>
            {
                limit = limit.min(Instant::now() + context.config.late_shard_grace);
            }
            WriteDecision::Written(_) | WriteDecision::Failed => break,
        }
        if let Ok(Some((index, request, answer))) = timeout_at(limit, answers.next()).await {
            let disk = disk_of(index);
            let answer = answer.unwrap_or(Err(shard_store::PutError::Unanswered { disk }));
            full += usize::from(matches!(answer, Err(shard_store::PutError::Full { .. })));
            if let Err(shard_store::PutError::Full {
                by_shards: true, ..
            }) = answer
            {
                filled.push(disk);
            }
            shards[index] = record_answer(context, disk, answer, &mut stale);
            if request.shows_slow_disk(&target.group) {
                groups.disks.mark_unhealthy(disk, DiskUse::Write);
            }
            continue;
        }
        let awaited = (0..shards.len()).filter(|slot| shards[*slot] == ShardState::Sent);
        let left =
            awaited.filter_map(|slot| time_left(context, disk_of(slot), requests[slot].as_ref()?));
        if let Some(left) = left.max()
            && sent.elapsed() < context.config.shard_timeout * MAX_BUSY_TIMEOUTS
        {
            limit = Instant::now() + left.min(context.config.late_shard_grace);
            continue;
        }
        let silent = sent.elapsed() >= SILENT_AFTER;
        mark_late_shards(&mut shards, |slot| match silent {
            true => groups.disks.mark_unhealthy(disk_of(slot), DiskUse::Write),
            false => groups.disks.mark_late(disk_of(slot), DiskUse::Write, sent),
        });
        break;
    }
    WriteAttempt {
        shards,
        stale,
        is_full: is_full(full) || !filled.is_empty(),
        filled,
    }
}

/// How much longer a late shard is waited for, because its disk is only busy. `None` if the disk is at fault.
fn time_left(context: &ClientContext, disk: DiskId, request: &DiskRequest<'_>) -> Option<Duration> {
    let left = request.time_left(request.slow_after().max(context.config.late_shard_grace));
    let is_healthy = context.groups.disks.served_last_time(disk, DiskUse::Write);
    (is_healthy && !left.is_zero()).then_some(left)
}

fn record_answer(
    context: &ClientContext,
    disk: DiskId,
    answer: Result<(), shard_store::PutError>,
    stale: &mut bool,
) -> ShardState {
    let Err(error) = answer else {
        context.groups.disks.mark_healthy(disk, DiskUse::Write);
        return ShardState::Durable;
    };
    tracing::debug!(%disk, %error, "a shard was refused");
    match error {
        shard_store::PutError::StaleEpoch { .. } => *stale = true,
        shard_store::PutError::Conflict { .. } | shard_store::PutError::Damaged { .. } => {}
        shard_store::PutError::Full {
            by_shards: true, ..
        } => context.groups.disks.mark_filled(disk),
        // Such a disk may still be readable. Reads find that out.
        shard_store::PutError::Full { .. }
        | shard_store::PutError::Busy { .. }
        | shard_store::PutError::DiskFailed { .. } => {
            context.groups.disks.mark_unhealthy(disk, DiskUse::Write);
        }
        _ => {
            context.groups.disks.mark_unhealthy(disk, DiskUse::Write);
            context.groups.disks.mark_unhealthy(disk, DiskUse::Read);
        }
    }
    ShardState::Refused
}

/// Counts shards that were not acknowledged yet as refused.
fn mark_late_shards(shards: &mut [ShardState], note: impl Fn(usize)) {
    for (slot, shard) in shards.iter_mut().enumerate() {
        if *shard == ShardState::Sent {
            note(slot);
            *shard = ShardState::Refused;
        }
    }
}
