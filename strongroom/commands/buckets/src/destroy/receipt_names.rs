//! The names in a receipt, as people know them: the copies that went, and what stays.

use crate::resolution::{name_text, words};
use messages::destruction::{DestructionReceipt, DestructionTarget};
use messages::records::TargetFinding;
use messages::resolution::{Fate, ResolvedName};
use std::collections::{BTreeMap, BTreeSet};
use types::{BucketId, BucketName, VersionId};

/// All that one receipt names. Receipts from below feature level 11 have no keys of copies, and few names of buckets.
pub(super) struct KnownNames<'r> {
    buckets: BTreeMap<BucketId, &'r BucketName>,
    versions: BTreeMap<VersionId, &'r ResolvedName>,
    has_more: bool,
}

impl<'r> KnownNames<'r> {
    pub(super) fn of(receipt: &'r DestructionReceipt) -> Self {
        let mut buckets = BTreeMap::from_iter(receipt.copies.iter().map(|it| (it.id, &it.name)));
        buckets.extend(
            receipt
                .sums
                .iter()
                .filter_map(|it| it.target.bucket.zip(it.name.as_ref())),
        );
        buckets.extend(
            receipt
                .exports
                .iter()
                .filter_map(|it| Some((it.bucket, it.name.as_ref()?))),
        );
        let mut versions = BTreeMap::new();
        for finding in &receipt.findings {
            let (DestructionTarget::Dataset { name, .. }
            | DestructionTarget::Object { name, .. }
            | DestructionTarget::Record { name, .. }
            | DestructionTarget::Bucket { name, .. }) = &finding.target;
            buckets.insert(finding.target.bucket(), name);
            for name in &finding.names {
                versions.extend(name.versions.iter().map(|it| (*it, name)));
            }
        }
        let has_more = receipt.findings.iter().any(|it| it.has_more_names);
        Self {
            buckets,
            versions,
            has_more,
        }
    }

    pub(super) fn bucket(&self, id: BucketId) -> String {
        match self.buckets.get(&id) {
            Some(name) => name.to_string(),
            None => format!("the bucket with id {}", id.number()),
        }
    }

    /// What stands below a target.
    pub(super) fn lines(&self, finding: &TargetFinding) -> Vec<String> {
        let member = finding.target.record().and_then(|(_, member)| member);
        let line = |it: &ResolvedName| {
            line(&ResolvedName {
                member: member.cloned(),
                ..it.clone()
            })
        };
        let mut lines = Vec::from_iter(finding.names.iter().map(line));
        let named = BTreeSet::from_iter(finding.names.iter().flat_map(|it| &it.versions));
        for it in finding
            .remaining
            .iter()
            .filter(|it| !named.contains(&it.version))
        {
            lines.push(match self.versions.get(&it.version) {
                Some(name) => line(name),
                None => format!(
                    "version {} in {}: {}",
                    it.version,
                    self.bucket(it.bucket),
                    it.obstacle
                ),
            });
        }
        lines.dedup();
        if finding.has_more_names {
            lines.push("and more, whose names do not fit into the receipt".to_owned());
        }
        lines
    }

    /// A row, if any name stands below a target.
    pub(super) fn totals(&self) -> Option<Vec<String>> {
        let count = |is_wanted: fn(Fate) -> bool| {
            let wanted = self.versions.values().filter(|it| is_wanted(it.fate));
            BTreeSet::from_iter(wanted.map(|it| (it.id, &it.key))).len()
        };
        let totals = format!(
            "{}{} erased with the records, {} left",
            if self.has_more { "at least " } else { "" },
            count(Fate::goes),
            count(Fate::stays)
        );
        (!self.versions.is_empty()).then(|| vec!["other names".to_owned(), totals])
    }
}

fn line(it: &ResolvedName) -> String {
    let (name, version) = (
        name_text(it),
        String::from_iter(it.versions.iter().map(ToString::to_string)),
    );
    match (it.fate, it.obstacle) {
        (Fate::Copy, _) => format!("erased with it: the copy {name}"),
        (_, Some(obstacle)) => format!("STAYS: {name}, version {version}: {obstacle}"),
        (fate, None) => format!("{}: {name}, version {version}", words(fate)),
    }
}
