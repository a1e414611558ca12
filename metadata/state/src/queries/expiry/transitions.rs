//! Finds the versions that lifecycle rules move to another storage class.

use super::{PageBuilder, Standing};
use crate::command::{ExpiredKind, ExpiredVersion};
use crate::queries::versions::FoundVersion;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::KeptVersion;
use types::StorageClass;
use types::lifecycle::{RuleFilter, TransitionTime};

impl<R: Rows> PageBuilder<'_, R> {
    /// Of several transitions that are due, the one to the last class counts.
    pub(super) fn transition(
        &mut self,
        found: FoundVersion,
        standing: Standing,
    ) -> Result<(), StoreError> {
        let (KeptVersion::Object(head), Some(profile)) = (&found.version, self.rules.spinning)
        else {
            return Ok(());
        };
        let key = &found.key.1;
        let mut due: Vec<(StorageClass, &RuleFilter)> = Vec::new();
        for rule in self.rules.rules.active() {
            if rule.filter.selects_to_move(key.as_str(), head.length.get()) {
                let transitions = rule.transitions.iter();
                let transitions = transitions
                    .filter(|it| it.to > head.storage_class && self.has_come(it.when, standing));
                due.extend(transitions.map(|it| (it.to, &rule.filter)));
            }
        }
        let tags = match due.iter().any(|(_, filter)| !filter.tags.is_empty()) {
            true => self.tags(key, head)?,
            false => None,
        };
        let own = tags.as_ref().map_or(&[][..], |(tags, _)| &tags.0);
        due.retain(|(_, filter)| filter.has_tags(own));
        let Some(to) = due.iter().map(|(to, _)| *to).max() else {
            return Ok(());
        };
        let old = standing.kind == ExpiredKind::Old;
        let expired = ExpiredVersion {
            key: key.clone(),
            version: head.version,
            kind: ExpiredKind::Transition { old, to, profile },
            tags: tags.map(|(_, digest)| digest),
        };
        self.push(expired, head.extents.len());
        Ok(())
    }

    fn has_come(&self, when: TransitionTime, Standing { kind, since, newer }: Standing) -> bool {
        match (when, kind == ExpiredKind::Old) {
            (TransitionTime::Days(days), false) => self.has_passed(since, days),
            (TransitionTime::Date(date), false) => date <= self.rules.wall.0,
            (TransitionTime::Old(old), true) => {
                newer >= old.keep.unwrap_or(0) && self.has_passed(since, old.days)
            }
            _ => false,
        }
    }
}
