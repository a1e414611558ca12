//! What gateways have last said about each file. This module does no I/O.

use crate::failure::Failure;
use crate::ids::Inode;
use crate::lease::{LeaseTerms, Moment};
use std::collections::HashMap;
use std::time::Duration;

/// A refusal is repeated for so long without asking: the kernel tries a failed read again at once.
const REFUSAL_KEPT: Duration = Duration::from_secs(1);

pub(super) struct Leases {
    terms: LeaseTerms,
    files: HashMap<Inode, Lease>,
    /// With the time of its arrival. A file that is here has no lease.
    refusals: HashMap<Inode, (Failure, Moment)>,
}

#[derive(Default)]
struct Lease {
    until: Moment,
    next_renewal: Moment,
}

impl Leases {
    pub(super) fn new(terms: LeaseTerms) -> Self {
        Self {
            terms,
            files: HashMap::new(),
            refusals: HashMap::new(),
        }
    }

    /// Whether the file may be read now. `None`: a gateway must be asked.
    pub(super) fn verdict(&self, file: Inode, now: Moment) -> Option<Result<(), Failure>> {
        if self.files.get(&file).is_some_and(|it| now < it.until) {
            return Some(Ok(()));
        }
        let (failure, at) = self.refusals.get(&file)?;
        (failure.is_erasure() || now < *at + REFUSAL_KEPT).then(|| Err(failure.clone()))
    }

    /// Whether the caller should now ask for a lease that is about to end.
    pub(super) fn begin_renewal(&mut self, file: Inode, now: Moment) -> bool {
        let Some(lease) = self.files.get_mut(&file) else {
            return false;
        };
        let is_due = lease.until < now + self.terms.renewed_before && lease.next_renewal <= now;
        if is_due {
            lease.next_renewal = now + self.terms.retry;
        }
        is_due
    }

    /// A gateway has allowed a request that was sent at `sent`.
    pub(super) fn grant(&mut self, file: Inode, sent: Moment) {
        // Answers overtake each other.
        if self.refusals.get(&file).is_some_and(|(_, at)| sent <= *at) {
            return;
        }
        self.refusals.remove(&file);
        let lease = self.files.entry(file).or_default();
        lease.until = lease.until.max(sent + self.terms.length);
    }

    pub(super) fn refuse(&mut self, file: Inode, failure: Failure, now: Moment) {
        self.files.remove(&file);
        self.refusals.insert(file, (failure, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: Inode = Inode(2);

    fn at(seconds: u64) -> Moment {
        Moment::default() + Duration::from_secs(seconds)
    }

    fn leases() -> Leases {
        Leases::new(LeaseTerms::closing_within(Duration::from_secs(60)))
    }

    /// A lease counts from the request, and its renewal is tried several times before it ends.
    #[test]
    fn a_lease_ends_unless_it_is_renewed() {
        let mut leases = leases();
        assert_eq!(leases.verdict(FILE, at(0)), None);
        leases.grant(FILE, at(100));
        leases.grant(FILE, at(90));
        assert_eq!(leases.verdict(FILE, at(144)), Some(Ok(())));
        assert_eq!(leases.verdict(FILE, at(145)), None);
        let renewals = (100..145).filter(|now| leases.begin_renewal(FILE, at(*now)));
        assert_eq!(Vec::from_iter(renewals), [116, 121, 126, 131, 136, 141]);
    }

    /// A refusal ends a lease at once, and only a later request brings it back.
    #[test]
    fn a_refusal_outweighs_earlier_requests() {
        let (mut leases, refused) = (leases(), Failure::Refused("no".into()));
        leases.grant(FILE, at(100));
        leases.refuse(FILE, refused.clone(), at(110));
        leases.grant(FILE, at(109));
        assert_eq!(leases.verdict(FILE, at(110)), Some(Err(refused)));
        assert_eq!(leases.verdict(FILE, at(112)), None);
        leases.grant(FILE, at(112));
        assert_eq!(leases.verdict(FILE, at(113)), Some(Ok(())));
    }
}
