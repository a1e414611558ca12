//! The names of labels. `queries/label_names.rs` says which changes need two operators.

use super::approvals;
use crate::apply::ApplyResult;
use crate::apply::level_checks::require_cluster_level;
use crate::feature_level;
use crate::queries::label_names::label_change;
use crate::reply::{Refusal, Reply};
use crate::store::txn::Txn;
use crate::tables::{LABEL_NAMES, LabelNamesRow, LabelWord};
use messages::approvals::ApprovalSubject;
use types::codec;
use types::label_catalogue::{LabelEntry, MAX_ENTRIES};
use types::sha256::LengthPrefixedHasher;

/// Most names that are remembered, each entry having two at most.
pub const MAX_LABEL_WORDS: usize = 3 * MAX_ENTRIES;

/// Replaces all names, or asks for that as one of two operators.
pub(in crate::apply) fn load(
    txn: &mut Txn<'_>,
    by: u64,
    entries: &[LabelEntry],
    words: &[LabelWord],
) -> ApplyResult {
    require_cluster_level(txn, feature_level::LABEL_NAMES)?;
    let change = label_change(txn, entries, words)?;
    if entries.len() > MAX_ENTRIES || change.words.len() > MAX_LABEL_WORDS {
        return Err(Refusal::TooManyLabelNames.into());
    }
    if !change.guarded.is_empty() {
        let subject = ApprovalSubject::NameLabels {
            change: digest(txn, entries)?,
        };
        if let Some(waits) = approvals::decide(txn, by, &subject, "")? {
            return Ok(waits);
        }
    }
    let row = LabelNamesRow {
        entries: entries.to_vec(),
        words: change.words,
    };
    LABEL_NAMES.put(txn, &(), &row);
    Ok(Reply::Done)
}

/// Names this very change: the second operator approves what the first one has seen, and nothing else.
fn digest(txn: &Txn<'_>, entries: &[LabelEntry]) -> Result<[u8; 32], crate::store::StoreError> {
    let present = LABEL_NAMES.get(txn, &())?.unwrap_or_default();
    let mut hash = LengthPrefixedHasher::default();
    hash.field(&codec::encode(&present.entries));
    hash.field(&codec::encode(&entries));
    Ok(hash.finish())
}
