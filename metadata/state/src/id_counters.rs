//! Counters of ids: which id a counter issues next, and which ids it has issued.

use crate::reply::Refusal;
use types::id;

/// There is one namespace shard.
const NAMESPACE_SHARD: u8 = 0;

/// Takes `count` ids from `next` on. Returns the first, and the counter's next value. Ids begin at 1.
pub(crate) fn take_ids(
    incarnation: u8,
    next: Option<u64>,
    count: u64,
) -> Result<(u64, u64), Refusal> {
    let first = next.unwrap_or(1);
    let after = first.checked_add(count).ok_or(Refusal::IdsExhausted)?;
    id_of(incarnation, after)?;
    let id = id_of(incarnation, first)?;
    assert!(!was_issued(incarnation, next, id), "no id is issued twice");
    assert!(
        count == 0 || was_issued(incarnation, Some(after), id),
        "commits recognise the id"
    );
    Ok((id, after))
}

/// The first id that a counter has not issued yet. `next` is the counter's next value.
pub fn first_unissued_id(incarnation: u8, next: Option<u64>) -> u64 {
    id_of(incarnation, next.unwrap_or(1)).unwrap_or(u64::MAX)
}

/// Whether a counter, whose next value is `next`, has issued `id`. Nobody knows which ids an earlier incarnation issued
/// after the backup was made, so any id of that incarnation counts as issued.
pub(crate) fn was_issued(incarnation: u8, next: Option<u64>, id: u64) -> bool {
    let Some((of, shard, counter)) = id::decompose(id) else {
        return false;
    };
    let before = |next: u64| of < incarnation || of == incarnation && counter < next;
    shard == NAMESPACE_SHARD && next.is_some_and(before)
}

/// The id for a counter's value in an incarnation.
fn id_of(incarnation: u8, counter: u64) -> Result<u64, Refusal> {
    id::compose(incarnation, NAMESPACE_SHARD, counter).ok_or(Refusal::IdsExhausted)
}
