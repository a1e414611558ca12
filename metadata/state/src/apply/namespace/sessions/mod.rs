//! Sessions, their leases, and cluster time, which ends both.
//!
//! ```text
//! open --renew--> open --time--> expired --ticks--> gone, with its leases and stored answers
//! ```
//!
//! An expired session is refused from that moment on, whether or not its rows are gone. A gateway that opens one
//! session too many loses the one that it has not renewed for the longest time. Otherwise a gateway that is killed and
//! restarted again and again could not come up, because of the sessions that it leaves behind.

pub(crate) mod hours;
pub(crate) mod request_deduplication;

use super::allocate_ids;
use crate::apply::ApplyResult;
use crate::command::Tick;
use crate::feature_level;
use crate::queries::time::cluster_time_ms;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    CLOCK, ClockRow, GATEWAY_SESSIONS, LEASES, LeaseRow, NamespaceIdKind, REPLIES, SESSION_EXPIRY,
    SESSIONS, SessionRow, TableKey,
};
use messages::metadata::{Session, WallTime, WriteLease};
use types::id::{ChunkId, LeaseId, NodeId, SessionId};

/// How long a session lives without a renewal.
pub const SESSION_TTL_MS: u64 = 60_000;
/// How long new uploads may begin on a lease.
pub const LEASE_OPENS_FOR_MS: u64 = 600_000;
/// Chunk ids in one lease: enough for 512 GiB at 8+3.
pub const LEASE_CHUNKS: u64 = 1 << 16;
/// Most leases that a session may hold at once. At 10 GB/s one lasts a minute, and uploads keep theirs.
pub const MAX_LEASES: usize = 64;
/// Most sessions of one gateway.
pub const MAX_SESSIONS: usize = 16;
/// Most time that one tick adds. After a stall the measured time is not reliable.
pub const MAX_TICK_MS: u64 = 10_000;

/// Most rows of expired sessions that one tick removes.
const EXPIRED_ROWS_PER_TICK: usize = 500;

pub(in crate::apply) fn tick(txn: &mut Txn<'_>, wall: WallTime, tick: &Tick) -> ApplyResult {
    let clock = CLOCK.get(txn, &())?.unwrap_or_default();
    let now_ms = clock.now_ms;
    if tick.from_ms != now_ms {
        return Err(Refusal::TimeMoved { now_ms }.into());
    }
    let before_ms = now_ms;
    let now_ms = now_ms.saturating_add(tick.elapsed_ms.min(MAX_TICK_MS));
    let wall = (feature_level::of_namespace(txn)? >= feature_level::DATED_TICKS).then_some(wall);
    CLOCK.put(
        txn,
        &(),
        &ClockRow {
            now_ms,
            wall,
            ..clock
        },
    );
    hours::mark_new_hour(txn, before_ms, now_ms)?;
    expire(txn, now_ms)?;
    Ok(Reply::Time { now_ms })
}

pub(in crate::apply) fn open(txn: &mut Txn<'_>, gateway: NodeId) -> ApplyResult {
    let live = live_sessions(txn, gateway)?;
    let session = SessionId::new(allocate_ids(txn, NamespaceIdKind::Session, 1)?);
    let row = SessionRow {
        gateway,
        expires_ms: cluster_time_ms(txn)?.saturating_add(SESSION_TTL_MS),
        answered_below: 1,
        forgotten_below: 0,
    };
    SESSIONS.put(txn, &session, &row);
    SESSION_EXPIRY.put(txn, &(row.expires_ms, session), &session);
    GATEWAY_SESSIONS.put(txn, &(gateway, session), &session);
    if live.len() >= MAX_SESSIONS {
        let idle = live
            .into_iter()
            .min_by_key(|(id, row)| (row.expires_ms, *id));
        let (id, row) = idle.expect("there are as many as may be");
        set_expiry(txn, id, row, cluster_time_ms(txn)?);
    }
    Ok(session_reply(session))
}

/// A gateway's sessions that have not expired.
fn live_sessions(
    rows: &impl Rows,
    gateway: NodeId,
) -> Result<Vec<(SessionId, SessionRow)>, StoreError> {
    let now_ms = cluster_time_ms(rows)?;
    let mut live = Vec::new();
    for row in GATEWAY_SESSIONS.scan(rows, &gateway.bytes()) {
        let (_, session) = row?;
        let row = SESSIONS.get(rows, &session)?;
        live.extend(
            row.filter(|row| now_ms < row.expires_ms)
                .map(|row| (session, row)),
        );
    }
    Ok(live)
}

pub(in crate::apply) fn renew(txn: &mut Txn<'_>, session: SessionId) -> ApplyResult {
    let row = live_session(txn, session)?;
    let expires_ms = cluster_time_ms(txn)?.saturating_add(SESSION_TTL_MS);
    set_expiry(txn, session, row, expires_ms);
    Ok(session_reply(session))
}

fn set_expiry(txn: &mut Txn<'_>, session: SessionId, mut row: SessionRow, expires_ms: u64) {
    SESSION_EXPIRY.delete(txn, &(row.expires_ms, session));
    row.expires_ms = expires_ms;
    SESSIONS.put(txn, &session, &row);
    SESSION_EXPIRY.put(txn, &(expires_ms, session), &session);
}

fn session_reply(id: SessionId) -> Reply {
    let ttl_ms = SESSION_TTL_MS;
    Reply::Session(Session { id, ttl_ms })
}

pub(in crate::apply) fn open_lease(txn: &mut Txn<'_>, session: SessionId) -> ApplyResult {
    live_session(txn, session)?;
    if LEASES.scan(txn, &session.bytes()).take(MAX_LEASES).count() == MAX_LEASES {
        return Err(Refusal::TooManyLeases.into());
    }
    let id = LeaseId::new(allocate_ids(txn, NamespaceIdKind::Lease, 1)?);
    let notes_runs = feature_level::of_namespace(txn)? >= feature_level::LONGEST_RUNS;
    let row = LeaseRow {
        first: ChunkId::new(allocate_ids(txn, NamespaceIdKind::Chunk, LEASE_CHUNKS)?),
        count: LEASE_CHUNKS,
        opened_ms: cluster_time_ms(txn)?,
        longest_run: u32::from(notes_runs),
    };
    LEASES.put(txn, &(session, id), &row);
    Ok(Reply::Lease(WriteLease {
        id,
        first: row.first,
        count: row.count,
        opens_for_ms: LEASE_OPENS_FOR_MS,
        ttl_ms: SESSION_TTL_MS,
    }))
}

pub(in crate::apply) fn close_lease(
    txn: &mut Txn<'_>,
    session: SessionId,
    lease: LeaseId,
) -> ApplyResult {
    live_session(txn, session)?;
    LEASES.delete(txn, &(session, lease));
    Ok(Reply::Done)
}

/// The session, if it has not expired.
pub(in crate::apply) fn live_session(
    rows: &impl Rows,
    session: SessionId,
) -> Result<SessionRow, crate::apply::ApplyError> {
    let now_ms = cluster_time_ms(rows)?;
    let row = SESSIONS.get(rows, &session)?;
    let row = row.filter(|row| now_ms < row.expires_ms);
    Ok(row.ok_or(Refusal::SessionExpired)?)
}

/// Removes rows of expired sessions, as many as one command may.
fn expire(txn: &mut Txn<'_>, now_ms: u64) -> Result<(), StoreError> {
    let expired: Vec<SessionId> = SESSION_EXPIRY
        .range(txn, &0_u64.bytes(), &now_ms.saturating_add(1).bytes())
        .take(EXPIRED_ROWS_PER_TICK)
        .map(|row| row.map(|(_, session)| session))
        .collect::<Result<_, _>>()?;
    let mut budget = EXPIRED_ROWS_PER_TICK;
    for session in expired {
        let prefix = session.bytes();
        let answers: Vec<_> = REPLIES
            .entries(txn, &prefix)
            .take(budget)
            .collect::<Result<_, _>>()?;
        budget -= answers.len();
        for (key, _) in answers {
            REPLIES.delete(txn, &key);
        }
        let leases: Vec<_> = LEASES
            .entries(txn, &prefix)
            .take(budget)
            .collect::<Result<_, _>>()?;
        budget -= leases.len();
        for (key, _) in leases {
            LEASES.delete(txn, &key);
        }
        // The session's own rows go last, because only they lead to the others.
        if budget < 3 {
            return Ok(());
        }
        budget -= 3;
        if let Some(row) = SESSIONS.get(txn, &session)? {
            SESSION_EXPIRY.delete(txn, &(row.expires_ms, session));
            GATEWAY_SESSIONS.delete(txn, &(row.gateway, session));
        }
        SESSIONS.delete(txn, &session);
    }
    Ok(())
}
