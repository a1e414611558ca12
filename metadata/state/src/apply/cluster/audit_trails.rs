//! Ends of the metadata servers' audit trails, as others remember them.
//!
//! A trail may lose its beginning, but not before it is old enough: for each day of the cluster's running time, which no
//! operator can move, there is a row with the end that the trail had then.

use crate::apply::ApplyResult;
use crate::apply::level_checks::require_cluster_level;
use crate::feature_level;
use crate::reply::{MIN_TRAIL_DAYS, Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    CLOCK, CLUSTER_SETTINGS, RING_KEY, TRAIL_ANCHORS, TRAIL_DAYS, TableKey, TrailAnchorRow,
};
use bytes::Bytes;
use messages::metadata::WallTime;
use messages::trail::TrailHead;
use seal::access_key::ring_key_version;
use types::NodeId;
use types::cluster_settings::{Setting, SettingValue};
use types::lifecycle::DAY_MS;

fn today(rows: &impl Rows) -> Result<u64, StoreError> {
    Ok(CLOCK.get(rows, &())?.unwrap_or_default().running_ms() / DAY_MS)
}

/// Notes the end of a trail. If the trail had more records before, it was cut off. The end that it had then is kept for
/// good, because the trail may grow beyond it again.
pub(in crate::apply) fn anchor(
    txn: &mut Txn<'_>,
    wall: WallTime,
    node: NodeId,
    head: TrailHead,
) -> ApplyResult {
    require_cluster_level(txn, feature_level::AUDIT_TRAILS)?;
    let before = TRAIL_ANCHORS.get(txn, &node)?;
    let day = (node, today(txn)?);
    if let Some(before) = &before
        && !TRAIL_DAYS.contains(txn, &day)?
    {
        TRAIL_DAYS.put(txn, &day, &before.head);
    }
    let lost = before.as_ref().and_then(|before| {
        let is_cut = head.records < before.head.records;
        before.lost.or(is_cut.then_some(before.head))
    });
    let row = TrailAnchorRow {
        head,
        noted: wall,
        lost,
        ..before.unwrap_or_default()
    };
    TRAIL_ANCHORS.put(txn, &node, &row);
    Ok(Reply::Done)
}

/// Keeps the key of a server's moved files, unless there is one. One under an earlier ring key is not kept: that ring key
/// may be about to be erased. The server looks at the row before it moves a file.
pub(in crate::apply) fn keep_key(txn: &mut Txn<'_>, node: NodeId, key: &Bytes) -> ApplyResult {
    require_cluster_level(txn, feature_level::COMPACT_TRAILS)?;
    let used = RING_KEY.get(txn, &())?.unwrap_or_default().used;
    let row = TRAIL_ANCHORS.get(txn, &node)?.unwrap_or_default();
    if row.key.is_empty() && ring_key_version(key).is_ok_and(|under| under >= used) {
        let key = key.clone();
        TRAIL_ANCHORS.put(txn, &node, &TrailAnchorRow { key, ..row });
    }
    Ok(Reply::Done)
}

/// Notes where a trail begins, if what was before is old enough.
pub(in crate::apply) fn trim(txn: &mut Txn<'_>, node: NodeId, begins: TrailHead) -> ApplyResult {
    require_cluster_level(txn, feature_level::AUDIT_TRAILS)?;
    let settings = CLUSTER_SETTINGS.get(txn, &())?.unwrap_or_default();
    let old = match settings.get(Setting::AUDIT_DAYS) {
        None => today(txn)?.checked_sub(MIN_TRAIL_DAYS),
        Some(SettingValue::Number(days)) => today(txn)?.checked_sub(days),
        Some(_) => None,
    };
    let old = old.ok_or(Refusal::TrailTooYoung)?;
    let (mut is_old, mut passed) = (false, Vec::new());
    for row in TRAIL_DAYS.entries(txn, &node.bytes()) {
        let (day, head): ((NodeId, u64), _) = row?;
        if day.1 > old {
            break;
        }
        match head.records >= begins.records {
            true => is_old = true,
            // Its day is not needed any more.
            false => passed.push(day),
        }
    }
    let row = TRAIL_ANCHORS.get(txn, &node)?.filter(|_| is_old);
    let mut row = row.ok_or(Refusal::TrailTooYoung)?;
    if begins.records > row.begins.records {
        row.begins = begins;
        TRAIL_ANCHORS.put(txn, &node, &row);
    }
    for day in passed {
        TRAIL_DAYS.delete(txn, &day);
    }
    Ok(Reply::Done)
}
