//! What new names of labels would change for labels in use.
//!
//! Access goes by numbers, so no name changes who may read what. But people choose labels by name. So a name that
//! stands for a number in use never comes to mean another number, and no number in use loses its entry, unless two
//! operators want it.
//!
//! A name that an entry no longer has is remembered while its number is in use. Otherwise one operator could free the
//! name first and then give it to another number.

use crate::queries::time::cluster_time_ms;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    ACCESS_KEYS, APPROVALS, AccessKeyRow, BUCKETS, DIRECTORIES, LABEL_NAMES, LabelWord, NAMED_KEYS,
    NODES, NamedKeyRow, TOKENS,
};
use messages::approvals::ApprovalSubject;
use messages::labels::GuardedChange;
use std::collections::{BTreeMap, BTreeSet};
use types::Label;
use types::label_catalogue::{LabelEntry, LabelKind};

/// The effect of new names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LabelChange {
    /// What needs two operators.
    pub guarded: Vec<GuardedChange>,
    /// What names mean afterwards, those included that are only remembered.
    pub words: Vec<LabelWord>,
}

/// The effect of replacing all names by `entries`, whose names are `words`.
///
/// # Errors
/// When the store is broken.
pub fn label_change(
    rows: &impl Rows,
    entries: &[LabelEntry],
    words: &[LabelWord],
) -> Result<LabelChange, StoreError> {
    let present = LABEL_NAMES.get(rows, &())?.unwrap_or_default();
    let kept: BTreeSet<_> = entries.iter().map(|new| (new.kind, new.number)).collect();
    let meanings: BTreeMap<_, _> = words
        .iter()
        .map(|new| ((new.kind, &*new.word), new.number))
        .collect();
    let meaning = |old: &LabelWord| meanings.get(&(old.kind, &*old.word)).copied();
    let mut removed = present.entries;
    removed.retain(|old| !kept.contains(&(old.kind, old.number)));
    let mut changed = present.words;
    changed.retain(|old| meaning(old) != Some(old.number));
    let mut change = LabelChange {
        guarded: Vec::new(),
        words: words.to_vec(),
    };
    if removed.is_empty() && changed.is_empty() {
        return Ok(change);
    }
    let used = numbers_in_use(rows)?;
    for LabelEntry { kind, number, .. } in removed {
        if used.contains(&(kind, number)) {
            change.guarded.push(GuardedChange {
                kind,
                number,
                name: None,
            });
        }
    }
    for old in changed {
        if !used.contains(&(old.kind, old.number)) {
            continue;
        }
        match meaning(&old) {
            None => change.words.push(old),
            Some(_) => change.guarded.push(GuardedChange {
                kind: old.kind,
                number: old.number,
                name: Some(old.word),
            }),
        }
    }
    Ok(change)
}

/// Every number in the label of a bucket, a key, a gateway, a token, a directory, or a request for approval. Buckets
/// belong to the other half of the rows, but a list in the command could miss one that was just created.
fn numbers_in_use(rows: &impl Rows) -> Result<BTreeSet<(LabelKind, u32)>, StoreError> {
    let mut used = BTreeSet::new();
    let mut add = |label: &Label| {
        used.insert((LabelKind::Level, u32::from(label.level)));
        let of = |kind, ids: &BTreeSet<u32>| ids.iter().map(move |id| (kind, *id)).collect();
        let compartments: Vec<_> = of(LabelKind::Compartment, &label.compartments);
        let nations: Vec<_> = of(LabelKind::Nation, &label.releasability);
        used.extend(compartments);
        used.extend(nations);
    };
    for row in BUCKETS.scan(rows, &[]) {
        add(&row?.1.bucket.label);
    }
    for row in ACCESS_KEYS.scan(rows, &[]) {
        if let AccessKeyRow::Held { key, .. } = row?.1 {
            add(&key.label);
        }
    }
    for row in NAMED_KEYS.scan(rows, &[]) {
        if let NamedKeyRow::Held { key, .. } = row?.1 {
            add(&key.label);
        }
    }
    for row in NODES.scan(rows, &[]) {
        let (_, node) = row?;
        if let Some(label) = node.label.filter(|_| node.removed.is_none()) {
            add(&label);
        }
    }
    for row in DIRECTORIES.scan(rows, &[]) {
        row?.1.mapping.labels.iter().for_each(&mut add);
    }
    let now_ms = cluster_time_ms(rows)?;
    for row in TOKENS.scan(rows, &[]) {
        let (_, token) = row?;
        if let Some(label) = token.label.filter(|_| now_ms < token.expires_ms) {
            add(&label);
        }
    }
    for row in APPROVALS.scan(rows, &[]) {
        let (_, row) = row?;
        match &row.subject {
            _ if row.used || row.expires_ms <= now_ms => {}
            ApprovalSubject::AddKey { label, .. } | ApprovalSubject::Relabel { label, .. } => {
                add(label);
            }
            ApprovalSubject::Directory { labels, .. } => labels.iter().for_each(&mut add),
            _ => {}
        }
    }
    Ok(used)
}
