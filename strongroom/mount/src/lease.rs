//! How long a gateway's permission counts.
//!
//! ```text
//! request sent       renewal begins                        lease ends     promise
//! 0 s -------------- 15 s -------------------------------- 45 s --------- 60 s
//! ```
//!
//! A lease counts from the moment at which the request was sent, because the gateway has decided later than that. The
//! last quarter is for the half second for which gateways remember keys, and for dropping the kernel's pages.

use rustix::time::{ClockId, clock_gettime};
use std::ops::Add;
use std::time::Duration;

/// Nanoseconds since the host has booted. Unlike `Instant`, it goes on while the host is suspended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment(u64);

/// A gateway's digest of all that decides access. An answer renews the leases of all files with its stamp.
pub(crate) type Stamp = u128;

#[derive(Clone, Copy)]
pub(crate) struct LeaseTerms {
    pub(crate) length: Duration,
    /// The lease of an open file is renewed when it has less than this left.
    pub(crate) renewed_before: Duration,
    /// The time between two attempts to renew it.
    pub(crate) retry: Duration,
    /// How often the leases of open files are looked at.
    pub(crate) tick: Duration,
}

impl LeaseTerms {
    pub(crate) fn closing_within(promise: Duration) -> Self {
        Self {
            length: promise * 3 / 4,
            renewed_before: promise / 2,
            retry: promise / 12,
            tick: promise / 60,
        }
    }
}

impl Moment {
    pub(crate) fn now() -> Self {
        let time = Duration::try_from(clock_gettime(ClockId::Boottime));
        Self::default() + time.expect("the host has booted")
    }
}

impl Add<Duration> for Moment {
    type Output = Self;

    fn add(self, time: Duration) -> Self {
        Self(self.0 + u64::try_from(time.as_nanos()).expect("less than 500 years"))
    }
}
