//! Whether what a directory has given still counts.
//!
//! Sessions and logins are stored nowhere. Each carries a [`Grant`], which is compared with the rows at every lookup.

use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{DIRECTORIES, MappingDigest, SIGN_OUTS};
use messages::metadata::WallTime;
use serde::{Deserialize, Serialize};

/// One sign-in of a person. It is sealed in tokens and tickets, so fields are only added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    pub directory: String,
    /// As [`SignOutRow::person`](crate::tables::SignOutRow::person) gives it.
    pub person: String,
    /// As the directory's row had them before the proof was verified. So a sign-out during the check ends it, too.
    pub epoch: u64,
    pub sign_outs: u64,
}

/// Where a session has its role and label from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    pub admission: Admission,
    pub rule: MappingDigest,
}

impl Admission {
    /// Whether nobody has ended it.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn holds(&self, rows: &impl Rows) -> Result<bool, StoreError> {
        Ok(self.rules_in_force(rows)?.is_some())
    }

    /// Until when the person's tokens were ended by an operator.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn tokens_after(&self, rows: &impl Rows) -> Result<Option<WallTime>, StoreError> {
        let of_all = DIRECTORIES.get(rows, &self.directory)?;
        let own = SIGN_OUTS.get(rows, &self.key())?.map(|row| row.at);
        Ok(own.max(of_all.and_then(|row| row.tokens_after)))
    }

    /// `None`: it has ended.
    fn rules_in_force(&self, rows: &impl Rows) -> Result<Option<Vec<MappingDigest>>, StoreError> {
        let row = DIRECTORIES.get(rows, &self.directory)?;
        let sign_out = SIGN_OUTS.get(rows, &self.key())?;
        let is_signed_out = sign_out.is_some_and(|row| row.number > self.sign_outs);
        let row = row.filter(|row| row.epoch == self.epoch && !is_signed_out);
        Ok(row.map(|row| row.mapping.rules))
    }

    fn key(&self) -> (String, String) {
        (self.directory.clone(), self.person.clone())
    }
}

impl Grant {
    /// Whether nobody has ended its sign-in, or withdrawn its rule.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn holds(&self, rows: &impl Rows) -> Result<bool, StoreError> {
        let rules = self.admission.rules_in_force(rows)?;
        Ok(rules.is_some_and(|rules| rules.contains(&self.rule)))
    }
}
