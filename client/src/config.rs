//! The configuration of a client.

use crate::nearness::Nearness;
use machine::Machine;
use seal::Provider;
use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use types::NodeId;
use types::size::{ByteCount, MIB};

/// The client's configuration. [`ClientConfig::new`] has the values for production.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// The gateway that this client belongs to.
    pub node: NodeId,
    /// The limits that have no field here follow its size.
    pub machine: Machine,
    /// All memory for the bytes of objects. Uploads use up to 9/16 of it. That must be enough for a few chunks of the
    /// largest profile, parity included: 64 MiB is little.
    pub memory: ByteCount,
    /// Memory for blocks that may be read again, apart from `memory`. 0: none are kept.
    pub read_cache: ByteCount,
    /// How much one download may read ahead.
    pub read_ahead_limit: ByteCount,
    /// How long a download waits for memory, while nobody gets any, before it fails with `SlowDown`. An upload waits
    /// sixty times as long.
    pub memory_timeout: Duration,
    /// How long the metadata service may be unavailable before an operation gives up. The election of a new leader
    /// takes less.
    pub metadata_timeout: Duration,
    /// How long a disk may take for one shard before the shard counts as failed.
    pub shard_timeout: Duration,
    /// How long a written chunk waits for its last shards before they are recorded as missing.
    pub late_shard_grace: Duration,
    /// How long issued data keys are kept ready for uploads. They expire by another clock than this one.
    pub issued_keys_last: Duration,
    /// The implementation of the ciphers.
    pub provider: Arc<dyn Provider>,
    /// When downloads read parity to spread their load.
    pub balancing: Balancing,
    /// What the [`VitalsReporter`](crate::VitalsReporter) has found out about near gateways.
    pub nearness: Arc<Nearness>,
    /// For the choice of groups, and for the ids of versions. Keys and nonces have sources of their own.
    pub random: RandomSource,
}

/// When a download reads parity from an idle disk in place of data from a busy one, and decodes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Balancing {
    /// While the processors of the machine have time to spare.
    WhileProcessorsIdle,
    /// Whatever they do. A simulation needs this: its events must not depend on the machine.
    Always,
}

/// Random numbers for decisions, and for upload ids, which nobody may predict. Only tests replace the system's source.
#[derive(Clone)]
pub struct RandomSource(Arc<dyn Fn() -> u64 + Send + Sync>);

impl RandomSource {
    /// The random numbers of the operating system. A small upload draws about ten, so each thread fetches them in stock.
    pub fn system() -> Self {
        const STOCK: usize = 64;
        thread_local! {
            static UNUSED: RefCell<Vec<[u8; 8]>> = const { RefCell::new(Vec::new()) };
        }
        Self::from(|| {
            UNUSED.with_borrow_mut(|unused| {
                if unused.is_empty() {
                    unused.resize(STOCK, [0; 8]);
                    getrandom::fill(unused.as_flattened_mut()).expect("the system has randomness");
                }
                u64::from_ne_bytes(unused.pop().expect("it was just filled"))
            })
        })
    }

    /// 64 bits.
    pub(crate) fn draw(&self) -> u64 {
        (self.0)()
    }
}

impl<F: Fn() -> u64 + Send + Sync + 'static> From<F> for RandomSource {
    fn from(draw: F) -> Self {
        Self(Arc::new(draw))
    }
}

impl fmt::Debug for RandomSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RandomSource(..)")
    }
}

impl ClientConfig {
    /// Defaults: the smallest machine, 512 MiB in all, no cache, 24 MiB for each download, 10 s for each wait, 200 ms grace, AWS-LC.
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            machine: Machine::SMALLEST,
            memory: ByteCount::new(512 * MIB),
            read_cache: ByteCount::new(0),
            read_ahead_limit: ByteCount::new(24 * MIB),
            memory_timeout: Duration::from_secs(10),
            metadata_timeout: Duration::from_secs(10),
            shard_timeout: Duration::from_secs(10),
            late_shard_grace: Duration::from_millis(200),
            issued_keys_last: Duration::from_secs(120),
            provider: seal::provider::default(),
            balancing: Balancing::WhileProcessorsIdle,
            nearness: Arc::default(),
            random: RandomSource::system(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    /// Version ids come from here, so no stock may be used twice.
    #[test]
    fn system_numbers_do_not_repeat() {
        let source = RandomSource::system();
        let numbers: HashSet<u64> = (0..1000).map(|_| source.draw()).collect();
        assert_eq!(numbers.len(), 1000);
    }
}
