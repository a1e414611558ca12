//! Checks whether a history of registers is linearizable: whether each operation can have happened at one moment
//! between its call and its answer.
//!
//! No value may be written twice to one register. Then it is enough to look at the *cluster* of each value: its write
//! and all its reads (Gibbons and Korach, "Testing shared memories", 1997). With `f` as the earliest answer in a
//! cluster and `s` as the latest call:
//!
//! ```text
//! forward zone   f < s   the register had the value from f to s at least, so it had no other value then
//! backward zone  s <= f  there is a moment at which the whole cluster may have happened
//! ```
//!
//! A history is linearizable exactly if every value that was read was written, no read was answered before the call of
//! its write, no two forward zones overlap, and no backward zone is inside a forward zone.

pub mod namespace;

use std::collections::BTreeMap;
use std::fmt;

/// An operation on a register. All times are from one clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    pub register: u64,
    pub did: Did,
    /// Time of the call.
    pub called: u64,
    /// Time of the answer. `None` if it is unknown whether the operation took effect.
    pub answered: Option<u64>,
}

/// What an operation did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Did {
    /// Wrote a value. No other operation writes it to this register.
    Wrote(u64),
    /// Read a value, or found that none was ever written.
    Read(Option<u64>),
}

/// Why a history is not linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    /// A value was read that was never written, or only later.
    FromNowhere { register: u64, value: u64 },
    /// Two values alternated: a read was stale, or a write was lost.
    Stale {
        register: u64,
        /// One value. `None` if nothing was written yet.
        one: Option<u64>,
        /// The other value.
        other: Option<u64>,
    },
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FromNowhere { register, value } => {
                write!(
                    f,
                    "register {register}: {value} was read and not written before"
                )
            }
            Self::Stale {
                register,
                one,
                other,
            } => write!(
                f,
                "register {register}: {one:?} and {other:?} were seen in turns"
            ),
        }
    }
}

/// Numbers of operations in a linearizable history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Checked {
    /// Number of writes.
    pub writes: usize,
    /// Number of writes with an unknown outcome.
    pub unknown: usize,
    /// Number of reads.
    pub reads: usize,
}

/// All operations of one value.
#[derive(Clone, Copy)]
struct Cluster {
    written: Option<u64>,
    /// The earliest answer. The write happened before it.
    finish: u64,
    /// The latest call.
    start: u64,
    first_read_answered: u64,
}

impl Cluster {
    const EMPTY: Self = Self {
        written: None,
        finish: u64::MAX,
        start: 0,
        first_read_answered: u64::MAX,
    };

    fn forward(&self) -> bool {
        self.finish < self.start
    }
}

/// Checks a history, which may be in any order. Reads without an answer are ignored.
///
/// # Errors
/// The first violation.
///
/// # Panics
/// If a value is written twice to one register.
pub fn check(history: &[Operation]) -> Result<Checked, Violation> {
    let mut checked = Checked::default();
    let mut registers: BTreeMap<u64, BTreeMap<Option<u64>, Cluster>> = BTreeMap::new();
    for operation in history {
        let clusters = registers.entry(operation.register).or_default();
        let answered = operation.answered.unwrap_or(u64::MAX);
        match operation.did {
            Did::Wrote(value) => {
                let cluster = clusters.entry(Some(value)).or_insert(Cluster::EMPTY);
                assert!(cluster.written.is_none(), "{value} is written twice");
                cluster.written = Some(operation.called);
                cluster.finish = cluster.finish.min(answered);
                cluster.start = cluster.start.max(operation.called);
                checked.writes += 1;
                checked.unknown += usize::from(operation.answered.is_none());
            }
            Did::Read(value) if operation.answered.is_some() => {
                let cluster = clusters.entry(value).or_insert(Cluster::EMPTY);
                cluster.finish = cluster.finish.min(answered);
                cluster.start = cluster.start.max(operation.called);
                cluster.first_read_answered = cluster.first_read_answered.min(answered);
                checked.reads += 1;
            }
            Did::Read(_) => {}
        }
    }
    for (register, mut clusters) in registers {
        // The initial value was written before everything else.
        let beginning = clusters.entry(None).or_insert(Cluster::EMPTY);
        (beginning.written, beginning.finish) = (Some(0), 0);
        check_register(register, &clusters)?;
    }
    Ok(checked)
}

fn check_register(
    register: u64,
    clusters: &BTreeMap<Option<u64>, Cluster>,
) -> Result<(), Violation> {
    for (value, cluster) in clusters {
        let before_it_was_written = cluster
            .written
            .is_none_or(|written| cluster.first_read_answered < written);
        if let (Some(value), true) = (*value, before_it_was_written) {
            return Err(Violation::FromNowhere { register, value });
        }
    }
    let stale = |one: Option<u64>, other: Option<u64>| Violation::Stale {
        register,
        one,
        other,
    };
    let (mut forward, backward): (Vec<_>, Vec<_>) =
        clusters.iter().partition(|(_, cluster)| cluster.forward());
    forward.sort_by_key(|(_, cluster)| cluster.finish);
    for pair in forward.windows(2) {
        let [(one, first), (other, second)] = pair else {
            unreachable!("windows of two")
        };
        if second.finish < first.start {
            return Err(stale(**one, **other));
        }
    }
    for (value, cluster) in backward {
        // Forward zones do not overlap here, so only the last one that begins earlier can contain it.
        let at = forward.partition_point(|(_, zone)| zone.finish < cluster.start);
        if let Some((outer, zone)) = at.checked_sub(1).map(|at| forward[at])
            && cluster.finish < zone.start
        {
            return Err(stale(*outer, *value));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
