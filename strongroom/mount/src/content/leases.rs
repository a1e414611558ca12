//! What gateways have last said about each file. This module does no I/O.

use crate::failure::Failure;
use crate::ids::Inode;
use crate::lease::{LeaseTerms, Moment, Stamp};
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// A refusal is repeated for so long without asking: the kernel tries a failed read again at once.
const REFUSAL_KEPT: Duration = Duration::from_secs(1);

pub(super) struct Leases {
    terms: LeaseTerms,
    files: HashMap<Inode, (Lease, Option<Stamp>)>,
    /// The leases that files share.
    stamps: HashMap<Stamp, Lease>,
    /// A file with such a stamp has got another answer since, so each of the others has to ask for itself.
    outdated: HashSet<Stamp>,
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
            stamps: HashMap::new(),
            outdated: HashSet::new(),
            refusals: HashMap::new(),
        }
    }

    /// Whether the file may be read now. `None`: a gateway must be asked.
    pub(super) fn verdict(&self, file: Inode, now: Moment) -> Option<Result<(), Failure>> {
        if now < self.end_of(file) {
            return Some(Ok(()));
        }
        let (failure, at) = self.refusals.get(&file)?;
        (failure.is_erasure() || now < *at + REFUSAL_KEPT).then(|| Err(failure.clone()))
    }

    /// Whether the caller should now ask for a lease that is about to end.
    pub(super) fn begin_renewal(&mut self, file: Inode, now: Moment) -> bool {
        let until = self.end_of(file);
        let lease = match self.files.get_mut(&file) {
            None => return false,
            Some((_, Some(stamp))) if !self.outdated.contains(stamp) => {
                self.stamps.entry(*stamp).or_default()
            }
            Some((own, _)) => own,
        };
        let is_due = until < now + self.terms.renewed_before && lease.next_renewal <= now;
        if is_due {
            lease.next_renewal = now + self.terms.retry;
        }
        is_due
    }

    /// A gateway has allowed a request that was sent at `sent`.
    pub(super) fn grant(&mut self, file: Inode, sent: Moment, stamp: Option<Stamp>) {
        // Answers overtake each other.
        if self.refusals.get(&file).is_some_and(|(_, at)| sent <= *at) {
            return;
        }
        self.refusals.remove(&file);
        let (own, last) = self.files.entry(file).or_default();
        let until = sent + self.terms.length;
        own.until = own.until.max(until);
        self.outdated.extend(std::mem::replace(last, stamp));
        if let Some(stamp) = stamp {
            let shared = self.stamps.entry(stamp).or_default();
            shared.until = shared.until.max(until);
            self.outdated.remove(&stamp);
        }
    }

    pub(super) fn refuse(&mut self, file: Inode, failure: Failure, now: Moment) {
        self.outdated
            .extend(self.files.remove(&file).and_then(|(_, stamp)| stamp));
        self.refusals.insert(file, (failure, now));
    }

    fn end_of(&self, file: Inode) -> Moment {
        let Some((own, stamp)) = self.files.get(&file) else {
            return Moment::default();
        };
        stamp.map_or(own.until, |it| self.stamps[&it].until.max(own.until))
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
        leases.grant(FILE, at(100), None);
        leases.grant(FILE, at(90), None);
        assert_eq!(leases.verdict(FILE, at(144)), Some(Ok(())));
        assert_eq!(leases.verdict(FILE, at(145)), None);
        let renewals = (100..145).filter(|now| leases.begin_renewal(FILE, at(*now)));
        assert_eq!(Vec::from_iter(renewals), [116, 121, 126, 131, 136, 141]);
    }

    /// One file renews all with its stamp. Another stamp renews none of them, and then each asks.
    #[test]
    fn files_with_one_stamp_share_a_lease() {
        let (mut leases, files) = (leases(), [2, 3, 4].map(Inode));
        files
            .iter()
            .for_each(|it| leases.grant(*it, at(100), Some(7)));
        assert_eq!(
            files.map(|it| leases.begin_renewal(it, at(120))),
            [true, false, false]
        );
        leases.grant(FILE, at(120), Some(7));
        leases.grant(FILE, at(140), Some(8));
        assert_eq!(
            files.map(|it| leases.begin_renewal(it, at(141))),
            [false, true, true]
        );
        assert_eq!(
            [164, 165].map(|now| leases.verdict(files[1], at(now))),
            [Some(Ok(())), None]
        );
        assert_eq!(leases.verdict(Inode(5), at(141)), None);
    }

    /// A refusal ends a lease at once, and only a later request brings it back.
    #[test]
    fn a_refusal_outweighs_earlier_requests() {
        let (mut leases, refused) = (leases(), Failure::Refused("no".into()));
        leases.grant(FILE, at(100), None);
        leases.refuse(FILE, refused.clone(), at(110));
        leases.grant(FILE, at(109), None);
        assert_eq!(leases.verdict(FILE, at(110)), Some(Err(refused)));
        assert_eq!(leases.verdict(FILE, at(112)), None);
        leases.grant(FILE, at(112), None);
        assert_eq!(leases.verdict(FILE, at(113)), Some(Ok(())));
    }
}
