//! Tables of pairs that are looked up from both ends: users and their groups, holders and their attached policies.
//!
//! From level 11 on, a second table has each pair the other way round. It is filled when the cluster reaches that level.

use crate::feature_level;
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    ATTACHED_POLICIES, CLUSTER_LEVEL, GROUP_MEMBERS, MEMBERS_BY_GROUP, POLICY_HOLDERS, ReadKey,
    Table, TableKey,
};
use messages::policies::PolicyHolder;
use std::collections::BTreeSet;

pub(crate) const MEMBERSHIPS: Pairs<String> = Pairs {
    by_first: GROUP_MEMBERS,
    by_name: MEMBERS_BY_GROUP,
};
pub(crate) const ATTACHMENTS: Pairs<PolicyHolder> = Pairs {
    by_first: ATTACHED_POLICIES,
    by_name: POLICY_HOLDERS,
};

/// Each pair ends with the name of a group or a policy.
pub(crate) struct Pairs<F> {
    by_first: Table<(F, String), ()>,
    by_name: Table<(String, F), ()>,
}

/// The only way to change the cluster half's level, since the tables of that level must be filled first.
pub(crate) fn set_cluster_level(txn: &mut Txn<'_>, level: u32) -> Result<(), StoreError> {
    if level >= feature_level::REVERSED_PAIRS && !are_reversed(txn)? {
        MEMBERSHIPS.reverse(txn)?;
        ATTACHMENTS.reverse(txn)?;
    }
    CLUSTER_LEVEL.put(txn, &(), &level);
    Ok(())
}

fn are_reversed(rows: &impl Rows) -> Result<bool, StoreError> {
    Ok(feature_level::of_cluster(rows)? >= feature_level::REVERSED_PAIRS)
}

impl<F: TableKey + ReadKey + Clone> Pairs<F> {
    /// Adds or removes a pair.
    pub(crate) fn set(
        &self,
        txn: &mut Txn<'_>,
        pair: &(F, String),
        is_present: bool,
    ) -> Result<(), StoreError> {
        let reversed = (pair.1.clone(), pair.0.clone());
        match is_present {
            true => self.by_first.put(txn, pair, &()),
            false => self.by_first.delete(txn, pair),
        }
        match (are_reversed(txn)?, is_present) {
            (true, true) => self.by_name.put(txn, &reversed, &()),
            (true, false) => self.by_name.delete(txn, &reversed),
            (false, _) => {}
        }
        Ok(())
    }

    /// The pairs with any of these names. Those of one name are in the order of their keys.
    pub(crate) fn with_names<'n>(
        &self,
        rows: &impl Rows,
        names: impl IntoIterator<Item = &'n String>,
    ) -> Result<Vec<(F, String)>, StoreError> {
        let names = BTreeSet::from_iter(names);
        if !are_reversed(rows)? {
            let all = self.by_first.entries(rows, &[]).map(|row| Ok(row?.0));
            return all
                .filter(|pair| !matches!(pair, Ok((_, name)) if !names.contains(name)))
                .collect();
        }
        let mut pairs = Vec::new();
        for name in names {
            for row in self.by_name.entries(rows, &name.bytes()) {
                let ((name, first), ()) = row?;
                pairs.push((first, name));
            }
        }
        Ok(pairs)
    }

    fn reverse(&self, txn: &mut Txn<'_>) -> Result<(), StoreError> {
        let all: Vec<_> = self.by_first.entries(txn, &[]).collect::<Result<_, _>>()?;
        for ((first, name), ()) in all {
            self.by_name.put(txn, &(name, first), &());
        }
        Ok(())
    }
}
